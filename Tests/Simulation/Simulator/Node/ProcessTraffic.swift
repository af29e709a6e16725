internal import Bytes
internal import NodeCore
internal import Snapshot
internal import Tiering
internal import WAL

/// Events that reach a process between two turns. The next turn handles them in order of arrival.
enum Inbound {
    case linkOpened(connection: Int, dialed: Int?)
    case dialFailed(connection: Int, peer: Int)
    case linkBytes(connection: Int, [UInt8])
    case linkClosed(connection: Int)
    case sessionOpened(connection: Int, client: Int)
    case sessionBytes(connection: Int, [UInt8])
    case sessionClosed(connection: Int)
    /// How many bytes of the process's output are still unsent.
    case outputQueued(connection: Int, bytes: Int)
    case logProgress(LogProgress)
    case logSpace(LogSpace)
    case logRead(id: UInt64, bytes: [UInt8]?)
    case snapshot(SnapshotEvent)
    case store(StoreEvent)
    /// A command from an operator.
    case operation(String)
    /// A checker's command, which has a connection of its own.
    case probe(String)
}

/// Everything that a process asks for at the end of a turn: the engine's outbox as plain values.
struct Outbound {
    var batches: [LogBatch] = []
    var reads: [LogReadWish] = []
    var storeCommands: [StoreCommand] = []
    /// Segments that the log no longer needs.
    var segmentsReleased: [UInt64] = []
    /// Nodes to connect to: the peer id that the engine uses, and the machine.
    var dials: [(id: Int, node: Int)] = []
    /// Bytes to send, in order.
    var output: [(connection: Int, bytes: [UInt8])] = []
    var closes: [Int] = []
    var pauses: [Int] = []
    var resumes: [Int] = []
    var lines: [String] = []
    /// Set by DEBUG SLEEP.
    var sleep: Interval?
    /// Set when the process exits.
    var exit: Exit?
    /// The engine has more work to do right away.
    var hasMoreWork = false
    var nextDeadline = Instant.distantFuture

    enum Exit: Equatable {
        case orderly
        case fatal(String)
    }
}

/// A sealed batch of the write-ahead log.
struct LogBatch {
    var number: UInt64
    var segment: UInt64
    var offset: Int
    /// The segment that this batch opens, and its size.
    var opens: (segment: UInt64, capacity: Int)?
    /// Must be synced in every `appendfsync` mode.
    var mustSync = false
    var bytes: [UInt8]
    /// Stored once the batch is durable.
    var mark: WALMark?
    /// Written and synced after the batch, before the batch is reported as durable.
    var stateCopy: WALStateCopy?
}

extension LogBatch {
    init(_ batch: borrowing WALBatch) {
        self.init(
            number: batch.number, segment: batch.position.segment, offset: batch.position.offset,
            opens: batch.opens.map { ($0.segment, $0.capacity) }, mustSync: batch.mustSync,
            bytes: batch.bytes.copyBytes(), mark: batch.mark, stateCopy: batch.stateCopy)
    }
}

/// A request to read old log records.
struct LogReadWish {
    var id: UInt64
    var segment: UInt64
    var offset: Int
    var count: Int
}

/// A replica's state, as the checkers see it.
struct ReplicaReading {
    var group: UInt32
    var isLeader: Bool
    var term: UInt64
    var commit: UInt64
    var applied: UInt64
    /// The first entry that is still in the log.
    var firstIndex: UInt64 = 1
    var lastIndex: UInt64
    /// The term of the entry at `applied`.
    var appliedTerm: UInt64 = 0
    /// Whether it is the leader and has committed an entry of its own term.
    var hasCommittedInTerm = false
    /// The slots whose keys it has.
    var slots: ClosedRange<UInt16>?
    /// It has given up its slots in a merge.
    var isRetired = false
    var isBetweenStates = false
    var keyBytes = 0
    /// The last eviction that it has proposed as the current leader; 0 if there is none.
    var lastEviction: UInt64 = 0
    var logBytes = 0
}
