import ArchiveFormat
import Archiver
import Cluster
import Commands
internal import Migration
import NodeCore
internal import PeerProtocol
internal import RDB
import RESP
import Replay
import Replication
internal import Restoration
import Search
import Store
import Tenants
internal import ToolSupport

/// The primary's state at a cut, replayed in memory, with what the standby still lacks of it.
///
/// `write` and `finish` may be repeated after any error.
final class StandbyCopy {
    private let target: ImportTarget
    private let replay: ClusterReplay
    private let keys: StandbyKeys
    private let tenants: StandbyTenants
    /// The standby's.
    private var clusterVersion: UInt32 = 0
    /// What was last written.
    private var settingsVersion: UInt64?
    private var libraries: [[UInt8]]?
    private var catalogVersion: UInt64?
    /// Whether the standby has the replay's cut.
    private(set) var isWritten = false

    /// - Parameter hasKeys: whether the standby has the keys of that point already.
    init(
        _ point: RestorePoint, from reader: ArchiveReader, into target: ImportTarget, hasKeys: Bool
    )
        throws
    {
        self.target = target
        replay = ClusterReplay(point.timeline)
        keys = StandbyKeys(target)
        tenants = StandbyTenants(target)
        try replay.load(point.cut.positions, from: ArchiveSource(reader))
        replay.journal = DirtyKeyJournal(feeding: keys.changes)
        if !hasKeys { invalidateKeys() }
    }

    /// Makes the next `write` send all keys.
    func invalidateKeys() { keys.changes.addAll(in: nil) }

    /// Whether the cluster has no data that a copy would destroy.
    static func isEmpty(_ target: ImportTarget) throws -> Bool {
        let lists = try target.perform([
            words("FUNCTION", "LIST"), words("SKEIN.ETCD", "LIST"), words("FT._LIST"),
        ])
        return try !target.hasKeys() && lists.allSatisfy { $0.elements.isEmpty }
    }

    /// Replays up to a later cut. After any error but `ArchiveError.storage`, the copy is unusable.
    func advance(to point: RestorePoint, in reader: ArchiveReader) throws {
        isWritten = false
        try replay.advance(to: point.cut.positions, in: point.timeline, from: ArchiveSource(reader))
    }

    /// Writes all that the standby lacks. Users come first, so that no key is there without its protection.
    func write() throws {
        let groups = replay.keyGroups
        if clusterVersion < Hello.versions.upperBound {
            clusterVersion =
                try target.retrying { try $0.info("raft")["raft_cluster_version"] }.flatMap {
                    UInt32($0)
                } ?? 0
            tenants.marksCopies = clusterVersion >= Tenant.completeCopiesSince
        }
        let settings = try replay.map().settings
        guard !settings.isLoadingStandby else {
            throw ArchiveError.refused("the archive is that of a standby which is still loading")
        }
        try write(settings)
        if let first = groups.first { try writeLibraries(of: first) }
        // A flush drops the standby's indexes.
        if case .flushed = keys.changes[0] { catalogVersion = nil }
        try keys.write(from: groups)
        try write(replay.indexCatalog)
        try tenants.write(servingTenants)
        isWritten = true
    }

    /// Ends the cross-group transactions that the last cut interrupts, and opens the tenants.
    func finish() throws {
        replay.resolveTransactions()
        try write()
        try tenants.open(servingTenants)
        try tenants.close(allTenants.filter { $0.phase == .importing && $0.copyID == nil })
        try tenants.remember(
            deleted: allTenants.filter { $0.phase == .absent || $0.phase == .dropping })
        // No write of a connection that was given up may follow.
        try target.confirm()
    }

    /// If the archived cluster is itself a standby, its copies count, too.
    private var servingTenants: [Tenant] {
        allTenants.filter { $0.phase == .serving || $0.copyID != nil }
    }

    private var allTenants: [Tenant] {
        replay.dataGroups.flatMap { group in
            group.withContext { $0.keyspace[TenantTable.self].all }
        }.filter { !$0.name.isEmpty }
    }

    private func write(_ settings: ClusterSettings) throws {
        guard settings.version != settingsVersion else { return }
        let pairs: Words = settings.values.flatMap { [Array($0.key.utf8), $0.value] }
        try target.perform([words("SKEIN.STANDBY", "ADOPT") + pairs])
        settingsVersion = settings.version
    }

    private func write(_ catalog: IndexCatalog) throws {
        guard catalog.version != catalogVersion else { return }
        catalogVersion = nil
        try target.setIndexes(catalog.declarations)
        catalogVersion = catalog.version
    }

    private func writeLibraries(of group: OfflineState) throws {
        let codes = group.withContext { $0.scripts.libraries.map(\.code) }
        guard codes != libraries else { return }
        libraries = nil
        let payload = group.withContext { $0.libraryPayload }
        try target.perform([words("FUNCTION", "RESTORE") + [payload] + words("FLUSH")])
        libraries = codes
    }
}
