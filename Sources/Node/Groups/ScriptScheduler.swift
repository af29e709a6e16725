internal import Raft
internal import Replication

/// Bounds the time that scripts take in one turn, however many groups run them.
///
/// Groups get their slices round-robin: when a turn's budget does not reach all of them, those that had a slice get no
/// other one until the rest have had theirs.
struct ScriptScheduler {
    private static let slice = ReplicationLimits.scriptInstructionsPerTurn
    private static let slicesPerTurn = 4

    /// What is left of this turn's budget, in instructions of Lua.
    private var instructions = 0
    /// The groups that have had their slice in this round.
    private var served: [GroupID] = []
    private var isRoundOpen = false

    mutating func beginTurn() {
        instructions = Self.slice * Self.slicesPerTurn
        if !isRoundOpen { served.removeAll(keepingCapacity: true) }
        isRoundOpen = false
    }

    /// The instructions that a group may execute in this turn; 0 if it must wait.
    mutating func grant(to group: GroupID) -> Int {
        guard !served.contains(group) else { return 0 }
        guard instructions > 0 else {
            isRoundOpen = true
            return 0
        }
        served.append(group)
        instructions -= Self.slice
        return Self.slice
    }

    /// Takes back what a group has left of its grant. That is negative if it has used more.
    mutating func refund(_ unused: Int) { instructions += unused }
}
