public import Bytes
public import Slots
public import Store

/// A group's recent changes of watched keys, in order: what `SKEIN.CHANGES` reads.
///
/// Unlike `DirtyKeyJournal` this is replicated state. Only logged commands change it, snapshots contain it, a split
/// copies it to the new group, and a merge keeps that of both parents (`InheritedChanges`). So a watcher can resume at any later leader of its slots.
///
/// 1. Each record has a revision. Revisions only grow, also across splits and merges, and a watcher's position is a revision.
/// 2. A change is recorded if an `Interest` covers its key. Watchers renew their interests through the log.
/// 3. The records after a revision are complete for a prefix if none of them was dropped, and a covering interest has
///    existed since that revision. An interest in new keys takes a revision, so that older positions are known to be incomplete.
///
///     record = varint revision | u16 slot | u8 database | event | key | u8 has a value | [value], each with its length first
public struct RetainedChanges: Sendable {
    /// The longest prefix, and the longest value that a record includes, in bytes.
    public static let prefixBytesMax = 1024, valueBytesMax = 1024
    /// A change of a longer key is recorded as a gap.
    static let keyBytesMax = 16 << 10
    /// Each change is compared with all interests. Beyond this number, one interest in all keys stands for the rest.
    static let interestsMax = 64
    /// The event of a record that stands for lost changes.
    public static var gap: StaticString { "gap" }

    private static let chunkBytes = 16 << 10
    private static let anySlot = UInt16.max
    private static let anyDatabase = UInt8.max

    private struct Interest {
        let database: UInt8
        let prefix: [UInt8]
        /// Its keys have been recorded since this revision, and ends at this log time.
        var since: UInt64
        var until: Int64

        func covers(_ name: Span<UInt8>, in database: Int) -> Bool {
            (self.database == anyDatabase || self.database == database)
                && name.extracting(first: prefix.count).hasSameBytes(as: prefix.span)
        }
    }

    /// The unit in which records are dropped.
    private struct Chunk {
        var records: [UInt8] = []
        /// The revision of its last record, and the log time until which that must be kept.
        var last: UInt64 = 0
        var until: Int64 = 0
    }

    public struct Record: ~Escapable {
        public let revision: UInt64
        public let event: Span<UInt8>
        /// Empty if `hasKey` is false: the event concerns any key.
        public let key: Span<UInt8>
        public let value: Span<UInt8>
        public let hasKey, hasValue: Bool

        @_lifetime(copy event, copy key, copy value)
        init(
            _ revision: UInt64, event: Span<UInt8>, key: Span<UInt8>, value: Span<UInt8>,
            hasKey: Bool, hasValue: Bool
        ) {
            self.revision = revision
            self.event = event
            self.key = key
            self.value = value
            self.hasKey = hasKey
            self.hasValue = hasValue
        }
    }

    /// The latest revision; 0 if nobody has ever watched.
    public private(set) var revision: UInt64 = 0
    /// Whether there is any interest.
    public private(set) var isOn = false
    private var interests: [Interest] = []
    private var chunks: [Chunk] = []
    private var ownBytes = 0
    private(set) var inherited = InheritedChanges()
    public var byteCount: Int { ownBytes + inherited.byteCount }
    /// The latest revision whose record was dropped.
    private var dropped: UInt64 = 0
    /// As of the latest renewal.
    private var limits: (milliseconds: Int64, bytes: Int) = (0, 0)

    public init() {}

    // MARK: Interests

    /// Begins or renews an interest, for a quarter longer than `milliseconds`.
    public mutating func retain(
        _ prefix: Span<UInt8>, in database: Int, milliseconds: Int64, bytes: Int, now: Int64
    ) {
        limits = (milliseconds, bytes)
        let until = now + milliseconds + milliseconds / 4
        let covering = interests.indices.filter { interests[$0].covers(prefix, in: database) }
        let isFull = interests.count >= Self.interestsMax
        let own = covering.first {
            interests[$0].database == database && interests[$0].prefix.count == prefix.count
        }
        let oldest = covering.min { interests[$0].since < interests[$1].since }
        // The watcher's position may rest on a wider interest, which can end before the next renewal.
        if let at = own ?? (isFull ? oldest : nil) {
            interests[at].until = max(until, interests[at].until)
            interests[at].since = interests[oldest ?? at].since
        } else {
            if oldest == nil { revision += 1 }
            interests.append(
                Interest(
                    database: isFull ? Self.anyDatabase : UInt8(database),
                    prefix: isFull ? [] : prefix.copied,
                    since: oldest.map { interests[$0].since } ?? revision, until: until))
        }
        isOn = true
    }

    /// The log time until which the records after `position` stay complete for a prefix; nil if they are not complete.
    func completeUntil(_ prefix: Span<UInt8>, in database: Int, after position: UInt64) -> Int64? {
        guard dropped <= position, position <= revision else { return nil }
        var until: Int64?
        for interest in interests
        where interest.since <= position && interest.covers(prefix, in: database) {
            until = max(until ?? .min, interest.until)
        }
        return until
    }

    /// Drops the interests and records whose time is over.
    public mutating func expire(now: Int64) {
        if interests.contains(where: { $0.until < now }) {
            interests.removeAll { $0.until < now }
            isOn = !interests.isEmpty
        }
        while let oldest = chunks.first, !isOn || oldest.until < now { dropOldest() }
        inherited.expire(now: isOn ? now : .max)
    }

    /// The log time after which no watcher counts on anything here.
    var neededUntil: Int64 { interests.reduce(chunks.last?.until ?? .min) { max($0, $1.until) } }

    private mutating func trim() {
        while byteCount > limits.bytes {
            if inherited.byteCount > 0 { inherited.dropOldest() } else { dropOldest() }
        }
    }

    mutating func dropOldest() {
        let oldest = chunks.removeFirst()
        dropped = oldest.last
        ownBytes -= oldest.records.count
    }

    // MARK: Records

    func covers(_ key: Span<UInt8>, in database: Int) -> Bool {
        for at in interests.indices where interests[at].covers(key, in: database) { return true }
        return false
    }

    mutating func add(
        _ event: StaticString, _ key: Span<UInt8>, in database: Int, value: [UInt8]?, now: Int64
    ) {
        let slot = HashSlot.of(key: key).raw
        guard key.count <= Self.keyBytesMax else {
            return append(
                Self.gap, key.extracting(first: Self.prefixBytesMax), slot, UInt8(database), nil,
                now)
        }
        append(event, key, slot, UInt8(database), value, now)
    }

    /// Records an event that concerns all keys of a database, or of all databases for nil.
    mutating func addChangeOfAll(_ event: StaticString, in database: Int?, now: Int64) {
        append(event, Span(), Self.anySlot, database.map(UInt8.init) ?? Self.anyDatabase, nil, now)
    }

    private mutating func append(
        _ event: StaticString, _ key: Span<UInt8>, _ slot: UInt16, _ database: UInt8,
        _ value: [UInt8]?, _ now: Int64
    ) {
        revision += 1
        var record = ByteBuffer()
        record.append(varint: revision)
        record.append(littleEndian: slot)
        record.append(database)
        record.append(varint: UInt64(event.utf8CodeUnitCount))
        record.append(event)
        record.append(lengthPrefixed: key)
        record.append(value == nil ? 0 : 1)
        if let value { record.append(lengthPrefixed: value.span) }
        if chunks.isEmpty || chunks[chunks.count - 1].records.count + record.count > Self.chunkBytes
        {
            chunks.append(Chunk())
        }
        let at = chunks.count - 1
        unsafe chunks[at].records.append(contentsOf: record.unsafeReadable)
        chunks[at].last = revision
        chunks[at].until = now + limits.milliseconds + limits.milliseconds / 4
        ownBytes += record.count
        trim()
    }

    /// Calls `body` with the matching records after `position`, until it returns false or about 256 KB are examined.
    ///
    /// - Returns: the position up to which all matching records were passed on.
    func read(
        _ prefix: Span<UInt8>, in database: Int, slots: ClosedRange<UInt16>, after position: UInt64,
        _ body: (borrowing Record) -> Bool
    ) -> UInt64 {
        var first = chunks.count
        while first > 0, chunks[first - 1].last > position { first -= 1 }
        let end = min(chunks.count, first + 16)
        for at in first..<end {
            do throws(DecodeError) {
                if let stop = try Self.visit(
                    chunks[at].records, prefix, database, slots, position, body)
                {
                    return stop
                }
            } catch { invariantFailed("a retained change cannot be read") }
        }
        return end < chunks.count ? chunks[end - 1].last : revision
    }

    /// About the size of the group's own records after `position`.
    func byteCount(after position: UInt64) -> Int {
        chunks.reduce(0) { $0 + ($1.last > position ? $1.records.count : 0) }
    }

    /// Returns the revision at which `body` has stopped.
    private static func visit(
        _ records: [UInt8], _ prefix: Span<UInt8>, _ database: Int, _ slots: ClosedRange<UInt16>,
        _ position: UInt64, _ body: (borrowing Record) -> Bool
    ) throws(DecodeError) -> UInt64? {
        var reader = ByteReader(records.span)
        while reader.remaining > 0 {
            let revision = try reader.readVarint()
            let slot = try reader.read(UInt16.self)
            let place = try reader.read(UInt8.self)
            let event = try reader.readLengthPrefixed()
            let key = try reader.readLengthPrefixed()
            let hasValue = try reader.read(UInt8.self) == 1
            let length = hasValue ? try reader.readCount() : 0
            let value = try reader.readBytes(length)
            guard revision > position, place == anyDatabase || place == database else { continue }
            if slot != anySlot {
                guard slots.contains(slot),
                    key.extracting(first: prefix.count).hasSameBytes(as: prefix)
                else { continue }
            }
            let record = Record(
                revision, event: event, key: key, value: value, hasKey: slot != anySlot,
                hasValue: hasValue)
            if !body(record) { return revision }
        }
        return nil
    }

    // MARK: Snapshots

    public func encode(into bytes: inout ByteBuffer) {
        encodeOwn(into: &bytes)
        if isOn { inherited.encode(into: &bytes) }
    }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(decodingOwn: &reader)
        if isOn { inherited = try InheritedChanges(decoding: &reader) }
    }

    func encodeOwn(into bytes: inout ByteBuffer) {
        for number in [revision, dropped, UInt64(limits.milliseconds), UInt64(limits.bytes)] {
            bytes.append(varint: number)
        }
        bytes.append(varint: UInt64(interests.count))
        for interest in interests {
            let prefix = interest.prefix
            bytes.append(interest.database)
            bytes.append(lengthPrefixed: prefix.span)
            bytes.append(varint: interest.since)
            bytes.append(littleEndian: interest.until)
        }
        bytes.append(varint: UInt64(chunks.count))
        for chunk in chunks {
            let records = chunk.records
            bytes.append(lengthPrefixed: records.span)
            bytes.append(varint: chunk.last)
            bytes.append(littleEndian: chunk.until)
        }
    }

    init(decodingOwn reader: inout ByteReader) throws(DecodeError) {
        revision = try reader.readVarint()
        dropped = try reader.readVarint()
        let (milliseconds, bytes) = (try reader.readVarint(), try reader.readVarint())
        guard max(milliseconds, bytes) < 1 << 40 else {
            throw .invalid("limits of retained changes")
        }
        limits = (Int64(milliseconds), Int(bytes))
        for _ in 0..<(try reader.readCount()) {
            interests.append(
                Interest(
                    database: try reader.read(), prefix: try reader.readLengthPrefixed().copied,
                    since: try reader.readVarint(), until: try reader.read()))
        }
        for _ in 0..<(try reader.readCount()) {
            chunks.append(
                Chunk(
                    records: try reader.readLengthPrefixed().copied, last: try reader.readVarint(),
                    until: try reader.read()))
            ownBytes += chunks[chunks.count - 1].records.count
        }
        isOn = !interests.isEmpty
    }
}

extension RetainedChanges: StatePart {
    public var isUnused: Bool { revision == 0 }
    public func split(at slot: HashSlot) -> Self { self }
    /// No cursor is valid in a restored cluster.
    public static func merging(_ sources: [Source], into slots: SlotRange) -> Self { Self() }
    /// Too large for a consistency check.
    public func feed(_ slice: CheckedSlice, into hash: inout StateHash) {}

    /// Begins above both parents' revisions, with the interests of both.
    public static func joining(_ lower: Source, _ upper: Source) -> Self {
        var child = Self()
        guard !lower.part.isUnused || !upper.part.isUnused else { return child }
        child.revision = max(lower.part.revision, upper.part.revision) + 1
        child.dropped = child.revision
        for (slots, var parent) in [lower, upper] where parent.isOn {
            child.isOn = true
            child.limits = parent.limits
            for interest in parent.interests { child.adopt(interest) }
            let older = exchange(&parent.inherited, with: InheritedChanges())
            child.inherited.add(parent, after: older, of: slots, continuedAt: child.revision)
        }
        child.trim()
        return child
    }

    private mutating func adopt(_ interest: Interest) {
        let same = interests.firstIndex {
            $0.database == interest.database && $0.prefix == interest.prefix
        }
        if let same { return interests[same].until = max(interests[same].until, interest.until) }
        guard interests.count < Self.interestsMax || interest.database == Self.anyDatabase else {
            return adopt(
                Interest(database: Self.anyDatabase, prefix: [], since: 0, until: interest.until))
        }
        interests.append(interest)
        interests[interests.count - 1].since = revision
    }
}
