internal import Bytes
internal import Settings
internal import UV
internal import WAL

/// The code that writes the log, usually on the log thread; `LogThread` describes the rules.
struct LogWorker: ~Copyable {
    private let options: LogThread.Options
    private let directory: DataDirectory
    private let monitor: Monitor<LogThread.State>
    private let preparer: LogFilePreparer
    private let reserve: DiskReserve
    private let syncer: LogFileSyncer?
    private let report: @Sendable (LogThread.Event) -> Void

    private var file: LogFile?
    /// The part of `file` that is allocated but was never written.
    private var unfilled = 0..<0
    /// Whether the preparer fills the next file with zeros.
    private var isNextFilled = true
    /// A moving average of the batches' sizes.
    private var batchBytes = 0
    /// Only the sync of a small batch gains noticeably from zeros, which double the bytes written.
    private var areBatchesSmall: Bool { batchBytes < 4096 }
    private var markFile: LogMarkFile?
    /// Used only in the relaxed modes.
    private var writtenFile: LogMarkFile?
    /// Whether the marks of an earlier run have been erased from `writtenFile`.
    private var isWrittenFileOurs = false
    private var stateFiles: LogStateFiles?
    /// Copies from batches that are written but not synced.
    private var stateCopies: [WALStateCopy] = []
    private var writtenCopy: WALStateCopy?
    /// The mark of the last batch written.
    private var writtenMark: WALMark?
    /// Numbers of the last batch written and the last batch synced. Invariant: `synced <= written`.
    private var written: UInt64 = 0
    private var synced: UInt64 = 0
    private var isFull = false
    private var deletionCheckAt = Instant(nanoseconds: .min)
    /// After a failure no thread may write or report anything.
    private var hasEnded = false
    /// CLOCK_MONOTONIC; when the next sync of the mode `everysec` is due.
    private var nextSync: UInt64 = 0

    private static let second: UInt64 = 1_000_000_000
    /// `fillAhead` writes up to the next multiple of this.
    private static let fillBytes = 256 << 10

    /// The process is stopping while the disk is full: the queue cannot be written.
    private struct WriteAbandoned: Error {}

    init(
        _ directory: DataDirectory, options: LogThread.Options, monitor: Monitor<LogThread.State>,
        preparer: LogFilePreparer, reserve: DiskReserve, syncer: LogFileSyncer?,
        report: @escaping @Sendable (LogThread.Event) -> Void
    ) {
        self.options = options
        self.monitor = monitor
        self.preparer = preparer
        self.reserve = reserve
        self.syncer = syncer
        self.report = report
        markFile = LogMarkFile(WALMark.fileName, in: directory)
        if options.mode != .always {
            writtenFile = LogMarkFile(WALMark.writtenFileName, in: directory)
        }
        self.directory = directory
    }

    /// What the log thread has found besides batches.
    private typealias Woken = (stop: Bool, background: UInt64, error: FileError?)

    /// The body of the log thread. It leaves the worker unlocked while it waits for batches or for the background sync.
    static func run(_ worker: Monitor<LogWorker>, _ monitor: Monitor<LogThread.State>) {
        var group: [LogThread.Queued] = []
        var synced: UInt64 = 0
        var deadline: UInt64?
        var hasEnded = false
        while !hasEnded {
            let woken = monitor.wait(deadline: deadline) { state -> Woken? in
                if let error = state.backgroundError { return (true, 0, error) }
                if !state.queue.isEmpty {
                    swap(&state.queue, &group)
                    state.queuedBytes = 0
                } else if !state.isStopping, state.backgroundSynced <= synced {
                    return nil
                }
                return (state.isStopping && group.isEmpty, state.backgroundSynced, nil)
            }
            worker.withLock { worker in
                worker.attempt { try $0.serve(woken, group) }
                synced = worker.synced
                deadline = worker.syncDeadline
                hasEnded = worker.hasEnded
            }
            group.removeAll(keepingCapacity: true)
        }
    }

    /// See `LogThread.writeInline`.
    mutating func writeInline(_ batch: LogThread.Queued) -> LogThread.Event? {
        attempt { try $0.write([batch]) }
        return hasEnded ? nil : .progress(written: written, synced: synced)
    }

    private var syncDeadline: UInt64? { syncer != nil && synced < written ? nextSync : nil }

    /// Runs `body` unless the log has ended. An error ends it.
    private mutating func attempt(_ body: (inout LogWorker) throws -> Void) {
        guard !hasEnded else { return }
        do { try body(&self) } catch {
            hasEnded = true
            // After `WriteAbandoned`, everything that was written is reported already.
            if let error = error as? FileError { report(.failed(error)) }
        }
    }

    /// - Parameter woken: nil at `syncDeadline`.
    private mutating func serve(_ woken: Woken?, _ group: [LogThread.Queued]) throws {
        if let error = woken?.error { throw error }
        if let woken, woken.background > synced {
            synced = woken.background
            report(.progress(written: written, synced: synced))
        }
        if let file, let syncer, synced < written, monotonicNanoseconds() >= nextSync {
            nextSync = monotonicNanoseconds() + Self.second
            syncer.sync(file, upTo: written)
        }
        if !group.isEmpty {
            try write(group)
            report(.progress(written: written, synced: synced))
        } else if woken?.stop == true {
            if synced < written { try sync() }
            if written > 0 { report(.progress(written: written, synced: synced)) }
            hasEnded = true
        }
    }

    /// Writes a group of batches, and syncs if the mode or one of the batches requires it.
    private mutating func write(_ group: [LogThread.Queued]) throws {
        var mustSync = options.mode == .always
        let begun = bootInstant()
        options.syncStarted(begun)
        for queued in group {
            if let opening = queued.batch.opens { try open(opening, for: queued.batch) }
            try write(queued.batch)
            mustSync = mustSync || queued.batch.mustSync
        }
        if mustSync { try sync() }
        if isWrittenFileOurs, let writtenMark { writtenFile?.store(writtenMark) }
        let end = bootInstant()
        options.syncFinished(end)
        if end >= deletionCheckAt { checkDeletion(now: end) }
        monitor.withLock {
            $0.statistics.batches += UInt64(group.count)
            guard mustSync else { return }
            $0.statistics.syncs += 1
            $0.recentSyncTime = Interval(
                nanoseconds: (7 * $0.recentSyncTime.nanoseconds + (end - begun).nanoseconds) / 8)
        }
    }

    private mutating func write(_ batch: borrowing WALBatch) throws {
        invariant(written == 0 || batch.number == written + 1, "batches out of order")
        guard let file, file.segment == batch.position.segment else {
            invariantFailed("a batch for a segment that is not open")
        }
        while true {
            do throws(FileError) {
                try file.write(batch.bytes, at: batch.position.offset)
                break
            } catch {
                // Copy-on-write file systems can run out of space even in allocated files, and a
                // segment created on a full disk is not fully allocated.
                guard error.isOutOfSpace, reserve.release() else {
                    try waitForSpace(error)
                    continue
                }
            }
        }
        spaceIsBack()
        batchBytes += (batch.bytes.count - batchBytes) / 64
        if options.mode == .always, areBatchesSmall { fillAhead(of: batch, in: file) }
        // The first batch of a run: everything before it is synced.
        if written == 0 { synced = batch.number - 1 }
        written = batch.number
        writtenMark = batch.mark
        if let copy = batch.stateCopy { stateCopies.append(copy) }
    }

    /// The node keeps running, because its memory may have the last copy of the data.
    private mutating func checkDeletion(now: Instant) {
        deletionCheckAt = now + .seconds(1)
        guard file?.isDeleted == true || stateFiles?.isDeleted == true else { return }
        monitor.withLock { $0.statistics.isFileDeleted = true }
    }

    /// Writes zeros behind a small batch in a file that was not filled, such as a node's first. The next syncs then need
    /// not update the file's extents: see `LogFilePreparer`.
    private mutating func fillAhead(of batch: borrowing WALBatch, in file: LogFile) {
        let start = batch.position.offset + batch.bytes.count
        guard unfilled.contains(start), batch.bytes.count < Self.fillBytes / 8 else { return }
        let end = min(unfilled.upperBound, (start / Self.fillBytes + 1) * Self.fillBytes)
        // Best effort: the range reads as zeros either way.
        try? file.writeZeros(start..<end)
        unfilled = end..<unfilled.upperBound
    }

    private mutating func sync() throws {
        if let file {
            let begun = bootInstant()
            try file.sync()
            let time = bootInstant() - begun
            monitor.withLock { $0.statistics.syncTimes.record(time) }
        }
        try writeStateCopies()
        synced = written
        if let writtenMark { markFile?.store(writtenMark) }
        if !isWrittenFileOurs, written > 0 { takeOverWrittenFile() }
    }

    /// Erases the marks of an earlier run, once the first batch, which contains what follows from
    /// them, is durable. Every run begins with a sync, so nothing was reported without a mark
    /// before.
    private mutating func takeOverWrittenFile() {
        isWrittenFileOurs = true
        writtenFile?.clear()
        // Best effort: if the file stays, a later start is only more careful than necessary.
        if options.mode == .always { try? directory.remove(WALMark.writtenFileName) }
    }

    /// Writes the small state that the synced batches changed to its copy, too: it must be durable
    /// twice before the batches are reported.
    private mutating func writeStateCopies() throws {
        guard let copy = WALStateCopy.newest(of: stateCopies, behind: writtenCopy) else { return }
        stateCopies.removeAll(keepingCapacity: true)
        while true {
            do throws(FileError) {
                if stateFiles == nil { stateFiles = try LogStateFiles(in: directory) }
                try stateFiles?.write(copy)
                break
            } catch {
                if error.isOutOfSpace, reserve.release() { continue }
                try waitForSpace(error, mayReport: false)
            }
        }
        writtenCopy = copy
    }

    /// Opens the next segment, after syncing the previous one.
    private mutating func open(_ opening: WALBatch.Opening, for batch: borrowing WALBatch) throws {
        if file != nil { try sync() }
        checkDeletion(now: bootInstant())
        unfilled = 0..<0
        // Check the capacity, too: a batch may need a larger segment than the prepared one.
        var next = try preparer.take(opening.segment)
        if !isNextFilled, next?.isNew == true { unfilled = 0..<opening.capacity }
        while next == nil || opening.capacity > options.segmentBytes {
            do throws(FileError) {
                next = try preparer.make(opening.segment, capacity: opening.capacity)
                if next?.isNew == true { unfilled = 0..<opening.capacity }
                break
            } catch {
                guard error.isOutOfSpace else { throw error }
                if reserve.release() { continue }
                next = preparer.makeSmall(
                    opening.segment, atMost: options.segmentBytes / 2,
                    atLeast: batch.bytes.count)
                if next != nil { break }
                try waitForSpace(error)
            }
        }
        spaceIsBack()
        file = next
        isNextFilled = areBatchesSmall
        preparer.prepare(opening.segment + 1, capacity: options.segmentBytes, fills: isNextFilled)
        monitor.withLock { $0.statistics.segmentsOpened += 1 }
    }

    /// Waits a second if `error` means a full disk; throws any other error. Reports the sync as
    /// finished meanwhile, because the liveness check must not take a full disk for a stalled one.
    ///
    /// - Parameter mayReport: whether batches written earlier may be synced and reported now.
    private mutating func waitForSpace(_ error: FileError, mayReport: Bool = true) throws {
        guard error.isOutOfSpace else { throw error }
        if !isFull {
            isFull = true
            if mayReport, synced < written {
                // Sync in every mode: one of these batches may require it.
                try sync()
                report(.progress(written: written, synced: synced))
            }
            report(.full(error))
        }
        options.syncFinished(bootInstant())
        let retry = monotonicNanoseconds() + Self.second
        let stop = monitor.wait(deadline: retry) { $0.isStopping ? true : nil } ?? false
        if stop { throw WriteAbandoned() }
        options.syncStarted(bootInstant())
    }

    private mutating func spaceIsBack() {
        guard isFull else { return }
        isFull = false
        report(.goesOn)
    }
}
