internal import Bytes
public import Slots

/// The `RetainedChanges` of the groups that a group was merged from, for watchers whose positions are older than the merge.
///
/// Revisions of different groups cannot be compared, so each ancestor's records stay apart. For any one slot the ancestors form a
/// chain with growing revisions, which the group's own records continue. Each link counts all revisions before its own as
/// dropped, so a missing link is a gap.
struct InheritedChanges: Sendable {
    /// Enough to merge 128 groups into one. Beyond it, ancestors are dropped.
    private static let ancestorsMax = 256

    struct Ancestor {
        var slots: SlotRange
        /// As of the merge, without what it had inherited itself.
        var changes: RetainedChanges
        /// The revision at which its child began.
        let next: UInt64
        /// `changes.neededUntil` as of the merge.
        let until: Int64
    }

    /// For each slot, oldest first.
    private var ancestors: [Ancestor] = [] {
        didSet { byteCount = ancestors.reduce(0) { $0 + $1.changes.byteCount } }
    }
    private(set) var byteCount = 0

    /// Adds a parent of a merge behind its own ancestors. It may have lost some of their slots in a split.
    mutating func add(
        _ parent: RetainedChanges, after older: InheritedChanges, of slots: SlotRange,
        continuedAt next: UInt64
    ) {
        for var ancestor in older.ancestors where ancestor.slots.overlaps(slots) {
            ancestor.slots = SlotRange(
                max(ancestor.slots.first, slots.first), min(ancestor.slots.last, slots.last))
            ancestors.append(ancestor)
        }
        ancestors.append(
            Ancestor(slots: slots, changes: parent, next: next, until: parent.neededUntil))
        ancestors.removeFirst(max(0, ancestors.count - Self.ancestorsMax))
    }

    /// The ancestors that may have records of these slots after a position.
    func chain(of slots: SlotRange, after position: UInt64) -> [Ancestor] {
        ancestors.filter { position < $0.next && $0.slots.overlaps(slots) }
    }

    mutating func expire(now: Int64) {
        guard !ancestors.isEmpty, ancestors.contains(where: { $0.until < now }) else { return }
        ancestors.removeAll { $0.until < now }
    }

    /// Drops the oldest records of the ancestor that has the most. There must be some.
    mutating func dropOldest() {
        let largest = ancestors.indices.max {
            ancestors[$0].changes.byteCount < ancestors[$1].changes.byteCount
        }
        if let largest { ancestors[largest].changes.dropOldest() }
    }
}

// In an image: count | (u16 first slot | u16 last slot | changes | next | i64 until) ...
extension InheritedChanges {
    func encode(into bytes: inout ByteBuffer) {
        bytes.append(varint: UInt64(ancestors.count))
        for ancestor in ancestors {
            bytes.append(littleEndian: ancestor.slots.first.raw)
            bytes.append(littleEndian: ancestor.slots.last.raw)
            ancestor.changes.encodeOwn(into: &bytes)
            bytes.append(varint: ancestor.next)
            bytes.append(littleEndian: ancestor.until)
        }
    }

    init(decoding reader: inout ByteReader) throws(DecodeError) {
        self.init()
        let count = try reader.readCount()
        guard count <= Self.ancestorsMax else { throw .invalid("number of ancestors") }
        for _ in 0..<count { try decodeAncestor(&reader) }
    }

    private mutating func decodeAncestor(_ reader: inout ByteReader) throws(DecodeError) {
        let (first, last) = (try reader.read(UInt16.self), try reader.read(UInt16.self))
        guard first <= last, last < HashSlot.count else { throw .invalid("slots of an ancestor") }
        ancestors.append(
            Ancestor(
                slots: SlotRange(HashSlot(first), HashSlot(last)),
                changes: try RetainedChanges(decodingOwn: &reader), next: try reader.readVarint(),
                until: try reader.read()))
    }
}

// Reads across merges.
extension RetainedChanges {
    /// A slot at which the range must be divided, because the two sides have had different owners since `position`. The
    /// functions below need a range without one.
    public func border(in slots: SlotRange, after position: UInt64) -> UInt16? {
        for owned in inherited.chain(of: slots, after: position).map(\.slots) {
            if slots.first < owned.first { return owned.first.raw }
            if owned.last < slots.last { return owned.last.raw + 1 }
        }
        return nil
    }

    /// `completeUntil` for the inherited records and the group's own.
    public func historyCompleteUntil(
        _ prefix: Span<UInt8>, in database: Int, slots: SlotRange, after start: UInt64
    ) -> Int64? {
        var position = start
        for ancestor in inherited.chain(of: slots, after: start) {
            guard ancestor.changes.completeUntil(prefix, in: database, after: position) != nil
            else { return nil }
            position = ancestor.next
        }
        return completeUntil(prefix, in: database, after: position)
    }

    /// `read` for the inherited records and the group's own. It examines about twice as much at most.
    public func readHistory(
        _ prefix: Span<UInt8>, in database: Int, slots: SlotRange, after start: UInt64,
        _ body: (borrowing Record) -> Bool
    ) -> UInt64 {
        let numbers = slots.first.raw...slots.last.raw
        var position = start
        var wantsMore = true
        var examined = 0
        for ancestor in inherited.chain(of: slots, after: start) {
            examined += ancestor.changes.byteCount(after: position)
            position = ancestor.changes.read(prefix, in: database, slots: numbers, after: position)
            {
                wantsMore = body($0)
                return wantsMore
            }
            guard position == ancestor.changes.revision else { return position }
            position = ancestor.next
            guard wantsMore, examined < Feed.pageBytes else { return position }
        }
        return read(prefix, in: database, slots: numbers, after: position, body)
    }
}
