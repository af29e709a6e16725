public import Bytes
public import Commands
public import PeerProtocol
internal import RESP
public import Raft
public import Slots
internal import Store
public import Tiering

/// One group's state outside any node, for replaying committed entries. Replies are dropped, and all calls block.
public final class OfflineState {
    var state: ReplicatedState
    private var loader = StateImageLoader()
    private var spiller = OfflineSpiller()
    private var term: Term = 0

    /// An empty state, to be filled by `load`.
    ///
    /// - Parameters:
    ///   - slots: those that the group began with; nil for the system group.
    ///   - tier: where `spill` moves the values.
    public init(of group: GroupID, slots: SlotRange?, seed: SipHash, tier: ColdTier? = nil) {
        let keyspace = Keyspace(
            ranges: slots.map { [$0] } ?? [], hash: seed, limits: EncodingLimits())
        if group != .system { keyspace.tier = tier }
        state = ReplicatedState(
            group: group, slots: slots, sessionKey: seed,
            context: CommandContext(keyspace: keyspace))
    }

    private init(_ state: consuming ReplicatedState, term: Term) {
        self.state = state
        self.term = term
    }

    public var group: GroupID { state.group }
    /// The slots that it owns now; nil for the system group.
    public var slots: SlotRange? { state.slots }
    /// The last entry that the state includes.
    public var applied: (index: LogIndex, term: Term) { (state.applied, term) }
    /// The encoded cluster map, in the system group.
    public var map: [UInt8]? { state.map }
    /// Heap bytes of keys and values, including those that wait for a merge.
    public var memoryBytes: Int {
        state.context.keyspace.memoryBytes + (state.retirement?.memoryBytes ?? 0)
    }

    /// Keys in all databases and parts.
    public var keyCount: Int {
        var count = state.context.keyspace.partsKeyCount
        for database in 0..<Keyspace.databaseCount {
            count += state.context.keyspace.keyCount(database)
        }
        return count
    }

    /// A digest of the whole state, equal to that of a replica at the same entry. O(keys).
    public func hash() -> UInt64 { state.hash() }

    /// Lends the keys, scripts and parts. `body` must not use this object.
    public func withContext<Value>(_ body: (inout CommandContext) throws -> Value) rethrows -> Value
    {
        try body(&state.context)
    }

    /// A state without keys for another group, with what all groups have in common: scripts, functions and index definitions.
    ///
    /// - Parameter tenantGroups: the slots of the cluster's tenant groups, ascending.
    public func emptySibling(
        _ group: GroupID, slots: SlotRange, tenantGroups: [SlotRange], seed: SipHash
    ) -> OfflineState {
        let sibling = OfflineState(of: group, slots: slots, seed: seed)
        guard !slots.holdsTenants else {
            sibling.state.context.keyspace.notifyParts(.lost)
            return sibling
        }
        sibling.state.context.movedTenants = tenantGroups
        sibling.state.context.scripts = state.context.scripts
        for var part in state.context.keyspace.extensions.parts {
            // Whatever belongs to a slot is split off.
            _ = part.split(at: HashSlot(0))
            sibling.state.context.keyspace.replace(part)
        }
        return sibling
    }

    // MARK: Images

    /// Reads the next bytes of an image.
    public func load(_ bytes: Span<UInt8>) throws(SnapshotContentError) {
        try loader.load(bytes, into: &state)
    }

    /// Call this after the last bytes, with the position of the image.
    public func endLoading(index: LogIndex, term: Term) throws(SnapshotContentError) {
        guard loader.isComplete else { throw SnapshotContentError("it ends in the middle") }
        state.applied = index
        self.term = term
    }

    /// Passes the state's image to `body`, in pieces of `chunkBytes` and a shorter last one.
    public func writeImage(chunkBytes: Int, _ body: (SharedBytes) throws -> Void) throws {
        try state.writeImage(chunkBytes: chunkBytes) { try body(SharedBytes($0)) }
    }

    /// Frees removed values, and moves the others to the tier if enough have accumulated.
    public func spill() throws(ValueStoreError) {
        while state.context.keyspace.reclaim(budget: 1 << 20) {}
        try spiller.spill(&state.context.keyspace)
        try state.context.keyspace.tier?.executeCommands()
    }

    // MARK: Entries

    /// When an entry with commands was proposed, in milliseconds since 1970; nil for other entries.
    public static func date(of entry: borrowing EntryView) -> Int64? {
        var reader = ByteReader(entry.payload)
        guard entry.kind == .commands, let time = try? CommandPayload.readHeader(from: &reader).time
        else { return nil }
        return time.time &- time.ahead
    }

    /// Sets the commands that are not executed. Those of other groups are ignored.
    public func skip(_ commands: [CommandPosition]) {
        let own = group.raw
        state.skipList = commands.filter { $0.group == own }
    }

    /// Applies the next entry, and returns the group that it splits off, if any. After an error the state is unusable.
    public func apply(_ entry: borrowing EntryView) throws(SnapshotContentError) -> OfflineState? {
        let (index, entryTerm) = (entry.index, entry.term)
        guard index > state.applied, index - state.applied == 1, entryTerm >= term else {
            throw SnapshotContentError(
                "entry \(index)/\(entryTerm) of \(group) does not follow \(state.applied)/\(term)")
        }
        var delivery = Delivery()
        state.apply(
            kind: entry.kindRaw, version: entry.version, index: index, payload: entry.payload,
            &delivery)
        if let failure = state.failure { throw SnapshotContentError(failure) }
        term = entryTerm
        state.context.reply.bytes.removeAll(keepingCapacityUpTo: ReplicationLimits.idleBufferBytes)
        state.context.flushes.removeAll()
        guard let child = delivery.splitChild else { return nil }
        return OfflineState(child.take(), term: term)
    }

    /// The group that this one has retired into, until `joining` has made it.
    public var successor: GroupID? {
        guard let retirement = state.retirement, retirement.hasInheritance else { return nil }
        return retirement.child
    }

    /// Makes the merged group, once. Nil unless both have retired into it, and `upper` has the following slots.
    public func joining(_ upper: OfflineState) -> OfflineState? {
        guard successor != nil, successor == upper.successor,
            let own = state.retirement, let other = upper.state.retirement,
            let slots, slots.last.raw + 1 == upper.slots?.first.raw
        else { return nil }
        return OfflineState(own.join(other), term: max(own.term, other.term))
    }

    /// Ends the cross-group transactions of all groups of a cut: commits those that are decided, and aborts the others.
    public static func resolveTransactions(of groups: [OfflineState]) {
        var committed: Set<TransactionID> = []
        for group in groups { committed.formUnion(group.state.decidedTransactions) }
        for group in groups { group.state.resolveTransactions(committed: committed) }
    }
}
