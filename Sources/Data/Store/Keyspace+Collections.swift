internal import Bytes

extension Keyspace {
    /// The list of a key whose kind is `.list`.
    public func list(_ handle: KeyHandle) -> ListValue { ListValue(place(handle, .list)) }

    /// The hash of a key whose kind is `.hash`.
    public func hash(_ handle: KeyHandle) -> HashValue {
        HashValue(place(handle, .hash), order: order, now: expiryTime)
    }

    /// The hash as of an earlier log time: it includes fields that have expired since, unless they were already
    /// removed.
    public func hash(_ handle: KeyHandle, at time: Int64) -> HashValue {
        HashValue(place(handle, .hash), order: order, now: time)
    }

    /// The lowest cursor from which a scan of a large hash, set or sorted set is past a member.
    public func scanCursor(after member: Span<UInt8>) -> UInt64 { order.hash(member) >> 16 + 1 }

    /// The set of a key whose kind is `.set`.
    public func set(_ handle: KeyHandle) -> SetValue {
        SetValue(place(handle, .set), order: order)
    }

    /// The sorted set of a key whose kind is `.sortedSet`.
    public func sortedSet(_ handle: KeyHandle) -> SortedSetValue {
        SortedSetValue(place(handle, .sortedSet), order: order)
    }

    /// The stream of a key whose kind is `.stream`.
    public func stream(_ handle: KeyHandle) -> StreamValue { StreamValue(place(handle, .stream)) }

    /// The value of a key whose kind is that of a `CompositeValue`.
    public func composite(_ handle: KeyHandle) -> any CompositeHandle {
        let place = place(handle, kind(of: handle))
        return place.item.compositeType.handle.init(place)
    }

    /// For the handle of a value that has this kind. Unlike `composite`, it does not allocate.
    public func place(_ handle: KeyHandle, _ kind: ValueKind) -> CollectionPlace {
        let loaded = value(of: handle)
        invariant(loaded.kind == kind, "another type of value than expected")
        return CollectionPlace(
            CollectionPlace.Home(core: core, item: handle.item, site: handle.site))
    }

    /// Sets `key` to a collection, replacing any value and removing the expiry. All other handles are
    /// stale afterwards.
    @inlinable
    @discardableResult
    public mutating func set(_ key: Span<UInt8>, in database: Int, to value: some CollectionHandle)
        -> KeyHandle
    {
        store(value.place, at: key, in: database)
    }

    @usableFromInline
    mutating func store(
        _ place: CollectionPlace, at key: Span<UInt8>, in database: Int
    ) -> KeyHandle {
        // No snapshot that has the value could be loaded.
        invariant(
            place.item.form != .composite
                || extensions.valueType(of: place.item.compositeType.kind) != nil,
            "\(place.item.compositeType.name) is not registered")
        let site = site(of: key, in: database)
        let item = core.put(key, at: site, headroom: 0, expiry: .remove, now: logTime) {
            place.move(to: $0, core, site)
        }
        return KeyHandle(item: item, site: site, version: core.state.version)
    }

    /// Removes a key if its collection is empty, or has only expired fields. Returns whether it did.
    @discardableResult
    public mutating func removeIfEmpty(_ handle: KeyHandle) -> Bool {
        let item = item(of: handle)
        invariant(item.kind != .string, "a string is not a collection")
        guard item.elementCount == 0 || item.isDead(at: expiryTime) else { return false }
        remove(handle)
        return true
    }

    /// Renames a key within its database, with its value and expiry, replacing any key of the new
    /// name. All handles are stale afterwards.
    ///
    /// Both keys must belong to this keyspace; the names must differ.
    public mutating func rename(_ handle: KeyHandle, to name: Span<UInt8>) {
        let old = item(of: handle)
        let site = site(of: name, in: handle.site.database)
        invariant(ContentOrder.compare(old.key, name) != .equal, "renamed a key to itself")
        core.rename(old, handle.site, to: name, site, now: logTime)
    }

    /// Moves a key with its value and expiry to another database, replacing any key there. All
    /// handles are stale afterwards.
    public mutating func move(_ handle: KeyHandle, to database: Int) {
        let old = item(of: handle)
        invariant(database != handle.site.database, "moved a key to its own database")
        // Copied, because the old key is freed before the new one exists.
        let name = ByteBuffer(copying: old.key)
        let site = site(of: name.readable, in: database)
        core.rename(old, handle.site, to: name.readable, site, now: logTime)
    }

    /// The name for OBJECT ENCODING.
    public func encodingName(_ handle: KeyHandle) -> StaticString {
        let item = value(of: handle)
        switch item.form {
        case .integer: return "int"
        case .embedded, .buffer, .shared:
            let isShort = item.stringBytes.count <= Self.embstrBytesMax
            return isShort && !item.isRaw ? "embstr" : "raw"
        default: return item.encodingName
        }
    }
}
