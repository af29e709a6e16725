import ArchiveFormat
import Archiver
internal import Backups
import Bytes
internal import DataFiles
import Dispatch
import Glibc
internal import Raft
import Recovery
import Replay
import Replication
import Snapshot
import Tiering
internal import ToolSupport

/// The cut that `skein restore --at` has chosen, and its replay.
struct ArchivePoint {
    /// How far this machine's clock may be behind the operator's.
    private static let clockSkewMilliseconds: Int64 = 60_000

    private let reader: ArchiveReader
    private let point: RestorePoint

    /// An archiver confirms a time within this long, whether the cluster writes or not.
    private static let confirmationMilliseconds: Int64 = 8000
    /// With the default `archive-interval`, a write is in a cut within this long.
    private static let usualCutMilliseconds: Int64 = 1500

    /// - Parameter text: a time, or the name of a point.
    init(_ text: String, in opened: ArchiveReader) throws {
        var reader = opened
        if let time = Self.milliseconds(text) {
            let present = max(
                now(CLOCK_REALTIME), try reader.completeAt() ?? 0,
                reader.catalog.timelines.compactMap(\.newest?.time).max() ?? 0)
            guard time - present <= Self.clockSkewMilliseconds else {
                throw ArchiveError.refused("\(text) is in the future; Z stands for UTC")
            }
            let deadline = min(time, now(CLOCK_REALTIME)) + Self.confirmationMilliseconds
            while try reader.completeAt() ?? .max < time, now(CLOCK_REALTIME) < deadline {
                usleep(200_000)
                try reader.refresh()
            }
            point = try reader.point(at: time)
            do {
                try Self.checkCuts(from: point, until: time, in: reader)
            } catch ArchiveError.damaged(let problem) {
                throw ArchiveError.damaged(
                    "\(problem). The last time before that is \(UTCTime.text(milliseconds: point.cut.time))"
                )
            }
        } else if text.first?.isNumber == true {
            throw ArchiveError.refused(
                "'\(text)' is not a time of the form 2026-12-18T01:00:00Z or 2026-12-18T03:00:00+02:00"
            )
        } else {
            point = try reader.point(named: text)
        }
        self.reader = reader
    }

    /// Throws if groups accepted writes long before `time` that the point lacks, and warns if that was shortly before.
    /// No cut succeeds while one group is unavailable.
    private static func checkCuts(
        from point: RestorePoint, until time: Int64, in reader: ArchiveReader
    ) throws {
        let limit = time - usualCutMilliseconds
        guard point.cut.time < limit else { return }
        var unseen = Dictionary(point.cut.positions.dropFirst().map { ($0.group, $0.index) }) { $1 }
        var lacksWrites = false
        for summary in point.timeline.chunks {
            for run in summary.runs.contains(where: { $0.last > unseen[$0.group] ?? .max })
                ? try reader.chunk(summary).runs : []
            {
                let records = run.records
                var entries = EntryRecords(records.span)
                while let last = unseen[run.group], let entry = try entries.next() {
                    guard entry.index > last, let date = OfflineState.date(of: entry) else {
                        continue
                    }
                    unseen[run.group] = nil
                    lacksWrites = lacksWrites || date < limit
                    guard date < time - confirmationMilliseconds else { continue }
                    throw ArchiveError.refused(
                        "the archive has no consistent state for \(UTCTime.text(milliseconds: time)), because a part of the cluster was unavailable, or no cut was due. The last one before is \(UTCTime.text(milliseconds: point.cut.time))"
                    )
                }
            }
            if summary.times?.upperBound ?? 0 > time { break }
        }
        if lacksWrites {
            complain(
                "warning: the writes after \(UTCTime.text(milliseconds: point.cut.time)) are missing, because the next cut is later than the chosen time"
            )
        }
    }

    /// Parses a time of RFC 3339, and rounds it down to milliseconds since 1970.
    private static func milliseconds(_ text: String) -> Int64? {
        let (clock, rest) = (text.prefix(19), text.dropFirst(19))
        let digits = rest.first == "." ? rest.dropFirst().prefix(while: \.isNumber) : ""
        let zone = rest.dropFirst(digits.isEmpty ? 0 : digits.count + 1)
        let fraction = "\(digits)000".prefix(3)
        guard clock.dropFirst(4).first == "-",
            let local = UTCTime.milliseconds("\(clock).\(fraction)Z")
        else { return nil }
        if zone == "Z" { return local }
        guard zone.count == 6, zone.first == "+" || zone.first == "-",
            let offset = UTCTime.milliseconds("1970-01-01T\(zone.dropFirst()):00Z")
        else { return nil }
        return zone.first == "+" ? local - offset : local + offset
    }

    /// In milliseconds since 1970.
    var time: Int64 { point.cut.time }

    /// Builds the states of all groups, and resolves their transactions. Shows a progress bar.
    func replay(tier: ColdTier? = nil) throws -> ClusterReplay {
        var (done, total) = (0, 0)
        if let plan = point.timeline.plan(for: point.cut) {
            for step in plan.steps { total += step.base?.fileBytes ?? 0 }
            for chunk in plan.chunks { total += chunk.bytes }
        }
        let replay = ClusterReplay(point.timeline, tier: tier)
        try withProgress("restoring") { progress in
            let source = ArchiveSource(reader) { bytes in
                done += bytes
                progress(done, total)
            }
            try replay.load(point.cut.positions, from: source)
        }
        for problem in replay.avoidedDamage {
            complain("warning: \(problem); an older base backup and the log were used instead")
        }
        replay.resolveTransactions()
        // The process exits soon, which is much faster than freeing each key. A tier must be closed, though.
        if tier == nil { _ = Unmanaged.passRetained(replay) }
        return replay
    }

    /// Makes the data directory of a new cluster, and returns the number of its keys.
    func restore(to target: RestoreTarget, groups: Int?) throws -> Int {
        var (keyCount, written) = (0, 0)
        var line = ProgressLine()
        defer { line.end() }
        try target.restore(groups: groups) { tier in
            let replay = try self.replay(tier: tier)
            keyCount = replay.dataGroups.reduce(0) { $0 + $1.keyCount }
            let map = BackupMap(map: try replay.map())
            return RestoreTarget.States(map: map, positions: point.cut.positions) { group, sink in
                guard let state = replay.groups.first(where: { $0.group == group }) else {
                    invariantFailed("a group of the cut was not replayed")
                }
                let behind = groups == nil ? WriteBehind(sink) : nil
                try state.writeImage(chunkBytes: SnapshotLimits.chunkBytes) { piece in
                    written += piece.count
                    line.show("writing snapshots, \(FileSize(written))", percent: 100)
                    if let behind { try behind.write(piece) } else { try sink(piece) }
                }
                try behind?.finish()
                // The division has its own copy now.
                if groups != nil { replay.drop(group) }
            }
        }
        return keyCount
    }
}

/// Compresses and writes the pieces of an image on another thread, while this one encodes the next.
private final class WriteBehind {
    /// Sendable because only `queue` calls it.
    private struct Target: @unchecked Sendable { let sink: RestoreTarget.States.Sink }

    private let target: Target
    private let queue = DispatchQueue(label: "snapshot")
    private var jobs: [BackgroundJob<Void>] = []

    init(_ sink: @escaping RestoreTarget.States.Sink) { target = Target(sink: sink) }

    deinit { for job in jobs { try? job.wait() } }

    /// Waits while `SnapshotLimits.chunksAheadMax` pieces are queued. Throws the error of an earlier one.
    func write(_ piece: SharedBytes) throws {
        if jobs.count == SnapshotLimits.chunksAheadMax { try jobs.removeFirst().wait() }
        jobs.append(BackgroundJob(on: queue) { [target] in try target.sink(piece) })
    }

    func finish() throws {
        while !jobs.isEmpty { try jobs.removeFirst().wait() }
    }
}
