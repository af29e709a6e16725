internal import RESP
public import Store

// Lookups of collections for commands. Each writes the WRONGTYPE error itself and then returns nil,
// as `find(_:_:)` does; `missing` writes the reply for a missing key.
extension CommandContext {
    /// For commands that add elements: the list, created if it is missing.
    public mutating func listOrNew(_ key: Span<UInt8>) -> ListValue? {
        switch find(key, .list) {
        case .found(let handle): keyspace.list(handle)
        case .refused: nil
        case .missing: create(ListValue(), at: key)
        }
    }

    /// For commands that add fields: the hash, created if it is missing.
    public mutating func hashOrNew(_ key: Span<UInt8>) -> HashValue? {
        switch find(key, .hash) {
        case .found(let handle): keyspace.hash(handle)
        case .refused: nil
        case .missing: create(HashValue(order: keyspace.order), at: key)
        }
    }

    /// For commands that add members: the set, created if it is missing.
    public mutating func setOrNew(_ key: Span<UInt8>) -> SetValue? {
        switch find(key, .set) {
        case .found(let handle): keyspace.set(handle)
        case .refused: nil
        case .missing: create(SetValue(order: keyspace.order), at: key)
        }
    }

    /// For commands that add members: the sorted set, created if it is missing.
    public mutating func sortedSetOrNew(_ key: Span<UInt8>) -> SortedSetValue? {
        switch find(key, .sortedSet) {
        case .found(let handle): keyspace.sortedSet(handle)
        case .refused: nil
        case .missing: create(SortedSetValue(order: keyspace.order), at: key)
        }
    }

    /// For commands that add entries: the stream, created if it is missing.
    public mutating func streamOrNew(_ key: Span<UInt8>) -> StreamValue? {
        switch find(key, .stream) {
        case .found(let handle): return keyspace.stream(handle)
        case .refused: return nil
        case .missing:
            let stream = StreamValue()
            stream.changeIdempotence { $0.window = keyspace.limits.idempotenceWindow }
            return create(stream, at: key)
        }
    }

    @discardableResult
    public mutating func create<T: CollectionHandle>(_ value: T, at key: Span<UInt8>) -> T {
        noteIfNew(key)
        keyspace.set(key, in: database, to: value)
        return value
    }

    /// Ends a STORE command: sets the key to the result, or removes it if that is empty, and replies with its `count`.
    public mutating func store(
        _ result: some CollectionHandle, count: Int, at key: Span<UInt8>,
        _ kind: KeyspaceEvents.Kind, _ event: StaticString
    ) {
        if count == 0 {
            removeTarget(key)
        } else {
            guard mayStore(result.logicalBytes, at: key) else { return }
            create(result, at: key)
            note(kind, event, key)
        }
        reply.integer(Int64(count))
    }

    /// The handle of a string key; `missing` writes the reply if there is none.
    public mutating func string(
        _ key: Span<UInt8>, orElse missing: (inout CommandContext) -> Void
    ) -> KeyHandle? {
        found(key, .string, missing)
    }

    /// The list of a key; `missing` writes the reply if there is none.
    public mutating func list(
        _ key: Span<UInt8>, orElse missing: (inout CommandContext) -> Void
    ) -> (handle: KeyHandle, value: ListValue)? {
        guard let handle = found(key, .list, missing) else { return nil }
        return (handle, keyspace.list(handle))
    }

    /// The hash of a key; `missing` writes the reply if there is none.
    public mutating func hash(
        _ key: Span<UInt8>, orElse missing: (inout CommandContext) -> Void
    ) -> (handle: KeyHandle, value: HashValue)? {
        guard let handle = found(key, .hash, missing) else { return nil }
        return (handle, keyspace.hash(handle))
    }

    /// The set of a key; `missing` writes the reply if there is none.
    public mutating func set(
        _ key: Span<UInt8>, orElse missing: (inout CommandContext) -> Void
    ) -> (handle: KeyHandle, value: SetValue)? {
        guard let handle = found(key, .set, missing) else { return nil }
        return (handle, keyspace.set(handle))
    }

    /// The sorted set of a key; `missing` writes the reply if there is none.
    public mutating func sortedSet(
        _ key: Span<UInt8>, orElse missing: (inout CommandContext) -> Void
    ) -> (handle: KeyHandle, value: SortedSetValue)? {
        guard let handle = found(key, .sortedSet, missing) else { return nil }
        return (handle, keyspace.sortedSet(handle))
    }

    /// The stream of a key; `missing` writes the reply if there is none.
    public mutating func stream(
        _ key: Span<UInt8>, orElse missing: (inout CommandContext) -> Void
    ) -> StreamValue? {
        found(key, .stream, missing).map { keyspace.stream($0) }
    }

    private mutating func found(
        _ key: Span<UInt8>, _ kind: ValueKind, _ missing: (inout CommandContext) -> Void
    ) -> KeyHandle? {
        switch find(key, kind) {
        case .found(let handle): return handle
        case .refused: return nil
        case .missing:
            missing(&self)
            return nil
        }
    }
}

/// Replies for missing keys.
public enum Missing {
    public static func zero(_ context: inout CommandContext) { context.reply.integer(0) }
    public static func null(_ context: inout CommandContext) { context.reply.null() }
    public static func nullArray(_ context: inout CommandContext) { context.reply.nullArray() }
    public static func emptyArray(_ context: inout CommandContext) { context.reply.emptyArray() }
    public static func emptySet(_ context: inout CommandContext) { context.reply.set(0) }
    public static func emptyMap(_ context: inout CommandContext) { context.reply.map(0) }
    public static func emptyScan(_ context: inout CommandContext) {
        context.reply.array(2)
        context.reply.bulk("0")
        context.reply.emptyArray()
    }
}
