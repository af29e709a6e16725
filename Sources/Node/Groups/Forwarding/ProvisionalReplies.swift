internal import Bytes
internal import PeerProtocol
internal import Raft
internal import Replication

/// Replies to peers' reads that relied on the lease in this turn. They are sent once the end of
/// the turn has confirmed the lease.
struct ProvisionalReplies: ~Copyable {
    struct Reply {
        var origin: Origin
        var group: GroupID
        var sequence: UInt64
        var order: ReadOrder
        var status: ReplyStatus
        var count: Int
    }

    private(set) var list: [Reply] = []
    /// The replies one after another. The next one is written at the end, then added to the list.
    var bytes = ByteBuffer()
    /// Bytes of the replies in the list.
    private var listedBytes = 0

    var isEmpty: Bool { list.isEmpty }
    var count: Int { list.count }
    /// Bytes of the reply that is being written.
    var newBytes: Int { bytes.count - listedBytes }

    /// Adds the reply that was written last.
    mutating func add(
        group: GroupID, sequence: UInt64, order: ReadOrder, status: ReplyStatus, to origin: Origin
    ) {
        invariant(newBytes >= 0, "a reply has taken bytes from others")
        list.append(
            Reply(
                origin: origin, group: group, sequence: sequence, order: order, status: status,
                count: newBytes))
        listedBytes = bytes.count
    }

    /// Discards the reply that is being written.
    mutating func dropNew() { bytes.truncate(to: listedBytes) }

    /// Discards all but the first `count` replies, and the one that is being written.
    mutating func keepFirst(_ count: Int) {
        invariant(count <= list.count, "more provisional replies are kept than there are")
        while list.count > count { listedBytes -= list.removeLast().count }
        dropNew()
    }

    /// Forgets all replies, and takes back the buffer that had their bytes.
    mutating func removeAll(reusing buffer: consuming ByteBuffer) {
        list.removeAll(keepingCapacity: true)
        listedBytes = 0
        bytes = buffer
        bytes.removeAll(keepingCapacityUpTo: PeerLimits.frameBytesMax)
    }

    func checkInvariants() {
        invariant(
            listedBytes == list.reduce(0) { $0 + $1.count }, "provisional replies are miscounted")
        invariant(newBytes == 0, "a provisional reply was begun and not finished")
    }
}
