internal import Bytes
internal import Cluster
internal import PeerProtocol
internal import Raft
public import Snapshot
public import WAL

/// Why a directory cannot be turned into a single-node cluster.
public enum ClusterRecoveryError: Error, Equatable, CustomStringConvertible, Sendable {
    /// The directory belongs to no cluster.
    case unbound
    /// The cluster has only this member, and its log is intact.
    case alone(String)
    /// Something required is missing or unreadable.
    case unusable(String)

    public var description: String {
        switch self {
        case .unbound: "the directory belongs to no cluster: there is nothing to recover"
        case .alone(let name):
            "nothing to do: the cluster of this directory consists of \(name) alone. Start it"
        case .unusable(let what): what
        }
    }
}

/// Makes a single-node cluster from the directory of a node whose cluster has lost its majority for
/// good, or of a single node with a damaged log.
///
/// The new cluster has a new cluster id, and the directory a new store id. So nodes of the old and
/// the new cluster refuse each other, even if old nodes come back. The data stays: logs, snapshots,
/// slot ranges and hash seed. Every entry of the old log counts as committed from now on: an entry
/// that only this node has may have been acknowledged, and no other node is left to tell.
///
/// All changes are one batch at the end of the log. So a crash leaves either the old cluster's
/// directory or the new one's, never a mixture:
///
/// - Node records: the new store id, map and lineage. The node accepts snapshots of clusters in its
///   *lineage* as its own; the first start replaces them.
/// - Node id: one that the old cluster never used, like those of the nodes that join later. The data
///   remembers by its node's id which commands have taken effect.
/// - Terms: one higher, without a vote, because votes name nodes by their old ids.
/// - System group: an entry with the new map, which replaces genesis.
/// - Groups whose members had changed: an entry that makes the new node the only member.
public struct ClusterRecovery: ~Copyable {
    /// A report for the operator, line by line: what is kept and what may be lost.
    public let account: [String]
    /// The new cluster's only member.
    public let name: String

    let plan: Plan
    var wal: WALWriter

    /// Bits of the start number that count starts; the bits above them count recoveries.
    static let bootBits: UInt64 = 24

    /// Inspects the directory of a stopped node, and changes nothing.
    ///
    /// - Parameters:
    ///   - snapshots: the snapshots that were read and found intact.
    ///   - nodeName: the name of the new cluster's member; nil keeps the old name.
    ///   - random: the seed of the new ids.
    public init(
        _ recovered: inout RecoveredLog, snapshots: [SnapshotSummary], nodeName: String?,
        random seed: UInt64
    ) throws(ClusterRecoveryError) {
        let plan = try Plan(
            recovered.nodeRecords, recovered.groups, recovered.tornTail, snapshots, nodeName, seed,
            wasCut: recovered.wasCut)
        self.plan = plan
        account = plan.account
        name = plan.map.members[0].name
        wal = recovered.takeWriter()
    }

    /// The batch with all changes. The caller writes it to the position that it names, and syncs
    /// it. Call this once.
    public mutating func batch() -> WALBatch {
        for record in plan.records { record.write(to: &wal) }
        for group in plan.groups where group.isKnown || group.snapshotIndex > 0 {
            wal.hardState(group: group.id, term: group.newTerm, vote: nil)
        }
        let system = plan.groups[0]
        invariant(system.id == .system, "a recovery of a directory without the system group")
        if system.end > system.logEnd {
            // The log ends before the snapshot: restart the log after the snapshot.
            wal.start(
                group: system.id, after: system.end, term: system.endTerm, keepingRest: false)
        }
        var payload = ByteBuffer()
        plan.map.encode(into: &payload)
        var records = ByteBuffer()
        records.appendRecord(
            index: system.end + 1, term: system.newTerm, kind: .refoundation,
            payload: payload.readable)
        wal.entries(
            group: system.id, records: records.readable, first: system.end + 1,
            last: system.end + 1)
        for group in plan.groups where plan.changed.contains(group.id) {
            beginAlone(group)
        }
        guard let batch = wal.seal() else { invariantFailed("a recovery without records") }
        return batch
    }
}

extension ClusterRecovery {
    /// Makes the new node the only member of a group, by the group's next entry.
    private mutating func beginAlone(_ group: RecoveryGroup) {
        let isSystem = group.id == plan.groups[0].id
        if !isSystem, group.end > group.logEnd {
            wal.start(
                group: group.id, after: group.end, term: group.endTerm, keepingRest: false)
        }
        // In the system group the new map comes first.
        let index = group.end + (isSystem ? 2 : 1)
        var records = ByteBuffer()
        records.appendRecord(
            index: index, term: group.newTerm, kind: .membership,
            payload: GroupMembers.alone(NodeID(plan.map.members[0].id), since: index).encoded.span)
        wal.entries(group: group.id, records: records.readable, first: index, last: index)
    }

    /// The contents of the batch.
    struct Plan {
        /// Groups whose members differ, or may differ, from the cluster's founders.
        let changed: [GroupID]
        let groups: [RecoveryGroup]
        let map: ClusterMap
        let records: [NodeRecord]
        let account: [String]

        init(
            _ nodeRecords: [[UInt8]], _ recovered: [RecoveredGroup],
            _ tail: RecoveredLog.TornTail?, _ snapshots: [SnapshotSummary], _ nodeName: String?,
            _ seed: UInt64, wasCut: Bool
        ) throws(ClusterRecoveryError) {
            let history: NodeHistory
            let old: ClusterMap
            do {
                history = try NodeHistory(nodeRecords)
                guard let bytes = history.map else { throw ClusterRecoveryError.unbound }
                old = try ClusterMap(decoding: bytes.span)
            } catch let error as ClusterRecoveryError {
                throw error
            } catch {
                throw .unusable("the node's own records cannot be read: \(error)")
            }
            guard let oldName = history.name,
                let member = history.storeID.flatMap({ old.member(storeID: $0.raw) })
            else {
                throw .unusable("the directory's node is no member of its cluster")
            }
            guard !member.isWitness else {
                throw .unusable(
                    "\(oldName) is a witness and has no keys: use another node's directory, or restore a backup"
                )
            }
            guard old.staying.count > 1 || wasCut || !history.distrusted.isEmpty else {
                throw .alone(oldName)
            }

            let elsewhere = old.groups.filter { $0.placement?.voters.contains(member.id) == false }
            guard elsewhere.isEmpty else {
                let missing = elsewhere.map { "\(GroupID($0.id))" }.joined(separator: ", ")
                throw .unusable(
                    "this node does not hold \(missing): a cluster can be made from one directory only if that has all groups. Restore a backup instead"
                )
            }

            var random = SeededGenerator(seed: seed)
            let storeID = StoreID(random.next() | 1)
            let name = nodeName ?? oldName
            // The data remembers the old nodes' commands by their ids: no new node may have one of them.
            let id = old.lastNode + 1
            guard id < ClusterMap.reservedNodes else {
                throw .unusable("the cluster has used up the numbers of its nodes")
            }
            do throws(DecodeError) {
                map = try ClusterMap(
                    clusterID: (random.next(), random.next()), hashSeed: old.hashSeed,
                    clusterVersion: old.clusterVersion,
                    members: [
                        ClusterMap.Member(
                            id: id, name: name, host: member.host, peerPort: member.peerPort,
                            clientPort: member.clientPort, storeID: storeID.raw)
                    ], groups: old.groupsAlone(on: id), replicationFactor: old.replicationFactor)
            } catch {
                throw .unusable("\(name) cannot be the name of a node: \(error)")
            }
            let lineage =
                history.lineage + [old.clusterID].map { Lineage(high: $0.high, low: $0.low) }
            let groupIDs = [GroupID.system] + old.groups.map { GroupID($0.id) }
            var groups: [RecoveryGroup] = []
            for id in groupIDs {
                let usable = snapshots.filter { summary in
                    summary.id.group == id
                        && lineage.contains {
                            $0.high == summary.header.clusterHigh
                                && $0.low == summary.header.clusterLow
                        }
                }
                let group = RecoveryGroup(
                    id, recovered.first { $0.group == id },
                    newest: usable.map(\.id).max())
                let isMadeAgain = old.isSplitOffAgain(id, after: group.firstIndex - 1) { parent in
                    groups.first { $0.id == parent }.map { ($0.snapshotIndex, $0.logEnd) }
                }
                if let problem = group.problem, !isMadeAgain { throw .unusable(problem) }
                groups.append(group)
            }
            let boots =
                ((history.boots >> ClusterRecovery.bootBits) + 1) << ClusterRecovery.bootBits
            var encoded = ByteBuffer()
            map.encode(into: &encoded)
            records = [
                .identity(name: name, storeID: storeID),
                .stopped(boots, processes: []),
                .bootstrap([Admitted(node: id, storeID: storeID)]),
                .bound(encoded.copyBytes()),
                .lineage(lineage), .distrusted([]), .seen([]),
            ]
            self.groups = groups
            changed = groupIDs.filter { id in
                recovered.first { $0.group == id }?.memberEntries.isEmpty == false
                    || history.members.contains { $0.group == id }
                    || snapshots.contains { $0.id.group == id && !$0.header.members.isEmpty }
            }
            account = ClusterRecovery.account(
                of: oldName, becoming: name, history, old, groups, tail: tail, wasCut: wasCut)
        }
    }
}
