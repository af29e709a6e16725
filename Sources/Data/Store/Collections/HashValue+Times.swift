public import Bytes

// Fields that expire; see `TimedHash`. Fields that have expired by `now` are treated as absent, until
// `Keyspace.expire` removes them.
extension HashValue {
    /// Whether it is encoded with times. Such a hash cannot move to the cold tier.
    public var isTimed: Bool { item.form == .timedHash }

    /// The hash without its times.
    var fields: HashValue {
        HashValue(CollectionPlace(part: item.timedHash.fields), order: order, now: now)
    }

    /// The fields with a time, the earliest first.
    private var times: SortedSetValue {
        SortedSetValue(CollectionPlace(part: item.timedHash.times), order: order)
    }

    /// The number of fields that have expired and are still there.
    public var dueCount: Int { isTimed ? item.timedHash.dueCount(at: now) : 0 }

    /// Whether `field` is still there although it has expired.
    func isDue(_ field: Span<UInt8>) -> Bool {
        guard isTimed, item.timedHash.times.expiry <= now else { return false }
        return times.score(of: field).map { $0 <= Double(now) } ?? false
    }

    /// When the next field expires, in log time; nil if none does.
    public var nextTime: Int64? { isTimed ? item.timedHash.nextTime(after: now) : nil }

    /// The log time at which `field` expires; nil if it has none.
    public func time(of field: Span<UInt8>) -> Int64? {
        isTimed ? times.score(of: field).map { Int64($0) } : nil
    }

    /// Sets the log time at which an existing field expires, or removes it.
    public func setTime(of field: Span<UInt8>, to time: Int64?) {
        if place.hasEditLog { record(field) }
        place.change { open in
            if open.item.form != .timedHash {
                if time == nil { return }
                open.addTimes()
            }
            if let time {
                let time = min(max(time, 0), TimedHash.lastTime)
                _ = times.set(field, score: Double(time), limits: TimedHash.limits)
            } else if !times.remove(field) {
                return
            }
            place.settleTimes(of: open)
        }
    }

    /// `set` for a hash with times.
    func setTimed(
        _ field: Span<UInt8>, _ value: Span<UInt8>, keepsTime: Bool, limits: EncodingLimits
    ) -> Bool {
        let wasDue = isDue(field)
        let isNew = place.change { _ in fields.set(field, value, limits: limits) }
        if wasDue || !keepsTime { setTime(of: field, to: nil) }
        return isNew || wasDue
    }

    /// `remove` for a hash with times.
    func removeTimed(_ field: Span<UInt8>) -> Bool {
        guard !isDue(field), place.change({ _ in fields.remove(field) }) else { return false }
        setTime(of: field, to: nil)
        return true
    }

    /// Removes at most `count` fields that have expired, the earliest first. Returns their number.
    func removeDue(atMost count: Int) -> Int {
        let due = min(count, dueCount)
        guard due > 0 else { return 0 }
        if place.hasEditLog {
            times.forEach(in: 0..<due) { field, _ in
                record(field)
                return true
            }
        }
        place.change { open in
            for _ in 0..<due {
                times.withMember(at: 0) { field, _ in
                    let wasThere = fields.remove(field)
                    invariant(wasThere, "a time without its field")
                }
                times.remove(at: 0)
            }
            place.settleTimes(of: open)
        }
        return due
    }

    /// The rank, for `withEntry`, of a random field that has not expired.
    public func randomRank(_ random: inout SeededGenerator) -> Int {
        let all = UInt64(item.elementCount)
        guard dueCount > 0 else { return Int(random.below(all)) }
        // To find all that have expired takes long if they are many.
        for _ in 0..<100 {
            let rank = Int(random.below(all))
            if withEntry(at: rank, { field, _ in !isDue(field) }) { return rank }
        }
        return Self.rank(Int(random.below(UInt64(count))), skipping: dueRanks())
    }

    /// The ranks of fields that have expired and are still there, ascending. `withEntry` skips them.
    public func dueRanks() -> [Int] {
        let due = dueCount
        guard due > 0 else { return [] }
        var ranks: [Int] = []
        ranks.reserveCapacity(due)
        let plain = fields.item
        if plain.form == .hashTree {
            times.forEach(in: 0..<due) { field, _ in
                ranks.append(unsafe plain.tree.pointee.rank(order.hash(field), field).rank)
                return true
            }
            ranks.sort()
        } else {
            var rank = 0
            plain.pack.forEachPair { field, _ in
                if isDue(field) { ranks.append(rank) }
                rank += 1
                return true
            }
        }
        return ranks
    }

    /// The rank among all fields of the one at `rank` among those that are not in `due`.
    static func rank(_ rank: Int, skipping due: [Int]) -> Int {
        rank + due.indices.partitionPoint { due[$0] - $0 > rank }
    }

    func checkTimes() {
        item.timedHash.checkInvariants()
        fields.checkInvariants()
        times.checkInvariants()
        times.forEach(in: 0..<times.count) { field, _ in
            invariant(fields.contains(field), "a time without its field")
            return true
        }
    }
}
