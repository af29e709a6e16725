internal import Bytes
public import Cluster
internal import PeerProtocol
public import Raft
internal import Replication

/// Limits of a node that a host may lower. The simulator makes them small, so that their edge cases
/// happen often; servers keep the defaults.
///
/// None of them affects what is applied, so nodes may differ in them. None may exceed its default,
/// since other code relies on these bounds (frame and record sizes).
public struct NodeLimits: Equatable, Sendable {
    /// Bytes of commands in one entry, and in one frame to the leader; at least one command.
    public var batchBytes = EngineLimits.batchBytes
    /// A command with more argument bytes is sent in fragments.
    public var inlineCommandBytes = EngineLimits.inlineCommandBytesMax
    /// Bytes of one fragment of a large command, and of its fragments in flight.
    public var fragmentBytes = EngineLimits.fragmentBytesMax
    public var fragmentWindowBytes = EngineLimits.fragmentWindowBytes
    /// Bytes of one command that is sent in fragments, as the client sent it; a larger one is
    /// refused.
    public var largeCommandBytes = ReplicationLimits.partialCommandBytesMax
    /// Bytes of this node's in-flight commands for one group.
    public var queueBytes = EngineLimits.queueBytesMax
    /// In-flight commands per session.
    public var sessionInFlight = EngineLimits.sessionInFlightMax
    /// Bytes of a session's commands executed before other sessions get their turn.
    public var sessionBytesPerTurn = EngineLimits.sessionBytesPerTurn
    /// Bytes of entries applied in one turn; at least one entry.
    public var applyBytesPerTurn = EngineLimits.applyBytesPerTurn
    /// Bytes of committed entries from the WAL that are applied in one turn; at least one entry.
    public var applyReadBytes = EngineLimits.applyReadBytesMax
    /// Bytes of a snapshot that is being sent: of one piece, and of all pieces in flight.
    public var snapshotPieceBytes = SnapshotPieceFrame.bytesMax
    public var snapshotWindowBytes = EngineLimits.snapshotWindowBytes
    /// Bytes of a snapshot's image made per turn, unless the log grows fast.
    public var snapshotBytesPerTurn = EngineLimits.snapshotBytesPerTurn
    /// Bytes of records in one append, unless a single record is larger.
    public var appendBytes = Limits.recordBytesMax
    /// Bytes of records in flight to one follower; at least one append.
    public var inflightBytes = Limits.inflightBytesMax
    /// Bytes of one group's uncommitted entries; at least one entry.
    public var uncommittedBytes = Limits.uncommittedBytesMax
    /// Bytes of one chunk of a group's log in memory.
    public var logChunkBytes = Limits.logChunkBytes
    /// Names that SKEIN.RANGE asks the groups for at a time.
    public var namesAtOnce = EngineLimits.namesAtOnce
    /// The size and request rate above which a group's load counts in full for placement.
    public var slightBytes = GroupLoad.slight.bytes
    public var slightRate = GroupLoad.slight.rate
    /// The freed bytes that trigger a defragmentation, and the heap blocks that it visits per turn.
    public var defragmentBytes = EngineLimits.defragmentBytes
    public var defragmentSteps = EngineLimits.defragmentStepsPerTurn
    /// A leader counts as busy once this many more reads have had to queue for it than have not: see `ReadPressure`.
    public var busyReads = 64
    /// The longest wait for a follower's reply before its reads go to the leader, and for how long all reads then do.
    public var recallMilliseconds = 3000
    /// More bytes of snapshots or log take a noticeable time to write, load or replay.
    public var longLoadBytes = 32 << 20

    public init() {}

    public var slightLoad: GroupLoad { GroupLoad(bytes: slightBytes, rate: slightRate) }

    /// Copies the per-group limits into a Raft configuration.
    public func apply(to raft: inout RaftConfiguration) {
        raft.appendBytesMax = appendBytes
        raft.inflightBytesMax = inflightBytes
        raft.uncommittedBytesMax = uncommittedBytes
        raft.logChunkBytes = logChunkBytes
    }

    /// Stops the process if a limit is not between 1 and its default.
    public func check() {
        let most = NodeLimits()
        for (limit, highest) in zip(values, most.values) {
            invariant(
                limit.value > 0 && limit.value <= highest.value,
                "limit \(limit.name) is \(limit.value), not 1 to \(highest.value)")
        }
    }

    private var values: [(name: String, value: Int)] {
        [
            ("batch", batchBytes), ("inline", inlineCommandBytes), ("fragment", fragmentBytes),
            ("fragments", fragmentWindowBytes), ("large", largeCommandBytes),
            ("queue", queueBytes),
            ("session", sessionInFlight), ("input", sessionBytesPerTurn),
            ("apply", applyBytesPerTurn), ("read", applyReadBytes),
            ("piece", snapshotPieceBytes), ("pieces", snapshotWindowBytes),
            ("image", snapshotBytesPerTurn), ("append", appendBytes),
            ("inflight", inflightBytes), ("uncommitted", uncommittedBytes),
            ("chunk", logChunkBytes), ("names", namesAtOnce),
            ("size", slightBytes), ("rate", slightRate),
            ("holes", defragmentBytes), ("steps", defragmentSteps), ("busy", busyReads),
            ("recall", recallMilliseconds), ("load", longLoadBytes),
        ]
    }

    /// The limits that differ from their defaults, each as `name:value`.
    public var summary: String {
        zip(values, NodeLimits().values).filter { $0.value != $1.value }
            .map { "\($0.0.name):\($0.0.value)" }.joined(separator: ",")
    }
}
