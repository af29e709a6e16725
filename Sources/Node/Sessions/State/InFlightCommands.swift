internal import Bytes
internal import Raft
internal import Replication

/// The commands of a session that wait for replies from groups.
///
/// In each group they are either reads, or writes with reads between them (`PlacedReads`), and take
/// effect in the order in which the client sent them. In strict order they all go to one group, or form
/// one `PipelineBatch`. Otherwise, commands for different groups take effect in any order.
struct InFlightCommands {
    private struct Part {
        let group: GroupID
        var queue: OriginQueue
        var count: Int
        /// The sequence number of the last command in the queue; 0 if there are only reads that were
        /// placed among writes.
        var last: UInt64 = 0
    }

    /// One for each group with outstanding replies.
    private var parts: [Part] = []

    var isEmpty: Bool { parts.isEmpty }
    /// All commands that wait for a reply.
    var count: Int { parts.reduce(0) { $0 + $1.count } }

    private func position(of group: GroupID) -> Int? {
        for at in parts.indices where parts[at].group == group { return at }
        return nil
    }

    func areAll(in queue: OriginQueue, of group: GroupID) -> Bool {
        parts.count == 1 && parts[0].group == group && parts[0].queue == queue
    }

    /// Whether all commands are certain not to write.
    ///
    /// - Parameter mayHaveScripts: a script that was sent as a read may yet go through the log.
    func areReads(mayHaveScripts: Bool) -> Bool {
        parts.allSatisfy {
            $0.queue == .nearReads || $0.queue == .followerReads
                || $0.queue == .reads && !mayHaveScripts
        }
    }

    /// Whether a command may follow those in progress in its group.
    func accepts(_ queue: OriginQueue, _ group: GroupID) -> Bool {
        position(of: group).map { parts[$0].queue == queue } ?? true
    }

    /// How many commands wait in a queue of the group.
    func count(_ queue: OriginQueue, _ group: GroupID) -> Int {
        guard let at = position(of: group), parts[at].queue == queue else { return 0 }
        return parts[at].count
    }

    /// How many commands wait for replies of a group.
    func count(of group: GroupID) -> Int { position(of: group).map { parts[$0].count } ?? 0 }

    /// The sequence number of the last command in a queue of the group; 0 if none is in flight there.
    func last(in queue: OriginQueue, of group: GroupID) -> UInt64 {
        guard let at = position(of: group), parts[at].queue == queue else { return 0 }
        return parts[at].last
    }

    mutating func begin(_ queue: OriginQueue, _ group: GroupID) {
        guard let at = position(of: group) else {
            parts.append(Part(group: group, queue: queue, count: 1))
            return
        }
        invariant(parts[at].queue == queue, "reads and writes in progress in one group")
        parts[at].count += 1
    }

    mutating func queued(_ sequence: UInt64, for group: GroupID) {
        guard let at = position(of: group) else { invariantFailed("a command that did not begin") }
        parts[at].last = sequence
    }

    /// The session's placed reads or follower reads are ordinary reads now.
    ///
    /// - Parameter last: the number of the last one.
    mutating func releaseReads(of group: GroupID, last: UInt64) {
        guard let at = position(of: group) else { return }
        parts[at].queue = .reads
        parts[at].last = last
    }

    /// Records the reply to one command.
    mutating func end(_ group: GroupID) {
        guard let at = position(of: group) else { invariantFailed("a reply without a command") }
        parts[at].count -= 1
        if parts[at].count == 0 { parts.remove(at: at) }
    }

    func checkInvariants() {
        for part in parts {
            invariant(part.count > 0, "\(part.group) owes no answer, and is waited for")
            invariant(
                parts.count { $0.group == part.group } == 1, "\(part.group) is waited for twice")
            invariant(part.queue != .placedReads, "placed reads are not counted with the writes")
        }
    }
}

extension GroupID {
    /// In `InFlightCommands`, for commands that no single group owes a reply to: those of the coordinator, and
    /// `MovedCommands`.
    static let undetermined = GroupID(.max)
}
