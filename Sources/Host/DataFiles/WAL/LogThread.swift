public import Bytes
public import Settings
public import UV
public import WAL

/// The thread that writes the log: it writes and syncs batches in order and reports the results.
///
/// One sync runs at a time, and all batches that arrive meanwhile form the next group. So batches
/// share the cost of a sync, and there is no delay to tune. A failed write or sync is reported once
/// and ends the thread; the process must then end, too, and never retry. Only a full disk is waited
/// out, because nothing was promised for unwritten batches.
///
/// For a batch that opens a segment, the thread first syncs the previous segment (W2 of the
/// format), then takes the prepared file or creates one, then writes.
///
/// The thread writes through the page cache. `O_DIRECT` gains a few percent with many clients, loses as much with one, and would
/// be a second write path with its own failures. `RWF_DSYNC` is no faster than `fdatasync`.
public final class LogThread: Sendable {
    public enum Event: Sendable, Equatable {
        /// Batches up to `written` may be acknowledged; batches up to `synced` are on stable storage
        /// (the argument of `WALWriter.durable(upTo:)`). Both are equal in the mode `always`.
        case progress(written: UInt64, synced: UInt64)
        /// The next segment cannot be prepared, or the reserve is incomplete. The open segment can
        /// still take up to its size, but it is time to refuse writes of clients.
        case low(FileError)
        /// Ends `low`: there is space for the next segment, and the reserve is restored.
        case headroom
        /// Not even the reserve has space left: queued batches wait until there is some.
        case full(FileError)
        /// Ends `full`.
        case goesOn
        /// The file of a released segment could not be removed. The next start tries again.
        case leftover(FileError)
        /// The log has failed; the process must exit.
        case failed(FileError)
    }

    public struct Options: Sendable {
        /// With `always`, each group is synced before it is reported. Otherwise batches are reported once written, and
        /// with `everysec` another thread syncs once a second. Batches with `mustSync`, and the end of each segment,
        /// are synced in every mode.
        public var mode = AppendFsync.always
        /// Size of segments prepared in advance; as in `WALParameters`.
        public var segmentBytes = WALLimits.segmentBytes
        /// Called around each group of writes and its sync, so that the liveness check notices a
        /// stalled disk.
        public var syncStarted: @Sendable (Instant) -> Void = { _ in }
        public var syncFinished: @Sendable (Instant) -> Void = { _ in }

        public init() {}
    }

    /// A batch in the queue; a class, because arrays cannot hold noncopyable values.
    public final class Queued: Sendable {
        let batch: WALBatch
        public init(_ batch: consuming WALBatch) { self.batch = batch }
    }

    struct State {
        var queue: [Queued] = []
        var queuedBytes = 0
        var isStopping = false
        /// The last batch that the background sync of `everysec` has covered.
        var backgroundSynced: UInt64 = 0
        /// An error of that sync or of preparing the next segment; it ends the log.
        var backgroundError: FileError?
        var statistics = LogStatistics()
        var recentSyncTime = Interval(nanoseconds: 0)
    }

    private let monitor: Monitor<State>
    /// Locked by the thread that writes, for all of the write.
    private let worker: Monitor<LogWorker>
    private let preparer: LogFilePreparer
    private let thread: JoinedThread

    /// Starts the thread. `report` is called on any thread, and must only pass the event on.
    ///
    /// - Parameter reserve: the disk space held back; nil for none.
    public init(
        _ directory: DataDirectory, _ options: Options, reserve: DiskReserve? = nil,
        report: @escaping @Sendable (Event) -> Void
    ) throws(UVError) {
        let monitor = Monitor(State())
        let reserve = reserve ?? DiskReserve(directory, bytes: 0)
        let preparer = try LogFilePreparer(
            directory, reserve, spareBytes: options.segmentBytes,
            .init(
                space: { error in report(error.map { .low($0) } ?? .headroom) },
                failed: { error in monitor.update { $0.backgroundError = error } },
                leftover: { report(.leftover($0)) }))
        self.preparer = preparer
        let syncer = options.mode == .everysec ? try LogFileSyncer(monitor) : nil
        self.monitor = monitor
        let worker = Monitor(
            LogWorker(
                directory, options: options, monitor: monitor, preparer: preparer, reserve: reserve,
                syncer: syncer, report: report))
        self.worker = worker
        thread = try JoinedThread(name: "skein-log") {
            LogWorker.run(worker, monitor)
            preparer.stop()
            syncer?.stop()
        }
    }

    /// Queues a batch. Any thread may call it, but the batches must arrive in order.
    public func submit(_ batch: consuming WALBatch) {
        let queued = Queued(batch)
        monitor.update { state in
            state.queue.append(queued)
            state.queuedBytes += queued.batch.bytes.count
        }
    }

    /// Writes a batch on the calling thread. All earlier batches must have been reported.
    ///
    /// - Parameter onStart: called before any I/O. From then on later batches may be submitted: they wait for this one.
    /// - Returns: the `progress`, which is not reported as other events are; nil if the log has ended.
    public func writeInline(_ batch: Queued, onStart: () -> Void) -> Event? {
        worker.withLock {
            onStart()
            return $0.writeInline(batch)
        }
    }

    /// A moving average of about the last eight syncs, with their writes.
    public var recentSyncTime: Interval { monitor.withLock { $0.recentSyncTime } }

    /// Takes over the files of released segments (`WALWriter.takeReleased`), to reuse or remove
    /// them; any thread. The next recovery removes those that are left when the process exits.
    public func release(_ segments: [UInt64]) { preparer.release(segments) }

    public func statistics() -> LogStatistics {
        let counts = preparer.counts
        return monitor.withLock { state in
            var statistics = state.statistics
            statistics.segmentsRecycled = counts.recycled
            statistics.segmentsRemoved = counts.removed
            statistics.queuedBytes = state.queuedBytes
            return statistics
        }
    }

    /// Writes and syncs the queue, in every mode, and ends the thread. Call it once, before the
    /// last reference goes. On a full disk the queue is dropped: none of it was reported.
    public func stop() {
        beginStop()
        thread.join()
    }

    /// The part of `stop` that does not wait.
    public func beginStop() { monitor.update { $0.isStopping = true } }
}
