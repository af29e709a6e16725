internal import Bytes
internal import Raft
internal import Replication

/// Bounds the time that scripts take in one turn, however many groups run them.
///
/// Slices are granted round-robin: if a turn's budget does not cover all groups, no group gets a second slice until
/// every other group has had one.
struct ScriptScheduler {
    private static let slice = ReplicationLimits.scriptInstructionsPerTurn
    private static let slicesPerTurn = 4

    /// What is left of this turn's budget, in Lua instructions.
    private var instructions = 0
    /// The groups that have had their slice in this round.
    private var served: [GroupID] = []
    private var isRoundOpen = false

    mutating func beginTurn() {
        instructions = Self.slice * Self.slicesPerTurn
        if !isRoundOpen { served.clear() }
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

    /// Returns the unused part of a grant to the budget. `unused` is negative if the group overran its grant.
    mutating func refund(_ unused: Int) { instructions += unused }
}
