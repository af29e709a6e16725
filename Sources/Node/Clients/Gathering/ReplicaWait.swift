internal import Bytes
internal import NodeCore
internal import RESP
internal import Raft
internal import Routing

/// A client in WAIT: the entries that replicas must have, and how many have them.
///
/// The client's earlier writes are answered, so they are committed. Its node asks the leader of every
/// group how many replicas have all that is committed. While there are too few, it asks again, each
/// time after a longer pause.
struct ReplicaWait {
    let wanted: Int64
    let deadline: Instant
    let tableID: UInt16
    /// What the groups' replicas must have; 0 until the leader has said which entry that is.
    private(set) var targets: [(group: GroupID, index: Int64)]
    /// The replicas that have it, in the group where they are fewest.
    private(set) var count: Int64 = 0
    private var pause = EngineLimits.replicaPauseMin
    /// CLIENT UNBLOCK ends the wait.
    var end: BlockedClients.End?

    init(_ groups: [GroupID], wanted: Int64, deadline: Instant, tableID: UInt16) {
        self.wanted = wanted
        self.deadline = deadline
        self.tableID = tableID
        targets = groups.map { ($0, 0) }
    }

    /// Whether the client gets its answer now.
    func isOver(now: Instant) -> Bool { count >= wanted || end != nil || deadline <= now }

    /// Adds the leaders' answers, which are no errors.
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
            count = min(count, found)
        }
    }

    /// Groups may leave the cluster meanwhile.
    mutating func keep(_ groups: some Sequence<GroupID>) {
        let groups = Set(groups)
        targets.removeAll { !groups.contains($0.group) }
    }

    /// When to ask again.
    mutating func nextQuestion(now: Instant) -> Instant {
        defer { pause = min(pause + pause, EngineLimits.replicaPauseMax) }
        return min(now + pause, deadline)
    }

    var reply: [UInt8] {
        end == .unblocked ? BlockedClients.unblockedReply : Array(":\(count)\r\n".utf8)
    }
}

extension ReplyElements {
    fileprivate mutating func nextInteger() -> Int64? {
        guard let element = next() else { return nil }
        return Gather.integer(in: element.copied)
    }
}
