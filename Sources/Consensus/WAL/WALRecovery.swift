public import Bytes
public import Cryptography
public import Raft

/// The files that recovery reads: the server's data directory, the simulator's disk, or an array in
/// a test.
///
/// The host must have synced every file and the directory before (R1).
public protocol WALSource: ~Copyable {
    /// The numbers of the segment files, ascending.
    var segments: [UInt64] { get }
    /// Bytes in the segment's file.
    func size(of segment: UInt64) throws(WALError) -> Int
    /// The mark that the last run stored, if there is one.
    var mark: WALMark? { get }
    /// The mark of what the last run had written, if it stored one (`WALMark.writtenFileName`).
    var writtenMark: WALMark? { get }
    /// The copies of the small state that are kept outside the log.
    var stateCopies: WALStateCopies { get }
    /// Nil unless the directory is encrypted.
    var cipher: RecordCipher? { get }
    /// Appends `count` bytes from `position` on, or fewer at the end of the file. If it throws, it
    /// may have appended the bytes before a place that cannot be read.
    func read(_ position: WALPosition, count: Int, into bytes: inout ByteBuffer) throws(WALError)
}

extension WALSource where Self: ~Copyable {
    /// None: for sources that only live in memory.
    public var mark: WALMark? { nil }
    /// None, likewise.
    public var writtenMark: WALMark? { nil }
    /// None, likewise.
    public var stateCopies: WALStateCopies { .none }
    /// None, likewise.
    public var cipher: RecordCipher? { nil }
}

/// A snapshot of a group, which replaces its log up to an entry.
public struct WALSnapshot: Hashable, Sendable {
    public var group: GroupID
    /// The last entry that the snapshot includes.
    public var index: LogIndex
    public var term: Term

    public init(group: GroupID, index: LogIndex, term: Term) {
        self.group = group
        self.index = index
        self.term = term
    }
}

/// Parameters that the host chooses for a run of the log.
public struct WALParameters: Sendable {
    /// Size of a segment file in bytes: whole sectors, at least `WALLimits.segmentBytesMin`.
    public var segmentBytes = WALLimits.segmentBytes
    /// Random; different for every run of the process (W5).
    public var saltSeed: UInt64
    /// Bytes of entries, for all groups together, that recovery keeps for the logs in memory.
    public var tailBytesMax = 16 << 20
    /// The newest whole snapshot of each group that has one. Damage to entries that a snapshot
    /// covers does no harm.
    public var snapshots: [WALSnapshot] = []

    /// The source's, for the writer.
    var cipher: RecordCipher?

    public init(saltSeed: UInt64) { self.saltSeed = saltSeed }
}

/// Reads a log from its oldest needed segment to its end; the rules are in LogRecord.swift.
public enum WALRecovery {
    /// Recovers the log, or throws the reason why it must not be used. Changes nothing.
    public static func recover(
        from source: borrowing some WALSource & ~Copyable, _ parameters: WALParameters
    )
        throws(WALError) -> RecoveredLog
    {
        var parameters = parameters
        parameters.cipher = source.cipher
        let chain = try SegmentChain(source)
        let copies = source.stateCopies
        guard let newest = chain.headers.last else {
            try chain.refuseLostHeader(in: source, nextBatch: 1)
            if let mark = source.mark { throw chain.contradiction(to: mark, end: 0, expected: 1) }
            if let copy = copies.newest {
                guard copy.cutsDamage, copy.batch == 0 else { throw .missingSegment(1) }
                return RecoveredLog.lost(copy, parameters)
            }
            var log = RecoveredLog.empty(parameters)
            log.spareSegments = chain.blank
            return log
        }
        if let copy = copies.newest, copy.logIdentity != newest.logIdentity {
            throw .foreignSegment(
                newest.segment, reason: "the copy of the state beside it is of another log")
        }
        var replay = LogReplay(chain, tailBytesMax: parameters.tailBytesMax)
        try replay.run(chain, source)
        let tail = try replay.judge(chain, source, parameters.snapshots)
        // R7. The copy of a repair is ahead of the log until the next run has adopted it.
        if let copy = copies.newest, !copy.cutsDamage,
            copy.checkpoint.nodeRecords.startNumber > replay.state.nodeRecords.startNumber
        {
            throw .foreignSegment(
                newest.segment, reason: "the node has repaired its log without this file")
        }
        let trims = try replay.trims(source)
        var log = RecoveredLog(
            replay, newest, copies.newest?.sequence ?? 0, parameters, segments: source.segments)
        log.noteEnd(tornTail: tail, trims: trims, spareSegments: chain.blank)
        if let mark = source.writtenMark, mark.log == newest.logIdentity {
            log.noteWritten(upTo: mark.batch)
        }
        log.beginBehind(parameters.snapshots, whereverIncomplete: true)
        if let copy = copies.unfinishedCut(of: chain, endingWith: log.lastBatch) {
            // The last start got no further than cutting off the damage, and perhaps not even that
            // far.
            log.adopt(copy)
        }
        return log
    }
}

extension WALStateCopies {
    /// The copy written by a repair that no run of the log has adopted yet.
    ///
    /// It counts no matter where the log ends. While files are being set aside one by one, the
    /// remaining ones may form a whole log that ends after the cut or, if the damage comes and
    /// goes, anywhere. Durable batches are missing all the same. Only a run that began with the
    /// copy has its contents in its first batch.
    func unfinishedCut(of chain: SegmentChain, endingWith lastBatch: UInt64) -> WALStateCopy? {
        guard let copy = newest, copy.cutsDamage else { return nil }
        let newest = chain.headers.last { $0.firstBatch <= lastBatch }
        return newest?.stateSequence ?? 0 < copy.sequence ? copy : nil
    }
}

/// The values that the next batch must carry.
struct Expected {
    var number: UInt64
    var chain: UInt32

    init(number: UInt64, chain: UInt32) {
        self.number = number
        self.chain = chain
    }

    /// The values that the first batch of a segment must carry.
    init(_ header: SegmentHeader) { self.init(number: header.firstBatch, chain: header.chain) }
}

/// The replay of a chain of segments, starting as far back as the chain is intact.
struct LogReplay: ~Copyable {
    fileprivate(set) var state: RecoveredState
    fileprivate(set) var expected: Expected
    /// The segments replayed.
    private(set) var segments = LiveSegments()
    /// The end of the newest segment's last whole batch.
    private(set) var end = 0
    /// Why the replay does not include older segments.
    private var readError: WALError?
    /// The segment that is being replayed.
    private var open: SegmentHeader?
    private let tailBytesMax: Int

    init(_ chain: SegmentChain, tailBytesMax: Int) {
        state = RecoveredState(tailBytesMax: tailBytesMax)
        expected = Expected(chain.headers[0])
        readError = chain.readError
        self.tailBytesMax = tailBytesMax
    }

    /// Replays the chain. After damage below the newest segment, the replay starts over with the
    /// next segment: if nothing is missing in the end, the damage did no harm (R5).
    ///
    /// Without `skippingDamage` the replay ends at the first damage and keeps what came before.
    mutating func run(
        _ chain: SegmentChain, _ source: borrowing some WALSource & ~Copyable,
        skippingDamage: Bool = true
    ) throws(WALError) {
        var scan = SegmentScan(pieceBytes: WALLimits.recoveryPieceBytes)
        for (i, header) in chain.headers.enumerated() {
            let next = i + 1 < chain.headers.count ? chain.headers[i + 1] : nil
            open = header
            do throws(WALError) {
                try scan.replay(
                    header, upTo: next?.previousEnd, from: source, &expected, &end, into: &state)
            } catch {
                guard let next, error.isOfDisk, skippingDamage else { throw error }
                readError = error
                state = RecoveredState(tailBytesMax: tailBytesMax)
                expected = Expected(next)
                segments.removeAll()
                continue
            }
            closeSegment()
            guard let next else { break }
            guard next.firstBatch == expected.number, next.chain == expected.chain else {
                throw .damaged(WALPosition(segment: next.segment, offset: 0), .segmentHeader)
            }
        }
    }

    /// Call this when the replay failed. Includes the segment in which it failed if a whole batch
    /// was found there.
    mutating func endEarly() {
        if end > SegmentHeader.size || segments.all.isEmpty {
            closeSegment()
        } else {
            open = nil
            end = segments.all.last?.end ?? 0
        }
    }

    private mutating func closeSegment() {
        guard let header = open else { return }
        open = nil
        segments.append(.init(number: header.segment, firstBatch: header.firstBatch, end: end))
    }

    /// Classifies what lies after the last batch (R3), and checks that everything needed is there (R5).
    func judge(
        _ chain: SegmentChain, _ source: borrowing some WALSource & ~Copyable,
        _ snapshots: [WALSnapshot]
    ) throws(WALError) -> RecoveredLog.TornTail? {
        let newest = chain.headers[chain.headers.count - 1]
        if let copy = source.stateCopies.newest, copy.batch >= expected.number {
            throw .damaged(
                WALPosition(segment: newest.segment, offset: end), .batch(expected.number))
        }
        if let mark = source.mark, mark.log == newest.logIdentity, mark.batch >= expected.number {
            throw chain.contradiction(to: mark, end: end, expected: expected.number)
        }
        let size = try source.size(of: newest.segment)
        let tail = try SegmentScan(pieceBytes: 0).judgeTail(
            of: newest, at: end, size: size, expected, source)
        try chain.refuseLostHeader(in: source, nextBatch: expected.number)
        // Nothing comes before the batches of the very first segment.
        let isFromBeginning = state.hasBeginning || expected.number == 1
        guard !isFromBeginning || !state.isComplete(with: snapshots) else { return tail }
        let before = chain.headers[0].segment - 1
        switch (readError, tail) {
        // Segments are released only after a durable record allows it. If the record that is lost
        // at the end is that one, it was not a torn tail.
        case (.missingSegment, let tail?), (nil, let tail?):
            throw .damaged(tail.position, .batch(tail.firstLostBatch))
        case (let readError?, _): throw readError
        case (nil, nil): throw .missingSegment(before)
        }
    }

    /// Finds files that are much longer than their contents. That includes the newest one: the next
    /// run opens a segment of its own, and repeated starts on a full disk must find space for it.
    func trims(_ source: borrowing some WALSource & ~Copyable) throws(WALError)
        -> [RecoveredLog.Trim]
    {
        var trims: [RecoveredLog.Trim] = []
        for segment in segments.all {
            let size = try source.size(of: segment.number)
            if size - segment.end > size / 16 {
                trims.append(.init(segment: segment.number, bytes: segment.end))
            }
        }
        return trims
    }
}

/// The segments of a directory, whose headers were checked against each other.
struct SegmentChain {
    /// In order and without gaps, up to the newest used segment: what the replay can read.
    private(set) var headers: [SegmentHeader] = []
    /// Preallocated files after the last used one.
    private(set) var blank: [UInt64] = []
    /// Why the chain does not begin further back; nil if there is no need for older segments.
    private(set) var readError: WALError?

    private enum File {
        case blank
        case used(SegmentHeader)
        case damaged
    }

    init(_ source: borrowing some WALSource & ~Copyable) throws(WALError) {
        var files: [(segment: UInt64, file: File)] = []
        for segment in source.segments {
            do throws(WALError) {
                let header = try SegmentHeader.read(segment, source)
                files.append((segment, header.map { .used($0) } ?? .blank))
            } catch {
                // Damage may do no harm; anything else is for the operator.
                guard case .damaged = error else { throw error }
                files.append((segment, .damaged))
            }
        }
        let used = files.lastIndex { if case .used = $0.file { true } else { false } }
        try takeSpares(files[(used.map { $0 + 1 } ?? 0)...])
        if let used { try takeRun(files[...used]) }
    }

    /// The runs of segments with whole headers, the oldest first. Each is without gaps and as long
    /// as possible. They begin at the oldest segment that was needed according to the newest whole
    /// header. The repair of a damaged log chooses among them.
    static func runs(of source: borrowing some WALSource & ~Copyable) throws(WALError)
        -> [SegmentChain]
    {
        var files: [SegmentHeader] = []
        for segment in source.segments {
            do throws(WALError) {
                if let header = try SegmentHeader.read(segment, source) { files.append(header) }
            } catch {
                guard error.isOfDisk else { throw error }
            }
        }
        guard let newest = files.last else { return [] }
        var runs: [SegmentChain] = []
        var last: UInt64?
        for header in files where header.segment >= max(1, newest.oldest) {
            guard header.logIdentity == newest.logIdentity else {
                throw .foreignSegment(header.segment, reason: "it was written by another log")
            }
            if last.map({ $0 + 1 }) != header.segment { runs.append(SegmentChain()) }
            runs[runs.count - 1].headers.append(header)
            last = header.segment
        }
        return runs
    }

    private init() {}

    /// Takes the files after the newest used one: preallocated, numbered without gaps.
    private mutating func takeSpares(_ files: ArraySlice<(segment: UInt64, file: File)>)
        throws(WALError)
    {
        for (segment, file) in files {
            guard case .blank = file else {
                throw .damaged(WALPosition(segment: segment, offset: 0), .segmentHeader)
            }
            blank.append(segment)
        }
    }

    /// Goes back from the newest used segment, which is the last element.
    private mutating func takeRun(_ files: ArraySlice<(segment: UInt64, file: File)>)
        throws(WALError)
    {
        guard case .used(let newest)? = files.last?.file else { return }
        for (segment, file) in files {
            guard case .used(let header) = file, header.logIdentity != newest.logIdentity else {
                continue
            }
            throw .foreignSegment(segment, reason: "it was written by another log")
        }
        if let spare = blank.enumerated().first(where: {
            $0.element != newest.segment + UInt64($0.offset) + 1
        }) {
            throw .missingSegment(newest.segment + UInt64(spare.offset) + 1)
        }
        var next = newest.segment
        for (segment, file) in files.reversed() where next >= max(1, newest.oldest) {
            guard segment == next else { break }
            guard case .used(let header) = file else {
                readError = .damaged(WALPosition(segment: segment, offset: 0), .segmentHeader)
                break
            }
            headers.append(header)
            next -= 1
        }
        headers.reverse()
        if readError == nil, next >= max(1, newest.oldest) { readError = .missingSegment(next) }
    }

    /// The error to report if the replay ended at `end` of the newest used segment although batch
    /// `expected` was durable.
    func contradiction(to mark: WALMark, end: Int, expected: UInt64) -> WALError {
        let newest = headers.last?.segment ?? 0
        if newest >= mark.segment {
            return .damaged(WALPosition(segment: newest, offset: end), .batch(expected))
        }
        let lost = newest > 0 ? newest + 1 : mark.segment
        return blank.contains(lost)
            ? .damaged(WALPosition(segment: lost, offset: 0), .segmentHeader)
            : .missingSegment(lost)
    }

    /// Refuses a used segment whose header sector was zeroed. Such a segment holds a batch whose
    /// mark is at or above the first batch that the segment can hold, so its first sync had
    /// returned.
    func refuseLostHeader(in source: borrowing some WALSource & ~Copyable, nextBatch: UInt64)
        throws(WALError)
    {
        for segment in blank {
            var lost = false
            try SegmentScan.forEachSector(of: segment, from: 0, source) { _, header in
                if header.segment == segment, header.mark >= nextBatch { lost = true }
            }
            if lost { throw .damaged(WALPosition(segment: segment, offset: 0), .segmentHeader) }
        }
    }
}
