internal import Bytes
internal import Tiering

/// An image in progress: its position, and the old contents of keys that have changed since it
/// began.
///
/// The image visits the keys in content order: database, slot, hash, key. Everything up to the
/// *cursor* has been written, so changes to those keys do not matter. Before the first change to a
/// key after the cursor, the key's old state is *kept*, even if the key did not exist. The image
/// then merges the tables with the kept keys, and a kept key takes precedence. Keeping is cheap: a
/// string's bytes are copied, moved or shared, and a large collection shares its nodes. FLUSHDB
/// keeps the whole old database, which later changes cannot reach. SWAPDB moves databases while the
/// image continues; here a database always has the number that it had at the beginning.
///
/// Invariants:
/// 1. The state of a key after the cursor, as of the beginning, is what is kept for it; if nothing
///    is kept, it is what the key's table holds. (If the database was flushed, that is the table of
///    the kept database.)
/// 2. Nothing is kept for keys up to the cursor.
/// 3. Nothing is kept without an image in progress.
struct ImageState: ~Copyable {
    /// Whether an image is being made.
    private(set) var isActive = false

    /// The last key written. No key is written yet while `database` and `slot` are 0 and `hasKey`
    /// is false.
    struct Cursor: ~Copyable {
        var database = 0
        var slot = 0
        var hash: UInt64 = 0
        /// If false, all slots before this one are done, but no key of this slot.
        var hasKey = false
        var key = ByteBuffer()
    }

    var cursor = Cursor()

    /// The old state of changed keys, by (database, slot, hash, key). The value is the address of
    /// an item, or empty for a key that did not exist.
    private(set) var kept = RankedTree()
    /// The old contents of databases that were flushed since the beginning.
    private var flushed = DatabaseArray(count: Keyspace.databaseCount)
    private(set) var isFlushed: UInt16 = 0
    /// The number that each database had at the beginning.
    private(set) var numbers = InlineArray<16, Int> { $0 }
    /// Heap bytes in use only because of the image.
    var bytes = 0
    /// Heap bytes of trees that both a kept copy and an item count: see `ValueRetention.counted`.
    private(set) var countedTwice = 0

    /// Bytes of long strings that kept copies share with their keys. `bytes` leaves them out, but a change copies them.
    var sharedStringBytes = 0
    /// The most that `bytes` and `sharedStringBytes` may be together.
    var bytesMax = Int.max
    /// The image has exceeded `bytesMax`, or its cold values fill the store. It keeps nothing any more, and can only be
    /// abandoned.
    private(set) var isOverLimit = false

    /// Whether the next key's value is being loaded from the cold tier.
    var awaitsValue = false

    /// Writes the stream.
    var writer = ImageWriter()

    private var name = ByteBuffer()

    mutating func begin(_ writer: consuming ImageWriter) {
        invariant(!isActive, "an image was begun beside another")
        invariant(kept.count == 0 && isFlushed == 0 && bytes == 0, "an image left something")
        isActive = true
        numbers = InlineArray { $0 }
        self.writer = writer
    }

    /// Notes that two databases have changed places.
    mutating func swapDatabases(_ one: Int, _ other: Int) { numbers.swapAt(one, other) }

    /// Returns the site with the number that its database had when the image began.
    private func original(_ site: Keyspace.Site) -> Keyspace.Site {
        Keyspace.Site(database: numbers[site.database], slot: site.slot, hash: site.hash)
    }

    /// Where a database of the beginning is now.
    private func place(ofDatabase number: Int) -> Int {
        for place in numbers.indices where numbers[place] == number { return place }
        invariantFailed("a database got lost in a swap")
    }

    // MARK: The order of keys

    /// The 64-bit prefix of a key in `kept`: database 4, slot 14, leading bits of the hash 46.
    private static func prefix(_ site: Keyspace.Site) -> UInt64 {
        UInt64(site.database) << 60 | UInt64(site.slot) << 46 | site.hash >> 18
    }

    /// Sets `name` to the rest of the sort key: the whole hash, most significant byte first, and
    /// the key.
    private mutating func setName(_ site: Keyspace.Site, _ key: Span<UInt8>) {
        name.removeAll()
        name.append(littleEndian: site.hash.byteSwapped)
        name.append(key)
    }

    /// Whether a key is after the cursor.
    private func isAhead(_ site: Keyspace.Site, _ key: Span<UInt8>) -> Bool {
        if site.database != cursor.database { return site.database > cursor.database }
        if site.slot != cursor.slot { return site.slot > cursor.slot }
        guard cursor.hasKey else { return true }
        if site.hash != cursor.hash { return site.hash > cursor.hash }
        return ContentOrder.compare(key, cursor.key.readable) == .after
    }

    // MARK: Keeping

    /// What happens to an item's value when the item is kept.
    enum ValueRetention {
        /// The value stays in the item, because it is about to be changed.
        case shared
        /// The value moves to the kept copy, because the item is about to get another one.
        case moved
        /// The value stays in the item, and the kept copy will replace it there: see `Speculation`.
        case counted
    }

    /// Whether a key must be kept before it changes. Also sets `name` for `insert`.
    private mutating func mustKeep(_ site: Keyspace.Site, _ key: Span<UInt8>) -> Bool {
        guard !isOverLimit, isFlushed & 1 << UInt16(site.database) == 0, isAhead(site, key) else {
            return false
        }
        setName(site, key)
        return !kept.contains(Self.prefix(site), name.readable)
    }

    /// Whether the image is within its limit with this many more bytes. If not, it is over the limit for good.
    @discardableResult
    mutating func checkLimit(adding more: Int = 0) -> Bool {
        if bytes + sharedStringBytes + more > bytesMax { isOverLimit = true }
        return !isOverLimit
    }

    /// Puts the image over its limit, whatever it holds.
    mutating func exceedLimit() { isOverLimit = true }

    private mutating func insert(_ site: Keyspace.Site, _ value: Span<UInt8>) {
        let before = kept.bytes
        var name = name.take()
        let isNew = kept.insert(Self.prefix(site), name.readable, value)
        swap(&self.name, &name)
        invariant(isNew, "a key was kept twice")
        let growth = kept.bytes - before
        bytes += growth
    }

    private mutating func insert(_ site: Keyspace.Site, _ open: OpenItem) {
        bytes += open.item.heapBytes
        var address = InlineArray<8, UInt8>(repeating: 0)
        let raw = UInt64(open.item.address)
        for index in 0..<8 {
            address[index] = UInt8(truncatingIfNeeded: raw >> (8 * UInt64(index)))
        }
        insert(site, address.span)
    }

    /// The item that a value in `kept` refers to; nil if the key did not exist.
    static func item(_ value: Span<UInt8>) -> OpenItem? {
        guard value.count == 8 else { return nil }
        var raw: UInt64 = 0
        for index in 0..<8 { raw |= UInt64(value[index]) << (8 * UInt64(index)) }
        return OpenItem(removed: Item(address: UInt(raw)))
    }

    /// Call this before adding a key that does not exist.
    mutating func keepAbsence(_ key: Span<UInt8>, _ site: Keyspace.Site) {
        let site = original(site)
        guard mustKeep(site, key) else { return }
        insert(site, Span())
    }

    /// Call this before changing a key. Returns whether the key was kept.
    @discardableResult
    mutating func keep(_ open: OpenItem, _ site: Keyspace.Site, _ keeping: ValueRetention) -> Bool {
        let item = open.item
        let site = original(site)
        guard mustKeep(site, item.key) else { return false }
        let isLong = item.form == .buffer || item.form == .shared
        let shared = keeping == .shared && isLong ? item.stringBytes.count : 0
        guard checkLimit(adding: shared) else { return false }
        sharedStringBytes += shared
        let headroom = item.form == .embedded ? item.embeddedBytes.count : 0
        let copy = OpenItem(key: item.key, headroom: headroom, hasExpiry: item.hasExpiry)
        if item.hasExpiry { copy.expiry = item.expiry }
        switch keeping {
        case .shared:
            copy.shareValue(of: open)
            copy.releaseReservation()
        case .moved: copy.takeValue(of: open)
        case .counted:
            copy.shareValue(of: open)
            let shared = copy.countShared(with: open)
            countedTwice += shared
            bytes -= shared + copy.item.reservedBytes
        }
        copy.item.accessed = item.accessed
        insert(site, copy)
        return true
    }

    /// Offers an item removed from its table. Returns false if the image does not need it.
    mutating func take(_ open: OpenItem, _ site: Keyspace.Site) -> Bool {
        let site = original(site)
        guard mustKeep(site, open.item.key), checkLimit() else { return false }
        insert(site, open)
        return true
    }

    /// Whether the old contents of a database are needed when it is flushed now.
    func needsDatabase(_ place: Int) -> Bool {
        let number = numbers[place]
        return isActive && isFlushed & 1 << UInt16(number) == 0 && number >= cursor.database
    }

    /// Offers the old contents of a flushed database. Returns the database to drop.
    mutating func exchange(_ database: consuming Database, _ place: Int) -> Database {
        guard needsDatabase(place) else { return database }
        let number = numbers[place]
        isFlushed |= 1 << UInt16(number)
        bytes += database.heapBytes
        return flushed.exchange(database, at: number)
    }

    /// Takes note that a database was flushed whose old contents somebody else keeps.
    mutating func noteFlush(_ place: Int) { isFlushed |= 1 << UInt16(numbers[place]) }

    /// Gives a flushed database back, because a speculative execution has ended.
    mutating func takeBack(_ place: Int) -> Database {
        let number = numbers[place]
        invariant(isFlushed & 1 << UInt16(number) != 0, "a database that was not flushed")
        isFlushed &= ~(1 << UInt16(number))
        let database = flushed.exchange(Database(), at: number)
        bytes -= database.heapBytes
        return database
    }

    /// Moves out everything that was kept for single keys, and ends.
    mutating func endSpeculation() -> RankedTree {
        invariant(isFlushed == 0, "a speculative execution has lost a database")
        var tree = RankedTree()
        swap(&tree, &kept)
        bytes = 0
        countedTwice = 0
        isActive = false
        return tree
    }

    // MARK: Walking

    /// The old state of a key.
    struct Next {
        var site: Keyspace.Site
        /// Nil if the key did not exist.
        var item: Item?
        var isKept: Bool
    }

    /// The first key after the cursor, which may be one that did not exist; nil at the end. Skips
    /// empty databases and blocks of empty slots.
    mutating func next(in databases: borrowing DatabaseArray, _ order: SipHash) -> Next? {
        let kept = firstKept()
        while cursor.database < Keyspace.databaseCount {
            let number = cursor.database
            let stored =
                isFlushed & 1 << UInt16(number) == 0
                ? Self.firstStored(in: databases[place(ofDatabase: number)], cursor, order)
                : Self.firstStored(in: flushed[number], cursor, order)
            if let kept, kept.site.database == number {
                guard let stored, precedes(stored, kept) else { return kept }
                return stored
            }
            if let stored { return stored }
            advance(toDatabase: number + 1)
        }
        return nil
    }

    private mutating func advance(toDatabase number: Int) {
        cursor.database = number
        cursor.slot = 0
        cursor.hash = 0
        cursor.hasKey = false
        cursor.key.removeAll(keepingCapacityUpTo: 4096)
    }

    private static func firstStored(
        in database: borrowing Database, _ cursor: borrowing Cursor, _ order: SipHash
    ) -> Next? {
        let item: Item?
        var slot = cursor.slot
        if cursor.hasKey,
            let next = database.next(
                inSlot: slot, after: cursor.hash, cursor.key.readable, order)
        {
            item = next
        } else {
            let start = cursor.hasKey ? slot + 1 : slot
            guard let occupied = database.firstOccupied(from: start) else { return nil }
            slot = occupied
            item = database.next(inSlot: slot, after: nil, Span(), order)
        }
        guard let item else { return nil }
        let site = Keyspace.Site(database: cursor.database, slot: slot, hash: order.hash(item.key))
        return Next(site: site, item: item, isKept: false)
    }

    private func firstKept() -> Next? {
        guard kept.count > 0 else { return nil }
        return kept.withEntry(at: 0) { prefix, name, value in
            Next(site: Self.site(prefix, name), item: Self.item(value)?.item, isKept: true)
        }
    }

    /// The place of a key in `kept`.
    static func site(_ prefix: UInt64, _ name: Span<UInt8>) -> Keyspace.Site {
        var hash: UInt64 = 0
        for index in 0..<8 { hash = hash << 8 | UInt64(name[index]) }
        return Keyspace.Site(
            database: Int(prefix >> 60), slot: Int(prefix >> 46 & 0x3fff), hash: hash)
    }

    /// Whether a stored key comes before the first kept one; false if they are equal.
    private func precedes(_ stored: Next, _ kept: Next) -> Bool {
        if stored.site.slot != kept.site.slot { return stored.site.slot < kept.site.slot }
        if stored.site.hash != kept.site.hash { return stored.site.hash < kept.site.hash }
        guard let item = stored.item else { return false }
        return self.kept.withEntry(at: 0) { _, name, _ in
            ContentOrder.compare(item.key, name.extracting(8..<name.count)) == .before
        }
    }

    /// Moves the cursor to a key that was written. Returns the item that was kept for it, if any.
    mutating func advance(over next: Next) -> OpenItem? {
        let site = next.site
        cursor.database = site.database
        cursor.slot = site.slot
        cursor.hash = site.hash
        cursor.hasKey = true
        cursor.key.removeAll(keepingCapacityUpTo: 4096)
        guard next.isKept else {
            if let item = next.item { cursor.key.append(item.key) }
            return nil
        }
        var key = cursor.key.take()
        let open = kept.withEntry(at: 0) { _, name, value in
            key.append(name.extracting(8..<name.count))
            return Self.item(value)
        }
        swap(&cursor.key, &key)
        let before = kept.bytes
        kept.remove(at: 0)
        let shrinkage = before - kept.bytes
        bytes -= shrinkage
        return open
    }

    // MARK: Cold values

    /// Keys that one `readAhead` looks at, in the tables and among the kept ones.
    private static let readAheadKeysMax = 2048

    /// Whether a key's value can be written without waiting for the disk. If not, it is requested, together with those
    /// of the following keys.
    func prepare(
        _ item: Item, at site: Keyspace.Site, in databases: borrowing DatabaseArray,
        _ order: SipHash
    )
        -> Bool
    {
        guard !item.isResident else { return true }
        let (tier, stored) = unsafe (item.cold.pointee.tier, item.cold.pointee.stored)
        if tier.isLoading(stored) { return false }
        if tier.request(stored, inBackground: true) { return true }
        if isFlushed & 1 << UInt16(site.database) == 0 {
            readAhead(in: databases[place(ofDatabase: site.database)], from: site, order, tier)
        } else {
            readAhead(in: flushed[site.database], from: site, order, tier)
        }
        return false
    }

    private func readAhead(
        in database: borrowing Database, from start: Keyspace.Site, _ order: SipHash,
        _ tier: ColdTier
    ) {
        var (keys, bytes) = (0, 0)
        func request(_ item: Item?) -> Bool {
            keys += 1
            if let item, !item.isResident {
                unsafe tier.request(item.cold.pointee.stored, inBackground: true)
                bytes += item.coldBytes
            }
            return keys < Self.readAheadKeysMax && bytes < tier.limits.readAheadBytes
        }
        var end = Self.prefix(Keyspace.Site(database: start.database, slot: 0x3fff, hash: .max))
        var next = database.firstOccupied(from: start.slot)
        while let slot = next {
            let goesOn = database.visit(
                slot: slot, from: slot == start.slot ? start.hash : 0, order
            ) {
                if request($0) { return true }
                end = Self.prefix(
                    Keyspace.Site(database: start.database, slot: slot, hash: order.hash($0.key)))
                return false
            }
            next = goesOn ? database.firstOccupied(from: slot + 1) : nil
        }
        (keys, bytes) = (0, 0)
        kept.forEach(in: 0..<kept.count) { prefix, _, value in
            prefix <= end && request(Self.item(value)?.item)
        }
    }

    // MARK: The end

    /// Ends the image and moves everything kept to `queue`.
    mutating func end(_ queue: inout DropQueue) {
        for number in 0..<Keyspace.databaseCount where isFlushed & 1 << UInt16(number) != 0 {
            let database = flushed.exchange(Database(), at: number)
            bytes -= database.heapBytes
            queue.retire(database)
        }
        var tree = RankedTree()
        swap(&tree, &kept)
        queue.retire(kept: tree, bytes: bytes)
        bytes = 0
        sharedStringBytes = 0
        bytesMax = .max
        isOverLimit = false
        isFlushed = 0
        isActive = false
        awaitsValue = false
        advance(toDatabase: 0)
        writer = ImageWriter()
        name.removeAll(keepingCapacityUpTo: 4096)
    }
}
