internal import Bytes
internal import Configuration
internal import Engine
internal import NodeCore
internal import Raft
internal import UV
internal import WAL

/// Connects the loop with the threads that write and read the log: sends them batches and reads,
/// and receives the results as events of the loop. Loop thread only.
final class LogLink {
    private enum Arrival: Sendable {
        case log(LogThread.Event)
        case read(LogReadID, LogFileReader.Reply)
    }

    private unowned let host: NodeHost
    private let arrivals = Mailbox<Arrival>()
    private let writer: LogThread
    private let reader: LogFileReader
    /// The last reports about disk space, from the preparer and from the log thread.
    private var isLow = false
    private var isFull = false

    /// Starts the threads; `liveness` monitors the duration of every sync.
    init(
        _ host: NodeHost, _ directory: DataDirectory, _ reserve: DiskReserve,
        mode: AppendFsync, segmentBytes: Int, _ liveness: PairLiveness
    ) throws(UVError) {
        self.host = host
        var options = LogThread.Options()
        options.mode = mode
        options.segmentBytes = segmentBytes
        options.syncStarted = { liveness.syncStarted(now: $0) }
        options.syncFinished = { liveness.syncFinished(now: $0) }
        let arrivals = arrivals
        writer = try LogThread(directory, options, reserve: reserve) { arrivals.post(.log($0)) }
        reader = try LogFileReader(directory) { id, reply in
            arrivals.post(.read(id, reply))
        }
        try arrivals.attach(to: host.loop) { [unowned self] in arrived($0) }
    }

    func write(_ batch: consuming WALBatch) { writer.submit(batch) }

    /// Passes on the files of segments that the engine's log has released.
    func release(_ segments: [UInt64]) {
        reader.forget(segments)
        writer.release(segments)
    }

    /// Requests older records from the segment files.
    func read(_ request: LogReadRequest) {
        let isAccepted = reader.submit(request)
        if !isAccepted { host.engine.logRead(request.id, bytes: nil, now: SystemClock.reading()) }
    }

    /// How long the syncs of the log took.
    var syncTimes: LatencyHistogram { writer.statistics().syncTimes }

    /// Writes and syncs the queued batches, then ends the threads.
    func stop() {
        reader.stop()
        writer.stop()
        arrivals.detach()
    }

    private func arrived(_ arrival: Arrival) {
        switch arrival {
        case .log(.progress(let written, let synced)):
            host.engine.logDurable(written: written, synced: synced, now: SystemClock.reading())
        case .log(.low(let error)):
            host.say(
                .warning,
                "log-disk-low error=\"\(error)\" effect=\"commands that add data are refused\"")
            isLow = true
            spaceChanged()
        case .log(.full(let error)):
            host.say(
                .warning,
                "log-disk-full error=\"\(error)\" effect=\"all writes wait for free space\"")
            isFull = true
            spaceChanged()
        case .log(.headroom):
            host.say(.notice, "log-disk-recovered effect=\"all commands are served\"")
            isLow = false
            spaceChanged()
        case .log(.goesOn):
            host.say(.notice, "log-goes-on")
            isFull = false
            spaceChanged()
        case .log(.leftover(let error)):
            host.say(
                .warning,
                "log-file-not-removed error=\"\(error)\" effect=\"the next start tries again\"")
        case .log(.failed(let error)):
            host.stop(.fatal("the log cannot be written: \(error)"))
        case .read(let id, .bytes(let bytes)):
            host.engine.logRead(id, bytes: bytes.span, now: SystemClock.reading())
        case .read(let id, .failed(let error)):
            host.say(.warning, "log-read-failed error=\"\(error)\"")
            host.engine.logRead(id, bytes: nil, now: SystemClock.reading())
        }
    }

    private func spaceChanged() {
        host.engine.logSpaceChanged(
            to: isFull ? .full : isLow ? .low : .ample, now: SystemClock.reading())
    }
}
