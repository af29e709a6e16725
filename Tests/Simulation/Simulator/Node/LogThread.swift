internal import Bytes
internal import DequeModule
internal import WAL

/// How far a log has been written and synced.
struct LogProgress: Equatable {
    var written: UInt64
    var synced: UInt64
}

/// The log thread of one process. It executes batches in order, one piece of work at a time;
/// batches that arrive meanwhile are taken together by the next one.
///
/// The host (`Simulation`) calls `begin` when there is work, and `finish` when
/// the simulated disk latency has passed. `begin` already writes into the
/// disk's cache: after a power cut before the sync, any subset of the written
/// sectors may survive. In the relaxed modes only what must be synced is.
struct LogThread {
    enum Begun: Equatable {
        case nothing
        /// The next batch needs a new segment, and the disk has no space for it.
        case full
        /// Batches being written, and whether a sync follows. With zero batches the work is only a
        /// sync, or a copy of the small state.
        case work(taken: Int, syncs: Bool)
    }

    private struct Work {
        var last: UInt64
        var syncs: Bool
        var mark: WALMark?
        var opensSegment = false
        /// This piece of work writes only a copy of the small state.
        var isOfCopies = false
    }

    private(set) var queue: Deque<LogBatch> = []
    private var work: Work?
    private var lastNumber: UInt64?
    /// Invariant: `synced <= written`.
    private var written: UInt64 = 0
    private var synced: UInt64 = 0
    /// State copies of written batches, which are reported only once the copies are durable too.
    private var copies: [WALStateCopy] = []
    private var writtenCopy: WALStateCopy?
    private var reported = LogProgress(written: 0, synced: 0)
    /// The open segment.
    private var segment: UInt64?
    /// Files of released segments, kept for reuse; oldest first.
    private var spares: [UInt64] = []

    var isWorking: Bool { work != nil }
    /// The first batch of a new segment is being written.
    var isOpening: Bool { work?.opensSegment ?? false }
    /// The last batch of this process that is durable; 0 if none is yet.
    var syncedBatch: UInt64 { reported.synced }
    var hasWork: Bool { !queue.isEmpty || !copies.isEmpty }
    var isIdle: Bool { !isWorking && !hasWork }

    mutating func add(_ batch: LogBatch) {
        if let last = lastNumber {
            invariant(batch.number == last + 1, "batch \(batch.number) after batch \(last)")
        }
        lastNumber = batch.number
        queue.append(batch)
    }

    /// Takes over the files of released segments: keeps two for reuse and removes the others. As in
    /// the server, nothing depends on when this happens.
    mutating func release(_ segments: [UInt64], on disk: VirtualDisk) {
        spares += segments
        while spares.count > 2 { disk.remove(spares.removeFirst()) }
    }

    /// Creates a segment's file, reusing a released file of the right size if there is one.
    private mutating func open(
        _ opening: (segment: UInt64, capacity: Int), on disk: VirtualDisk
    ) {
        while !disk.segments.contains(opening.segment), let spare = spares.popLast() {
            if disk.size(of: spare) == opening.capacity {
                disk.recycle(spare, as: opening.segment)
                return
            }
            disk.remove(spare)
        }
        disk.create(opening.segment, bytes: opening.capacity)
    }

    /// Writes the next batches. A batch that opens a segment needs everything in the previous
    /// segment to be synced first (W2 of the log's format), which is a separate piece of work.
    ///
    /// - Parameters:
    ///   - hasCapacity: whether a new segment can be created.
    ///   - mayWrite: whether allocated space can be written;
    ///     false on a full disk that copies on write.
    mutating func begin(
        on disk: VirtualDisk, batchesMax: Int, mode: SyncMode, hasCapacity: Bool = true,
        mayWrite: Bool = true
    ) -> Begun {
        guard !isWorking else { return .nothing }
        // For all batches that became durable together, only the
        // newest copy is written, and before any further batch.
        if let copy = WALStateCopy.newest(of: copies, behind: writtenCopy) {
            disk.write(copy)
            copies.removeAll()
            writtenCopy = copy
            work = Work(last: written, syncs: true, isOfCopies: true)
            return .work(taken: 0, syncs: true)
        }
        guard let first = queue.first else { return .nothing }
        if first.opens != nil {
            if segment != nil, synced < written {
                work = Work(last: written, syncs: true)
                return .work(taken: 0, syncs: true)
            }
            guard hasCapacity else { return .full }
        }
        guard mayWrite else { return .full }
        var taken = 0
        var syncs = mode == .always
        var last = written
        var mark: WALMark?
        let opensSegment = first.opens != nil
        while taken < batchesMax, let batch = queue.first {
            if let opens = batch.opens {
                if taken > 0 { break }
                open(opens, on: disk)
                disk.syncNames()
                segment = opens.segment
            }
            invariant(batch.segment == segment, "a batch for a segment that is not open")
            queue.removeFirst()
            disk.write(batch.segment, offset: batch.offset, bytes: batch.bytes)
            // Recovery has synced everything before the first batch of this process.
            if last == 0 { synced = batch.number - 1 }
            last = batch.number
            syncs = syncs || batch.mustSync
            mark = batch.mark
            if let copy = batch.stateCopy { copies.append(copy) }
            taken += 1
        }
        work = Work(last: last, syncs: syncs, mark: mark, opensSegment: opensSegment)
        return .work(taken: taken, syncs: syncs)
    }

    /// Completes the current piece of work.
    mutating func finish(on disk: VirtualDisk) -> LogProgress {
        guard let done = work, let segment else {
            invariantFailed("work ended that never began")
        }
        work = nil
        if done.isOfCopies {
            disk.syncStateFiles()
        } else {
            written = done.last
            if done.syncs {
                disk.sync(segment)
                if let mark = done.mark { disk.mark = mark }
                synced = done.last
            }
        }
        if copies.isEmpty { reported = LogProgress(written: written, synced: synced) }
        return reported
    }

    /// The process stops cleanly: it writes and syncs everything, unless the disk is full.
    mutating func stop(on disk: VirtualDisk, hasCapacity: Bool) {
        if isWorking { _ = finish(on: disk) }
        while hasCapacity, case .work = begin(on: disk, batchesMax: .max, mode: .always) {
            _ = finish(on: disk)
        }
    }

    /// Starts the sync that `everysec` makes on another thread. It does not cover later writes.
    /// - Returns: the last batch that it covers; nil if there is nothing to sync.
    mutating func beginBackgroundSync(on disk: VirtualDisk) -> UInt64? {
        guard copies.isEmpty, synced < written, let segment else { return nil }
        disk.sync(segment)
        return written
    }

    mutating func endBackgroundSync(upTo batch: UInt64) -> LogProgress {
        synced = max(synced, batch)
        if copies.isEmpty { reported = LogProgress(written: written, synced: synced) }
        return reported
    }
}
