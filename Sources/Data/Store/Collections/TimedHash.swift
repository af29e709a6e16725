internal import Bytes

/// A hash some of whose fields expire.
///
/// It consists of two collections: the hash as it would be without times, and a sorted set of the
/// fields that have one. The scores are log times in milliseconds, which a double holds exactly. So
/// other hashes take no space for times, and a hash gets and loses them in constant time.
///
/// Both are items without a table. The key of `times` is the name of the hash, and its expiry the
/// earliest time: `Database.fieldExpiries` consists of these items.
///
/// Invariant: `times` has members, and each is a field of `fields`.
struct TimedHash {
    /// A `.hashPack` or `.hashTree`.
    let fields: Item
    /// A `.sortedSetPack` or `.sortedSetTrees`.
    fileprivate(set) var times: Item

    /// Whether the times are packed is no part of the replicated state, so the limits are fixed.
    static let limits = EncodingLimits()

    /// Beyond this a double would not be exact. Redis's limit is lower.
    static let lastTime: Int64 = 1 << 53

    /// The expiry of `times` until it has a member.
    static let noTime = Int64.max

    /// For questions about scores only: the order of members does not matter there.
    private var scores: SortedSetValue {
        SortedSetValue(CollectionPlace(part: times), order: SipHash(key0: 0, key1: 0))
    }

    /// The number of fields that have expired at `time`.
    func dueCount(at time: Int64) -> Int {
        times.expiry > time ? 0 : scores.count(below: Double(time), orEqual: true)
    }

    /// When the next field expires after `time`; nil if none does.
    func nextTime(after time: Int64) -> Int64? {
        let due = dueCount(at: time)
        return due == times.elementCount ? nil : self.time(at: due)
    }

    /// The earliest time but `rank`.
    private func time(at rank: Int) -> Int64 {
        var time = Self.noTime
        scores.withMember(at: rank) { _, score in time = Int64(score) }
        return time
    }

    /// The earliest time; nil if there is none, which is so only during a change.
    var firstTime: Int64? { times.elementCount == 0 ? nil : time(at: 0) }

    /// Feeds the fields and their times in order.
    func feedTimes(_ hash: inout StateHash) {
        hash.feed(times.elementCount)
        scores.forEach(in: 0..<times.elementCount) { field, time in
            hash.feed(field)
            hash.feed(time)
            return true
        }
    }

    func checkInvariants() {
        fields.checkValue()
        times.checkValue()
        invariant(times.expiry == firstTime, "a hash does not know its earliest time")
    }
}

extension Item {
    var timedHash: TimedHash {
        invariant(form == .timedHash, "a hash without times")
        return unsafe box(of: TimedHash.self).pointee
    }

    /// Whether the key or a part of it can expire.
    var isMortal: Bool { hasExpiry || form == .timedHash }

    /// Whether the key has expired at `time`, or all of its fields have.
    func isDead(at time: Int64) -> Bool {
        if hasExpiry, expiry <= time { return true }
        return form == .timedHash && timedHash.dueCount(at: time) == elementCount
    }
}

extension OpenItem {
    /// Frees space for times in a hash. Until the first one is set, the hash is incomplete.
    func addTimes() {
        let fields = movingValue()
        let times = OpenItem(key: item.key, headroom: 0, hasExpiry: true)
        times.setEmpty(.sortedSetPack)
        times.expiry = TimedHash.noTime
        setBoxed(TimedHash(fields: fields.item, times: times.item), form: .timedHash)
    }

    /// Turns a hash whose last time was removed into an ordinary one.
    func dropTimes() {
        let hash = takeBoxed(TimedHash.self)
        OpenItem(part: hash.times).destroy()
        let fields = OpenItem(part: hash.fields)
        takeValue(of: fields)
        fields.destroy()
    }

    /// The times, under the name that the hash has now.
    func renamedTimes() -> OpenItem {
        let old = OpenItem(part: item.timedHash.times)
        guard !ContentOrder.equal(old.item.key, item.key) else { return old }
        let new = OpenItem(key: item.key, headroom: 0, hasExpiry: true)
        new.expiry = old.expiry
        new.takeValue(of: old)
        old.destroy()
        unsafe item.box(of: TimedHash.self).pointee.times = new.item
        return new
    }

    /// Sets this value to a hash with times whose parts `fill` makes from those of `source`.
    func setTimedHash(like source: Item, _ fill: (_ part: OpenItem, _ source: OpenItem) -> Void) {
        let hash = source.timedHash
        let fields = OpenItem(key: Span(), headroom: 0, hasExpiry: false)
        fill(fields, OpenItem(part: hash.fields))
        let times = OpenItem(key: hash.times.key, headroom: 0, hasExpiry: true)
        times.expiry = hash.times.expiry
        fill(times, OpenItem(part: hash.times))
        setBoxed(TimedHash(fields: fields.item, times: times.item), form: .timedHash)
    }

    /// Lets a pass move the items of both parts, without their values. Returns the times if they have moved.
    func moveParts(_ pass: inout Defragmentation) -> OpenItem? {
        let box = unsafe moveBox(TimedHash.self, &pass)
        let old = item.timedHash
        let times = OpenItem(part: old.times).moved(&pass)
        unsafe box.pointee = TimedHash(
            fields: OpenItem(part: old.fields).moved(&pass).item, times: times.item)
        return times.item == old.times ? nil : times
    }

    /// Frees both parts.
    func destroyTimedHash() {
        let hash = takeBoxed(TimedHash.self)
        OpenItem(part: hash.fields).destroy()
        OpenItem(part: hash.times).destroy()
    }

    /// The sum of `measure` over both parts.
    func sumOfParts(_ measure: (OpenItem) -> Int) -> Int {
        let hash = item.timedHash
        return measure(OpenItem(part: hash.fields)) + measure(OpenItem(part: hash.times))
    }
}

extension CollectionPlace {
    /// Updates the index of earliest times after those of a hash have changed.
    func settleTimes(of open: OpenItem) {
        let hash = open.item.timedHash
        let (old, new) = (hash.times.expiry, hash.firstTime)
        guard old != new else { return }
        let times = OpenItem(part: hash.times)
        if let home = keyed {
            home.core.state.databases[home.site.database].fieldExpiries.update(
                times, from: old == TimedHash.noTime ? nil : old, to: new, slot: home.site.slot)
        } else if let new {
            times.expiry = new
        }
        guard new == nil else { return }
        // Afterwards nobody could ask the times for it.
        keyed?.core.chargeCopies(times.takeCopiedBytes())
        open.dropTimes()
    }
}

extension BlockedExpiries {
    /// Adds, changes or removes an item; nil stands for an item that is not in the index.
    fileprivate mutating func update(
        _ open: OpenItem, from old: Int64?, to new: Int64?, slot: Int
    ) {
        switch (old, new) {
        case (nil, let new?): insert(open, expiry: new, slot: slot)
        case (_?, let new?): change(open, to: new, slot: slot)
        case (_?, nil): remove(open.item, slot: slot)
        case (nil, nil): break
        }
    }
}
