internal import Bytes
internal import Raft

/// The log as the last run left it, from which the engine starts.
public struct RecoveredLog: ~Copyable {
    /// A tail that was dropped. It was not synced when the last run ended, so nobody was ever told
    /// that it was durable.
    public struct TornTail: Equatable, Sendable {
        public var position: WALPosition
        /// Length up to the last byte that is not zero.
        public var bytes: Int
        public var firstLostBatch: UInt64
        /// Batch headers found in the tail; at least this many batches are lost.
        public var headersFound: Int
    }

    /// A file that is longer than its contents by more than a sixteenth.
    public struct Trim: Equatable, Sendable {
        public var segment: UInt64
        public var bytes: Int
    }

    /// The node's records (identity, boots) as passed to `WALWriter.identity`, in order, without
    /// those that a later record of the same class replaced.
    public private(set) var nodeRecords: [[UInt8]]
    /// Every group that ever had a record, in group order.
    public private(set) var groups: [RecoveredGroup]
    /// The number of the last batch; 0 for an empty log.
    public let lastBatch: UInt64
    /// What was dropped at the end, for the log line; nil after a clean end.
    public private(set) var tornTail: TornTail?
    /// The host may truncate these files to free space; nothing depends on it.
    public private(set) var trims: [Trim] = []
    /// Preallocated files that the writer will use next, in order. The host may keep them.
    public internal(set) var spareSegments: [UInt64] = []
    /// Files before the log's start that are no longer needed; the host removes them.
    public let obsoleteSegments: [UInt64]
    /// The log was damaged and has been cut, so acknowledged entries may be missing in any group.
    /// The node must not vote in a group before a leader has confirmed that it has them all.
    public private(set) var wasCut = false
    /// Batches are missing that the last run had written, and may have reported without a sync.
    public private(set) var lacksWritten = false
    /// Damage that does not prevent the use of the log; for the log line.
    public internal(set) var damage: WALError?
    /// What the host must do before anything is written; nil if the log was intact.
    public internal(set) var repair: WALRepair?

    private var writer: WALWriter?

    private init(
        nodeRecords: [[UInt8]], groups: [RecoveredGroup], writer: consuming WALWriter,
        lastBatch: UInt64, obsoleteSegments: [UInt64]
    ) {
        self.nodeRecords = nodeRecords
        self.groups = groups
        self.lastBatch = lastBatch
        self.obsoleteSegments = obsoleteSegments
        self.writer = consume writer
    }

    /// Creates it from a replay that ended in segment `newest`.
    init(
        _ replay: borrowing LogReplay, _ newest: SegmentHeader, _ stateSequence: UInt64,
        _ parameters: WALParameters, segments: [UInt64]
    ) {
        let nodeRecords = replay.state.nodeRecords
        let groups = replay.state.groups
        var writer = WALWriter(
            WALWriter.Run(
                logIdentity: newest.logIdentity, saltSeed: parameters.saltSeed,
                segmentBytes: parameters.segmentBytes, cipher: parameters.cipher,
                firstSegment: newest.segment + 1,
                previousEnd: replay.end),
            WALWriter.Start(
                nextBatch: replay.expected.number, stateSequence: stateSequence + 1,
                chain: replay.expected.chain, segments: replay.segments,
                nodeRecords: nodeRecords, indexes: replay.state.indexes,
                hardStates: groups.map(\.hardState)))
        writer.release()
        _ = writer.takeReleased()
        let oldest = writer.oldestSegment ?? newest.segment
        self.init(
            nodeRecords: nodeRecords.all.map(\.bytes), groups: groups, writer: writer,
            lastBatch: replay.expected.number - 1,
            obsoleteSegments: segments.filter { $0 < oldest })
    }

    /// Records how the files end, if nothing is damaged.
    mutating func noteEnd(tornTail: TornTail?, trims: [Trim], spareSegments: [UInt64]) {
        self.tornTail = tornTail
        self.trims = trims.filter { trim in !obsoleteSegments.contains(trim.segment) }
        self.spareSegments = spareSegments
    }

    /// Records what the last run had written, whatever became of it.
    mutating func noteWritten(upTo batch: UInt64) { lacksWritten = batch > lastBatch }

    /// Makes the logs of groups begin after their snapshots where that helps. The first batch of
    /// the run records it.
    ///
    /// - Parameter whereverIncomplete: only for groups whose entries were not all read. Otherwise
    ///   also for groups whose snapshot ends after their log.
    mutating func beginBehind(_ snapshots: [WALSnapshot], whereverIncomplete: Bool) {
        for group in groups {
            let snapshot = snapshots.first { $0.group == group.group }
            if group.isComplete, whereverIncomplete || snapshot?.index ?? 0 <= group.lastIndex {
                continue
            }
            if let snapshot, group.isComplete(with: snapshot) {
                start(group, after: snapshot.index, snapshot.term, keepingRest: true)
            } else {
                // The rest of this log continues nothing, so a peer must send a snapshot.
                start(group, after: group.lastIndex, 0, keepingRest: false)
            }
        }
    }

    private mutating func start(
        _ group: RecoveredGroup, after index: LogIndex, _ term: Term, keepingRest: Bool
    ) {
        writer?.start(group: group.group, after: index, term: term, keepingRest: keepingRest)
        _ = group.start(after: index, term: term)
        invariant(group.isComplete, "a log that is cut and still lacks entries")
    }

    /// Adopts what a copy of the small state knows and the log, which was cut before it, does not.
    /// The first batch of the run will hold it. From now on entries may be missing.
    mutating func adopt(_ copy: WALStateCopy) {
        wasCut = true
        for record in copy.checkpoint.nodeRecords.all {
            writer?.identity(record.bytes.span, replacing: record.replacing)
        }
        nodeRecords = copy.checkpoint.nodeRecords.all.map(\.bytes)
        for known in copy.checkpoint.groups {
            let group = group(known.group)
            // The log can be ahead of the copy, in batches that were durable but never reported.
            guard known.hardState.isNewer(than: group.hardState) else { continue }
            group.adopt(known.hardState)
            writer?.hardState(group: group.group, term: group.term, vote: group.vote)
        }
    }

    private mutating func group(_ id: GroupID) -> RecoveredGroup {
        let at = groups.partitionPoint { $0.group >= id }
        if at == groups.count || groups[at].group != id {
            groups.insert(RecoveredGroup(id), at: at)
        }
        return groups[at]
    }

    /// The log of an empty directory. Its identity comes from the salt seed.
    public static func empty(_ parameters: WALParameters) -> RecoveredLog {
        var generator = SeededGenerator(seed: parameters.saltSeed)
        let run = WALWriter.Run(
            logIdentity: generator.next(), saltSeed: generator.next(),
            segmentBytes: parameters.segmentBytes, cipher: parameters.cipher, firstSegment: 1,
            previousEnd: 0)
        return RecoveredLog(
            nodeRecords: [], groups: [], writer: WALWriter(run, WALWriter.Start()), lastBatch: 0,
            obsoleteSegments: [])
    }

    /// A log of which only the copy of its small state is left.
    static func lost(_ copy: WALStateCopy, _ parameters: WALParameters) -> RecoveredLog {
        let run = WALWriter.Run(
            logIdentity: copy.logIdentity, saltSeed: parameters.saltSeed,
            segmentBytes: parameters.segmentBytes, cipher: parameters.cipher, firstSegment: 1,
            previousEnd: 0)
        let start = WALWriter.Start(stateSequence: copy.sequence + 1)
        var log = RecoveredLog(
            nodeRecords: [], groups: [], writer: WALWriter(run, start), lastBatch: 0,
            obsoleteSegments: [])
        log.adopt(copy)
        return log
    }

    /// Whether nothing was ever durably written.
    public var isEmpty: Bool { lastBatch == 0 && nodeRecords.isEmpty }

    /// Takes the writer that continues this log; once.
    public mutating func takeWriter() -> WALWriter {
        guard let writer = writer.take() else {
            invariantFailed("the log's writer was taken twice")
        }
        return writer
    }
}
