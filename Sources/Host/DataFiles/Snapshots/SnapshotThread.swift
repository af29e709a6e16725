internal import CSkein
public import Snapshot
public import UV

/// The thread that compresses, writes, verifies and reads snapshot files for the engine.
///
/// It executes commands one by one, in order, with `SnapshotExecutor`. All are short except for
/// waiting on the disk, and the thread runs at low priority, so that the log's syncs and the loop
/// go first. None of its errors is fatal: the engine learns of a full or broken disk and continues
/// with its log.
public final class SnapshotThread: Sendable {
    /// A command in the queue; `isRefused` if there was no space for it.
    private struct Queued: Sendable {
        var command: SnapshotCommand
        var isRefused: Bool
    }

    private struct State {
        var queue: [Queued] = []
        var queuedBytes = 0
        var isStopping = false
        var statistics = SnapshotStatistics()
    }

    private let monitor = Monitor(State())
    private let thread: JoinedThread

    /// A tenth of a busy CPU; as much as the thread can use of an idle one.
    private static let nice: Int32 = 10

    /// Starts the thread. `report` is called on it, and must only pass the event on.
    ///
    /// - Parameters:
    ///   - reservedBytes: free disk space that is left to the log; a snapshot that would need it
    ///     fails as on a full disk.
    ///   - reserve: released before a snapshot fails.
    public init(
        _ directory: DataDirectory, reservedBytes: Int = 0, reserve: DiskReserve? = nil,
        report: @escaping @Sendable (SnapshotEvent) -> Void
    ) throws(UVError) {
        let (monitor, watch) = (monitor, SnapshotWatch(directory))
        thread = try JoinedThread(name: "skein-snapshot") {
            skein_yield_to_others(Self.nice)
            var files = SnapshotDirectory(
                directory, reservedBytes: reservedBytes, reserve: reserve)
            files.removal = GradualRemoval(directory, kind: "snapshot")
            Self.run(files, watch, monitor, report)
        }
    }

    /// Queues a command; any thread. If there is no space, the command is refused as
    /// `SnapshotLimits.queuedBytesMax` describes, with an event.
    public func submit(_ command: SnapshotCommand) {
        monitor.update { state in
            guard !state.isStopping else { return }
            let bytes = command.payloadBytes
            let isRefused =
                bytes > 0 && state.queuedBytes + bytes > SnapshotLimits.queuedBytesMax
                || command.isRead && state.queue.count >= SnapshotLimits.queuedReadsMax
            if isRefused { state.statistics.refusals += 1 } else { state.queuedBytes += bytes }
            // Drop a refused payload at once, so that payloads do not pile up.
            state.queue.append(
                Queued(
                    command: isRefused ? command.withoutPayload() : command, isRefused: isRefused))
        }
    }

    public func statistics() -> SnapshotStatistics {
        monitor.withLock { state in
            var statistics = state.statistics
            statistics.queuedBytes = state.queuedBytes
            return statistics
        }
    }

    /// Ends the thread after the current command, drops waiting commands, and removes unfinished
    /// files. Call it once, before the last reference goes.
    public func stop() {
        monitor.update { $0.isStopping = true }
        thread.join()
    }

    private static func run(
        _ directory: consuming SnapshotDirectory, _ watch: SnapshotWatch, _ monitor: Monitor<State>,
        _ report: @Sendable (SnapshotEvent) -> Void
    ) {
        var watch = watch
        let removal = directory.removal
        var executor = SnapshotExecutor(directory)
        var queued: [Queued] = []
        while true {
            removal?.step()
            for id in watch.takeVanished() {
                // Its replacement may have the same name, but other bytes.
                executor.endSending(id)
                report(
                    .unreadable(id, "another program has deleted or moved the file", isLoad: false))
            }
            let deadline = min(removal?.dueAt ?? .max, watch.dueAt)
            let goOn: Bool? = monitor.wait(deadline: deadline) { state in
                if state.isStopping { return false }
                if state.queue.isEmpty { return nil }
                swap(&state.queue, &queued)
                return true
            }
            if goOn == false { break }
            // Pop each command, so that its payload is freed before the next one runs.
            queued.reverse()
            while let each = queued.popLast() {
                if each.isRefused {
                    executor.refuse(each.command, report: report)
                } else {
                    executor.execute(each.command) {
                        watch.note($0)
                        report($0)
                    }
                }
                let bytes = each.isRefused ? 0 : each.command.payloadBytes
                let isStopping = monitor.withLock { state in
                    state.queuedBytes -= bytes
                    return state.isStopping
                }
                if isStopping { break }
            }
        }
        executor.stop()
    }
}

/// Counts of the snapshot thread since the start.
public struct SnapshotStatistics: Sendable {
    /// Commands refused because the queue was full.
    public internal(set) var refusals: UInt64 = 0
    /// Bytes of waiting chunks and pieces.
    public internal(set) var queuedBytes = 0
}
