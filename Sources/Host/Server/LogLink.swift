internal import Bytes
internal import DataFiles
internal import Engine
internal import NodeCore
internal import Raft
internal import Settings
internal import UV
internal import WAL

/// Connects the loop with the threads that write and read the log: sends them batches and reads,
/// and receives the results as events of the loop. Loop thread only.
final class LogLink {
    private enum Arrival: Sendable {
        case log(LogThread.Event)
        case read(LogReadID, LogFileReader.Reply)
    }

    let syncsEveryBatch: Bool
    var policy = InlineSyncPolicy()
    /// The batch for `syncHeldBatch`.
    private var held: LogThread.Queued?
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
        syncsEveryBatch = mode == .always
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

    /// Gives a batch to the log thread, or holds it for `syncHeldBatch`.
    func write(_ batch: consuming WALBatch, mayHold: Bool, now: Instant) {
        invariant(held == nil, "a batch overtakes the held one")
        let writer = writer
        let isAdmitted = policy.admit(
            batch.number, bytes: batch.bytes.count, syncTime: writer.recentSyncTime, now: now)
        guard mayHold, isAdmitted, batch.opens == nil else { return writer.submit(batch) }
        held = LogThread.Queued(batch)
    }

    /// Writes and syncs the held batch on this thread. The loop must not be running. Returns whether the standby
    /// has run it meanwhile.
    func syncHeldBatch(coveredBy standby: StandbyThread) -> Bool {
        guard let batch = held.take() else { return false }
        let progress = writer.writeInline(batch) { standby.leave() }
        guard standby.reclaim() else {
            if let progress { arrivals.post(.log(progress)) }
            standby.awaitReturn()
            return true
        }
        if let progress { arrived(.log(progress)) }
        return false
    }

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

    /// See `HostFacts.isLogDeleted`.
    var isFileDeleted: Bool { writer.statistics().isFileDeleted }

    /// Ends a wait for disk space. No batch may follow.
    func beginStop() { writer.beginStop() }

    /// Writes and syncs the queued batches, then ends the threads.
    func stop() {
        reader.stop()
        writer.stop()
        arrivals.detach()
    }

    private func arrived(_ arrival: Arrival) {
        switch arrival {
        case .log(.progress(let written, let synced)):
            // The log thread's next report may overtake that of a stalled inline sync.
            guard written >= policy.written else { return }
            policy.noteWritten(upTo: written)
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
