// A standby is an ordinary cluster that only its follower may write to. The follower replays the archive in its own memory,
// and after each cut copies what has changed (`StandbyCopy`). So a promotion has only the last moment's changes to copy.
//
// Invariants:
// 1. Only one follower can write, because each is an importer with a new id (`ImportFence`).
// 2. It overwrites nothing unless `StandbyRecord.source` names the archive's cluster, which is set only on an empty standby.
// 3. Whatever differs from `StandbyRecord.position` has changed after that cut. So a new follower replays to there, and
//    copies only later changes, however far its predecessor came. Before a full resync, the position is cleared.
// 4. The cluster opens only after the archive has named it as the one successor, and the last cut is copied whole.
// 5. Expiry times travel as dates. When either cluster's clocks are set, its keys keep their times to live, so the dates of the
//    two sides differ until all keys are copied again.

import Administration
import ArchiveFormat
import Archiver
import Glibc
internal import Migration
import NodeCore
internal import ObjectStorage
internal import ToolSupport

/// Keeps a standby up to date with an archive, and promotes it on request.
final class StandbyFollower {
    private static let pollMicroseconds: UInt32 = 250_000
    /// Each report is a change of the cluster's settings.
    private static let reportMilliseconds: Int64 = 5000
    /// The pause after a failure doubles up to this, because an attempt may read the whole archive.
    private static let backoffSecondsMax = 32

    /// Between checks that a promotion would succeed.
    private static let readinessMilliseconds: Int64 = 10_000

    private let target: ImportTarget
    private let url: String
    private let readKeys: () throws -> [[UInt8]]
    private let pulse: FollowerHeartbeat
    /// The standby's cluster id, by which a promotion in the archive names it.
    private let identity: [UInt8]
    private var archive: ArchiveReader?
    private var copy: StandbyCopy?
    private var heartbeat = HeartbeatWatch()
    private var readiness: (problem: String, checkAt: Int64) = ("", 0)
    private var record: StandbyRecord
    private var reported: (record: StandbyRecord, at: Int64)

    /// Shuts out all earlier followers.
    init(
        _ target: ImportTarget, url: String, _ pulse: FollowerHeartbeat,
        readKeys: @escaping () throws -> [[UInt8]]
    )
        throws
    {
        self.target = target
        self.url = url
        self.pulse = pulse
        self.readKeys = readKeys
        try target.begin(with: "SKEIN.STANDBY")
        let status = try NodeReply(try target.perform([words("SKEIN.STATUS")])[0])
        identity = Array(ReplyFields(status.elements.first ?? .null)["cluster"].utf8)
        guard !identity.isEmpty else { throw ConnectionError("the cluster is not founded yet") }
        record = try target.standbyRecord()
        reported = (record, 0)
    }

    /// Returns when the cluster is promoted. Throws if this follower is shut out, or the cluster stays unavailable.
    func run() throws {
        var backoffSeconds = 1
        while record.phase != .promoted {
            var pauseMicroseconds = Self.pollMicroseconds
            do {
                try step()
                record.error = record.phase == .following ? warning() : ""
                backoffSeconds = 1
            } catch {
                (record.error, archive) = ("\(error)", nil)
                if case ArchiveError.damaged = error {
                    backoffSeconds = min(2 * backoffSeconds, Self.backoffSecondsMax)
                }
                pauseMicroseconds = UInt32(backoffSeconds) * 1_000_000
            }
            let isNews =
                record.phase != reported.record.phase
                || record.error.isEmpty != reported.record.error.isEmpty
            if isNews || record != reported.record && now() - reported.at >= Self.reportMilliseconds
            {
                try report()
            }
            usleep(pauseMicroseconds)
        }
    }

    private func report() throws {
        try target.perform([words("SKEIN.STANDBY", "REPORT") + [record.encoded]])
        reported = (record, now())
    }

    private func step() throws {
        var reader: ArchiveReader
        do {
            reader =
                try archive
                ?? ArchiveReader(store(readOnly: true), keys: readKeys(), salvages: true)
            try reader.refresh()
            pulse.noteSuccess()
        } catch {
            pulse.noteFailure(hasReplayed: self.copy != nil)
            throw error
        }
        if archive == nil { try checkSource(reader) }
        archive = reader
        // Catching up comes first, so that a standby which cannot hold the data does not end the archive.
        var copy = try catchUp(with: reader)
        if reader.catalog.promotion == nil, try target.standbyRecord().isPromoting {
            // What this process has read stays valid, even if the key file no longer opens the archive.
            reader.use(try store(readOnly: false))
            _ = try reader.promote(record: identity)
            archive = reader
            copy = try catchUp(with: reader)
        }
        switch reader.catalog.promotion?.record {
        case nil:
            try heartbeat.observe(reader)
            record.phase = .following
        case identity?:
            try copy.finish()
            record.phase = .promoted
        default: record.phase = .superseded
        }
        record.currentAt = max(heartbeat.completeAt ?? 0, record.position?.time ?? 0)
    }

    /// What is wrong although the standby follows; empty if nothing is.
    private func warning() -> String {
        if now() >= readiness.checkAt {
            readiness = ("", now() + Self.readinessMilliseconds)
            do {
                // As the next follower would, which may be needed at any moment.
                let store = try store(readOnly: false)
                _ = try ArchiveReader(store, keys: readKeys(), salvages: true).point(
                    named: "latest")
                try store.probeConditionalCreate()
            } catch { readiness.problem = "a promotion may fail: \(error)" }
        }
        return readiness.problem.isEmpty ? heartbeat.warning : readiness.problem
    }

    private func store(readOnly: Bool) throws -> any ObjectStore {
        pulse.storage.watching(try ObjectStores.open(url, readOnly: readOnly))
    }

    /// Throws unless the standby is empty or a copy of the archive's cluster.
    private func checkSource(_ reader: ArchiveReader) throws {
        if record.source.isEmpty {
            guard try StandbyCopy.isEmpty(target) else {
                throw ArchiveError.refused(
                    "this cluster has keys, functions, indexes or etcd tenants of its own; only an empty one can become a standby. To accept writes again: skein config set standby-of ''"
                )
            }
            record.source = reader.identity.cluster
        }
        guard record.source == reader.identity.cluster else {
            throw ArchiveError.refused(
                "the archive is of cluster \(reader.identity.cluster), and this standby has the data of \(record.source)"
            )
        }
    }

    /// Brings the standby to the archive's latest cut.
    private func catchUp(with reader: ArchiveReader) throws -> StandbyCopy {
        let latest = try reader.point(named: "latest")
        var position = StandbyRecord.Position(
            timeline: latest.timeline.id, sequence: latest.cut.sequence, time: latest.cut.time)
        // The standby may have the only copy of the later writes.
        if let known = record.position, position.sequence < known.sequence,
            position.time <= known.time
        {
            throw ArchiveError.refused(
                "the archive is older than this standby's data; was it set back, or is it an old copy?"
            )
        }
        if let known = record.position,
            reader.catalog.timelines.contains(where: {
                $0.id > known.timeline && $0.mayLackWrites
            })
        {
            throw ArchiveError.refused(
                "the primary was set back, replaced by a copy or restarted during a gap, and may lack writes that this standby has. To follow it, recreate the standby. To use this data instead: skein config set standby-of ''"
            )
        }
        let adjustment = record.position?.clockAdjustment
        position.clockAdjustment = try clockAdjustment() ?? adjustment
        if let copy, copy.isWritten, record.position == position { return copy }
        let copy = try advanced(to: latest, in: reader) ?? reloaded(at: latest, from: reader)
        if adjustment != nil, adjustment != position.clockAdjustment { copy.invalidateKeys() }
        try copy.write()
        record.position = position
        return copy
    }

    /// Changes when the standby's clocks are set. Nil while its node does not know the time.
    private func clockAdjustment() throws -> Int64? {
        try target.retrying { try $0.info("raft")["raft_log_time_ahead_ms"] }.flatMap { Int64($0) }
    }

    /// Nil if the archive's log does not lead from the standby's position to the point.
    private func advanced(to point: RestorePoint, in reader: ArchiveReader) throws -> StandbyCopy? {
        do {
            if copy == nil {
                guard let known = record.position, known.timeline == point.timeline.id else {
                    return nil
                }
                let start = try reader.point(at: known.time)
                guard start.timeline.id == known.timeline, start.cut.sequence <= known.sequence
                else { return nil }
                copy = try StandbyCopy(start, from: reader, into: target, hasKeys: true)
            }
            try copy?.advance(to: point, in: reader)
            return copy
        } catch let error as ArchiveError {
            if case .storage = error { throw error }
            // A newer base may lead past a gap, or past damage.
            copy = nil
            return nil
        }
    }

    private func reloaded(at point: RestorePoint, from reader: ArchiveReader) throws -> StandbyCopy
    {
        let loaded = try StandbyCopy(point, from: reader, into: target, hasKeys: false)
        (record.phase, record.position, record.error) = (.loading, nil, "")
        try report()
        copy = loaded
        return loaded
    }
}
