internal import Cluster
internal import Raft
internal import Slots

/// What a recovery makes of the merges that were in progress. It goes by the logs, since the map may be older or newer.
///
/// - A merged group that has a snapshot needs no parents. The merge *ends*, and they are dropped.
/// - One that has entries, and both parents' `retire` entries, is built again. The merge *continues*.
/// - Any other merge is *undone*: the parents keep their slots, and their logs are cut before `retire`. No snapshot is in the
///   way, because a retired replica writes none. Continuing instead would hide the recovery's `restored` entry from the etcd
///   tenants of a parent that has retired.
struct InterruptedMerges {
    typealias Place = RemainingDirectory.EntryPlace
    typealias Retirements = [GroupID: RemainingDirectory.RetireEntry]

    /// The new cluster's groups, in the order of their slots.
    private(set) var groups: [ClusterMap.Group] = []
    /// The highest id of a group that the directories may have files of.
    let lastGroup: UInt32
    /// The last entry to keep of each group whose retirement is undone.
    private(set) var cuts: [GroupID: Place] = [:]
    /// The groups that no directory holds, and that begin again without keys.
    private(set) var lost: [ClusterMap.Group] = []
    private var undone: Set<UInt32> = []

    /// - Parameter replica: what is left of a merged group.
    init(
        in map: ClusterMap, _ retirements: Retirements,
        replica: (GroupID) -> RemainingDirectory.Replica?
    ) {
        lastGroup = retirements.values.reduce(map.lastGroup) { max($0, $1.child.raw) }
        for group in map.groups {
            let found = replica(GroupID(group.id))
            guard let merge = group.merge, found?.snapshot == nil else {
                groups.append(Self.ended(group))
                continue
            }
            if let found, found.start == Self.birth(of: group, retirements), found.start < found.end
            {
                groups.append(group)
            } else {
                groups += merge.parents
                undone.insert(group.id)
            }
        }
        for id in groups.map({ GroupID($0.id) }) {
            guard let entry = retirements[id] else { continue }
            cuts[id] = entry.previous
            undone.insert(entry.child.raw)
        }
    }

    /// For a backup, which has a snapshot of every group with slots, and of no other.
    init(endingAllOf map: ClusterMap) {
        groups = map.groups.map(Self.ended)
        lastGroup = map.lastGroup
    }

    /// `groups` and the parents that they still need, by ascending id.
    var allGroups: [ClusterMap.Group] {
        groups.flatMap { [$0] + ($0.merge?.parents ?? []) }.sorted { $0.id < $1.id }
    }

    /// Gives up the keys of these groups. Returns false unless all of them own slots.
    mutating func lose(_ ids: [GroupID]) -> Bool {
        for (at, group) in groups.enumerated() {
            if ids.contains(GroupID(group.id)) {
                groups[at] = ClusterMap.Group(
                    id: group.id, slots: group.slots, placement: group.placement)
                lost.append(groups[at])
            } else if let parent = group.parent, ids.contains(GroupID(parent)) {
                groups[at].parent = nil
            }
        }
        return lost.count == ids.count
    }

    /// As `skein restore --slots` takes them.
    private var lostSlots: String {
        lost.filter { !$0.slots.holdsTenants }.map(\.slots.text).joined(separator: ",")
    }

    private var lostTenants: String? {
        let groups = lost.filter(\.slots.holdsTenants).map { "\(GroupID($0.id))" }
        return groups.isEmpty ? nil : "etcd tenants of \(groups.joined(separator: ", "))"
    }

    /// What `lost` held, in words.
    var lostContents: String {
        [lostSlots.isEmpty ? nil : "keys of the slots \(lostSlots)", lostTenants]
            .compactMap { $0.map { "the \($0)" } }.joined(separator: " and ")
    }

    /// Lines for the operator on what may be lost.
    var losses: [String] {
        let slots =
            "  ALL keys of the slots \(lostSlots), their etcd tenants unless those have a group of their own, and any part of a cross-group transaction that was in progress. To bring older keys back from an archive: skein restore --archive URL --keys '*' --slots \(lostSlots) --into HOST"
        return (lostSlots.isEmpty ? [] : [slots]) + (lostTenants.map { ["  ALL \($0)"] } ?? [])
            + undone.sorted().map {
                "  any writes to \(GroupID($0)): the merge that makes it had not finished here, and is undone"
            }
    }

    /// The entry that a merged group's log continues; nil unless both parents have retired.
    static func birth(of group: ClusterMap.Group, _ retirements: Retirements) -> Place? {
        let ends = (group.merge?.parents ?? []).compactMap { retirements[GroupID($0.id)]?.place }
        guard ends.count == 2 else { return nil }
        return Place(
            term: max(ends[0].term, ends[1].term), index: max(ends[0].index, ends[1].index))
    }

    private static func ended(_ group: ClusterMap.Group) -> ClusterMap.Group {
        guard group.merge != nil else { return group }
        var group = group
        group.merge = nil
        group.parent = nil
        return group
    }
}
