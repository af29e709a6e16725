internal import Bytes
internal import Glibc
internal import UV

/// Writes the diagnostic log on its own thread: a pipe that nobody reads and a disk that hangs
/// block the writer, and the loop must never wait for a log line.
///
/// Lines wait in a bounded buffer. When it is full, new lines are dropped and counted; the count is
/// logged as soon as writing works again.
final class LogWriter: Sendable {
    private struct Backlog {
        /// Blocks of whole lines. The log file is reopened between two blocks.
        var blocks: [[UInt8]] = [[]]
        var bytes = 0
        var droppedLines = 0
        var isWriting = false
        var isClosed = false

        var isEmpty: Bool { bytes == 0 && droppedLines == 0 && blocks.count == 1 }
    }

    private let backlog = Monitor(Backlog())

    /// - Parameters:
    ///   - path: the file behind `descriptor`; empty for standard output, which is never reopened.
    ///   - note: formats the line that reports the number of lost lines.
    init(
        _ descriptor: Int32, path: String, note: @escaping @Sendable (Int) -> [UInt8]
    ) throws(UVError) {
        let backlog = backlog
        let thread = try Thread(name: "skein-log") {
            var output = LogOutput(descriptor: descriptor, path: path, note: note)
            while let work = Self.next(backlog) {
                output.write(work.blocks, dropped: work.droppedLines)
            }
            if !path.isEmpty { close(descriptor) }
        }
        // Do not join this thread: a write may hang for as long as the process lives.
        thread.detach()
    }

    deinit { backlog.update { $0.isClosed = true } }

    /// Waits for lines and takes them all; nil if the log is closed and everything is written.
    private static func next(_ backlog: Monitor<Backlog>) -> Backlog? {
        backlog.update { $0.isWriting = false }
        return backlog.wait { state -> Backlog?? in
            if state.isEmpty { return state.isClosed ? .some(nil) : nil }
            let work = state
            state = Backlog(isWriting: true, isClosed: state.isClosed)
            return work
        } ?? nil
    }

    /// Appends a line, or counts it as dropped if the buffer is full. Never blocks on output.
    func append(_ line: [UInt8]) {
        backlog.update { state in
            guard state.droppedLines == 0,
                state.bytes + line.count <= ServerLimits.logBacklogBytes
            else {
                state.droppedLines += 1
                return
            }
            state.blocks[state.blocks.count - 1] += line
            state.bytes += line.count
        }
    }

    /// Reopens the log file by name; later lines go to the new file.
    func reopen() {
        backlog.update { state in
            // Two calls without a line between them count as one, so that blocks cannot pile up.
            if state.blocks.count == 1 || state.blocks.last?.isEmpty == false {
                state.blocks.append([])
            }
        }
    }

    /// Waits until everything is written, for at most `limit`. Returns whether it is.
    @discardableResult
    func flush(within limit: Interval) -> Bool {
        let deadline = monotonicNanoseconds() + UInt64(limit.nanoseconds)
        return backlog.wait(deadline: deadline) { $0.isEmpty && !$0.isWriting ? true : nil }
            ?? false
    }
}

/// The log's file or pipe. Log writer's thread only.
private struct LogOutput {
    let descriptor: Int32
    let path: String
    let note: @Sendable (Int) -> [UInt8]
    /// Lost lines that the log does not mention yet.
    var lostLines = 0

    /// - Parameter dropped: lines dropped after `blocks`.
    mutating func write(_ blocks: [[UInt8]], dropped: Int) {
        tellLosses()
        for (number, block) in blocks.enumerated() {
            if number > 0 { reopen() }
            lostLines += write(block)
        }
        lostLines += dropped
        tellLosses()
    }

    private mutating func tellLosses() {
        if lostLines > 0, write(note(lostLines)) == 0 { lostLines = 0 }
    }

    /// Returns the number of lines that could not be written. A write error is no reason to stop
    /// serving.
    private func write(_ bytes: [UInt8]) -> Int {
        var done = 0
        while done < bytes.count {
            let written = bytes.withUnsafeBytes {
                Glibc.write(descriptor, $0.baseAddress! + done, bytes.count - done)
            }
            if written >= 0 {
                done += written
            } else if errno == EAGAIN {
                // Another process that shares the pipe made it non-blocking.
                var waiting = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
                poll(&waiting, 1, -1)
            } else if errno != EINTR {
                return bytes[done...].count { $0 == UInt8(ascii: "\n") }
            }
        }
        return 0
    }

    private func reopen() {
        guard let fresh = try? LogSink.openFile(path) else { return }
        // dup2 keeps the descriptor's number.
        dup2(fresh, descriptor)
        close(fresh)
    }
}
