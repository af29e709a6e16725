import Administration
public import DataFiles
internal import Engine
internal import Raft
internal import Recovery
internal import Snapshot
internal import WAL

/// Checks a stopped node's data directory without starting the node: for `skein check`.
///
/// Reads all segments of the log and all snapshots completely. It changes only the lock file, which
/// keeps a node from starting meanwhile.
public struct DirectoryCheck {
    /// The findings, for display.
    public private(set) var lines: [String] = []
    /// Descriptions of the damage; empty if the directory is intact.
    public private(set) var problems: [String] = []

    /// - Throws: `DataDirectoryError` if the directory does not exist or is in use.
    public init(_ path: String, keys: KeyFile? = nil) throws {
        let directory = try DataDirectory(existing: path, keys)
        let report = WALCheck.check(try LogFileSource(directory))
        lines.append("directory \(path)")
        tell(report)
        try tellSnapshots(in: directory, report)
        if report.isCut {
            lines.append(
                "the log was truncated after batch \(report.lastBatch): at its next start, the node fetches the lost entries from its peers"
            )
        } else if let refusal = report.refusal {
            problems.append("the log: \(refusal)")
        } else if Engine.isUnderRepair(in: report.nodeRecords) {
            lines.append(
                "the log was truncated at an earlier start, and the node's peers have not yet restored the lost entries"
            )
        }
    }

    private mutating func tell(_ report: WALReport) {
        lines.append(
            "log: \(plural(report.segments.count, "segment")), \(report.liveBytes) bytes in use, intact up to batch \(report.lastBatch)"
        )
        for segment in report.segments {
            let note = segment.isObsolete ? ", not needed" : ""
            switch segment.contents {
            case .blank:
                lines.append("  segment \(segment.number): blank\(note)")
            case .batches(let first, let next, let end):
                lines.append(
                    "  segment \(segment.number): batches \(first)..<\(next), \(end) of \(segment.fileBytes) bytes\(note)"
                )
            case .damaged(_, _, let error):
                lines.append("  segment \(segment.number): \(error)\(note)")
                if !segment.isObsolete, !report.isCut { problems.append("\(error)") }
            }
        }
        if let torn = report.tornTail {
            lines.append(
                "  torn tail: \(torn.bytes) bytes that were never synced; the next start discards them"
            )
        }
        for group in report.groups {
            let vote = group.vote == 0 ? "none" : "\(group.vote)"
            let entries =
                group.lastIndex < group.firstIndex
                ? "no entry after \(group.lastIndex)"
                : "entries \(group.firstIndex)...\(group.lastIndex)"
            lines.append(
                "  \(group.group): term \(group.term), vote \(vote), \(entries)\(group.isComplete ? "" : ", with gaps")"
            )
        }
    }

    private mutating func tellSnapshots(
        in directory: borrowing DataDirectory, _ report: WALReport
    ) throws {
        let examined = try directory.examineSnapshots()
        lines.append("snapshots: \(examined.count)")
        if let problem = try directory.missingFiles(
            isLogEmpty: report.lastBatch == 0 && report.refusal == nil && !report.isCut,
            hasPeers: Engine.hasPeers(in: report.nodeRecords))
        {
            problems.append(problem)
        }
        var usable: [UInt32: UInt64] = [:]
        for (id, found) in examined {
            switch found {
            case .whole(let summary):
                lines.append(
                    "  \(id): intact, \(summary.fileBytes) bytes, \(summary.rawBytes) uncompressed")
                usable[id.group.raw] = max(usable[id.group.raw] ?? 0, id.index)
            case .damaged(let reason), .unreadable(let reason):
                lines.append("  \(id): \(reason)")
                problems.append("snapshot \(id): \(reason)")
            }
        }
        let map = DirectoryMap(report.nodeRecords)
        for group in report.groups where group.firstIndex > 1 {
            guard usable[group.group.raw] ?? 0 < group.firstIndex - 1 else { continue }
            // Of a replica that has moved away or was merged only the term and the vote stay.
            if map?.isElsewhere(group.group) == true { continue }
            let isMadeAgain = map?.isMadeAgain(group.group, after: group.firstIndex - 1) {
                parent in
                report.groups.first { $0.group == parent }
                    .map { (usable[parent.raw] ?? 0, $0.lastIndex) }
            }
            if isMadeAgain == true { continue }
            problems.append(
                "\(group.group): the log begins at entry \(group.firstIndex), and no intact snapshot reaches it; "
                    + (Engine.hasPeers(in: report.nodeRecords)
                        ? "a peer must send one" : "put its *.snap files back, or restore a backup")
            )
        }
    }
}
