internal import Bytes
public import Slots

/// The names of the keys in database 0 that have changed, for state that is derived from them.
///
/// The keyspace itself writes it, so no command can forget to. It leaves out speculative executions, and may name a key
/// twice, or one that has the same value as before.
public final class ChangedKeyLog {
    /// Beyond this, the log only says that it is incomplete.
    private static let bytesMax = 64 << 20

    /// Sorted, and none begins with another.
    private var prefixes: [[UInt8]] = []
    private var kinds: [ValueKind] = []
    /// `(position | keeps value | length | key) ...`
    private var bytes = ByteBuffer()
    /// The last record, without the key's bytes.
    private var last: (count: Int, position: UInt64, keepsValue: Bool)?
    private var isComplete = true

    public init() {}

    /// Whether `drain` has nothing to report.
    public var isEmpty: Bool { bytes.isEmpty && isComplete }

    /// From now on, logs the keys with one of these prefixes that have or had one of these types.
    public func observe(prefixes: [[UInt8]], kinds: [ValueKind]) {
        self.prefixes = []
        for prefix in prefixes.sorted(by: { $0.lexicographicallyPrecedes($1) })
        where self.prefixes.last.map(prefix.starts(with:)) != true {
            self.prefixes.append(prefix)
        }
        self.kinds = []
        for kind in kinds where !self.kinds.contains(kind) { self.kinds.append(kind) }
    }

    /// Passes each key to `body`, with its position and whether only its expiry has changed, and empties the log. Returns false
    /// instead if any key may have changed.
    public func drain(_ body: (Span<UInt8>, UInt64, _ keepsValue: Bool) -> Void) -> Bool {
        var reader = ByteReader(bytes.readable)
        while let position = try? reader.read(UInt64.self), let flag = try? reader.read(UInt8.self),
            let key = try? reader.readLengthPrefixed()
        {
            body(key, position, flag != 0)
        }
        bytes.removeAll(keepingCapacityUpTo: 64 << 10)
        last = nil
        return exchange(&isComplete, with: true)
    }

    func noteAll() {
        isComplete = false
        bytes.removeAll(keepingCapacityUpTo: 0)
    }

    fileprivate func note(_ item: Item, at site: Keyspace.Site, keepsValue: Bool) {
        guard isComplete, kinds.contains(item.kind) else { return }
        let key = item.key
        // One command often changes its key several times.
        if let last, last == (key.count, site.position, keepsValue),
            bytes.readable.extracting(last: key.count).hasSameBytes(as: key)
        {
            return
        }
        let next = prefixes.partitionPoint { ContentOrder.compare($0.span, key) == .after }
        guard next > 0 else { return }
        let prefix = prefixes[next - 1]
        guard key.begins(with: prefix.span) else { return }
        guard bytes.count < Self.bytesMax else { return noteAll() }
        bytes.append(littleEndian: site.position)
        bytes.append(UInt8(keepsValue ? 1 : 0))
        bytes.append(lengthPrefixed: key)
        last = (key.count, site.position, keepsValue)
    }
}

extension KeyspaceCore {
    /// Call this while the item has the value that it is about to lose, and when it has got a new one.
    @inline(__always)
    func noteChange(of item: Item, at site: Keyspace.Site, keepsValue: Bool = false) {
        if state.changedKeys != nil { log(item, at: site, keepsValue: keepsValue) }
    }

    @inline(never)
    private func log(_ item: Item, at site: Keyspace.Site, keepsValue: Bool) {
        if site.database == 0, !state.speculation.isActive {
            state.changedKeys?.note(item, at: site, keepsValue: keepsValue)
        }
    }

    func noteChangeOfAll(in database: Int) {
        if database == 0, !state.speculation.isActive { state.changedKeys?.noteAll() }
    }
}

extension Keyspace.Site {
    fileprivate var position: UInt64 {
        ScanCursor(slot: slot, position: ScanCursor.position(of: hash)).raw
    }
}

extension SlotRange {
    /// The positions of its keys: see `Keyspace.position(of:)`.
    public var positions: Range<UInt64> {
        let perSlot = ScanCursor(slot: 1).raw
        return UInt64(first.raw) * perSlot..<(UInt64(last.raw) + 1) * perSlot
    }
}

// What derived state needs. None of it counts as a use of a key.
extension Keyspace {
    /// Where changes are logged; nil unless something is derived from the keys. It does not follow a split or merge.
    public var changedKeys: ChangedKeyLog? {
        get { core.state.changedKeys }
        nonmutating set { core.state.changedKeys = newValue }
    }

    /// The memory of what is derived from the keys. Part of `memoryBytes`.
    public var derivedBytes: Int {
        get { core.state.derivedBytes }
        nonmutating set { core.state.derivedBytes = newValue }
    }

    /// The `ScanCursor.raw` at which a scan meets the key. It is equal on all replicas, and may be another key's too.
    public func position(of handle: KeyHandle) -> UInt64 { handle.site.position }

    /// A key's position, and its handle if it exists, dead or alive.
    public func inspect(_ key: Span<UInt8>, in database: Int) -> (UInt64, KeyHandle?) {
        let site = site(of: key, in: database)
        let item = core.state.databases[database].find(key, slot: site.slot, hash: site.hash)
        return (
            site.position, item.map { KeyHandle(item: $0, site: site, version: core.state.version) }
        )
    }

    /// When the key or the first of its live fields expires, even if expiry is suspended; `Int64.max` for never.
    public func firstExpiry(of handle: KeyHandle) -> Int64 {
        let item = item(of: handle)
        return min(item.hasExpiry ? item.expiry : .max, firstFieldExpiry(of: handle) ?? .max)
    }

    /// The log time at which the next field of a hash expires; nil if none does.
    public func firstFieldExpiry(of handle: KeyHandle) -> Int64? {
        let item = item(of: handle)
        return item.form == .timedHash ? item.timedHash.nextTime(after: expiryTime) : nil
    }

    /// Whether the value can be read without blocking. If not, this starts to load it.
    public func loadsWithoutBlocking(_ handle: KeyHandle) -> Bool {
        item(of: handle).isResident || requestValue(of: handle) == 0
    }

    /// The bytes that must be decoded before the value can be read: 0 unless it is cold.
    public func decodingBytes(of handle: KeyHandle) -> Int {
        let item = item(of: handle)
        return item.isResident ? 0 : item.coldBytes
    }
}
