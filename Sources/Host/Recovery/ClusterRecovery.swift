internal import Bytes
internal import Cluster
internal import NodeCore
internal import PeerProtocol
internal import Raft
internal import Replication
internal import Snapshot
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
            "nothing to do: the cluster of this directory consists of \(name) alone. Start it, or if it is a copy, give it its own identity with another --node-name. If it does not start, 'skein check' shows what is missing"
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
/// - Cluster version: this program's newest, because older programs would apply the `restored` entry differently.
/// - Terms: one higher, without a vote, because votes name nodes by their old ids.
/// - System group: an entry with the new map, which replaces genesis.
/// - Groups whose members had changed: an entry that makes the new node the only member.
/// - Data groups: a `restored` entry, at which etcd tenants raise their revisions.
/// - Groups that were merging: see `InterruptedMerges`.
///
/// The new map is in a `refoundation` entry and not in a second genesis entry: of two genesis entries the first must win, and of
/// two recoveries the last.
public struct ClusterRecovery: ~Copyable {
    /// A report for the operator, line by line: what is kept and what may be lost.
    public var account: [String] { plan.account }
    /// The new cluster's only member.
    public var name: String { plan.map.members[0].name }

    private(set) var plan: Plan
    var wal: WALWriter

    /// Bits of the start number that count starts; the bits above them count recoveries.
    static let bootBits: UInt64 = 24

    /// Inspects the directory of a stopped node, and changes nothing.
    ///
    /// - Parameters:
    ///   - directory: the same directory, read once more.
    ///   - nodeName: the name of the new cluster's member; nil keeps the old name.
    ///   - random: the seed of the new ids.
    public init(
        _ recovered: inout RecoveredLog, of directory: RemainingDirectory, nodeName: String?,
        random seed: UInt64
    ) throws {
        var plan = try Plan(recovered, directory, try directory.interruptedMerges(), nodeName, seed)
        if !directory.map.groups.allSatisfy({ $0.placement.voters.contains(directory.member.id) }) {
            // A learner may have been loading or suspended, and must not pass for an empty group.
            _ = try ReplicaSelection(from: [directory], by: directory.map).result()
        }
        try plan.findSplitChildren(in: directory)
        try plan.requireMergedGroups()
        self.init(plan, in: &recovered)
    }

    init(_ plan: Plan, in log: inout RecoveredLog) {
        self.plan = plan
        wal = log.takeWriter()
    }

    /// The batch with all changes. The caller writes it to the position that it names, and syncs
    /// it. Call this once.
    public mutating func batch(unixMilliseconds: Int64) -> WALBatch {
        invariant(
            plan.groups[0].id == .system, "a recovery of a directory without the system group")
        for record in plan.records { record.write(to: &wal) }
        for group in plan.groups where group.isKnown || group.snapshotIndex > 0 {
            wal.hardState(group: group.id, term: group.newTerm, vote: nil)
        }
        for group in plan.groups { appendEntries(to: group, unixMilliseconds: unixMilliseconds) }
        guard let batch = wal.seal() else { invariantFailed("a recovery without records") }
        return batch
    }
}

extension ClusterRecovery {
    /// Writes a group's first entries in the new cluster.
    private mutating func appendEntries(to group: RecoveryGroup, unixMilliseconds: Int64) {
        var records = ByteBuffer()
        var index = group.end
        func append(_ kind: EntryKind, _ payload: [UInt8]) {
            index += 1
            records.appendRecord(
                index: index, term: group.newTerm, kind: kind, payload: payload.span)
        }
        if group.id == .system {
            for (kind, payload) in plan.founding.entries { append(kind, payload) }
        }
        if plan.changed.contains(group.id) {
            append(
                .membership,
                GroupMembers.alone(NodeID(plan.map.members[0].id), since: index + 1).encoded)
        }
        // A group without entries is empty, or will be split off after its parent's `restored` entry.
        if group.id != .system, group.end > 0 {
            var payload = ByteBuffer()
            payload.append(littleEndian: UInt64(clamping: unixMilliseconds))
            payload.append(littleEndian: plan.map.clusterVersion)
            append(.restored, payload.copyBytes())
        }
        guard index > group.end else { return }
        if group.end > group.logEnd {
            // The log ends before the snapshot: restart the log after the snapshot.
            wal.start(group: group.id, after: group.end, term: group.endTerm, keepingRest: false)
        } else if group.end < group.logEnd {
            wal.truncate(group: group.id, from: group.end + 1)
        }
        wal.entries(group: group.id, records: records.readable, first: group.end + 1, last: index)
    }

    /// The contents of the batch.
    struct Plan {
        /// Groups whose members differ, or may differ, from the cluster's founders.
        let changed: [GroupID]
        var groups: [RecoveryGroup]
        let founding: Founding
        let records: [NodeRecord]
        let account: [String]

        var map: ClusterMap { founding.map }
    }

    /// The new cluster's map, and the records that make a directory that of its only member.
    struct Founding {
        let map: ClusterMap
        /// The entries of the system group that produce `map`.
        let entries: [(kind: EntryKind, payload: [UInt8])]
        let records: [NodeRecord]

        /// - Parameter boots: the highest start number of the old directories.
        init(
            after old: ClusterMap, _ merges: InterruptedMerges, by node: FirstNode, boots: UInt64,
            epoch: UInt64 = 0, settings: ClusterSettings? = nil,
            seed: UInt64
        ) throws(ClusterRecoveryError) {
            var random = SeededGenerator(seed: seed)
            let storeID = StoreID(random.next() | 1)
            // The data remembers the old nodes' commands by their ids: no new node may have one of them.
            let id = old.lastNode + 1
            guard id < ClusterMap.reservedNodes else {
                throw .unusable("the cluster has run out of node numbers")
            }
            let settings = (settings ?? old.settings).holdingEviction
            let first = settings.deferringLargeUsers
            let deferred = settings.values.filter {
                $0.key == ClusterSettings.usersKey && first.values[$0.key] != $0.value
            }
            let changes = deferred.isEmpty ? [] : first.changes(setting: deferred) { random.next() }
            var map: ClusterMap
            do throws(DecodeError) {
                map = try ClusterMap(
                    clusterID: (random.next(), random.next()), hashSeed: old.hashSeed,
                    clusterVersion: max(old.clusterVersion, Hello.versions.upperBound),
                    members: [
                        ClusterMap.Member(
                            id: id, name: node.name, host: node.host, peerPort: node.peerPort,
                            clientPort: node.clientPort, storeID: storeID.raw)
                    ], groups: merges.groups.map { $0.alone(on: id) }, lastGroup: merges.lastGroup,
                    epoch: epoch,
                    replicationFactor: old.replicationFactor,
                    settings: first)
            } catch { throw .unusable("\(node.name) cannot be the name of a node: \(error)") }
            var encoded = ByteBuffer()
            map.encode(into: &encoded)
            var entries = [(kind: EntryKind.refoundation, payload: encoded.copyBytes())]
            for change in changes.map(NodeChange.configure) {
                guard let changed = map.applying(change) else {
                    throw .unusable("the users do not fit the new cluster map")
                }
                map = changed
                encoded.removeAll()
                change.encode(into: &encoded)
                entries.append((.nodes, encoded.copyBytes()))
            }
            (self.map, self.entries) = (map, entries)
            encoded.removeAll()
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
        _ log: borrowing RecoveredLog, _ directory: RemainingDirectory, _ merges: InterruptedMerges,
        _ nodeName: String?,
        _ seed: UInt64
    ) throws(ClusterRecoveryError) {
        let owner = try DirectoryOwner(log.nodeRecords)
        let history = owner.history
        let old = owner.map
        let member = owner.member
        let recovered = log.groups
        guard !member.isWitness else {
            throw .unusable(
                "\(member.name) is a witness and has no keys: list a data node's directory too, and name a new one with --into, or restore a backup"
            )
        }
        let isRenamed = nodeName != nil && nodeName != member.name
        guard old.staying.count > 1 || isRenamed || log.wasCut || !history.distrusted.isEmpty else {
            throw .alone(member.name)
        }
        let elsewhere = old.groups.filter { !$0.placement.names(member.id) }
        guard elsewhere.isEmpty else {
            let missing = elsewhere.map { "\(GroupID($0.id))" }.joined(separator: ", ")
            throw .unusable(
                "this node does not hold \(missing): list all surviving directories, and name a new one with --into"
            )
        }
        let node = FirstNode(member, name: nodeName)
        let founding = try ClusterRecovery.Founding(
            after: old, merges, by: node, boots: history.boots, seed: seed)
        let groupIDs = [GroupID.system] + merges.allGroups.map { GroupID($0.id) }
        let snapshots = directory.snapshots
        let usable = snapshots.map(\.id)
        var groups: [RecoveryGroup] = []
        for id in groupIDs {
            var group = RecoveryGroup(
                id, recovered.first { $0.group == id },
                newest: usable.filter { $0.group == id }.max())
            let isMadeAgain = old.isMadeAgain(id, after: group.firstIndex - 1) { parent in
                groups.first { $0.id == parent }.map { ($0.snapshotIndex, $0.logEnd) }
            }
            if let problem = group.problem, !isMadeAgain { throw .unusable(problem) }
            if let cut = merges.cuts[id] { (group.end, group.endTerm) = (cut.index, cut.term) }
            groups.append(group)
        }
        self.groups = groups
        self.founding = founding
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
            wasCut: log.wasCut,
            losses: merges.losses + old.losses(ofReader: member.id) + old.lossesToWitnesses)
    }

    /// Adds the groups that an entry of the log splits off, but that the node had not created yet. Their parent's `restored` entry
    /// comes too late for them.
    fileprivate mutating func findSplitChildren(in directory: RemainingDirectory) throws {
        guard groups.contains(where: { $0.end == 0 }) else { return }
        for replica in groups.dropFirst().compactMap({ directory.replica(of: $0.id) }) {
            for (split, birth) in try directory.splits(of: replica) {
                let child = split.group
                guard let at = groups.firstIndex(where: { $0.id == child && $0.end == 0 })
                else { continue }
                // The split gives it a state, as a snapshot would.
                groups[at] = RecoveryGroup(
                    child, nil,
                    newest: SnapshotID(group: child, index: birth.index, term: birth.term))
            }
        }
    }

    /// Throws if the node has heard of a merged group, but has not got it. That would pass for an empty one.
    fileprivate func requireMergedGroups() throws(ClusterRecoveryError) {
        let hasMerged = map.groups.count < map.lastGroup
        for group in groups.dropFirst() where hasMerged && group.end == 0 {
            guard map.group(group.id.raw)?.parent == nil else { continue }
            throw .unusable(
                "this node has missed a merge, and does not hold \(group.id) yet. Try another member's directory"
            )
        }
    }
}

extension ClusterMap.Group {
    /// The group in a cluster that one node begins anew with all of its data.
    fileprivate func alone(on node: UInt16) -> Self {
        var group = self
        group.placement = Placement(founders: [node])
        group.partner = nil
        group.merge?.savedOn = []
        group.merge?.parents = merge?.parents.map { $0.alone(on: node) } ?? []
        return group
    }
}
