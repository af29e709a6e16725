internal import Bytes
internal import UV

/// Runs the once-a-second sync of `appendfsync everysec` on its own thread, so that a slow disk
/// does not delay batches that need no sync. One sync runs at a time.
///
/// It opens each file itself: the kernel also reports an earlier writeback failure to a new open
/// file if nobody has seen the error yet.
final class LogFileSyncer: Sendable {
    private struct State {
        var wanted: (file: LogFile, upTo: UInt64)?
        var isStopping = false
    }

    private let monitor = Monitor(State())
    private let thread: JoinedThread

    /// Stores the results in the log thread's state.
    init(_ log: Monitor<LogThread.State>) throws(UVError) {
        let monitor = monitor
        thread = try JoinedThread(name: "skein-logsync") { Self.run(monitor, log) }
    }

    /// Requests a sync that covers everything written to `file` so far. Replaces a request that has
    /// not started, because the log thread syncs finished segments itself.
    func sync(_ file: LogFile, upTo batch: UInt64) {
        monitor.update { $0.wanted = (file, batch) }
    }

    func stop() {
        monitor.update { $0.isStopping = true }
        thread.join()
    }

    private static func run(_ monitor: Monitor<State>, _ log: Monitor<LogThread.State>) {
        var file: LogFile?
        while true {
            let job = monitor.wait { state -> (file: LogFile, upTo: UInt64)?? in
                if state.isStopping { return .some(nil) }
                return state.wanted.take().map { .some($0) }
            }
            guard let job = job ?? nil else { return }
            do throws(FileError) {
                if file?.segment != job.file.segment { file = try job.file.openAgain() }
                // Nil if the segment was released; the log thread has synced it.
                guard let file else { continue }
                let begun = bootInstant()
                try file.sync()
                let time = bootInstant() - begun
                log.update {
                    $0.backgroundSynced = max($0.backgroundSynced, job.upTo)
                    $0.statistics.syncTimes.record(time)
                }
            } catch {
                log.update { $0.backgroundError = error }
            }
        }
    }
}
