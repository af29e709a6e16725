public import Bytes
public import Raft
public import Snapshot
public import Tiering
public import WAL

/// What the engine asks the host to do. The engine fills it during a turn. The host drains it after
/// `endTurn`, in this order: WAL batches, dials, links, sessions.
public struct Outbox: ~Copyable {
    /// The turn's batch for the WAL thread. The host takes it out after every `endTurn`.
    public var batch: WALBatch?
    /// Older WAL records to read.
    public var logReads: [LogReadRequest] = []
    /// Commands for the snapshot thread, in order. The host takes them out after every `endTurn`.
    public var snapshotCommands: [SnapshotCommand] = []
    /// Work for the value store's threads. The host takes it out after every `endTurn`.
    public var storeCommands: [StoreCommand] = []
    /// WAL segments that may be reused or removed, oldest first.
    public var segmentsReleased: [UInt64] = []
    /// `Engine.nodeID`, `peerAddresses` or `clusterToken` may have changed. The host tells the
    /// liveness thread, then resets this.
    public var arePeersNew = false
    /// Peers to connect to.
    public var dials: [Dial] = []
    /// Links with output.
    public var linksToFlush: [LinkID] = []
    /// Links to close once their output is written.
    public var linksToClose: [LinkID] = []
    /// Sessions with output.
    public var sessionsToFlush: [SessionID] = []
    /// Sessions to close once their output is written.
    public var sessionsToClose: [SessionID] = []
    /// Sessions to close at once, discarding their queued output.
    public var sessionsToDrop: [SessionID] = []
    /// Sessions whose socket must not be read until they are resumed.
    public var sessionsToPause: [SessionID] = []
    public var sessionsToResume: [SessionID] = []
    /// Lines for the diagnostic log.
    public var lines: [LogLine] = []
    /// Lines for the audit log, as JSON.
    public var auditLines: [String] = []
    /// File work for which a client's command waits.
    public var hostRequests: [(session: SessionID, request: HostRequest)] = []
    /// DEBUG SLEEP: how long the loop must block after everything was flushed.
    public var sleep: Interval?
    /// Whether to return free memory to the system.
    public var releasesMemory = false
    /// Set when the node must stop.
    public var exit: ExitReason?
    /// Whether the host may skip everything but `batch`, `linksToFlush` and `sessionsToFlush`.
    public var isRoutine = false

    public init() {}

    /// Whether nothing is set but those three.
    public var hasOnlyRoutineWork: Bool {
        logReads.isEmpty && snapshotCommands.isEmpty && storeCommands.isEmpty
            && segmentsReleased.isEmpty && !arePeersNew && dials.isEmpty && linksToClose.isEmpty
            && sessionsToClose.isEmpty && sessionsToDrop.isEmpty && sessionsToPause.isEmpty
            && sessionsToResume.isEmpty && lines.isEmpty && auditLines.isEmpty
            && hostRequests.isEmpty && sleep == nil && !releasesMemory && exit == nil
    }
}

/// A request for older WAL records. The host delivers the result with `Engine.logRead`.
public struct LogReadRequest: Equatable, Sendable {
    public var id: LogReadID
    public var position: WALPosition
    /// Bytes to read; fewer only at the end of the file.
    public var count: Int

    public init(id: LogReadID, position: WALPosition, count: Int) {
        self.id = id
        self.position = position
        self.count = count
    }
}

/// A connection that the host must open.
public struct Dial: Equatable, Sendable {
    public var peer: NodeID
    public var host: String
    public var port: Int

    public init(peer: NodeID, host: String, port: Int) {
        self.peer = peer
        self.host = host
        self.port = port
    }
}

/// Why a node stops.
public enum ExitReason: Equatable, Sendable {
    /// A shutdown was requested, and has completed.
    case shutdown
    /// The node must not continue; the text is for the operator.
    case fatal(String)
}

/// A line for the diagnostic log: `event key=value ...`.
public struct LogLine: Equatable, Sendable {
    public enum Level: Int, Sendable, Comparable {
        case debug, verbose, notice, warning

        public static func < (left: Level, right: Level) -> Bool { left.rawValue < right.rawValue }
    }

    public var level: Level
    public var text: String

    public init(_ level: Level, _ text: String) {
        self.level = level
        self.text = text
    }

    /// Lines of one topic share a limit, so that a flood displaces only its like. It is the first word, and for a flush also
    /// the command and the user.
    public var topic: Substring {
        let kind = text.prefix { $0 != " " }
        guard kind == "flush-requested", let end = text.lastIndex(of: " ") else { return kind }
        return text[..<end]
    }
}
