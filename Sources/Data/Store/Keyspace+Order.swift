internal import Bytes
internal import Slots

/// The position of a SCAN: the next slot, and the next hash in it.
///
///     | 0 | slot 14 bits | leading bits of the hash: 39 |
///
/// It is below 2^53 because JavaScript clients keep cursors in a double, which would round a larger
/// number and so skip keys. Zero is both the beginning and the end. Keys of a slot whose hashes
/// agree in all 39 bits are returned by one call.
public struct ScanCursor: Sendable, Equatable {
    public var slot: Int
    var position: UInt64

    private static let positionBits: UInt64 = 39

    /// The leading bits of a hash that a cursor stores.
    static func position(of hash: UInt64) -> UInt64 { hash >> (64 - positionBits) }

    /// The first hash at the cursor's position.
    var firstHash: UInt64 { position << (64 - Self.positionBits) }

    public static let start = ScanCursor(slot: 0, position: 0)

    /// The beginning of a slot.
    public init(slot: Int) { self.init(slot: slot, position: 0) }

    init(slot: Int, position: UInt64) {
        self.slot = slot
        self.position = position
    }

    /// The cursor that a client sent. A number that no SCAN returned is not an error: a position
    /// after the last slot is the end.
    public init(raw: UInt64) {
        slot = Int(min(raw >> Self.positionBits, UInt64(HashSlot.count)))
        position = raw & (1 << Self.positionBits - 1)
    }

    /// The number for the client; 0 if no slot is left.
    public var raw: UInt64 {
        slot >= HashSlot.count ? 0 : UInt64(slot) << Self.positionBits | position
    }
}

extension Keyspace {
    /// Calls `body` with the keys of a database in content order, dead ones included, until it
    /// returns false. `body` must not change the keyspace.
    public func visitKeys(_ database: Int, _ body: (KeyHandle) -> Bool) {
        var next = core.state.databases[database].firstOccupied(from: 0)
        while let slot = next {
            let isDone = core.state.databases[database].visit(slot: slot) { item in
                let site = Site(database: database, slot: slot, hash: order.hash(item.key))
                return body(KeyHandle(item: item, site: site, version: core.state.version))
            }
            guard isDone else { return }
            next = core.state.databases[database].firstOccupied(from: slot + 1)
        }
    }

    /// Visits at least `count` keys from a cursor on, unless the end comes first, and returns the
    /// next cursor. A key that exists during a whole iteration is visited exactly once, whatever
    /// else is added or removed, because its place in the order never changes.
    ///
    /// At the end of a slot range of this keyspace the cursor is the first slot after it, so that
    /// the owner of that slot can continue, or zero after the last slot. Slots of other keyspaces
    /// are skipped.
    public func scan(
        from cursor: ScanCursor, in database: Int, atLeast count: Int, _ body: (KeyHandle) -> Void
    ) -> ScanCursor {
        checkDatabase(database)
        guard let range = ranges.first(where: { Int($0.last.raw) >= cursor.slot }) else {
            return .start
        }
        let end = Int(range.last.raw) + 1
        var cursor =
            cursor.slot >= Int(range.first.raw)
            ? cursor : ScanCursor(slot: Int(range.first.raw))
        var visited = 0
        while let slot = core.state.databases[database].firstOccupied(from: cursor.slot), slot < end
        {
            var last: UInt64 = 0
            var next: UInt64?
            core.state.databases[database].visit(
                slot: slot, from: slot == cursor.slot ? cursor.firstHash : 0, order
            ) { item in
                let hash = order.hash(item.key)
                let position = ScanCursor.position(of: hash)
                if visited >= count, visited > 0, position != last {
                    next = position
                    return false
                }
                last = position
                visited += 1
                let site = Site(database: database, slot: slot, hash: hash)
                body(KeyHandle(item: item, site: site, version: core.state.version))
                return true
            }
            if let next { return ScanCursor(slot: slot, position: next) }
            cursor = ScanCursor(slot: slot + 1)
            if visited >= count {
                // This saves the client a last, empty call.
                guard let more = core.state.databases[database].firstOccupied(from: slot + 1),
                    more < end
                else { break }
                return ScanCursor(slot: more)
            }
        }
        return end >= HashSlot.count ? .start : ScanCursor(slot: end)
    }

    /// Whether a cursor from `scan` continues in the slots of this keyspace.
    public func goesOn(_ cursor: ScanCursor) -> Bool {
        cursor != .start && ranges.contains { Int($0.last.raw) >= cursor.slot }
    }

    /// The key at `rank` in content order, dead ones included.
    public func key(atRank rank: Int, in database: Int) -> KeyHandle {
        checkDatabase(database)
        let (slot, item) = core.state.databases[database].item(atRank: rank)
        let site = Site(database: database, slot: slot, hash: order.hash(item.key))
        return KeyHandle(item: item, site: site, version: core.state.version)
    }
}
