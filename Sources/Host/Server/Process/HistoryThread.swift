internal import DataFiles
internal import Glibc
internal import Logging
internal import UV

/// Does the disk work behind events and metrics, so that the loop never waits for it. It writes the `HistoryFile`, and once a
/// second measures the data directory and checks the value store.
final class HistoryThread: Sendable {
    /// The file is compacted when it has grown by this much. That much may also wait for the disk.
    private static let growthBytesMax = 1 << 20
    private static let second: UInt64 = 1_000_000_000

    private struct State {
        var backlog: [String] = []
        var backlogBytes = 0
        /// The backlog is all of the history, and replaces the file.
        var isWhole = false
        var isWriting = false
        /// From when on the file should be replaced, in nanoseconds; nil if it need not.
        var compactionAt: UInt64?
        var directoryBytes = (all: 0, data: 0, store: 0, others: 0)
        var isStopping = false
    }

    private let state = Monitor(State())

    /// - Parameter fileBytes: the size of the file; nil if it is damaged.
    init(
        _ file: HistoryFile, fileBytes: Int?, directory: DataDirectory, _ store: StoreDirectory?,
        _ log: Logger
    ) throws(UVError) {
        if fileBytes == nil { state.withLock { $0.compactionAt = 0 } }
        try UV.Thread(name: "skein-history") { [state] in
            // It is not known how much of an earlier process's file is still needed.
            var writer = Writer(file: file, log: log, growth: (fileBytes ?? 0) / 2)
            var checkAt = UInt64(0)
            var foreignBytes: [Int] = []
            while !state.withLock({ $0.isStopping }) {
                if monotonicNanoseconds() >= checkAt {
                    if let store { store.watch.check(store.condition, log) }
                    let own = Self.bytes(in: directory.path)
                    let cold = Self.bytes(in: directory.path(of: StoreDirectory.name)).all
                    let taken = (directory.totalBytes ?? 0) - (directory.freeBytes ?? 0)
                    // A snapshot that is being deleted has no name, but still takes space. One such sample would shrink the WAL
                    // and split groups.
                    foreignBytes = foreignBytes.suffix(2) + [max(0, taken - own.all - cold)]
                    let others = foreignBytes.min() ?? 0
                    state.withLock {
                        $0.directoryBytes = (own.all + cold, own.snapshots + cold, cold, others)
                    }
                    checkAt = monotonicNanoseconds() + Self.second
                }
                writer.writeBacklog(of: state, deadline: checkAt)
            }
        }.detach()
    }

    private struct Writer {
        let file: HistoryFile
        let log: Logger
        var growth: Int
        var isFailing = false

        mutating func writeBacklog(of monitor: Monitor<State>, deadline: UInt64) {
            let work = monitor.wait(deadline: deadline) { state -> ([String], Bool)? in
                guard !state.backlog.isEmpty else { return state.isStopping ? ([], false) : nil }
                state.backlogBytes = 0
                state.isWriting = true
                return (exchange(&state.backlog, with: []), exchange(&state.isWhole, with: false))
            }
            guard let (records, isWhole) = work, !records.isEmpty else { return }
            var compactionAt: UInt64?
            do {
                if isWhole {
                    try file.replace(with: records)
                    growth = 0
                    isFailing = false
                } else if !isFailing {
                    growth += try file.append(records)
                }
                if growth > HistoryThread.growthBytesMax {
                    growth = 0
                    compactionAt = 0
                }
            } catch {
                if !isFailing {
                    log.warning(
                        "history-not-saved error=\"\(error)\" effect=\"a restart may lose recent events and metrics\""
                    )
                }
                isFailing = true
                compactionAt = monotonicNanoseconds() + 30 * HistoryThread.second
            }
            monitor.update {
                $0.isWriting = false
                $0.compactionAt = compactionAt ?? $0.compactionAt
            }
        }
    }

    /// The disk space that the files directly in a directory take.
    static func bytes(in directory: String) -> (all: Int, snapshots: Int) {
        var bytes = (all: 0, snapshots: 0)
        for name in (try? DataDirectory.names(in: directory)) ?? [] {
            var status = stat()
            guard stat("\(directory)/\(name)", &status) == 0 else { continue }
            bytes.all += 512 * status.st_blocks
            if name.hasSuffix(".snap") { bytes.snapshots += 512 * status.st_blocks }
        }
        return bytes
    }

    /// The disk space that the node's files took a few seconds ago: all, the snapshots with the value store, and the store
    /// alone. Also the space that was taken by anything else at that moment.
    var directoryBytes: (all: Int, data: Int, store: Int, others: Int) {
        state.withLock { $0.directoryBytes }
    }

    /// Whether the file is too long, is damaged or lacks records, so that it is time to `replace` it.
    var wantsReplacement: Bool {
        state.withLock { $0.compactionAt.map { $0 <= monotonicNanoseconds() } ?? false }
    }

    func append(_ records: [String]) {
        guard !records.isEmpty else { return }
        state.update { state in
            guard state.backlogBytes < Self.growthBytesMax else {
                state.compactionAt = 0
                return
            }
            state.backlog += records
            state.backlogBytes += records.reduce(0) { $0 + $1.utf8.count }
        }
    }

    /// Replaces the file, and whatever waits to be appended.
    func replace(with records: [String]) {
        state.update {
            $0.backlog = records
            $0.backlogBytes = 0
            $0.isWhole = true
            $0.compactionAt = nil
        }
    }

    /// Waits up to a second for the backlog to be written, and lets the thread end.
    func stop() {
        _ = state.wait(deadline: monotonicNanoseconds() + Self.second) {
            $0.backlog.isEmpty && !$0.isWriting ? true : nil
        }
        state.update { $0.isStopping = true }
    }
}
