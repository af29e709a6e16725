internal import Bytes
public import Slots

/// How etcd tenants get groups without keys, so that no script, lock or queue of Redis's clients is in their way.
///
/// A tenant begins in the group that has the keys of its slot, as in version 0.1. That group's leader then asks for a *tenant
/// split*, which takes the steps in `Splitting.swift`: the new group gets all tenants of one block of slots, and no keys. No
/// transaction can lock a tenant, so the old group need not be closed first.
///
/// A tenant group moves like any other, but is never split, merged or dropped. There are about 128 at most.
///
/// A group for each tenant would put the tenants' names into the map, and leave the number of groups unbounded.
extension ClusterMap {
    /// The cluster version that introduced them.
    public static let tenantGroupsSince: UInt32 = 7

    /// The groups that hold only tenants, sorted by slots.
    public var tenantGroups: ArraySlice<Group> { groups.dropFirst(keyGroups.count) }

    /// Whether the tenants of a slot can get a group now, and have none yet.
    public func maySplitTenants(at slot: HashSlot) -> Bool {
        clusterVersion >= Self.tenantGroupsSince && lastGroup < Self.groupIDMax
            && !tenantGroups.contains { $0.slots.spans(slot) }
            && refusal(ofSplitting: group(for: slot)) == nil
    }

    /// The groups after a tenant split was decided; nil if it is not possible.
    func groups(splittingTenantsAt slot: HashSlot) -> [Group]? {
        guard maySplitTenants(at: slot), let parent = group(group(for: slot)) else { return nil }
        // The groups of a new cluster may divide a block, and its parts then get a tenant group each.
        let start = slot.raw - slot.raw % UInt16(HashSlot.perBlock)
        var first = max(start, parent.slots.first.raw)
        var last = min(start + UInt16(HashSlot.perBlock - 1), parent.slots.last.raw)
        let (below, above) = (
            tenantGroups.filter { $0.slots.last < slot },
            tenantGroups.filter { slot < $0.slots.first }
        )
        if let neighbor = below.last { first = max(first, neighbor.slots.last.raw + 1) }
        if let neighbor = above.first { last = min(last, neighbor.slots.first.raw - 1) }
        let child = Group(
            id: lastGroup + 1,
            slots: SlotRange(HashSlot(first), HashSlot(last), holdsTenants: true),
            placement: Placement(childOf: [parent.placement]), parent: parent.id)
        return keyGroups + below + [child] + above
    }

    static func check(tenantGroups groups: ArraySlice<Group>) throws(DecodeError) {
        var next: UInt16 = 0
        for group in groups {
            guard group.slots.holdsTenants, next <= group.slots.first.raw,
                group.slots == group.slotsAtBirth, group.partner == nil, group.merge == nil
            else { throw .invalid("slots of a tenant group") }
            next = group.slots.last.raw + 1
        }
    }
}
