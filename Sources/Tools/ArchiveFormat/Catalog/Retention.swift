internal import Raft
internal import Snapshot

/// Decides how much history an archive keeps.
///
/// The window ends at the latest cut instead of the present, so an archive that gets nothing new loses nothing.
public struct Retention: Sendable {
    /// Every cut of this long a time stays restorable.
    public var windowMilliseconds: Int64
    /// So many backups stay, with all that follows them, however old they are. At least 1.
    public var backupsMin: Int
    /// Backups that are closer together count as one for `backupsMin`, so that a burst of them displaces no history.
    public var spacingMilliseconds: Int64 = 0
    /// Whether the last backup that has passed a verification must stay, or all if none has.
    public var keepsVerified = false
    /// The time between two backups counts as this much at most. So a clock that jumps ahead cannot expire the whole window.
    private let stepMillisecondsMax: Int64

    /// The time that a round of bases may add to their interval. Slower ones only keep history for longer.
    private static let roundMilliseconds: Int64 = 3_600_000

    /// - Parameter baseMilliseconds: the interval of backups.
    public init(windowMilliseconds: Int64, backupsMin: Int, baseMilliseconds: Int64) {
        stepMillisecondsMax = baseMilliseconds + Self.roundMilliseconds
        self.windowMilliseconds = windowMilliseconds
        self.backupsMin = max(1, backupsMin)
    }

    /// Nil if all must stay.
    public func expiry(in catalog: Catalog) -> CatalogChange? {
        guard let latest = catalog.latest else { return nil }
        var backups: [(timeline: UInt64, sequence: UInt64, neededUntil: Int64)] = []
        for timeline in catalog.timelines {
            guard let newest = timeline.newest else { continue }
            for (backup, next) in zip(timeline.backups, timeline.backups.dropFirst() + [newest]) {
                backups.append((timeline.id, backup.sequence, next.time))
            }
        }
        var (age, later, kept) = (Int64(0), latest.cut.time, 0)
        for backup in backups.reversed() {
            age += min(max(0, later - backup.neededUntil), stepMillisecondsMax)
            guard age <= windowMilliseconds else { break }
            later = backup.neededUntil
            kept += 1
        }
        let times = catalog.timelines.flatMap(\.backups).map(\.time)
        var counted: [Int] = []
        for at in times.indices.reversed() {
            if let next = counted.last, abs(times[next] - times[at]) < spacingMilliseconds {
                continue
            }
            counted.append(at)
        }
        var expired = min(backups.count - kept, counted.dropFirst(backupsMin - 1).first ?? 0)
        if keepsVerified {
            let verified = times.lastIndex { $0 <= catalog.verification.succeeded }
            expired = min(expired, verified ?? 0)
        }
        guard expired > 0 else { return nil }
        return .expire(timeline: backups[expired].timeline, before: backups[expired].sequence)
    }
}

extension Timeline {
    /// Keeps the bases of a backup, the logs after them, and the groups that were born later.
    mutating func expire(before sequence: UInt64) throws(ArchiveError) {
        guard let backup = backups.first(where: { $0.sequence == sequence }),
            let youngest = backup.positions.last?.group
        else { throw .refused("timeline \(id) has no backup \(sequence)") }
        groups.removeAll { $0.id < youngest && backup.position(of: $0.id) == nil }
        for position in backup.positions {
            guard let at = groups.place(of: position.group),
                let base = groups[at].newestBase(upTo: position.index)
            else { throw .damaged("backup \(sequence) has no base of \(position.group)") }
            groups[at].bases.removeAll { $0.id.index < base.id.index }
            groups[at].start = base.id.index
            groups[at].parents = []
        }
        let starts = Dictionary(groups.map { ($0.id, $0.start) }) { $1 }
        chunks.removeAll { chunk in chunk.runs.allSatisfy { $0.last <= starts[$0.group] ?? .max } }
        backups.removeAll { $0.sequence < sequence }
        points.removeAll { point in
            point.cut.map { $0.sequence < sequence } ?? (point.time < backup.time)
        }
    }
}
