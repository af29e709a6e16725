internal import UV
public import WAL

/// Appends batches to a stopped node's log, through the same thread as a node.
public final class LogAppender {
    /// Small, because the node opens a new segment at its start. A larger batch gets a segment of its size.
    public static let segmentBytes = 1 << 20

    private struct Progress {
        var synced: UInt64 = 0
        var failure: FileError?
    }

    private let directory: DataDirectory
    private let progress = Monitor(Progress())
    private var thread: LogThread?

    public init(_ directory: DataDirectory) throws {
        self.directory = directory
        var options = LogThread.Options()
        options.segmentBytes = Self.segmentBytes
        thread = try LogThread(directory, options) { [progress] event in
            switch event {
            case .progress(_, let synced): progress.update { $0.synced = synced }
            case .full(let error), .failed(let error): progress.update { $0.failure = error }
            case .low, .headroom, .goesOn, .leftover: break
            }
        }
    }

    deinit { thread?.stop() }

    /// Writes a batch, and waits until it is synced.
    public func append(_ batch: consuming WALBatch) throws(FileError) {
        let number = batch.number
        thread?.submit(batch)
        let end = progress.wait { $0.synced >= number || $0.failure != nil ? $0 : nil }
        if let failure = end?.failure { throw failure }
    }

    /// Closes the log; durable on return.
    public func finish() throws(FileError) {
        thread.take()?.stop()
        try directory.sync()
    }
}

extension DataDirectory {
    /// Appends one batch to a stopped node's log; durable on return.
    public func appendToLog(_ batch: consuming WALBatch) throws {
        let appender = try LogAppender(self)
        try appender.append(batch)
        try appender.finish()
        try give(toOwnerOf: self)
    }
}
