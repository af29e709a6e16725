public import Bytes
public import Slots
public import Store

/// The definitions of the indexes, as part of each group's replicated state.
///
/// The group with slot 0 has the *primary* catalog, which decides what exists. A change is a compare-and-set on an id.
/// The other groups have copies without names, which the client's node updates after a change (`adopt`).
///
/// 1. Versions grow, and an id is the version that created the definition. So an id never stands for two definitions.
/// 2. A copy may lag. No query is wrong for that: it names an id, and brings a group that lacks it up to date.
/// 3. Every query visits slot 0, and so learns whether its view of the primary catalog is current.
///
/// The catalog is in the data groups and not in the system group, so flushes, backups, the archive, splits and replay need no
/// special code for it. The copies may lag, so a change needs no two-phase commit.
public struct IndexCatalog: StatePart {
    public struct Entry {
        public let id: UInt64
        public let name: [UInt8]
        public let definition: IndexDefinition
    }

    public private(set) var version: UInt64 = 0
    /// Ascending by id.
    public private(set) var entries: [Entry] = []
    /// The ids of `entries`. Comparing the array with an earlier copy takes constant time if nothing has changed.
    private(set) var ids: [UInt64] = []
    /// The name of each alias's index.
    private var aliases: [[UInt8]: [UInt8]] = [:]
    public private(set) var byteCount = 0

    public init() {}

    /// The index with this name or alias.
    public func entry(named name: [UInt8]) -> Entry? {
        let own = aliases[name] ?? name
        return entries.first { $0.name == own }
    }

    public func entry(id: UInt64) -> Entry? {
        let at = entries.partitionPoint { $0.id >= id }
        return at < entries.count && entries[at].id == id ? entries[at] : nil
    }

    public func isAlias(_ name: [UInt8]) -> Bool { aliases[name] != nil }

    /// The aliases of an index, in order.
    public func aliases(of name: [UInt8]) -> [[UInt8]] {
        aliases.filter { $0.value == name }.keys.sorted { $0.lexicographicallyPrecedes($1) }
    }

    // MARK: Changes of the primary catalog
    //
    // `time` is log time. Versions follow it, so that they are not reused after a recovery that has lost entries.

    /// Creates an index, or replaces its definition.
    public mutating func put(_ definition: IndexDefinition, named name: [UInt8], time: Int64)
        throws(SearchError)
    {
        guard !isAlias(name) else { throw SearchError("Index already exists") }
        var next = self
        next.advance(to: time)
        next.entries.removeAll { $0.name == name }
        next.entries.append(Entry(id: next.version, name: name, definition: definition))
        try replace(with: next, naming: name)
    }

    /// Removes an index and its aliases.
    public mutating func drop(_ name: [UInt8], time: Int64) {
        advance(to: time)
        entries.removeAll { $0.name == name }
        aliases = aliases.filter { $0.value != name }
        measure()
    }

    /// Points an alias at an index, or removes it.
    public mutating func setAlias(_ alias: [UInt8], to name: [UInt8]?, time: Int64)
        throws(SearchError)
    {
        if entries.contains(where: { $0.name == alias }) {
            throw SearchError("Alias conflicts with an existing index name")
        }
        var next = self
        next.aliases[alias] = name
        next.advance(to: time)
        try replace(with: next, naming: alias)
    }

    private mutating func advance(to time: Int64) {
        version = max(max(version, entries.last?.id ?? 0) + 1, UInt64(max(0, time)))
    }

    private mutating func replace(with next: consuming Self, naming name: [UInt8])
        throws(SearchError)
    {
        next.measure()
        guard name.count <= SearchLimits.nameBytesMax else {
            throw SearchError("The name exceeds \(SearchLimits.nameBytesMax) bytes")
        }
        guard next.entries.count <= SearchLimits.indexesMax,
            next.aliases.count <= SearchLimits.aliasesMax,
            next.byteCount <= SearchLimits.catalogBytesMax
        else { throw SearchError("There are too many indexes or aliases, drop some") }
        self = next
    }

    /// Call it after each change.
    private mutating func measure() {
        ids = entries.map(\.id)
        byteCount =
            entries.reduce(0) { $0 + $1.name.count + $1.definition.byteCount }
            + aliases.reduce(0) { $0 + $1.key.count + $1.value.count }
    }

    // MARK: Changes of any catalog

    public func makeDerivedState() -> (any DerivedState)? { entries.isEmpty ? nil : Indexer() }

    /// An argument for a copy's `adopt`: the version, all ids, and one definition. By default that is the newest.
    public func update(carrying id: UInt64? = nil) -> [UInt8] {
        var bytes = ByteBuffer()
        bytes.append(varint: version)
        bytes.append(integer: entries.count)
        for entry in entries { bytes.append(varint: entry.id) }
        if let entry = id.map(entry(id:)) ?? entries.last {
            bytes.append(varint: entry.id)
            bytes.append(entry.definition.encoded)
        }
        return bytes.copyBytes()
    }

    /// Applies an `update` to a copy, unless the copy is newer. Returns an id whose definition is still missing.
    public mutating func adopt(_ update: Span<UInt8>) throws(DecodeError) -> UInt64? {
        var reader = ByteReader(update)
        let given = try reader.readVarint()
        var ids: [UInt64] = []
        for _ in 0..<(try reader.readCount()) { ids.append(try reader.readVarint()) }
        var carried: Entry?
        if reader.remaining > 0 {
            let id = try reader.readVarint()
            guard let definition = IndexDefinition.decoding(try reader.readBytes(reader.remaining))
            else { throw .invalid("index definition") }
            carried = Entry(id: id, name: [], definition: definition)
        }
        guard zip(ids, ids.dropFirst()).allSatisfy(<), given < 1 << 62 else {
            throw .invalid("index ids")
        }
        guard given >= version else { return nil }
        version = given
        entries = ids.compactMap { entry(id: $0) ?? (carried?.id == $0 ? carried : nil) }
        aliases = [:]
        measure()
        return ids.first { entry(id: $0) == nil }
    }

    // MARK: State part
    //
    //     version | count | (id | name | definition) ... | count | (alias | name) ...

    public var isUnused: Bool { version == 0 && entries.isEmpty }

    public func encode(into image: inout ByteBuffer) {
        image.append(varint: version)
        image.append(integer: entries.count)
        for entry in entries {
            image.append(varint: entry.id)
            image.append(string: entry.name)
            image.append(string: entry.definition.encoded)
        }
        image.append(integer: aliases.count)
        for (alias, name) in aliases.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }) {
            image.append(string: alias)
            image.append(string: name)
        }
    }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        version = try reader.readVarint()
        for _ in 0..<(try reader.readCount()) {
            let id = try reader.readVarint()
            let name = try reader.readString()
            guard id > entries.last?.id ?? 0,
                let definition = IndexDefinition.decoding(try reader.readLengthPrefixed())
            else { throw .invalid("index definition") }
            entries.append(Entry(id: id, name: name, definition: definition))
        }
        for _ in 0..<(try reader.readCount()) {
            let alias = try reader.readString()
            aliases[alias] = try reader.readString()
        }
        measure()
    }

    public func split(at slot: HashSlot) -> Self { self }

    /// The lowest group's catalog, which is the primary one if that is among the sources.
    public static func merging(_ sources: [Source], into slots: SlotRange) -> Self {
        sources.first?.part ?? Self()
    }

    public mutating func handle(_ event: PartEvent) {
        switch event {
        // After a recovery, a copy may be newer than what is left of the primary catalog, and must accept that all the same.
        case .restored: version = 0
        // As in Redis, the indexes go with the keys of database 0.
        case .flushed(let firstSlot, let time) where !entries.isEmpty:
            if firstSlot?.raw == 0 { advance(to: time) }
            entries = []
            aliases = [:]
            measure()
        default: break
        }
    }
}
