public import Slots

/// How a group is split in two.
///
/// When the group has no locks and takes no new ones, the system group logs that its upper slots go to a new group
/// (`NodeChange.split`). From then on all nodes send the commands for them there, where they wait. The old group's leader
/// logs a `split` entry in that group. Each of its replicas makes a replica of the new group when it applies this entry, and
/// so the new group begins on the same nodes with the same data. Its first leader reports, and the new group has no `parent`
/// any more.
///
/// Until then neither group moves or is split again.
extension ClusterMap {
    /// Whether the group is being split, or is new and does not work yet.
    public func isSplitting(_ id: UInt32) -> Bool {
        groups.contains { $0.merge == nil && $0.parent != nil && ($0.id == id || $0.parent == id) }
    }

    /// The groups that cannot move: all such groups, and merged ones whose parents are not dropped yet.
    public var splittingGroups: Set<UInt32> {
        Set(groups.flatMap { group in group.parent.map { [group.id, $0] } ?? [] })
            .union(groups.lazy.filter { $0.merge != nil }.map(\.id))
    }

    /// Why a group cannot be split at a slot; nil if it can.
    public func refusal(ofSplitting id: UInt32, at slot: HashSlot) -> String? {
        guard let group = group(id) else {
            return "there is no group \(id)"
        }
        guard !group.slots.holdsTenants else { return "group \(id) holds etcd tenants" }
        guard group.slots.first < slot, slot <= group.slots.last else {
            return
                "group \(id) has the slots \(group.slots.first.raw) to \(group.slots.last.raw), and each part needs some"
        }
        guard Int(slot.raw) % HashSlot.perBlock == 0 else {
            return "the slot must be a multiple of \(HashSlot.perBlock)"
        }
        return refusal(ofSplitting: id)
    }

    /// Why a group cannot be split now, wherever that would be; nil if it can.
    func refusal(ofSplitting id: UInt32) -> String? {
        guard !isSplitting(id) else { return "group \(id) is being split already" }
        guard !isMerging(id) else { return "group \(id) is being merged" }
        guard placement(of: id)?.isMoving == false else {
            return "a replica of group \(id) is moving"
        }
        guard groups.count < Self.groupsMax else {
            return "there are \(Self.groupsMax) groups already"
        }
        return nil
    }

    /// Where to split a group in two halves; nil if it is too small.
    public func middle(of id: UInt32) -> HashSlot? {
        guard let slots = group(id)?.slots else { return nil }
        let middle = (Int(slots.first.raw) + Int(slots.last.raw) + 1) / 2
        let block = HashSlot.perBlock
        let next = (middle + block / 2) / block * block
        guard next > Int(slots.first.raw), next <= Int(slots.last.raw) else { return nil }
        return HashSlot(UInt16(next))
    }

    /// The groups after a split was decided; nil if it is not possible.
    func groups(splitting id: UInt32, at slot: HashSlot) -> [Group]? {
        guard refusal(ofSplitting: id, at: slot) == nil,
            let at = groups.firstIndex(where: { $0.id == id }),
            lastGroup < Self.groupIDMax
        else { return nil }
        var groups = groups
        let slots = groups[at].slots
        groups[at].slots = SlotRange(slots.first, HashSlot(slot.raw - 1))
        let placement = Placement(childOf: [groups[at].placement])
        groups.insert(
            Group(
                id: lastGroup + 1, slots: SlotRange(slot, slots.last), placement: placement,
                parent: id),
            at: at + 1)
        return groups
    }
}
