import Administration
public import DataFiles
internal import Engine
internal import Glibc
internal import Raft
internal import Snapshot
internal import WAL

/// Repairs a stopped node's data directory where that loses nothing: for `skein check --repair`.
///
/// The node would make the same repairs when it starts. This lets an operator see them, and their
/// cost, before that.
public struct DirectoryRepair {
    /// The repairs made.
    public private(set) var lines: [String] = []
    /// Data that is gone from this directory and must come from the peers.
    public private(set) var losses: [String] = []
    /// Damage that was not repaired, with the reason.
    public private(set) var refusals: [String] = []

    /// - Throws: if the directory does not exist or is in use, or if a file cannot be written.
    public init(_ path: String, keys: KeyFile? = nil) throws {
        let directory = try DataDirectory(existing: path, keys)
        let report = WALCheck.check(try LogFileSource(directory))
        let members = Engine.memberCount(in: report.nodeRecords)
        let groups = try cutLog(in: directory, report, hasPeers: members > 1)
        try removeSnapshots(in: directory, hasPeers: members > 1, groups)
        try directory.give(toOwnerOf: directory)
    }

    /// Returns the groups that the log holds afterwards, with their first entries.
    private mutating func cutLog(
        in directory: DataDirectory, _ report: WALReport, hasPeers: Bool
    ) throws -> [(group: GroupID, firstIndex: LogIndex)] {
        let known = report.groups.map { ($0.group, $0.firstIndex) }
        guard let refusal = report.refusal else { return known }
        let log: RecoveredLog
        do throws(LogStartError) {
            log = try directory.recoverLog(WALParameters(saltSeed: 0), mayRepair: hasPeers)
        } catch {
            refusals.append(
                hasPeers
                    ? "\(error)"
                    : "the log: \(refusal) No other member has these entries, so the log is not truncated"
            )
            return known
        }
        if let repair = log.repair {
            lines.append(
                "the log is truncated after batch \(repair.lastBatch); \(plural(repair.setAside.count, "file is", "files are")) set aside as damaged-wal-*; the node does not vote until its peers have restored the lost entries"
            )
            losses += report.entriesLost(in: log)
        } else {
            lines.append("the log is damaged only in entries that intact snapshots cover")
        }
        return log.groups.map { ($0.group, $0.firstIndex) }
    }

    /// Removes damaged snapshots that nothing depends on. Snapshots with read errors stay, because
    /// those errors may pass.
    private mutating func removeSnapshots(
        in directory: DataDirectory, hasPeers: Bool,
        _ groups: [(group: GroupID, firstIndex: LogIndex)]
    ) throws {
        var whole: [SnapshotID] = []
        var damaged: [(id: SnapshotID, reason: String)] = []
        for (id, found) in try directory.examineSnapshots() {
            switch found {
            case .whole: whole.append(id)
            case .damaged(let reason): damaged.append((id, reason))
            case .unreadable(let reason): refusals.append("snapshot \(id): \(reason)")
            }
        }
        for (id, reason) in damaged {
            let first = groups.first { $0.group == id.group }?.firstIndex ?? 1
            let isSpare =
                first == 1 || whole.contains { $0.group == id.group && $0.index + 1 >= first }
            guard isSpare || hasPeers else {
                refusals.append(
                    "snapshot \(id): \(reason). It is the only snapshot that the log continues from, and no other member has the state"
                )
                continue
            }
            try directory.remove(id.fileName)
            lines.append("snapshot \(id) is removed: \(reason)")
            if !isSpare { losses.append("\(id.group): its state up to entry \(id.index)") }
        }
        if !damaged.isEmpty { try directory.sync() }
    }
}

extension WALReport {
    /// The entries that the check saw in a damaged log and that the repaired log lacks, by group.
    func entriesLost(in log: borrowing RecoveredLog) -> [String] {
        var lost: [String] = []
        for seen in lastSeen {
            let left = log.groups.first { $0.group == seen.group }?.lastIndex ?? 0
            guard left < seen.index else { continue }
            lost.append("\(seen.group): entries \(left + 1)...\(seen.index)")
        }
        return lost
    }
}

extension DataDirectory {
    /// Opens a directory only if it holds a node's data, and writes nothing to any other.
    convenience init(existing path: String, _ keys: KeyFile?) throws {
        guard access(path, F_OK) == 0 else {
            throw DataDirectoryError.failed(currentError("open", path))
        }
        let names = try Self.names(in: path)
        guard names.contains(where: { $0.hasPrefix("wal-") || $0.hasSuffix(".snap") }) else {
            throw DataDirectoryError.noData(path)
        }
        try self.init(path: path)
        try unlock(with: keys)
    }
}
