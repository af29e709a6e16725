public import Bytes
public import Slots
public import Tiering

/// A part of a group's replicated state other than its keys. Only logged commands and entries change it.
///
/// In an image a part has a *head*, which is written at once, and if it can be large, a *body*, which is written in
/// slices. A speculative execution keeps a copy of each part in `Extensions` for the rollback, so these must have value
/// semantics, and large ones must share most of their storage with a copy.
public protocol StatePart {
    /// The part of a group in a backup or a merge.
    typealias Source = (slots: SlotRange, part: Self)

    init()
    /// Whether `init` would do in its place. Digests and, if possible, images then leave it out, so a new part changes
    /// neither until it is used. By default false.
    var isUnused: Bool { get }

    /// Appends the head.
    func encode(into image: inout ByteBuffer)
    init(decoding reader: inout ByteReader) throws(DecodeError)
    /// Returns a writer of the body as it is now, whatever changes later. By default there is no body.
    func makeBodyWriter() -> BodyWriter?
    /// Whether the head was decoded, and the body is incomplete.
    var isLoading: Bool { get }
    /// Takes the next bytes of an image. Returns how many belong to the body: all, unless it ends among them.
    mutating func loadBody(_ bytes: Span<UInt8>) throws(DecodeError) -> Int

    /// Returns the part of a new group that takes over the slots from `slot` on.
    mutating func split(at slot: HashSlot) -> Self
    /// The part of a group that is restored from a backup, given those of all groups in the backup.
    static func merging(_ sources: [Source], into slots: SlotRange) -> Self
    /// The part of a group that is merged from two adjacent ones while they serve. By default as for a backup.
    static func joining(_ lower: Source, _ upper: Source) -> Self

    /// Hashes everything that replicas must agree on. By default, the head.
    func feed(into hash: inout StateHash)
    /// Hashes what one consistency check covers, in a few milliseconds. By default, everything at the start of a pass.
    func feed(_ slice: CheckedSlice, into hash: inout StateHash)

    /// Its size in memory. O(1). That of a part in `Extensions` counts towards `maxmemory`; the others have limits of their own.
    var byteCount: Int { get }
    /// The bytes that belong to a block of slots, by which groups are split and placed. By default 0.
    func byteCount(inBlock block: Int) -> Int
    func checkInvariants()

    // Only for parts in `Extensions`. By default a part has no background work, and stays in memory.

    /// The log time from which on it needs `PartEvent.timePassed`. O(1).
    var deadline: Int64? { get }
    /// Does a few milliseconds of work at most.
    mutating func handle(_ event: PartEvent)
    /// Moves values to the cold tier, like `Keyspace.sweep`.
    func sweep(_ sweep: inout Sweep, into tier: ColdTier) -> Bool
    /// The bytes that it has there. O(1).
    var coldByteCount: Int { get }
    /// The number of keys of its own, which backups report with the others.
    var keyCount: Int { get }
    /// Makes the rest of a body cost no memory for values. It is still verified, but the part is good for nothing else then.
    func discardFurtherValues()
    /// Nil while it needs none.
    func makeDerivedState() -> (any DerivedState)?
}

/// A part of which a share goes to a tenant group, when that is split off. A tenant group's other parts begin empty.
public protocol TenantPart: StatePart {
    /// The slot of one of its tenants; nil if it has none.
    var tenantSlot: HashSlot? { get }
    /// Whether `PartEvent.timePassed` with this log time might revoke a lease.
    func hasLease(dueBy logTime: Int64) -> Bool
    /// Returns the part of a new tenant group with these slots.
    mutating func split(tenantsOf slots: SlotRange) -> Self
}

/// What log entries other than a feature's own commands mean to its part.
public enum PartEvent {
    /// Database 0 was flushed in the group whose slots begin with `firstSlot`.
    case flushed(firstSlot: HashSlot?, logTime: Int64)
    /// A leader has begun its term.
    case elected
    /// The group was rebuilt from a backup or from a minority, so acknowledged writes may be lost. The version is the new
    /// cluster's; 0 if version 0.1 has made it.
    case restored(unixMilliseconds: Int64, clusterVersion: UInt32)
    /// This empty state replaces that of a tenant group which no node has any more. `restored` follows.
    case lost
    /// Until this log time, a node could not serve its clients. Only tenant groups log this.
    case outage(endedAt: Int64)
    /// The leader logs this for as long as a deadline is due.
    case timePassed(logTime: Int64)
}

/// Appends to an image until it has about `end` bytes. Returns true when the body is complete. It stops short
/// of both only to wait for a cold value that it has requested.
public typealias BodyWriter = (_ image: inout ByteBuffer, _ end: Int) -> Bool

/// The slots that one consistency check covers, and whether they begin a pass over the group.
public typealias CheckedSlice = (slots: Range<Int>, isFirst: Bool)

extension StatePart {
    public var isUnused: Bool { false }
    public func makeBodyWriter() -> BodyWriter? { nil }
    public var isLoading: Bool { false }
    public mutating func loadBody(_ bytes: Span<UInt8>) throws(DecodeError) -> Int { 0 }

    public static func joining(_ lower: Source, _ upper: Source) -> Self {
        merging([lower, upper], into: SlotRange(lower.slots.first, upper.slots.last))
    }

    public func feed(into hash: inout StateHash) {
        var head = ByteBuffer()
        encode(into: &head)
        hash.feed(head.readable)
    }

    public func feed(_ slice: CheckedSlice, into hash: inout StateHash) {
        if slice.isFirst { feed(into: &hash) }
    }

    public var byteCount: Int { 0 }
    public func byteCount(inBlock block: Int) -> Int { 0 }
    public func checkInvariants() {}

    public var deadline: Int64? { nil }
    public func handle(_ event: PartEvent) {}
    public func sweep(_ sweep: inout Sweep, into tier: ColdTier) -> Bool { true }
    public var coldByteCount: Int { 0 }
    public var keyCount: Int { 0 }
    public func discardFurtherValues() {}
    public func makeDerivedState() -> (any DerivedState)? { nil }
}
