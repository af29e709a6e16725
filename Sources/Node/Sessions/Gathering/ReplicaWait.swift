internal import Bytes
internal import NodeCore
internal import RESP
internal import Raft
internal import Routing

/// A client in WAIT: the entries that replicas must have, and how many have them.
///
/// The client's earlier writes have been acknowledged, so they are committed. Its node asks every group's leader how
/// many replicas have all committed entries, and polls with exponential backoff while there are too few.
struct ReplicaWait {
    let wanted: Int64
    /// WAITAOF. A committed write is synced on a majority, so one copy counts as the local one, whichever node has it.
    private let countsDisks: Bool
    let deadline: Instant
    let tableID: UInt16
    /// The log index that each group's replicas must reach; 0 until the leader has reported it.
    private(set) var targets: [(group: GroupID, index: Int64)]
    /// The number of replicas that have reached the target: the minimum over all groups.
    private(set) var count: Int64 = 0
    private var pause = EngineLimits.replicaPauseMin
    /// CLIENT UNBLOCK ends the wait.
    var end: BlockedClients.End?

    init(
        _ groups: [GroupID], wanted: Int64, countsDisks: Bool = false, deadline: Instant,
        tableID: UInt16
    ) {
        self.wanted = wanted
        self.countsDisks = countsDisks
        self.deadline = deadline
        self.tableID = tableID
        targets = groups.map { ($0, 0) }
    }

    /// What a group's leader is asked.
    func request(for index: Int64) -> [[UInt8]] {
        (countsDisks ? ["WAITAOF", "\(index)", "0", "0"] : ["WAIT", "\(index)", "0"]).map {
            Array($0.utf8)
        }
    }

    /// Whether the client gets its reply now.
    func isOver(now: Instant) -> Bool { count >= wanted || end != nil || deadline <= now }

    /// Adds the leaders' replies, which must not be errors.
    mutating func add(_ parts: [[UInt8]]) {
        invariant(parts.count == targets.count, "other groups answered than were asked")
        count = .max
        for (at, part) in parts.enumerated() {
            var elements = ReplyElements(of: part.span)
            guard let index = elements.nextInteger(), let found = elements.nextInteger()
            else {
                count = 0
                continue
            }
            targets[at].index = index
            count = min(count, countsDisks ? max(0, found - 1) : found)
        }
    }

    /// Follows splits and merges during the wait. A new group has its parents' writes from its first entry on.
    mutating func regroup(_ groups: [GroupID]) {
        let known = Dictionary(uniqueKeysWithValues: targets.map { ($0.group, $0.index) })
        targets = groups.map { ($0, known[$0] ?? 0) }
    }

    /// Returns the time of the next poll, and doubles the backoff.
    mutating func nextQuestion(now: Instant) -> Instant {
        defer { pause = min(pause + pause, EngineLimits.replicaPauseMax) }
        return min(now + pause, deadline)
    }

    var reply: [UInt8] {
        (countsDisks && end == .timeout ? nil : end?.reply)
            ?? Array("\(countsDisks ? "*2\r\n:1\r\n" : ""):\(count)\r\n".utf8)
    }
}

extension ReplyElements {
    fileprivate mutating func nextInteger() -> Int64? {
        guard let element = next() else { return nil }
        return Gather.integer(in: element.copied)
    }
}
