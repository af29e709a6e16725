internal import Slots

/// How two adjacent groups become one. A new group takes their slots and both retire, so a group's range never grows.
///
/// 1. `planMerge` makes them partners, and moves one to the nodes of the other. Any other move cancels the plan.
/// 2. Their leaders close them to new cross-group transactions, and wait for the open ones.
/// 3. `merge` puts the new group in their place. There is no way back from here. Commands go to the new group, and wait.
/// 4. Each parent logs a `retire` entry. A node that has applied both makes its replica of the new group from their keys.
/// 5. The new group's first leader reports, as after a split. Each node reports its first snapshot (`mergeSaved`).
/// 6. `endMerge` drops the parents. Until then their logs can recreate the new group, and they reply to repeated commands.
///
/// From step 3 to step 6 the new group does not move, split or merge. An id is never given twice (`lastGroup`).
extension ClusterMap {
    /// What is left of the groups from which a group was merged.
    public struct Merge: Equatable, Sendable {
        /// The lower and the upper one, with the slots that they had last.
        public var parents: [Group]
        /// The voters that no longer need the parents' logs, ascending.
        public var savedOn: [UInt16] = []
    }

    /// The groups that have lost their slots in a merge, and are not dropped yet. O(groups), like all of the following.
    public var retiredGroups: [Group] { groups.flatMap { $0.merge?.parents ?? [] } }

    /// `groups` and `retiredGroups`, by ascending id. So each comes after those that it was made from.
    public var allGroups: [Group] { (groups + retiredGroups).sorted { $0.id < $1.id } }

    /// One of `retiredGroups`.
    public func retiredGroup(_ id: UInt32) -> Group? {
        successor(of: id)?.merge?.parents.first { $0.id == id }
    }

    /// The group that has the slots of one of `retiredGroups`.
    public func successor(of id: UInt32) -> Group? {
        guard id > 0, group(id) == nil else { return nil }
        return groups.first { $0.merge?.parents.contains { $0.id == id } == true }
    }

    /// Whether the group is gone for good. Every later map says the same, so even an outdated map is proof of it.
    public func isDropped(_ id: UInt32) -> Bool {
        id > 0 && id <= lastGroup && group(id) == nil && successor(of: id) == nil
    }

    /// Whether the group takes part in a merge, at any step.
    public func isMerging(_ id: UInt32) -> Bool {
        guard let group = group(id) else { return successor(of: id) != nil }
        return group.partner != nil || group.merge != nil
    }

    /// Why a group cannot move to the nodes of another one and merge with it; nil if it can.
    public func refusal(ofMerging id: UInt32, with other: UInt32) -> String? {
        guard let moved = group(id) else { return "there is no group \(id)" }
        guard let host = group(other) else { return "there is no group \(other)" }
        for group in [moved, host] where group.slots.holdsTenants {
            return "group \(group.id) holds etcd tenants"
        }
        guard moved.precedes(host) || host.precedes(moved) else {
            return "the slots of groups \(id) and \(other) are not adjacent"
        }
        let slots = SlotRange(
            min(moved.slots.first, host.slots.first), max(moved.slots.last, host.slots.last))
        if let slot = policies.boundary(within: slots) {
            return "placement-overrides has a boundary at slot \(slot.raw)"
        }
        for group in [moved, host] {
            guard !isMerging(group.id) else { return "group \(group.id) is being merged already" }
            guard !isSplitting(group.id) else { return "group \(group.id) is being split" }
            guard !group.placement.isMoving,
                group.placement.voters.allSatisfy({ member($0)?.isLeaving == false })
            else { return "a replica of group \(group.id) is moving" }
        }
        return nil
    }

    // Each of the following returns the groups after a change; nil if it is not possible.

    func groups(planningMergeOf id: UInt32, with other: UInt32) -> [Group]? {
        guard refusal(ofMerging: id, with: other) == nil, let nodes = placement(of: other)?.voters,
            var groups = placement(of: id)?.voters == nodes ? groups : groups(moving: id, to: nodes)
        else { return nil }
        for at in groups.indices {
            if groups[at].id == id { groups[at].partner = other }
            if groups[at].id == other { groups[at].partner = id }
        }
        return groups
    }

    static func cancellingMerge(of id: UInt32, in groups: [Group]) -> [Group] {
        var groups = groups
        for at in groups.indices where groups[at].id == id || groups[at].partner == id {
            groups[at].partner = nil
        }
        return groups
    }

    func groups(merging id: UInt32, with other: UInt32) -> [Group]? {
        guard let lower = group(id), let upper = group(other), lower.partner == other,
            lower.precedes(upper), lower.sharesNodes(with: upper),
            let at = groups.firstIndex(where: { $0.id == id }), lastGroup < Self.groupIDMax
        else { return nil }
        var child = Group(
            id: lastGroup + 1, slots: SlotRange(lower.slots.first, upper.slots.last),
            placement: Placement(childOf: [lower.placement, upper.placement]), parent: id)
        child.merge = Merge(parents: Self.cancellingMerge(of: id, in: [lower, upper]))
        var groups = groups
        groups.replaceSubrange(at...at + 1, with: [child])
        return groups
    }

    func groups(saving id: UInt32, on node: UInt16) -> [Group]? {
        guard let at = groups.firstIndex(where: { $0.id == id }), let merge = groups[at].merge,
            groups[at].placement.voters.contains(node), !merge.savedOn.contains(node)
        else { return nil }
        var groups = groups
        groups[at].merge?.savedOn = (merge.savedOn + [node]).sorted()
        return groups
    }

    /// A voter that has not saved the new group starts without its keys once the parents are gone. Such voters must be too
    /// few to elect one of themselves.
    func groups(endingMergeOf id: UInt32) -> [Group]? {
        guard let at = groups.firstIndex(where: { $0.id == id }), let merge = groups[at].merge,
            groups[at].parent == nil, 2 * merge.savedOn.count > groups[at].placement.voters.count
        else { return nil }
        var groups = groups
        groups[at].merge = nil
        return groups
    }
}

extension ClusterMap.Group {
    /// Whether the other group's slots begin where this one's end.
    public func precedes(_ other: Self) -> Bool { slots.last.raw + 1 == other.slots.first.raw }

    /// Whether both groups are on the same nodes, and stay there.
    public func sharesNodes(with other: Self) -> Bool {
        placement.voters == other.placement.voters && !placement.isMoving
            && !other.placement.isMoving
    }
}
