internal import Bytes

/// What `Keyspace.expire` has removed.
public enum ExpiredPart: Sendable {
    case key
    /// Some fields of a hash.
    case fields
    /// A hash that had no more fields.
    case emptyHash
}

extension Keyspace {
    /// Sets or removes a key's expiry, which is in log time. All handles are stale afterwards. If
    /// the time has already come the key is dead, and the next change that finds it removes it.
    public mutating func setExpiry(_ handle: KeyHandle, _ expiry: Int64?) {
        core.adjust(
            item(of: handle), handle.site, expiry: expiry.map { .set($0) } ?? .remove)
    }

    /// The earliest expiry of all keys and fields; nil if none has one, or if they are not removed actively.
    public var nextExpiry: Int64? {
        limits.expiry == .active ? firstDue(upTo: .max)?.first.expiry : nil
    }

    private struct Due {
        /// A key's item, or the times of a hash.
        var first: Item
        var database: Int
        var isHash: Bool
    }

    /// What expires first, unless that is after `time`.
    private func firstDue(upTo time: Int64) -> Due? {
        var due: Due?
        for database in 0..<Self.databaseCount {
            if let key = core.state.databases[database].expiries.first,
                key.expiry <= time, key.expiry < due?.first.expiry ?? .max
            {
                due = Due(first: key, database: database, isHash: false)
            }
            if let times = core.state.databases[database].fieldExpiries.first,
                times.expiry <= time, times.expiry < due?.first.expiry ?? .max
            {
                due = Due(first: times, database: database, isHash: true)
            }
        }
        return due
    }

    /// Removes at most `count` keys and fields whose expiry is neither after `time` nor after log
    /// time. Returns the number removed. The order is expiry, then database, then keys before
    /// fields, then key bytes, and equal on all replicas; but all due fields of a hash go at once.
    /// `noting` gets the database and the name of each key concerned.
    @discardableResult
    public mutating func expire(
        upTo time: Int64, atMost count: Int,
        noting: ((ExpiredPart, Int, Span<UInt8>) -> Void)? = nil
    ) -> Int {
        let time = min(time, expiryTime)
        var removed = 0
        while removed < count, let due = firstDue(upTo: time) {
            guard !due.isHash else {
                removed += expireFields(due, upTo: time, atMost: count - removed, noting)
                continue
            }
            noting?(.key, due.database, due.first.key)
            let site = site(of: due.first.key, in: due.database)
            core.remove(due.first, at: site)
            core.state.expired += 1
            removed += 1
        }
        return removed
    }

    private mutating func expireFields(
        _ due: Due, upTo time: Int64, atMost count: Int,
        _ noting: ((ExpiredPart, Int, Span<UInt8>) -> Void)?
    ) -> Int {
        let site = site(of: due.first.key, in: due.database)
        guard
            let item = core.state.databases[due.database].find(
                due.first.key, slot: site.slot, hash: site.hash)
        else { invariantFailed("the times of a hash that is not there") }
        let place = CollectionPlace(CollectionPlace.Home(core: core, item: item, site: site))
        let removed = HashValue(place, order: order, now: time).removeDue(atMost: count)
        noting?(.fields, due.database, item.key)
        if item.elementCount == 0 {
            noting?(.emptyHash, due.database, item.key)
            core.remove(item, at: site)
            core.state.expired += 1
        }
        return removed
    }
}
