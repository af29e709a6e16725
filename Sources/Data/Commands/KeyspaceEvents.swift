internal import Bytes
internal import Store

/// What commands did to keys, for keyspace notifications.
///
/// Applying a command has the same effects on every replica, so each node notes the events for its
/// own subscribers. A replica has such a list only while its node has subscribers for it.
public final class KeyspaceEvents {
    /// The classes of events, by their letters in `notify-keyspace-events`.
    public enum Kind: UInt8, Sendable {
        case generic = 0x67  // g
        case string = 0x24  // $
        case list = 0x6C  // l
        case set = 0x73  // s
        case hash = 0x68  // h
        case sortedSet = 0x7A  // z
        case stream = 0x74  // t
        case expired = 0x78  // x
        case evicted = 0x65  // e
        case new = 0x6E  // n
        case keyMiss = 0x6D  // m
    }

    public struct Event: Sendable {
        public let kind: Kind
        public let name: StaticString
        public let database: Int
        /// The log entry that caused it; nil for a read, of which the other replicas know nothing.
        public let entry: UInt64?
        fileprivate let key: Range<Int>
    }

    public private(set) var list: [Event] = []
    private var keys: [UInt8] = []
    /// The log entry that is being applied.
    public var entry: UInt64 = 0
    /// Whether reads of missing keys are noted, and whether the logged command in progress is a read.
    public var notesMisses = false
    var isReading = false

    public init() {}

    public func key(of event: Event) -> [UInt8] { Array(keys[event.key]) }

    public func removeAll() {
        list.removeAll(keepingCapacity: true)
        keys.removeAll(keepingCapacity: keys.count < 1 << 16)
    }

    /// Removes the events from position `start` on whose keys are not wanted.
    public func remove(from start: Int, where isUnwanted: ([UInt8]) -> Bool) {
        list.replaceSubrange(start..., with: list[start...].filter { !isUnwanted(key(of: $0)) })
    }

    /// - Parameter name: as in redis-server 7.0.
    public func add(_ kind: Kind, _ name: StaticString, _ key: Span<UInt8>, in database: Int) {
        add(kind, name, key, in: database, entry: entry)
    }

    @inline(never)
    func addMiss(_ key: Span<UInt8>, in database: Int, isLogged: Bool) {
        add(.keyMiss, "keymiss", key, in: database, entry: isLogged ? entry : nil)
    }

    private func add(
        _ kind: Kind, _ name: StaticString, _ key: Span<UInt8>, in database: Int, entry: UInt64?
    ) {
        let start = keys.count
        keys += key.copied
        list.append(
            Event(kind: kind, name: name, database: database, entry: entry, key: start..<keys.count)
        )
    }
}

// Handlers note each event where Redis does. WATCH relies on that: a command that changes a key's value or expiry
// must call `note` or `noteChange`. While nobody listens that costs four comparisons.
extension CommandContext {
    @inline(__always)
    mutating func note(_ kind: KeyspaceEvents.Kind, _ name: StaticString, _ key: Span<UInt8>) {
        announce(kind, name, key, in: database)
        noteChange(of: key, in: database)
    }

    /// Passes an event to the subscribers of keyspace notifications, and to watchers.
    @inline(__always)
    mutating func announce(
        _ kind: KeyspaceEvents.Kind, _ name: StaticString, _ key: Span<UInt8>, in database: Int
    ) {
        if let events { events.add(kind, name, key, in: database) }
        if retained.isOn, kind != .new { retain(name, key, in: database) }
    }

    /// Records a change for watchers, with the key's new value if that is a short string.
    @inline(never)
    public mutating func retain(_ name: StaticString, _ key: Span<UInt8>, in database: Int) {
        guard !keyspace.isSpeculating, retained.covers(key, in: database) else { return }
        var value: [UInt8]?
        if let handle = keyspace.locate(key, in: database), !keyspace.isDead(handle),
            keyspace.kind(of: handle) == .string,
            keyspace.string(handle).count <= RetainedChanges.valueBytesMax
        {
            value = keyspace.withBytes(of: handle) { $0.copied }
        }
        retained.add(name, key, in: database, value: value, now: keyspace.logTime)
    }

    @inline(__always)
    func noteChange(of key: Span<UInt8>, in database: Int) {
        if let changes {
            changes.noteChange(of: key, in: database, isSpeculative: keyspace.isSpeculating)
        }
        if journal != nil { journalChange(of: key, in: database) }
    }

    @inline(never)
    func journalChange(of key: Span<UInt8>, in database: Int) {
        if !keyspace.isSpeculating { journal?.add(key, in: database, by: writer, entry: entry) }
    }

    /// For changes that may concern any key of a database, or of all databases for nil.
    mutating func noteChangeOfAll(_ name: StaticString, in database: Int?) {
        guard !keyspace.isSpeculating else { return }
        journal?.truncate(upTo: entry)
        if retained.isOn { retained.addChangeOfAll(name, in: database, now: keyspace.logTime) }
    }

    /// Call this before a logged command looks a key up, which removes it if it is dead.
    @inline(never)
    mutating func noteLookup(_ key: Span<UInt8>) {
        let handle = keyspace.locate(key, in: database)
        if let handle, !keyspace.isDead(handle) { return }
        if handle != nil {
            noteIfDead(key)
            if !keyspace.isSpeculating { journal?.add(key, in: database, by: 0, entry: entry) }
        }
        if let events, events.notesMisses, events.isReading {
            events.addMiss(key, in: database, isLogged: true)
        }
    }

    /// Removes a key that the leader has chosen for eviction, unless it has no expiry although it must have one.
    public mutating func evict(_ key: Span<UInt8>, in database: Int, mustBeVolatile: Bool) {
        guard let handle = keyspace.locate(key, in: database),
            !mustBeVolatile || keyspace.expiry(of: handle) != nil
        else { return }
        keyspace.evict(handle)
        announce(.evicted, "evicted", key, in: database)
        history?.note(key)
        noteChange(of: key, in: database)
    }

    /// Call this before a key is set that may be missing.
    @inline(__always)
    mutating func noteIfNew(_ key: Span<UInt8>) {
        if events != nil || retained.isOn { noteMissing(key) }
    }

    @inline(never)
    private mutating func noteMissing(_ key: Span<UInt8>) {
        noteIfDead(key)
        guard let handle = keyspace.locate(key, in: database), !keyspace.isDead(handle) else {
            events?.add(.new, "new", key, in: database)
            return
        }
    }

    /// Call this before a dead key is removed.
    @inline(never)
    mutating func noteIfDead(_ key: Span<UInt8>) {
        guard let handle = keyspace.locate(key, in: database), keyspace.isDead(handle) else {
            return
        }
        guard let expiry = keyspace.expiry(of: handle), expiry <= keyspace.logTime else {
            announce(.hash, "hexpired", key, in: database)
            announce(.generic, "del", key, in: database)
            return
        }
        announce(.expired, "expired", key, in: database)
    }

    mutating func remove(_ handle: KeyHandle, _ key: Span<UInt8>) {
        keyspace.remove(handle)
        note(.generic, "del", key)
    }

    /// For commands that remove elements.
    mutating func removeIfEmpty(_ handle: KeyHandle, _ key: Span<UInt8>) {
        if keyspace.removeIfEmpty(handle) { note(.generic, "del", key) }
    }

    /// Removes the target of a command whose result is empty.
    mutating func removeTarget(_ key: Span<UInt8>) {
        if let handle = find(key) { remove(handle, key) }
    }
}
