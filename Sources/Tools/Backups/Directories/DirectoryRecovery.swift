internal import Bytes
public import DataFiles
internal import Glibc
internal import Recovery
internal import Snapshot
internal import WAL

/// Makes a one-node cluster from a stopped node's data directory: for `skein recover`.
///
/// It appends one batch to the log (`ClusterRecovery` describes its contents), through the same
/// thread as a node. If the process crashes before the batch is durable, the directory is
/// unchanged; after that it belongs to the new cluster. Running it again continues in both cases. A
/// log with damage in the part that is needed is cut there first, and a crash may leave only that
/// done. This also applies to a one-node cluster whose node refuses to start.
public final class DirectoryRecovery {
    public enum Finding: Equatable, Sendable {
        /// Recovery is possible; the name of the new cluster's member, or the command to skip.
        case ready(String)
        /// There is nothing to do, with the reason.
        case needless(String)
        /// Recovery from this directory is impossible, with the reason.
        case unusable(String)
    }

    /// What the directory holds and what may be lost, for display.
    public let lines: [String]
    public let finding: Finding

    /// Nil unless the finding is `ready`, and once it is done. It keeps the directories locked.
    private var work: (() throws -> Void)?

    /// A class, because closures capture no noncopyable variables.
    private final class Held {
        var recovery: ClusterRecovery
        init(_ recovery: consuming ClusterRecovery) { self.recovery = recovery }
    }

    init(_ lines: [String], _ finding: Finding, work: (() throws -> Void)? = nil) {
        self.lines = lines
        self.finding = finding
        self.work = work
    }

    /// Reads the whole log and all snapshots; changes only the lock file.
    ///
    /// - Throws: `DataDirectoryError` or `FileError` if the directory does not exist, is in use, or
    ///   cannot be read.
    public convenience init(_ path: String, nodeName: String?, keys: KeyFile? = nil) throws {
        let directory = try DataDirectory(existing: path, keys)
        let source = try LogFileSource(directory)
        var lines: [String] = []
        let snapshots = try Self.examine(directory, source, &lines)
        var random = SystemRandomNumberGenerator()
        do {
            var log = try directory.readLog(source, Self.logParameters(), mayRepair: true)
            if let damage = log.damage { lines.append("  log: \(damage)") }
            if let repair = log.repair {
                lines.append(
                    "  it would be truncated after batch \(repair.lastBatch), and the rest set aside as damaged-wal-*"
                )
                let lost = WALCheck.check(source).entriesLost(in: log)
                lines += lost.map { "  lost with it: \($0)" }
            }
            var again = try directory.readLog(source, Self.logParameters(), mayRepair: true)
            let remains = try Self.remains(of: directory, &again, source, snapshots)
            let held = Held(
                try ClusterRecovery(&log, of: remains, nodeName: nodeName, random: random.next()))
            self.init(lines + held.recovery.account, .ready(held.recovery.name)) {
                [repair = log.repair] in
                if let repair { try directory.carryOut(repair) }
                try directory.appendToLog(
                    held.recovery.batch(unixMilliseconds: SystemClock.reading().wall))
            }
        } catch let error as ClusterRecoveryError {
            if case .alone = error {
                self.init(lines, .needless(error.description))
            } else {
                self.init(lines, .unusable(error.description))
            }
        } catch let error as WALError {
            self.init(
                lines,
                .unusable(
                    "\(error) The rest of the log does not show what this node has: use another member's directory, or a backup"
                ))
        }
    }

    /// Performs the recovery; durable on return. Call it once, and only if the finding is `ready`.
    ///
    /// - Throws: `FileError` if writing fails. The directory is then unchanged, except that a
    ///   damaged log may be cut.
    public func carryOut() throws {
        guard let work = work.take() else { invariantFailed("nothing to recover") }
        try work()
    }

    /// For reading a log without keeping its entries, and appending to it.
    static func logParameters() -> WALParameters {
        var parameters = WALParameters(saltSeed: .random(in: .min ... .max))
        parameters.segmentBytes = LogAppender.segmentBytes
        parameters.tailBytesMax = 0
        return parameters
    }

    /// Describes a directory's files, and returns its intact snapshots.
    static func examine(
        _ directory: DataDirectory, _ source: LogFileSource, _ lines: inout [String]
    ) throws -> [SnapshotSummary] {
        lines.append("directory \(directory.path)")
        var whole: [SnapshotSummary] = []
        for (id, found) in try directory.examineSnapshots() {
            switch found {
            case .whole(let summary): whole.append(summary)
            case .damaged(let reason), .unreadable(let reason):
                lines.append("  snapshot \(id) is discarded: \(reason)")
            }
        }
        lines += times(of: directory, source.segments, whole)
        return whole
    }

    /// When the log and the newest snapshot were last written.
    private static func times(
        of directory: DataDirectory, _ segments: [UInt64], _ snapshots: [SnapshotSummary]
    ) -> [String] {
        var lines: [String] = []
        // Prepared segments are empty but newer than the ones in use, so take the newest time of
        // all.
        let written = segments.compactMap { modified(directory.path(of: segmentFileName($0))) }
        if let last = written.max() { lines.append("  log written last: \(text(of: last))") }
        let taken = snapshots.compactMap { modified(directory.path(of: $0.id.fileName)) }
        if let last = taken.max() { lines.append("  newest snapshot: \(text(of: last))") }
        return lines
    }

    private static func modified(_ path: String) -> Int? {
        var status = stat()
        return stat(path, &status) == 0 ? status.st_mtim.tv_sec : nil
    }

    private static func text(of time: Int) -> String {
        UTCTime.format(Int64(time), "%Y-%m-%d %H:%M:%S UTC")
    }
}
