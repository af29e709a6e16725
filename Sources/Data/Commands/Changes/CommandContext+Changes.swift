internal import Bytes
public import Store

// The one place where commands report changes to the types in this folder; docs/developing/architecture.md compares their guarantees.
//
// Handlers note each event where Redis does. WATCH relies on that: a command that changes a key's value or expiry
// must call `note` or `noteChange`. While nobody listens that costs four comparisons.
extension CommandContext {
    @inline(__always)
    public mutating func note(_ kind: KeyspaceEvents.Kind, _ name: StaticString, _ key: Span<UInt8>)
    {
        announce(kind, name, key, in: database)
        noteChange(of: key, in: database)
    }

    /// Passes an event to the subscribers of keyspace notifications, and to watchers.
    @inline(__always)
    public mutating func announce(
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
    public func noteChange(of key: Span<UInt8>, in database: Int) {
        if let watched {
            watched.noteChange(of: key, in: database, isSpeculative: keyspace.isSpeculating)
        }
        if journal != nil { journalChange(of: key, in: database) }
    }

    @inline(never)
    func journalChange(of key: Span<UInt8>, in database: Int) {
        if !keyspace.isSpeculating { journal?.add(key, in: database, by: writer, entry: entry) }
    }

    /// For changes that may concern any key of a database, or of all databases for nil.
    public mutating func noteChangeOfAll(_ name: StaticString, in database: Int?) {
        guard !keyspace.isSpeculating else { return }
        journal?.addAll(in: database, isFlush: name.description == "flush", entry: entry)
        if retained.isOn { retained.addChangeOfAll(name, in: database, now: keyspace.logTime) }
    }

    /// The clocks were set. Keys keep their times to live, so every copy that holds absolute expiry times is outdated.
    public func noteChangeOfDate() { journal?.addAll(in: nil, isFlush: false, entry: entry) }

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
    public mutating func noteIfNew(_ key: Span<UInt8>) {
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

    public mutating func remove(_ handle: KeyHandle, _ key: Span<UInt8>) {
        keyspace.remove(handle)
        note(.generic, "del", key)
    }

    /// For commands that remove elements.
    public mutating func removeIfEmpty(_ handle: KeyHandle, _ key: Span<UInt8>) {
        if keyspace.removeIfEmpty(handle) { note(.generic, "del", key) }
    }

    /// Removes the target of a command whose result is empty.
    public mutating func removeTarget(_ key: Span<UInt8>) {
        if let handle = find(key) { remove(handle, key) }
    }
}
