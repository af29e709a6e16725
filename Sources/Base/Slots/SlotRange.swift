public import Bytes

/// Consecutive slots, first and last included.
///
/// Keys and etcd tenants both have slots, and a tenant's is that of its name. A tenant group owns slots only for the tenants in
/// them. Its range contains no key's slot, and overlaps no range of keys.
public struct SlotRange: Hashable, Sendable {
    public let first: HashSlot
    public let last: HashSlot
    /// Whether this is the range of a tenant group.
    public let holdsTenants: Bool

    /// From `first` through `last`, which must not come before it.
    public init(_ first: HashSlot, _ last: HashSlot, holdsTenants: Bool = false) {
        invariant(first <= last, "a slot range that ends before it begins")
        self.first = first
        self.last = last
        self.holdsTenants = holdsTenants
    }

    /// Reads `encodedFirst` and the last slot. Throws if they make no range.
    public init(encodedFirst: UInt16, last: UInt16) throws(DecodeError) {
        let first = encodedFirst & ~Self.tenantsFlag
        guard first <= last, last < HashSlot.count else { throw .invalid("range of slots") }
        self.init(HashSlot(first), HashSlot(last), holdsTenants: first != encodedFirst)
    }

    /// The first slot, plus 16384 in a range of tenants. Version 0.1 refuses that as a slot.
    public var encodedFirst: UInt16 { first.raw | (holdsTenants ? Self.tenantsFlag : 0) }

    private static let tenantsFlag = UInt16(HashSlot.count)

    /// Such as `0-16383`, or `etcd:896-1023` for tenants.
    public var text: String { "\(holdsTenants ? "etcd:" : "")\(first.raw)-\(last.raw)" }

    /// All slots.
    public static let all = SlotRange(HashSlot(0), HashSlot(UInt16(HashSlot.count - 1)))

    /// Number of slots, at least 1.
    @inlinable
    public var count: Int { Int(last.raw) - Int(first.raw) + 1 }

    /// The numbers of the blocks that have any of the slots (`HashSlot.perBlock`).
    public var blocks: Range<Int> {
        Int(first.raw) / HashSlot.perBlock..<Int(last.raw) / HashSlot.perBlock + 1
    }

    /// Whether it includes the keys of `slot`.
    @inlinable
    public func contains(_ slot: HashSlot) -> Bool { spans(slot) && !holdsTenants }

    /// Whether `slot` is between the first and the last one.
    @inlinable
    public func spans(_ slot: HashSlot) -> Bool { first <= slot && slot <= last }

    /// Whether they are of the same kind, and have a slot in common.
    public func overlaps(_ other: SlotRange) -> Bool {
        first <= other.last && other.first <= last && holdsTenants == other.holdsTenants
    }

    /// All slots in `groups` consecutive ranges whose sizes differ by one at most.
    ///
    /// - Parameter groups: 1 ... 16384.
    public static func even(groups: Int) -> [SlotRange] {
        invariant(groups >= 1 && groups <= HashSlot.count, "more groups than slots, or none")
        return (0..<groups).map { group in
            let start = group * HashSlot.count / groups
            let end = (group + 1) * HashSlot.count / groups
            return SlotRange(HashSlot(UInt16(start)), HashSlot(UInt16(end - 1)))
        }
    }
}
