internal import DataFiles
internal import Glibc
internal import Logging
internal import UV

/// Appends the audit log's lines to its file and syncs them, on a thread of its own: the loop never waits for that disk.
///
/// Lines that cannot be written wait, and are tried again. Beyond `backlogBytesMax` new ones are lost, which is counted in INFO,
/// logged, and recorded in the file by a `lost` line at the place of the gap.
final class AuditLog: Sendable {
    private static let backlogBytesMax = 16 << 20
    private static let retryNanoseconds: UInt64 = 1_000_000_000
    /// Lines gather for this long, so that a busy node does not sync all the time.
    private static let pauseNanoseconds: UInt64 = 20_000_000

    private struct State {
        var backlog: [UInt8] = []
        /// Bytes that the thread has taken and not written yet.
        var writingBytes = 0
        /// Since the last `lost` line, and since the start.
        var gap = 0, lost = 0
        var mustReopen = false, isStopping = false

        mutating func closeGap() {
            guard gap > 0 else { return }
            backlog +=
                "{\"time_ms\":\(SystemClock.wallMilliseconds()),\"event\":\"lost\",\"lines\":\(gap)}\n"
                .utf8
            gap = 0
        }
    }

    private let state = Monitor(State())
    private let thread: JoinedThread

    /// Throws if the file cannot be opened: a node that should keep an audit log does not start without.
    init(path: String, _ log: Logger) throws(UVError) {
        let descriptor = Self.open(path)
        guard descriptor >= 0 else {
            throw UVError(code: -errno, operation: "open audit-log-file \(path)")
        }
        let state = state
        thread = try JoinedThread(name: "skein-audit") { Self.run(descriptor, path, state, log) }
    }

    /// The number of lines lost since the start.
    var lostLines: Int { state.withLock { $0.lost } }

    func append(_ lines: [String]) {
        state.update { state in
            guard state.backlog.count + state.writingBytes < Self.backlogBytesMax else {
                state.gap += lines.count
                state.lost += lines.count
                return
            }
            state.closeGap()
            for line in lines {
                state.backlog += line.utf8
                state.backlog.append(0x0A)
            }
        }
    }

    /// For log rotation.
    func reopen() { state.update { $0.mustReopen = true } }

    /// Writes what is left, and ends the thread.
    func stop() {
        state.update { $0.isStopping = true }
        thread.join()
    }

    private static func open(_ path: String) -> Int32 {
        Glibc.open(path, O_WRONLY | O_CREAT | O_APPEND | O_NONBLOCK | O_CLOEXEC, 0o600)
    }

    private static func run(_ first: Int32, _ path: String, _ state: Monitor<State>, _ log: Logger)
    {
        var descriptor = first
        var bytes: [UInt8] = []
        var isFailing = false
        var toldLost = 0
        defer { close(descriptor) }
        while true {
            let work = state.wait { state -> (reopens: Bool, stops: Bool, lost: Int)? in
                guard
                    !bytes.isEmpty || !state.backlog.isEmpty || state.gap > 0 || state.mustReopen
                        || state.isStopping
                else { return nil }
                if !isFailing || state.isStopping { state.closeGap() }
                bytes += state.backlog
                state.backlog = []
                state.writingBytes = bytes.count
                defer { state.mustReopen = false }
                return (state.mustReopen, state.isStopping, state.lost)
            }
            guard let work else { continue }
            if work.lost > toldLost {
                log.warning("audit-lines-lost count=\(work.lost - toldLost) file=\(path)")
            }
            toldLost = work.lost
            if work.reopens {
                let new = open(path)
                if new < 0 {
                    log.warning("audit-log-not-reopened error=\"\(currentError("open", path))\"")
                }
                if new >= 0 { close(exchange(&descriptor, with: new)) }
            }
            let error = write(&bytes, to: descriptor, path)
            if let error, !isFailing { log.warning("audit-log-stuck error=\"\(error)\"") }
            if error == nil, isFailing { log.notice("audit-log-resumed file=\(path)") }
            isFailing = error != nil
            guard !work.stops else {
                if !bytes.isEmpty {
                    log.warning("audit-lines-lost count=\(bytes.count { $0 == 0x0A }) file=\(path)")
                }
                return
            }
            _ = state.wait(
                deadline: monotonicNanoseconds() + (isFailing ? retryNanoseconds : pauseNanoseconds)
            ) { state -> Bool? in
                state.writingBytes = bytes.count
                return state.isStopping ? true : nil
            }
        }
    }

    /// Removes from `bytes` what it has written.
    private static func write(_ bytes: inout [UInt8], to descriptor: Int32, _ path: String)
        -> FileError?
    {
        while !bytes.isEmpty {
            let count = Glibc.write(descriptor, bytes, bytes.count)
            if count < 0, errno == EINTR { continue }
            var waiting = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
            if count < 0, errno == EAGAIN, poll(&waiting, 1, 100) > 0 { continue }
            guard count > 0 else { return currentError("write", path) }
            bytes.removeFirst(count)
        }
        // A pipe or a terminal cannot be synced.
        return fdatasync(descriptor) == 0 || errno == EINVAL ? nil : currentError("sync", path)
    }
}
