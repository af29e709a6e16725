public import Bytes
public import Slots

/// The data of a replica: 16 databases of keys, and the log time by which keys expire.
///
/// Everything visible depends only on content and log time: see `Table` for the order of keys,
/// `ExpiryIndex` for the order of expiry. Two replicas that applied the same entries have equal
/// state hashes, whatever their memory looks like.
///
/// A key is dead once its expiry is not after `logTime`. Dead keys are removed by
/// `expire(upTo:atMost:)` and by changes that find them; readers treat them as absent and do not
/// remove them.
///
/// Lookups return a `KeyHandle`, which gives access to the value without another search.
public struct Keyspace: ~Copyable {
    /// The number of databases for SELECT.
    public static let databaseCount = 16

    /// The slots whose keys belong to this keyspace.
    public internal(set) var ranges: [SlotRange]
    /// The limits of compact encodings. Only entries of the log may change them.
    public var limits: EncodingLimits {
        didSet { core.state.isExpirySuspended = limits.expiry == .suspended }
    }
    /// The hash function that determines the order of keys and of the members of collections.
    public var order: SipHash { core.state.order }

    let core: KeyspaceCore
    private let addressOnly = AddressOnly()

    /// The time by which keys expire, in milliseconds, as of the last applied entry. It never goes
    /// back. Minus `ahead` it is the time since 1970.
    public var logTime: Int64 {
        get { time }
        set {
            invariant(newValue >= time, "log time went backwards")
            time = newValue
        }
    }

    /// Keys and fields that expire by this time are dead: `logTime`, or 0 while expiry is suspended.
    public var expiryTime: Int64 { core.state.isExpirySuspended ? 0 : time }

    /// Only `reset`, `pretend` and the end of a speculative execution set it back.
    var time: Int64 = 0

    /// How far log time is ahead of the time of day, in milliseconds: 0 unless clocks were changed.
    public var ahead: Int64 = 0

    /// The number of reads that found their key.
    public internal(set) var hits: UInt64 = 0
    /// The number of reads that did not.
    public internal(set) var misses: UInt64 = 0
    /// The number of keys removed because they had expired.
    public var expired: UInt64 { core.state.expired }
    /// The number of keys that `evict` has removed.
    public internal(set) var evicted: UInt64 = 0

    /// An empty keyspace for `ranges`. `hash` determines the order, and must be equal on all
    /// replicas. `isOrdered`: whether to keep an index of the names.
    public init(
        ranges: [SlotRange], hash: SipHash, limits: EncodingLimits, isOrdered: Bool = false
    ) {
        self.ranges = ranges
        self.limits = limits
        core = KeyspaceCore(order: hash, isOrdered: isOrdered)
        core.state.isExpirySuspended = limits.expiry == .suspended
    }

    deinit { core.destroy() }

    /// The place of a key: database, slot and hash.
    struct Site {
        var database: Int
        var slot: Int
        var hash: UInt64
    }

    func site(of key: Span<UInt8>, in database: Int) -> Site {
        guard let known = core.state.expected.take(key) else {
            return computeSite(of: key, in: database)
        }
        checkDatabase(database)
        return Site(database: database, slot: known.slot, hash: known.hash)
    }

    func computeSite(of key: Span<UInt8>, in database: Int) -> Site {
        checkDatabase(database)
        return Site(
            database: database, slot: Int(HashSlot.of(key: key).raw), hash: order.hash(key))
    }

    func checkDatabase(_ database: Int) {
        invariant(database >= 0 && database < Self.databaseCount, "no such database")
    }

    /// The number of keys in a database, as DBSIZE returns it: dead keys count until they are
    /// removed.
    public func keyCount(_ database: Int) -> Int {
        checkDatabase(database)
        return core.state.databases[database].count
    }

    /// The number of hashes in a database with fields that expire.
    public func timedHashCount(_ database: Int) -> Int {
        checkDatabase(database)
        return core.state.databases[database].fieldExpiries.count
    }

    /// The number of keys in a database that have an expiry.
    public func expiringCount(_ database: Int) -> Int {
        checkDatabase(database)
        return core.state.databases[database].expiries.count
    }

    /// The number of keys in one slot.
    public func keyCount(_ database: Int, slot: Int) -> Int {
        checkDatabase(database)
        return core.state.databases[database].count(ofSlot: slot)
    }

    // Lookup.

    /// A handle for the key, whether dead or alive; nil if it does not exist.
    public func locate(_ key: Span<UInt8>, in database: Int) -> KeyHandle? {
        let site = site(of: key, in: database)
        core.countAccess(at: site)
        guard let item = core.state.databases[database].find(key, slot: site.slot, hash: site.hash)
        else {
            return nil
        }
        return KeyHandle(item: item, site: site, version: core.state.version)
    }

    /// For changes: a handle for the key if it is alive. Removes a dead key.
    public mutating func findRemovingDead(_ key: Span<UInt8>, in database: Int) -> KeyHandle? {
        guard let handle = locate(key, in: database) else { return nil }
        guard isDead(handle) else { return handle }
        remove(handle)
        core.state.expired += 1
        return nil
    }

    /// Whether the key has expired according to log time, or all fields of a hash have.
    public func isDead(_ handle: KeyHandle) -> Bool {
        let item = item(of: handle)
        return item.isMortal && item.isDead(at: expiryTime)
    }

    /// Whether the key or a field of it can expire.
    public func isMortal(_ handle: KeyHandle) -> Bool { item(of: handle).isMortal }

    /// The next log time at which the key or a field of it expires; nil if there is none.
    public func nextExpiry(of handle: KeyHandle) -> Int64? {
        guard !core.state.isExpirySuspended else { return nil }
        let item = item(of: handle)
        let key = item.hasExpiry && item.expiry > expiryTime ? item.expiry : nil
        guard item.form == .timedHash, let field = item.timedHash.nextTime(after: expiryTime) else {
            return key
        }
        return min(key ?? field, field)
    }

    /// The log time at which the key expires; nil if it has no expiry.
    public func expiry(of handle: KeyHandle) -> Int64? {
        let item = item(of: handle)
        return item.hasExpiry ? item.expiry : nil
    }

    /// The type of the key's value.
    public func kind(of handle: KeyHandle) -> ValueKind { item(of: handle).kind }

    @_lifetime(borrow self)
    public func key(of handle: KeyHandle) -> Span<UInt8> {
        let item = item(of: handle)
        let span = item.key
        return unsafe _overrideLifetime(span, borrowing: self)
    }

    /// The item behind a handle, which must not be stale.
    func item(of handle: KeyHandle) -> Item {
        invariant(handle.version == core.state.version, "a key handle outlived its key")
        return handle.item
    }

    // Removal.

    /// Removes a key. All handles are stale afterwards.
    public mutating func remove(_ handle: KeyHandle) {
        core.remove(item(of: handle), at: handle.site)
    }

    /// Removes all keys of a database in constant time; `reclaim` frees their memory.
    public mutating func removeAll(in database: Int) {
        checkDatabase(database)
        core.removeAll(in: database)
    }

    /// Removes all keys of all databases in constant time.
    public mutating func removeAll() {
        for database in 0..<Self.databaseCount { removeAll(in: database) }
    }

    /// Exchanges the keys of two databases in constant time. All handles are stale afterwards.
    public mutating func swapDatabases(_ one: Int, _ other: Int) {
        checkDatabase(one)
        checkDatabase(other)
        if one != other { core.swapDatabases(one, other) }
    }

    /// Sets what a command's effect depends on besides its keys, for one that was served earlier. The caller must set
    /// the true values again right after the command.
    public mutating func pretend(time: Int64, ahead: Int64, limits: EncodingLimits) {
        self.time = time
        self.ahead = ahead
        self.limits = limits
    }

    /// Returns to the initial state: no keys, and log time 0. Used before replaying a log from its
    /// first entry and before loading an image.
    public mutating func reset() {
        removeAll()
        time = 0
        ahead = 0
    }

    /// Frees memory of removed data, at most `budget` heap blocks (a key, or a node of a
    /// collection), and sorts as many names that a split has left. Returns whether any work is left.
    /// This does not affect the replicated state, so call it whenever there is time.
    @discardableResult
    public mutating func reclaim(budget: Int) -> Bool {
        var names = budget
        for database in 0..<Self.databaseCount {
            core.state.databases[database].adoptNames(budget: &names, order: order)
        }
        return core.reclaim(budget: budget) || hasPendingCleanup
    }

    /// Frees about so many bytes of removed data, if there are that many. Call it before allocating as
    /// much: garbage then cannot pile up within a turn, and the work is in proportion to the
    /// allocation's.
    public mutating func reclaim(bytes: Int) {
        let target = garbageBytes - bytes
        var steps = bytes / 4096
        while steps > 0, garbageBytes > target, core.reclaim(budget: 64) { steps -= 1 }
    }

    /// Whether `reclaim` has something to do.
    public var hasPendingCleanup: Bool {
        for database in 0..<Self.databaseCount
        where !core.state.databases[database].inheritedNames.isEmpty { return true }
        return hasGarbage
    }

    /// Whether `reclaim` has something to free.
    public var hasGarbage: Bool { !core.state.dropQueue.isEmpty }

    /// Heap bytes of keys, values, tables, indexes and parts, as the allocator rounds them, including
    /// what `reclaim` has not freed yet. O(1).
    public var memoryBytes: Int { core.heapBytes }

    /// The part of `memoryBytes` that `reclaim` can free.
    public var garbageBytes: Int { core.state.dropQueue.bytes }

    /// Bytes of a key and its value, whether that is on the heap or in the cold tier. O(1).
    public func bytes(of handle: KeyHandle) -> Int {
        let item = item(of: handle)
        return item.heapBytes + (item.isResident ? 0 : item.coldBytes)
    }

    /// Bytes of the named key and its value, or 0 if the key is missing. This does not count as an access.
    public func bytes(ofKey key: Span<UInt8>, in database: Int) -> Int {
        let site = computeSite(of: key, in: database)
        return core.state.databases[database].find(key, slot: site.slot, hash: site.hash).map {
            bytes(of: KeyHandle(item: $0, site: site, version: core.state.version))
        } ?? 0
    }

    /// Whether no database has any key, including dead ones.
    public var isEmpty: Bool {
        for database in 0..<Self.databaseCount where keyCount(database) > 0 { return false }
        return true
    }

    /// Counts a read that found its key.
    public mutating func countHit() { hits &+= 1 }

    /// Counts a read that did not.
    public mutating func countMiss() { misses &+= 1 }

    /// Whether two handles refer to the same key.
    public func isSame(_ one: KeyHandle, _ other: KeyHandle) -> Bool {
        item(of: one) == item(of: other)
    }

    /// Checks all structures; for tests and the simulator.
    public func checkInvariants() {
        for database in 0..<Self.databaseCount { core.state.databases[database].checkInvariants() }
    }
}

/// The location of a key. Valid until the next change that adds, moves or removes a key; using it
/// later stops the process.
public struct KeyHandle {
    let item: Item
    let site: Keyspace.Site
    let version: UInt64
}
