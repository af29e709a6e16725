internal import Cluster
internal import Raft
internal import Replication
internal import Slots
internal import Snapshot

/// Chooses for each group the directory that `DirectoryMerge` takes it from.
///
/// Groups from different nodes must agree about their splits. After the chosen entries, each group must have the slots that
/// the newest map gives it. Otherwise a key would have two homes or none, and the directories are refused.
struct ReplicaSelection {
    typealias Replica = RemainingDirectory.Replica

    /// What is taken from one directory.
    struct Part {
        /// A position in `directories`.
        let source: Int
        var replica: Replica
    }

    /// Where a group comes from.
    struct Choice {
        var base: Part
        /// Later entries from a directory that has no state of the group.
        var rest: Part?

        var parts: [Part] { [base, rest].compactMap { $0 } }
        var group: GroupID { base.replica.group }
        var end: RemainingDirectory.EntryPlace { (rest ?? base).replica.end }

        /// All parts as the one replica that they become.
        var replica: Replica {
            Replica(
                group: group, snapshot: base.replica.snapshot, start: base.replica.start, end: end,
                term: max(base.replica.term, rest?.replica.term ?? 0))
        }

        /// Without the entries after one; unchanged for nil.
        func cut(after last: RemainingDirectory.EntryPlace?) -> Choice {
            guard let last else { return self }
            var choice = self
            choice.base.replica.end = min(base.replica.end, last)
            if base.replica.end < last {
                choice.rest?.replica.end = last
            } else {
                choice.rest = nil
            }
            return choice
        }
    }

    private let directories: [RemainingDirectory]
    private let map: ClusterMap
    private var choices: [GroupID: Choice] = [:]
    /// The groups that a chosen entry creates, with the group that has the entry.
    private var births: [GroupID: (part: Part, parent: GroupID)] = [:]
    private var retirements = InterruptedMerges.Retirements()
    /// The slots of each group after its chosen entries.
    private var remaining: [GroupID: RemainingSlots] = [:]

    /// Reads all that it chooses, and throws what that throws.
    init(from directories: [RemainingDirectory], by map: ClusterMap) throws {
        self.directories = directories
        self.map = map
        choices[.system] = Self.newest(.system, in: directories, birth: nil)
        for group in map.allGroups { try choose(group) }
    }

    /// The choices for the groups that the new cluster needs, by ascending id. Throws if they make no whole cluster.
    ///
    /// - Parameter acceptsLoss: whether data groups that no directory holds begin empty: see `InterruptedMerges.lost`.
    func result(acceptsLoss: Bool = false) throws(ClusterRecoveryError) -> (
        [Choice], InterruptedMerges
    ) {
        var merges = InterruptedMerges(in: map, retirements) { choices[$0]?.replica }
        var taken = [choices[.system]].compactMap { $0 }
        var missing: [GroupID] = taken.isEmpty ? [.system] : []
        var unborn: Set<UInt32> = []
        for group in merges.allGroups where !unborn.contains(group.id) {
            let id = GroupID(group.id)
            guard let choice = choices[id], let slots = remaining[id],
                hasState(choice, beside: taken)
            else {
                missing.append(id)
                continue
            }
            taken.append(choice)
            let last = slots.last
            if let child = try unbornTenantGroup(of: group, slots, choice) { unborn.insert(child) }
            if let child = map.keyGroups.first(where: { $0.parent == group.id && $0.merge == nil }),
                last == child.slots.last.raw
            {
                // The new cluster finishes this split.
                unborn.insert(child.id)
            } else if last != group.slots.last.raw {
                throw .unusable(
                    "the newest log of \(id), that of \(directories[choice.base.source].member.name), ends with the slots \(group.slots.first.raw)-\(last), but the newest map says \(group.slots.first.raw)-\(group.slots.last.raw): one of them has missed a split. Add another directory, or restore a backup"
                )
            }
        }
        guard !missing.isEmpty else { return (taken, merges) }
        let hasKeys = taken.contains {
            map.group($0.group.raw)?.slots.holdsTenants != true && $0.group != .system
        }
        let mayLose = hasKeys && merges.lose(missing)
        guard acceptsLoss, mayLose else {
            let offer =
                mayLose
                ? ". --without-lost-slots recovers everything but \(merges.lostContents)"
                : ""
            throw .unusable(
                "none of these directories holds \(missing.map { "\($0)" }.joined(separator: ", ")). Add another directory, or restore a backup\(offer)"
            )
        }
        return (taken, merges)
    }

    /// The tenant group that the new cluster still has to split off a group; nil if there is none. Throws if the group and the map
    /// disagree about any other, because a tenant would have two homes or none.
    private func unbornTenantGroup(
        of group: ClusterMap.Group, _ slots: RemainingSlots, _ choice: Choice
    ) throws(ClusterRecoveryError) -> UInt32? {
        let children = map.tenantGroups.filter { group.slots.contains($0.slots.first) }
        let missed = children.filter { !slots.movedTenants.contains($0.slots) }
        let areKnown = slots.movedTenants.filter { group.slots.contains($0.first) }
            .allSatisfy(children.map(\.slots).contains)
        guard areKnown, missed.allSatisfy({ $0.parent == group.id }) else {
            throw .unusable(
                "the newest log of \(choice.group), that of \(directories[choice.base.source].member.name), and the newest map disagree about the groups of etcd tenants: one of them has missed a split. Add another directory, or restore a backup"
            )
        }
        return missed.first?.id
    }

    /// False if the group would have to be split off one that is dropped.
    private func hasState(_ choice: Choice, beside taken: [Choice]) -> Bool {
        guard choice.replica.snapshot == nil, let parent = births[choice.group]?.parent else {
            return true
        }
        return taken.contains { $0.group == parent }
    }

    /// The groups that it was made from must be chosen already.
    private mutating func choose(_ group: ClusterMap.Group) throws {
        let id = GroupID(group.id)
        if let place = InterruptedMerges.birth(of: group, retirements),
            let lower = group.merge.flatMap({ choices[GroupID($0.parents[0].id)] })
        {
            noteBirth(of: id, at: place, in: lower.base)
        }
        guard let choice = Self.newest(id, in: directories, birth: births[id]?.part) else { return }
        choices[id] = choice
        var slots =
            try choice.replica.snapshot.flatMap {
                try directories[choice.base.source].readSlots($0.id, BackupMap(map: map))
            } ?? inheritedSlots(of: group)
        for part in choice.parts {
            let directory = directories[part.source]
            for (split, place) in try directory.splits(of: part.replica) {
                if let tenants = split.tenants {
                    guard !slots.movedTenants.contains(tenants) else { continue }
                    slots.movedTenants.append(tenants)
                } else {
                    guard split.slot.raw <= slots.last else { continue }
                    slots.last = split.slot.raw - 1
                }
                noteBirth(of: split.group, at: place, in: part)
            }
            if retirements[id] == nil {
                retirements[id] = try directory.retirement(of: part.replica)
            }
        }
        remaining[id] = slots
    }

    /// The slots of a group before its first entry. Older tenant groups were split off its ancestors.
    private func inheritedSlots(of group: ClusterMap.Group) -> RemainingSlots {
        RemainingSlots(
            last: group.slotsAtBirth.last.raw,
            movedTenants: map.tenantGroups.filter { $0.id < group.id }.map(\.slots))
    }

    private mutating func noteBirth(
        of group: GroupID, at place: RemainingDirectory.EntryPlace, in parent: Part
    ) {
        let child = Replica(group: group, snapshot: nil, start: place, end: place, term: place.term)
        births[group] = (Part(source: parent.source, replica: child), parent.replica.group)
    }

    /// The newest log of a group that has a state to begin with; nil if there is none.
    ///
    /// - Parameter birth: the group as the entries of older ones create it. That state needs no snapshot.
    private static func newest(_ group: GroupID, in directories: [RemainingDirectory], birth: Part?)
        -> Choice?
    {
        func newest(_ replica: (RemainingDirectory) -> Replica?) -> Part? {
            directories.indices
                .compactMap { source in
                    replica(directories[source]).map { Part(source: source, replica: $0) }
                }
                .max { $0.replica.end < $1.replica.end }
        }
        let whole = newest {
            guard let replica = $0.replica(of: group) else { return nil }
            let hasState =
                replica.snapshot != nil || replica.start.index == 0
                || replica.start == birth?.replica.start
            return hasState ? replica : nil
        }
        guard let base = whole ?? birth else { return nil }
        return Choice(base: base, rest: newest { $0.entries(of: group, after: base.replica.end) })
    }
}
