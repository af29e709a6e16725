import ArchiveFormat
import Archiver
internal import Backups
import Bytes
internal import DataFiles
import Dispatch
import Glibc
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

    /// - Parameter text: a time, or the name of a point.
    init(_ text: String, in reader: ArchiveReader) throws {
        self.reader = reader
        if let time = Self.milliseconds(text) {
            point = try reader.point(at: time)
            let present = max(now(CLOCK_REALTIME), point.timeline.newest?.time ?? 0)
            guard time - present <= Self.clockSkewMilliseconds else {
                throw ArchiveError.refused("\(text) is in the future; Z stands for UTC")
            }
        } else if text.first?.isNumber == true {
            throw ArchiveError.refused(
                "'\(text)' is no time of the form 2026-12-18T01:00:00Z or 2026-12-18T03:00:00+02:00"
            )
        } else {
            point = try reader.point(named: text)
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
        replay.resolveTransactions()
        // The process ends soon, which is much faster than freeing each key. A tier must be closed, though.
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
