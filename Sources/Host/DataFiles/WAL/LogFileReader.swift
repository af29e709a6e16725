public import Bytes
internal import Glibc
public import NodeCore
public import UV
internal import WAL

/// Reads old entries from the segment files for the engine, on its own thread: a slow disk or a
/// cold cache must not delay the loop or the log.
public final class LogFileReader: Sendable {
    public enum Reply: Sendable {
        /// Fewer than requested only at the end of the file or before an unreadable sector.
        case bytes(SharedBytes)
        case failed(FileError)
    }

    /// Limit of waiting requests. The engine has few reads in progress (one for each lagging
    /// follower and each applying replica); beyond the limit `submit` returns false, and the
    /// request fails.
    public static let queueMax = 4096

    private struct State {
        var queue: [LogReadRequest] = []
        /// Segments released since the thread last looked.
        var forgotten: [UInt64] = []
        var isStopping = false
    }

    private let monitor = Monitor(State())
    private let thread: JoinedThread

    /// `report` is called on the reader's thread, once for each accepted request, in order.
    public init(
        _ directory: DataDirectory, report: @escaping @Sendable (LogReadID, Reply) -> Void
    ) throws(UVError) {
        let monitor = monitor
        thread = try JoinedThread(name: "skein-logread") {
            Self.run(directory, monitor, report)
        }
    }

    /// Queues a read. Returns false if too many are waiting.
    public func submit(_ request: LogReadRequest) -> Bool {
        monitor.update { state in
            guard state.queue.count < Self.queueMax, !state.isStopping else { return false }
            state.queue.append(request)
            return true
        }
    }

    /// Closes the files of released segments, so that removing them frees disk space. Reads from
    /// them fail or return data of a later segment; the caller recognizes them by
    /// `WALWriter.isCurrent`.
    public func forget(_ segments: [UInt64]) {
        monitor.update { $0.forgotten += segments }
    }

    /// Ends the thread; waiting requests get no reply. Call it once, before the last reference
    /// goes.
    public func stop() {
        monitor.update { $0.isStopping = true }
        thread.join()
    }

    private static func run(
        _ directory: DataDirectory, _ monitor: Monitor<State>,
        _ report: @Sendable (LogReadID, Reply) -> Void
    ) {
        var files = OpenFiles(directory)
        var requests: [LogReadRequest] = []
        var forgotten: [UInt64] = []
        while true {
            let goOn: Bool? = monitor.wait { state in
                if state.isStopping { return false }
                if state.queue.isEmpty, state.forgotten.isEmpty { return nil }
                swap(&state.queue, &requests)
                swap(&state.forgotten, &forgotten)
                return true
            }
            guard goOn == true else { return }
            files.forget(forgotten)
            forgotten.removeAll()
            for request in requests {
                if monitor.withLock({ $0.isStopping }) { return }
                report(request.id, files.read(request))
            }
            requests.removeAll(keepingCapacity: true)
        }
    }
}

/// Keeps the most recently read files open.
private struct OpenFiles: ~Copyable {
    private let directory: DataDirectory
    /// Most recently used last.
    private var files: [(segment: UInt64, descriptor: Int32)] = []
    private static let openMax = 16

    init(_ directory: DataDirectory) { self.directory = directory }

    deinit { for file in files { close(file.descriptor) } }

    mutating func read(_ request: LogReadRequest) -> LogFileReader.Reply {
        let path = directory.path(of: segmentFileName(request.position.segment))
        guard let descriptor = descriptor(of: request.position.segment, path) else {
            return .failed(currentError("open", path))
        }
        var bytes = ByteBuffer(minimumCapacity: request.count)
        let isRead = readFully(
            descriptor, at: request.position.offset, count: request.count, into: &bytes)
        // The bytes before a bad sector may be all that is needed; otherwise the next read starts
        // at it.
        guard isRead || !bytes.isEmpty else { return .failed(currentError("read", path)) }
        return .bytes(SharedBytes(bytes))
    }

    mutating func forget(_ segments: [UInt64]) {
        for segment in segments {
            guard let known = files.firstIndex(where: { $0.segment == segment }) else { continue }
            close(files.remove(at: known).descriptor)
        }
    }

    private mutating func descriptor(of segment: UInt64, _ path: String) -> Int32? {
        if let known = files.lastIndex(where: { $0.segment == segment }) {
            let file = files.remove(at: known)
            files.append(file)
            return file.descriptor
        }
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return nil }
        posix_fadvise(descriptor, 0, 0, POSIX_FADV_SEQUENTIAL)
        if files.count == Self.openMax { close(files.removeFirst().descriptor) }
        files.append((segment, descriptor))
        return descriptor
    }
}
