internal import Bytes
public import Cryptography
public import Raft

/// Builds the batches of one log and decides where in the files each of them goes. Loop thread
/// only.
///
/// The engine adds records at the end of its turn, then seals the batch. Nothing here does I/O: the
/// host executes the batches in order and reports back through `durable(upTo:)`.
///
/// Invariants: batches are numbered without gaps; `durableBatch < nextBatch`; `offset` is a multiple
/// of a sector; the pending buffer starts with space for the headers; `groups` and `indexes.groups`
/// run in parallel.
public struct WALWriter: ~Copyable {
    /// Where and with which secrets a run of the process continues the log.
    struct Run {
        var logIdentity: UInt64
        /// Random per run (W5).
        var saltSeed: UInt64
        var segmentBytes: Int
        var cipher: RecordCipher?
        var firstSegment: UInt64
        /// Where the segment before the first one ends.
        var previousEnd: Int
    }

    /// The state of the log, as recovery found it.
    struct Start {
        var nextBatch: UInt64 = 1
        /// Sequence number of the next copy of the small state.
        var stateSequence: UInt64 = 1
        var chain: UInt32 = 0
        var segments = LiveSegments()
        var nodeRecords = NodeRecords()
        var indexes = LogIndexes()
        /// In the order of `indexes.groups`.
        var hardStates: [HardState] = []
    }

    /// What the writer knows of a group in addition to its index.
    struct GroupState {
        /// The range of its log including pending entries; the index knows only sealed ones.
        var first: LogIndex
        var last: LogIndex
        /// Term and vote as sealed, for checkpoints.
        var hardState: HardState
    }

    /// A record of the pending batch that changes the writer's state once the batch has its place.
    struct PendingChange {
        var kind: RecordKind
        var slot: Int
        /// As in the record's header; for a node record, its position in `pendingNodeRecords`.
        var a: UInt64
        var b: UInt64
        /// Offset from the batch's start.
        var offset: Int
        /// Length of its payload.
        var bytes: Int
    }

    /// Space at the front of the pending buffer for the batch header, and for a segment header if
    /// the batch opens a segment.
    static let reserved = SegmentHeader.size + BatchHeader.size

    let run: Run
    var indexes: LogIndexes
    var groups: [GroupState]
    var nodeRecords: NodeRecords
    var nextBatch: UInt64
    /// Header checksum of the batch sealed last.
    var chain: UInt32
    /// 0: this run has not opened a segment yet.
    var segment: UInt64 = 0
    var segmentSalt: UInt64 = 0
    var capacity = 0
    var offset = 0

    var pending = ByteBuffer()
    var pendingChanges: [PendingChange] = []
    var pendingNodeRecords: [NodeRecords.Record] = []
    var pendingMustSync = false
    /// The pending batch holds a term, a vote or a node record.
    var pendingChangesState = false
    /// Sequence number of the next copy of the small state.
    var stateSequence: UInt64
    /// Sequence number of the copy that the run began with; 0 for none.
    let firstStateSequence: UInt64
    var expectedBatchBytes = 4096

    /// All batches up to this number are on stable storage.
    public internal(set) var durableBatch: UInt64
    /// The newest mark in a sealed batch.
    var sealedMark: UInt64
    /// The newest batch that holds more than a mark.
    var lastContentBatch: UInt64

    var segments: LiveSegments
    /// The newest batch that shortens the log of some group.
    var shorteningBatch: UInt64 = 0
    /// Whether a log was shortened or a segment opened since segments were last released.
    var mayRelease = false
    /// Segments released but not yet taken by the host.
    var released: [UInt64] = []
    private let addressOnly = AddressOnly()

    init(_ run: Run, _ start: Start) {
        invariant(
            run.segmentBytes >= WALLimits.segmentBytesMin
                && run.segmentBytes.isMultiple(of: WALLimits.sectorBytes)
                && run.segmentBytes <= WALLimits.batchBytesMax,
            "segment size \(run.segmentBytes) is too small, too large or not whole sectors")
        invariant(
            start.hardStates.count == start.indexes.groups.count, "groups without a hard state")
        self.run = run
        indexes = start.indexes
        groups = zip(start.indexes.groups, start.hardStates).map {
            GroupState(first: $0.first, last: $0.last, hardState: $1)
        }
        nodeRecords = start.nodeRecords
        segments = start.segments
        nextBatch = start.nextBatch
        stateSequence = start.stateSequence
        firstStateSequence = start.stateSequence - 1
        chain = start.chain
        // Everything that recovery read had been synced before (R1).
        durableBatch = start.nextBatch - 1
        sealedMark = start.nextBatch - 1
        lastContentBatch = start.nextBatch - 1
    }

    /// For `WALFetch.take`; nil unless the log is encrypted.
    public var cipher: RecordCipher? { run.cipher }

    /// Whether no records wait to be sealed.
    public var isEmpty: Bool { pending.count <= Self.reserved }

    /// The number of the last sealed batch. Pending records go into the next one.
    public var lastBatch: UInt64 { nextBatch - 1 }
}

// Reading old entries.
extension WALWriter {
    /// Prepares a read of entries `first...last` of `group`. It may return fewer entries, but at
    /// least `first`: as many as one contiguous stretch of the log and `maxBytes` allow. All must
    /// be durable and not pending. Nil if the log does not hold them: `start` may have dropped
    /// them.
    public func fetch(group: GroupID, from first: LogIndex, upTo last: LogIndex, maxBytes: Int)
        -> WALFetch?
    {
        guard let index = indexes.find(group), index.canLocate(first), first <= last,
            last <= index.last
        else { return nil }
        let found = index.locate(first, maxBytes: maxBytes)
        let position = WALPosition(
            segment: UInt64(found.start.segment), offset: Int(found.start.offset))
        return WALFetch(
            group: group, first: first, last: min(last, max(first, found.upTo)),
            maxBytes: maxBytes, position: position)
    }

    /// Whether the result of `fetch` may be used. False once its entries were dropped: their file
    /// may be gone or reused, so what was read means nothing.
    public func isCurrent(_ fetch: WALFetch) -> Bool {
        // The segment of a needed entry is never released, and a fetch stays in the segment of
        // `first`.
        indexes.find(fetch.group).map { fetch.first >= $0.first } ?? false
    }
}
