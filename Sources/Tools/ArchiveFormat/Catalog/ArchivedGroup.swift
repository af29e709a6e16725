public import Raft
public import Slots
public import Snapshot

/// What a timeline holds of one group.
public struct ArchivedGroup: Equatable, Sendable {
    public var id: GroupID { end.group }
    /// Nil for the system group.
    public var slotsAtBirth: SlotRange?
    /// Its slots as of `end`.
    var slots: SlotRange?
    /// The `split` entry that made it, or the lower and the upper parent's `retire` entries. Empty if it is older than what
    /// the timeline holds.
    public var parents: [SnapshotID]
    /// The archive has its log after this index.
    public var start: LogIndex
    /// The last archived entry.
    public var end: SnapshotID
    /// The group into which the entry at `end` retires it.
    var successor: GroupID?
    /// The backup in progress needs a base of at least this index.
    public var baseIndexMin: LogIndex
    /// By ascending index. The last one may be ahead of `end`.
    public var bases: [ArchivedBase]
}

extension ArchivedGroup {
    init(after start: SnapshotID, slots: SlotRange?, parents: [SnapshotID] = []) {
        self.init(
            slotsAtBirth: slots, slots: slots, parents: parents, start: start.index, end: start,
            successor: nil, baseIndexMin: start.index, bases: [])
    }

    func newestBase(upTo index: LogIndex) -> ArchivedBase? {
        bases.last { $0.id.index <= index }
    }

    func hasFreshBase(upTo index: LogIndex) -> Bool {
        newestBase(upTo: index).map { $0.id.index >= baseIndexMin } ?? false
    }
}

/// A group's snapshot in the archive.
public struct ArchivedBase: Equatable, Sendable {
    public var id: SnapshotID
    public var fileBytes: Int
    /// The objects that make up the snapshot's file, in order.
    public var parts: [String]

    public init(id: SnapshotID, fileBytes: Int, parts: [String]) {
        self.id = id
        self.fileBytes = fileBytes
        self.parts = parts
    }
}

/// An entry that gives slots to a new group.
struct Handover: Equatable, Sendable {
    var entry: SnapshotID
    var child: GroupID
    /// The child's first slot in a split; nil if the group retires.
    var slot: HashSlot?
    /// The child's slots instead, if it is a tenant group.
    var tenants: SlotRange?
}

/// Groups by ascending id, and so parents before their children.
extension [ArchivedGroup] {
    func place(of group: GroupID) -> Int? { firstIndex { $0.id == group } }

    /// Ignores the entries that a replica would ignore, such as a repeated split.
    mutating func apply(_ handover: Handover) {
        guard let at = place(of: handover.entry.group), let slots = self[at].slots,
            place(of: handover.child) == nil
        else { return }
        if let tenants = handover.tenants {
            return add(handover.child, tenants, parents: [handover.entry])
        }
        if let slot = handover.slot {
            guard slots.first < slot, slot <= slots.last else { return }
            self[at].slots = SlotRange(slots.first, HashSlot(slot.raw - 1))
            return add(handover.child, SlotRange(slot, slots.last), parents: [handover.entry])
        }
        self[at].end = handover.entry
        let partner = first { $0.successor == handover.child }
        self[at].successor = handover.child
        guard let partner, let other = partner.slots else { return }
        let (own, partners) = (handover.entry, partner.end)
        if slots.first < other.first {
            add(handover.child, SlotRange(slots.first, other.last), parents: [own, partners])
        } else {
            add(handover.child, SlotRange(other.first, slots.last), parents: [partners, own])
        }
    }

    private mutating func add(_ child: GroupID, _ slots: SlotRange, parents: [SnapshotID]) {
        let birth = SnapshotID(
            group: child, index: parents.map(\.index).max() ?? 0,
            term: parents.map(\.term).max() ?? 0)
        let at = firstIndex { $0.id > child } ?? count
        insert(ArchivedGroup(after: birth, slots: slots, parents: parents), at: at)
    }
}
