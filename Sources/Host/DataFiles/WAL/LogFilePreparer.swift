public import UV
internal import WAL

/// Prepares the next segment file in advance on its own thread, so that opening a segment costs the
/// log thread two syncs and no allocation. It also reuses or removes the files of segments that the
/// log has released.
///
/// A new file is filled with zeros, not only allocated: a sync after a write to allocated but never
/// written blocks also has to journal that they are written now. Measured on ext4 over virtio, 2
/// KiB per sync: p50 151 us allocated, 110 us filled (PostgreSQL fills its log files for the same
/// reason). The filling doubles the bytes written to the disk, so it is left out while batches are large.
/// Released files have been written
/// already, so a few of them are kept for reuse; the others are removed.
///
/// When the disk is full it retries every second and reports that once. Any other error in a file
/// that the log needs ends the log, as on the log thread: a failed sync is not retried, and the
/// data it was for is not relied on. The preparer also restores the reserve after a release; until
/// then the disk counts as short of space.
final class LogFilePreparer: Sendable {
    /// Files kept for reuse. At the default size an idle log holds 128 MiB of disk for them; in
    /// return two segments are written once instead of twice.
    static let sparesMax = 2

    /// Counts of released files.
    struct Counts {
        var recycled: UInt64 = 0
        var removed: UInt64 = 0
    }

    private struct State {
        /// The segment to prepare, or the one in preparation.
        var wanted: (segment: UInt64, capacity: Int)?
        var fills = true
        var isBusy = false
        /// The log thread is waiting: use the file without filling the rest.
        var isHurried = false
        var ready: LogFile?
        /// Released segments whose files still exist, oldest first.
        var spares: [UInt64] = []
        var counts = Counts()
        /// CLOCK_MONOTONIC; when to try to restore the reserve again. Nil while the reserve is
        /// whole.
        var reserveDueAt: UInt64? = 0
        var isStopping = false
        /// Why the thread ended early.
        var failure: FileError?
    }

    private enum Job {
        case prepare(UInt64, capacity: Int)
        case restoreReserve
        /// Remove the file of a released segment.
        case remove(UInt64)
        case continueRemoval
        case stop
    }

    /// Called on the preparer's thread.
    struct Reports: Sendable {
        /// Called with the error when space runs short, and with nil when there is enough again.
        /// Other temporary errors are left to the log thread, which meets them if they matter.
        var space: @Sendable (FileError?) -> Void
        /// Called with a permanent error: the log must end.
        var failed: @Sendable (FileError) -> Void
        /// Called when the file of a released segment could not be removed.
        var leftover: @Sendable (FileError) -> Void
    }

    private let directory: DataDirectory
    private let monitor = Monitor(State())
    private let thread: JoinedThread

    private static let second: UInt64 = 1_000_000_000

    /// - Parameter spareBytes: what must stay free besides the reserve when it is restored.
    init(
        _ directory: DataDirectory, _ reserve: DiskReserve, spareBytes: Int, _ reports: Reports
    ) throws(UVError) {
        self.directory = directory
        let monitor = monitor
        reserve.onRelease { monitor.update { $0.reserveDueAt = 0 } }
        thread = try JoinedThread(name: "skein-logprep") {
            Self.run(directory, reserve, spareBytes, monitor, reports)
        }
    }

    /// Starts to prepare `segment`. No other segment may be in preparation.
    func prepare(_ segment: UInt64, capacity: Int, fills: Bool) {
        monitor.update { state in
            state.fills = fills
            state.ready = nil
            state.wanted = (segment, capacity)
        }
    }

    /// Takes over the files of released segments, oldest first.
    func release(_ segments: [UInt64]) { monitor.update { $0.spares += segments } }

    var counts: Counts { monitor.withLock { $0.counts } }

    /// Returns the prepared file of `segment`, and waits if it is in preparation. If it returns
    /// nil, the caller creates the file and the preparer no longer touches it.
    ///
    /// - Throws: the permanent error that ended the preparation.
    func take(_ segment: UInt64) throws(FileError) -> LogFile? {
        let taken = monitor.wait { state -> Result<LogFile?, FileError>? in
            if let failure = state.failure { return .failure(failure) }
            if let ready = state.ready, ready.segment == segment {
                state.ready = nil
                return .success(ready)
            }
            if state.isBusy {
                state.isHurried = true
                return nil
            }
            state.wanted = nil
            return .success(nil)
        }
        return try taken?.get() ?? nil
    }

    /// Returns the file of a segment: one prepared by an earlier run, a released one, or a new one.
    /// Runs on the caller's thread.
    func make(_ segment: UInt64, capacity: Int) throws(FileError) -> LogFile {
        try Self.make(segment, capacity: capacity, directory, monitor)
    }

    /// Ends the thread, even in the middle of a file; the next run finishes that.
    func stop() {
        monitor.update { $0.isStopping = true }
        thread.join()
    }

    private static func make(
        _ segment: UInt64, capacity: Int, _ directory: DataDirectory, _ monitor: Monitor<State>
    ) throws(FileError) -> LogFile {
        if !directory.contains(segmentFileName(segment)) {
            while let spare = monitor.withLock({ $0.spares.popLast() }) {
                let file = try LogFile.recycle(
                    spare, as: segment, capacity: capacity, in: directory)
                let isUsed = file != nil
                monitor.withLock { state in
                    if isUsed { state.counts.recycled += 1 } else { state.counts.removed += 1 }
                }
                if let file { return file }
            }
        }
        return try LogFile.prepare(segment, capacity: capacity, in: directory)
    }

    /// Creates a smaller file for a segment when the disk has no space for a full one, so that the
    /// log can continue until the space is used up. Runs on the caller's thread.
    ///
    /// - Parameters:
    ///   - atMost: bytes to try first.
    ///   - atLeast: bytes below which the file is useless.
    func makeSmall(_ segment: UInt64, atMost: Int, atLeast: Int) -> LogFile? {
        var bytes = max(atMost, atLeast)
        // Take all that is left, not half of a half: nodes that restart again and again on a full
        // disk live on what their last segment did not use.
        if let free = directory.freeBytes, free < bytes { bytes = free / 4096 * 4096 }
        while bytes >= max(atLeast, Self.smallestBytes) {
            if let file = try? LogFile.prepare(segment, capacity: bytes, in: directory) {
                return file
            }
            bytes /= 2
        }
        return nil
    }

    private static let smallestBytes = 16 << 10

    /// Why space is short; no error means that it is not.
    private struct Shortage {
        var prepare: FileError?
        var reserve: FileError?
        private(set) var isTold = false

        mutating func tell(_ reports: Reports) {
            let error = prepare ?? reserve
            guard (error != nil) != isTold else { return }
            isTold.toggle()
            reports.space(error)
        }
    }

    private static func run(
        _ directory: DataDirectory, _ reserve: DiskReserve, _ spareBytes: Int,
        _ monitor: Monitor<State>, _ reports: Reports
    ) {
        var shortage = Shortage()
        let removal = GradualRemoval(directory, kind: "wal")
        while true {
            switch nextJob(monitor, removalAt: removal.dueAt) {
            case .continueRemoval: removal.step()
            case .stop: return
            case .remove(let segment):
                do throws(FileError) {
                    try removal.remove(segmentFileName(segment))
                    monitor.withLock { $0.counts.removed += 1 }
                } catch { reports.leftover(error) }
            case .prepare(let segment, let capacity):
                do throws(FileError) {
                    let file = try make(segment, capacity: capacity, directory, monitor)
                    try file.fillWithZeros(upTo: capacity) {
                        monitor.withLock { $0.isStopping || $0.isHurried || !$0.fills }
                    }
                    monitor.update { state in
                        state.ready = file
                        state.wanted = nil
                        state.isBusy = false
                    }
                    shortage.prepare = nil
                } catch {
                    guard error.isPassing else {
                        monitor.update {
                            $0.failure = error
                            $0.isBusy = false
                        }
                        return reports.failed(error)
                    }
                    if error.isOutOfSpace { shortage.prepare = error }
                    shortage.tell(reports)
                    pause(monitor)
                }
            case .restoreReserve:
                do throws(FileError) {
                    try reserve.restore(leaving: spareBytes)
                    shortage.reserve = nil
                } catch { shortage.reserve = error.isOutOfSpace ? error : nil }
                monitor.withLock { state in
                    state.reserveDueAt = reserve.isWhole ? nil : monotonicNanoseconds() + second
                }
            }
            shortage.tell(reports)
        }
    }

    /// Waits for the next job. Preparing a needed file comes before removing released ones, because
    /// preparing may reuse them.
    private static func nextJob(_ monitor: Monitor<State>, removalAt: UInt64?) -> Job {
        while true {
            let deadline = [monitor.withLock { $0.reserveDueAt }, removalAt].compactMap(\.self)
                .min()
            let job = monitor.wait(deadline: deadline) {
                state -> Job? in
                if state.isStopping { return .stop }
                // First, because a full disk makes the preparation repeat.
                if let removalAt, monotonicNanoseconds() >= removalAt { return .continueRemoval }
                if let wanted = state.wanted {
                    state.isBusy = true
                    state.isHurried = false
                    return .prepare(wanted.segment, capacity: wanted.capacity)
                }
                // Spare files must not keep the space that the reserve needs.
                if state.spares.count > (state.reserveDueAt == nil ? sparesMax : 0) {
                    return .remove(state.spares.removeFirst())
                }
                if let due = state.reserveDueAt, monotonicNanoseconds() >= due {
                    return .restoreReserve
                }
                return nil
            }
            if let job { return job }
        }
    }

    /// Waits a second after a failure, or until a segment is released. `isBusy` is false meanwhile:
    /// the log thread may create the file itself, and then the preparer gives up.
    private static func pause(_ monitor: Monitor<State>) {
        monitor.update { $0.isBusy = false }
        let retry = monotonicNanoseconds() + second
        let known = monitor.withLock { $0.spares.count }
        _ = monitor.wait(deadline: retry) { state -> Bool? in
            state.isStopping || state.spares.count > known ? true : nil
        }
    }
}

extension LogFile {
    /// Fills the unwritten part of the file with zeros; stops early if `isStopping` returns true.
    ///
    /// A file that an earlier run prepared is left as it is: a filled file looks like one that is
    /// only allocated, and correctness does not depend on the filling.
    fileprivate func fillWithZeros(upTo capacity: Int, unless isStopping: () -> Bool)
        throws(FileError)
    {
        guard isNew else { return }
        var offset = 0
        while offset < capacity, !isStopping() {
            let end = min(capacity, offset + (1 << 20))
            try writeZeros(offset..<end)
            offset = end
            // In pieces, so that the log's own syncs do not wait for the whole file.
            try sync()
        }
    }
}

/// A UV thread that any thread may join, once.
public struct JoinedThread: Sendable {
    private let monitor: Monitor<UV.Thread?>

    public init(name: String, _ body: @escaping @Sendable () -> Void) throws(UVError) {
        monitor = Monitor(try UV.Thread(name: name, body))
    }

    public func join() {
        monitor.withLock { $0.take() }?.join()
    }
}
