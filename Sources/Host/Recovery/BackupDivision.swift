internal import Bytes
internal import Cluster
internal import Raft
internal import Replication
internal import Slots
public import Snapshot
public import Tiering

/// Divides the data of a backup among another number of groups: `skein restore --groups`.
///
/// The caller loads each of `sources`, then writes the new snapshots. The new groups are numbered from 1, and have about
/// equally many slots. Their logs begin after the highest index of the old ones, so that no key's index goes back.
public struct BackupDivision {
    /// A keyspace can be divided only between blocks of slots.
    public static let groupsMax = HashSlot.count / HashSlot.perBlock

    /// The backup's map with the new groups.
    public let map: BackupMap
    /// The backup's snapshots of the data groups, in the order in which they must be loaded.
    public let sources: [SnapshotID]
    /// The snapshots of the new groups.
    public let snapshots: [SnapshotID]

    private let states: Repartitioner

    /// Throws if `count` is not from 1 to `groupsMax`, or a group has no snapshot.
    public init(
        _ backup: BackupMap, _ found: [SnapshotID], groups count: Int
    ) throws(ClusterRecoveryError) {
        guard 1...Self.groupsMax ~= count else {
            throw .unusable("a backup can be divided into 1 to \(Self.groupsMax) groups")
        }
        let old = backup.map
        let ordered = Array(old.tenantGroups) + old.keyGroups
        sources = ordered.compactMap { group in found.first { $0.group.raw == group.id } }
        guard sources.count == old.groups.count else {
            throw .unusable("the backup lacks the snapshot of a group")
        }
        let groups = (0..<count).map { at in
            let first = at * Self.groupsMax / count * HashSlot.perBlock
            let end = (at + 1) * Self.groupsMax / count * HashSlot.perBlock
            return ClusterMap.Group(
                id: UInt32(at + 1),
                slots: SlotRange(HashSlot(UInt16(first)), HashSlot(UInt16(end - 1))),
                placement: Placement(founders: old.founders))
        }
        do throws(DecodeError) {
            map = BackupMap(
                map: try ClusterMap(
                    clusterID: old.clusterID, hashSeed: old.hashSeed,
                    clusterVersion: old.clusterVersion, members: old.members, groups: groups,
                    founders: old.founders, lastNode: old.lastNode,
                    replicationFactor: old.replicationFactor, settings: old.settings))
        } catch { throw .unusable("the new cluster map cannot be made: \(error)") }
        let index = sources.map(\.index).max() ?? 0
        let term = sources.map(\.term).max() ?? 0
        snapshots = groups.map { SnapshotID(group: GroupID($0.id), index: index, term: term) }
        states = Repartitioner(of: ordered, seed: old.hashSeed)
    }

    /// Lets the values wait in a tier instead of in memory. Call this before anything is loaded.
    public func use(_ tier: ColdTier) { states.use(tier) }

    /// Has the transactions finished that the backup's cut has interrupted. Call this before anything is loaded.
    public func settle(by decisions: Decisions) { states.committed = decisions.committed }

    /// Reads the next bytes of the current source's stream.
    public func load(_ bytes: Span<UInt8>) throws(SnapshotContents.Failure) {
        do throws(SnapshotContentError) { try states.load(bytes) } catch {
            throw SnapshotContents.Failure(description: error.reason)
        }
        do { try states.spill() } catch {
            throw SnapshotContents.Failure(description: "the value store: \(error)")
        }
    }

    /// Call this after the last bytes of each source.
    public func endSource() throws(SnapshotContents.Failure) {
        do throws(SnapshotContentError) { try states.endSource() } catch {
            throw SnapshotContents.Failure(description: error.reason)
        }
    }

    /// Passes the commands that write the new snapshots to `execute`. Call this once, after all sources are loaded.
    public func write(
        for recovery: borrowing ClusterRecovery, _ execute: (SnapshotCommand) throws -> Void
    ) throws {
        for (id, group) in zip(snapshots, map.map.groups).reversed() {
            let header = recovery.header(of: id)
            try execute(.begin(header))
            try states.takeImage(of: id.group, slots: group.slots, chunkBytes: header.chunkBytes) {
                try execute(.chunk(id, SharedBytes($0)))
            }
            try execute(.finish(id))
        }
    }
}
