public import Bytes
internal import Commands
public import PeerProtocol
internal import Raft

/// The results of applying entries that concern only this node: replies to its clients, how long they may be, and
/// notices to other nodes. They differ between nodes and never affect the replicated state.
struct Delivery: ~Copyable {
    /// This node as an origin. It delivers its own long replies to logged commands, or the leader does if it has no
    /// replica.
    var here = Origin(node: 0, boot: 0)
    /// The nodes that vote in the group, while this replica leads it; otherwise nil.
    var voters: [UInt16]?
    var budget = ReplyBudget(replyLimit: 0, bytes: 0, peers: .low)
    /// For how long slow commands may be applied before the loop continues. By default without a limit.
    var time = TimeShare(of: nil)
    /// Replies to deliver. Their bytes are in the state's `context.reply.bytes`.
    var replies: [CommandReply] = []
    /// Waiters that were served, for the leader.
    var served: [WaiterID] = []
    /// Waiters that have met a lock, likewise.
    var lockedOut: [WaiterID] = []
    /// Applied fragments of large commands, to be acknowledged to their origins.
    var fragments: [AppliedFragment] = []
    /// Results of the consistency checks that were applied in this turn.
    var checkDigests: [(index: LogIndex, digest: UInt64)] = []
    /// The group that the newest applied entry has split off.
    var splitChild: SplitChild?
    /// The name of the mark at which a backup wants this replica's snapshot, and whether it was applied last.
    var expectedMark: [UInt8]?
    var isAtMark = false
    /// See `Replica.lastAppliedChange`.
    var lastChange: LogIndex = 0
    /// Reads of this node's clients that wait for their position in the log.
    var placed = PlacedReads()
    private let addressOnly = AddressOnly()

    /// Whether this replica gives an origin its whole reply, however long.
    func replies(_ origin: Origin) -> Bool {
        if origin == here { return true }
        guard let voters else { return false }
        for voter in voters where voter == origin.node { return false }
        return true
    }
}

/// A reply to a command of any origin.
public struct CommandReply {
    public var origin: Origin
    public var sequence: UInt64
    public var status: ReplyStatus
    public var queue: OriginQueue
    public var order = ReadOrder()
    /// Where its bytes are in `ReplyBatch.bytes`.
    public var start: Int
    public var count: Int
}

/// By which the replies to a session's reads stay in order on their way to its node.
public struct ReadOrder: Sendable {
    /// The stream in which the read arrived; 0 if it came from this node's clients.
    public var stream: UInt64 = 0
    /// The session's previous read, if that had no reply when this one was queued; otherwise 0.
    public var previous: UInt64 = 0

    public init() {}

    public init(_ command: borrowing LoggedCommand, _ sequence: UInt64, stream: UInt64) {
        self.stream = stream
        if command.after > 0 { previous = sequence - command.after }
    }
}

/// The queues that an origin has for each group.
public enum OriginQueue {
    case writes, reads
    /// Follower reads, which the origin's own replica serves, or its partner if it has none.
    case followerReads
    /// Stale reads for the nearest replica on another node.
    case nearReads
    /// Reads between writes (`PlacedReads`). Their replies come in the order in which they were placed.
    case placedReads
    /// Blocking commands whose clients wait.
    case waiters
}

/// A fragment of a large command that was applied: its origin may send more.
public struct AppliedFragment {
    public var origin: Origin
    public var command: UInt64
    /// Bytes of the command that are there.
    public var upTo: UInt64
}

/// A replica's replies, for the node to deliver.
public struct ReplyBatch: ~Copyable {
    public internal(set) var list: [CommandReply] = []
    public internal(set) var fragments: [AppliedFragment] = []
    /// The replies, one after the other.
    public var bytes = ByteBuffer()

    public init() {}

    /// Empties it; memory beyond a megabyte is freed.
    public mutating func removeAll() {
        list.removeAll(keepingCapacity: true)
        fragments.removeAll(keepingCapacity: true)
        bytes.removeAll(keepingCapacityUpTo: 1 << 20)
    }
}
