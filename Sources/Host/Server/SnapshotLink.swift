internal import DataFiles
internal import Snapshot
internal import UV

/// Connects the loop with the snapshot thread: sends it commands and receives events on the loop.
/// Loop thread only.
final class SnapshotLink {
    private let arrivals = Mailbox<SnapshotEvent>()
    private let thread: SnapshotThread

    /// Starts the thread; `onEvent` is called on the loop.
    ///
    /// - Parameters:
    ///   - reservedBytes: free disk space that is left to the log.
    ///   - reserve: released if a snapshot finds less free space than that.
    init(
        _ directory: DataDirectory, reservedBytes: Int, reserve: DiskReserve, on loop: Loop,
        onEvent: @escaping (SnapshotEvent) -> Void
    ) throws(UVError) {
        let arrivals = arrivals
        thread = try SnapshotThread(directory, reservedBytes: reservedBytes, reserve: reserve) {
            arrivals.post($0)
        }
        try arrivals.attach(to: loop, onMessage: onEvent)
    }

    func carryOut(_ command: SnapshotCommand) { thread.submit(command) }

    /// Ends the thread and drops unfinished work.
    func stop() {
        thread.stop()
        arrivals.detach()
    }
}
