internal import Bytes
internal import Cluster
internal import NodeCore
internal import Raft
internal import Replication
internal import Slots
public import Snapshot
public import WAL

/// Makes a single-node cluster in a new directory from the directories that are left of a larger one.
///
/// With more nodes than `replication-factor`, no node holds all groups. So each group is taken from the directory with its
/// newest log: the snapshot as it is, the entries after it, and those that a witness has beyond them. `ClusterRecovery` then
/// ends these logs as it ends those of one directory.
///
/// Rejected: repairing each group on the node that has its last replica. That needs no large node, but the other groups would
/// serve meanwhile, and old members that came back would still be members.
public struct DirectoryMerge {
    private typealias Choice = ReplicaSelection.Choice

    /// A report for the operator, line by line: what is kept and what may be lost.
    public var account: [String] { plan.account }
    /// The new cluster's only member.
    public var name: String { plan.map.members[0].name }

    private let plan: ClusterRecovery.Plan
    private let directories: [RemainingDirectory]
    private let choices: [Choice]
    private let lost: [ClusterMap.Group]

    /// Chooses a directory for each group, and changes nothing. Reads all that it has chosen.
    ///
    /// - Parameters:
    ///   - nodeName: the name of the new cluster's member; nil for that of the first directory with keys.
    ///   - acceptsLoss: whether groups that no directory holds begin without keys.
    ///   - seed: of the new ids.
    /// - Throws: `ClusterRecoveryError` if the directories make no whole cluster, or what reading them throws.
    public init(
        _ directories: [RemainingDirectory], nodeName: String?, acceptsLoss: Bool = false,
        random seed: UInt64
    ) throws {
        guard let first = directories.first(where: { !$0.member.isWitness }) else {
            throw ClusterRecoveryError.unusable("these are witnesses, and have no keys")
        }
        for other in directories where other.map.clusterID != first.map.clusterID {
            throw ClusterRecoveryError.unusable(
                "\(first.member.name) and \(other.member.name) belong to different clusters")
        }
        let map = directories.reduce(first.map) { $1.map.isNewer(than: $0) ? $1.map : $0 }
        let (whole, merges) = try ReplicaSelection(from: directories, by: map).result(
            acceptsLoss: acceptsLoss)
        let choices = whole.map { $0.cut(after: merges.cuts[$0.group]) }
        let node = FirstNode(first.member, name: nodeName)
        var lineage = [Lineage(high: map.clusterID.high, low: map.clusterID.low)]
        for cluster in directories.flatMap(\.history.lineage).reversed()
        where !lineage.contains(cluster) {
            lineage.insert(cluster, at: 0)
        }
        let founding = try ClusterRecovery.Founding(
            after: map, merges, by: node, boots: directories.map(\.history.boots).max() ?? 0,
            seed: seed)
        self.directories = directories
        self.choices = choices
        lost = merges.lost
        let groups =
            choices.map { RecoveryGroup(copying: $0.replica) }
            + merges.lost.map {
                RecoveryGroup(GroupID($0.id), nil, newest: Self.emptySnapshot(of: $0))
            }
        let skipList = ClusterRecovery.Plan.skipList(
            directories.flatMap(\.history.skipList), within: groups)
        plan = ClusterRecovery.Plan(
            changed: groups.map(\.id), groups: groups, founding: founding,
            records: founding.records + [.lineage(lineage), skipList],
            account: Self.account(
                of: whole, directories, map, name: node.name, losses: merges.losses))
    }

    /// The snapshots that the new directory needs, each with the position of the directory that has it.
    public var snapshots: [(source: Int, snapshot: SnapshotSummary)] {
        choices.compactMap { choice in choice.replica.snapshot.map { (choice.base.source, $0) } }
    }

    private static func emptySnapshot(of group: ClusterMap.Group) -> SnapshotID {
        SnapshotID(group: GroupID(group.id), index: 1, term: 1)
    }

    /// Writes a snapshot for each lost group. Every group needs the cluster's functions and index definitions, so this replays
    /// the smallest remaining one in memory.
    ///
    /// - Parameter read: passes the image in one of the `snapshots` to its last argument, piece by piece.
    public func writeLostGroups(
        reading read: (_ source: Int, SnapshotID, (Span<UInt8>) throws -> Void) throws -> Void,
        _ execute: (SnapshotCommand) throws -> Void
    ) throws {
        guard !lost.isEmpty else { return }
        let map = plan.map
        let usable = choices.filter {
            map.group($0.group.raw)?.slots.holdsTenants == false
                && ($0.replica.snapshot != nil || $0.replica.start.index == 0)
        }
        guard
            let donor = usable.min(by: {
                $0.replica.snapshot?.fileBytes ?? 0 < $1.replica.snapshot?.fileBytes ?? 0
            })
        else {
            throw ClusterRecoveryError.unusable("all remaining groups are in the middle of a merge")
        }
        let state = OfflineState(
            of: donor.group, slots: map.group(donor.group.raw)?.slotsAtBirth, seed: map.hashSeed)
        state.skip(directories.flatMap(\.history.skipList))
        if let id = donor.replica.snapshot?.id {
            try read(donor.base.source, id) { try state.load($0) }
            try state.endLoading(index: id.index, term: id.term)
        }
        for part in donor.parts {
            try directories[part.source].readEntries(of: part.replica) { records, _ in
                var entries = EntryRecords(records)
                while let entry = try entries.next() { _ = try state.apply(entry) }
                try state.spill()
            }
        }
        for group in lost {
            let id = Self.emptySnapshot(of: group)
            try execute(
                .begin(
                    SnapshotHeader(
                        id: id, clusterHigh: map.clusterID.high, clusterLow: map.clusterID.low)))
            try state.emptySibling(
                id.group, slots: group.slots, tenantGroups: map.tenantGroups.map(\.slots),
                seed: map.hashSeed
            )
            .writeImage(chunkBytes: SnapshotLimits.chunkBytes) { try execute(.chunk(id, $0)) }
            try execute(.finish(id))
        }
    }

    /// Writes the log of the new directory. The caller has copied the `snapshots` there.
    ///
    /// - Parameters:
    ///   - empty: what was recovered from the new directory.
    ///   - append: writes a batch, and syncs it.
    public func write(
        to empty: inout RecoveredLog, unixMilliseconds: Int64,
        _ append: (consuming WALBatch) throws -> Void
    ) throws {
        var recovery = ClusterRecovery(plan, in: &empty)
        for choice in choices {
            let group = choice.replica.group
            let start = choice.replica.start
            recovery.wal.hardState(group: group, term: choice.replica.term, vote: nil)
            if start.index > 0 {
                recovery.wal.start(
                    group: group, after: start.index, term: start.term, keepingRest: false)
            }
            for part in choice.parts {
                try directories[part.source].readEntries(of: part.replica) { records, range in
                    recovery.wal.entries(
                        group: group, records: records, first: range.lowerBound,
                        last: range.upperBound)
                    guard let batch = recovery.wal.seal() else {
                        invariantFailed("entries without a batch")
                    }
                    try append(batch)
                    recovery.wal.durable(upTo: recovery.wal.lastBatch)
                }
            }
        }
        try append(recovery.batch(unixMilliseconds: unixMilliseconds))
    }

    // MARK: The account

    private static func account(
        of choices: [Choice], _ directories: [RemainingDirectory], _ map: ClusterMap, name: String,
        losses: [String]
    ) -> [String] {
        let present = Set(directories.map(\.member.id))
        let absent = map.members.filter { !present.contains($0.id) }.map(\.name)
        var lines = [
            "a cluster of \(map.members.count) nodes; missing: \(absent.isEmpty ? "none" : absent.joined(separator: ", "))"
        ]
        for choice in choices {
            let names = choice.parts.map { directories[$0.source].member.name }.joined(
                separator: " and ")
            lines.append(
                "\(choice.group): from \(names), up to entry \(choice.end.index) of term \(choice.end.term)"
            )
        }
        lines.append("possible data loss:")
        lines += losses
        let data = choices.filter { $0.group != .system }
        let doubtful = data.filter { !isComplete($0, directories, map) }.map { "\($0.group)" }
        if !doubtful.isEmpty {
            lines.append(
                "  the last writes to \(doubtful.joined(separator: ", ")), for which too few intact replicas remain; a cross-group transaction may then be only partly applied"
            )
        }
        for directory in directories {
            let name = directory.member.name
            if directory.hasGaps {
                lines.append(
                    "  \(name) may lack writes that it had acknowledged: its log was damaged, or not synced"
                )
            }
            for choice in data where directory.reaches(in: choice.group) > choice.end {
                lines.append(
                    "  \(name) has seen entry \(directory.reaches(in: choice.group).index) of \(choice.group), but its log does not continue the chosen one"
                )
            }
        }
        if map.members.contains(where: { !present.contains($0.id) && !map.onlyReads($0.id) }) {
            lines.append("  writes that the missing nodes accepted after these had stopped")
        }
        lines.append("kept:")
        lines.append(
            "  every entry of the chosen logs; those that were not committed become committed")
        lines.append("new cluster:")
        lines.append(
            "  only \(name), which must have memory for all keys. It and the old members refuse each other. Make sure that the old members no longer serve clients"
        )
        return lines
    }

    /// Whether every majority of the group's voters includes a directory that is here, intact, and no newer than `chosen`.
    private static func isComplete(
        _ chosen: Choice, _ directories: [RemainingDirectory], _ map: ClusterMap
    ) -> Bool {
        let placement = map.placement(of: chosen.group.raw)
        let voters = placement?.voters ?? map.members.map(\.id)
        let covered = voters.count { voter in
            directories.contains {
                $0.member.id == voter && !$0.hasGaps && $0.reaches(in: chosen.group) <= chosen.end
            }
        }
        return placement?.isMoving != true && voters.count - covered <= voters.count / 2
    }
}

extension RecoveryGroup {
    /// A group whose replica was copied into an empty log.
    fileprivate init(copying replica: RemainingDirectory.Replica) {
        id = replica.group
        isKnown = true
        vote = nil
        snapshotIndex = replica.snapshot?.id.index ?? 0
        firstIndex = replica.start.index + 1
        logEnd = replica.end.index
        end = replica.end.index
        endTerm = replica.end.term
        term = replica.term
    }
}
