internal import Bytes
internal import Cluster
internal import NodeCore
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
    public var account: [String] { plan.account }
    /// The new cluster's only member.
    public var name: String { plan.map.members[0].name }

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
        self.init(try Plan(recovered, snapshots, nodeName, seed), in: &recovered)
    }

    init(_ plan: Plan, in log: inout RecoveredLog) {
        self.plan = plan
        wal = log.takeWriter()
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
    }

    /// The new cluster's map, and the records that make a directory that of its only member.
    struct Founding {
        let map: ClusterMap
        let records: [NodeRecord]

        /// - Parameter boots: the highest start number of the old directories.
        init(
            after old: ClusterMap, by node: FirstNode, boots: UInt64, epoch: UInt64 = 0,
            seed: UInt64
        ) throws(ClusterRecoveryError) {
            var random = SeededGenerator(seed: seed)
            let storeID = StoreID(random.next() | 1)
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
                            id: id, name: node.name, host: node.host, peerPort: node.peerPort,
                            clientPort: node.clientPort, storeID: storeID.raw)
                    ], groups: old.groupsAlone(on: id), epoch: epoch,
                    replicationFactor: old.replicationFactor, settings: old.settings)
            } catch { throw .unusable("\(node.name) cannot be the name of a node: \(error)") }
            var encoded = ByteBuffer()
            map.encode(into: &encoded)
            records = [
                .identity(name: node.name, storeID: storeID),
                .stopped(((boots >> bootBits) + 1) << bootBits, processes: []),
                .bootstrap([Admitted(node: id, storeID: storeID)]),
                .bound(encoded.copyBytes()),
            ]
        }
    }
}

extension ClusterRecovery.Plan {
    /// The record of the skipped commands that the recovered logs hold. Later indexes will belong to other commands.
    static func skipList(_ old: [CommandPosition], within groups: [RecoveryGroup]) -> NodeRecord {
        let kept = Set(old).filter { position in
            groups.contains { $0.id.raw == position.group && position.index <= $0.end }
        }
        return .skipList(Array(kept.sorted().suffix(CommandPosition.skipListMax)))
    }

    /// For a directory that holds all groups.
    fileprivate init(
        _ log: borrowing RecoveredLog, _ snapshots: [SnapshotSummary], _ nodeName: String?,
        _ seed: UInt64
    ) throws(ClusterRecoveryError) {
        let owner = try DirectoryOwner(log.nodeRecords)
        let history = owner.history
        let old = owner.map
        let member = owner.member
        let recovered = log.groups
        guard !member.isWitness else {
            throw .unusable(
                "\(member.name) is a witness and has no keys: use another node's directory, or restore a backup"
            )
        }
        guard old.staying.count > 1 || log.wasCut || !history.distrusted.isEmpty else {
            throw .alone(member.name)
        }
        let elsewhere = old.groups.filter { !$0.placement.voters.contains(member.id) }
        guard elsewhere.isEmpty else {
            let missing = elsewhere.map { "\(GroupID($0.id))" }.joined(separator: ", ")
            throw .unusable(
                "this node does not hold \(missing): name all directories that are left, and a new one with --into"
            )
        }
        let node = FirstNode(member, name: nodeName)
        let founding = try ClusterRecovery.Founding(
            after: old, by: node, boots: history.boots, seed: seed)
        let groupIDs = [GroupID.system] + old.groups.map { GroupID($0.id) }
        let usable = snapshots.filter(owner.isOwn).map(\.id)
        var groups: [RecoveryGroup] = []
        for id in groupIDs {
            let group = RecoveryGroup(
                id, recovered.first { $0.group == id },
                newest: usable.filter { $0.group == id }.max())
            let isMadeAgain = old.isSplitOffAgain(id, after: group.firstIndex - 1) { parent in
                groups.first { $0.id == parent }.map { ($0.snapshotIndex, $0.logEnd) }
            }
            if let problem = group.problem, !isMadeAgain { throw .unusable(problem) }
            groups.append(group)
        }
        self.groups = groups
        map = founding.map
        records =
            founding.records + [.lineage(owner.lineage), .distrusted([]), .seen([])]
            + [Self.skipList(history.skipList, within: groups)]
        changed = groupIDs.filter { id in
            recovered.first { $0.group == id }?.memberEntries.isEmpty == false
                || history.members.contains { $0.group == id }
                || snapshots.contains { $0.id.group == id && !$0.header.members.isEmpty }
        }
        account = ClusterRecovery.account(
            of: member.name, becoming: node.name, history, old, groups, tail: log.tornTail,
            wasCut: log.wasCut)
    }
}
