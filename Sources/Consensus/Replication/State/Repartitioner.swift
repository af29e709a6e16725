public import Bytes
public import Cluster
internal import Commands
public import Raft
public import Slots
internal import Store
public import Tiering

/// Turns the images of a backup's groups into images of groups with other slots. It holds all keys in memory, and
/// without a tier all values, too.
///
/// Keys carry over, and what each part keeps in `merging`: scripts and client sessions. What concerns the old nodes' commands does not: deduplication, reassembly
/// and transactions, which are resolved first. Key affinity is relearned. Etcd tenants join the keys of their slots, and the new
/// cluster splits them off again.
public final class Repartitioner {
    private let seed: SipHash
    private let sources: [ClusterMap.Group]
    /// The source that is being loaded. After the last one, its keyspace has all keys.
    var state: ReplicatedState
    /// The keys of the earlier sources. They are kept apart, since a prepared write may be a FLUSHALL.
    private var earlier: Keyspace?
    /// The transactions that any source has decided.
    public var committed: Set<TransactionID> = []
    private var loader = StateImageLoader(merges: true)
    /// The parts of each source that is loaded.
    private var loaded: [[any StatePart]] = []
    private var spiller = OfflineSpiller()

    /// - Parameter sources: the old tenant groups, and then the groups that cover all slots in ascending order.
    public init(of sources: [ClusterMap.Group], seed: SipHash) {
        self.seed = seed
        self.sources = sources
        state = Self.emptyState(GroupID(sources[0].id), sources[0].slotsAtBirth, seed)
    }

    /// Sets where values wait. Call it before anything is loaded.
    public func use(_ tier: ColdTier) { state.context.keyspace.tier = tier }

    /// Moves all values to the tier if enough have been loaded since the last time. Blocks.
    public func spill() throws(ValueStoreError) { try spiller.spill(&state.context.keyspace) }

    /// Reads the next bytes of the current source's image.
    public func load(_ bytes: Span<UInt8>) throws(SnapshotContentError) {
        try loader.load(bytes, into: &state)
    }

    /// Advances to the next source. Throws if the image is incomplete, or has other slots than its group.
    public func endSource() throws(SnapshotContentError) {
        guard loader.isComplete else { throw SnapshotContentError("it ends in the middle") }
        guard state.slots == sources[loaded.count].slots else {
            throw SnapshotContentError("it has other slots than the cluster map says")
        }
        state.resolveTransactions(committed: committed)
        spiller.spillAt = 0
        do { try spill() } catch { throw SnapshotContentError("the value store: \(error)") }
        spiller = OfflineSpiller()
        loaded.append(state.parts)
        state.resetParts()
        // The reset has restored the slots that the group lost in splits, so narrow them again.
        state.own(sources[loaded.count - 1].slots)
        if !state.holdsTenants {
            var keys = takeAllKeys()
            guard loaded.count < sources.count else {
                swap(&keys, &state.context.keyspace)
                return state.own(.all)
            }
            earlier = consume keys
        }
        let source = sources[loaded.count]
        var next = Self.emptyState(GroupID(source.id), source.slotsAtBirth, seed)
        swap(&next.context.keyspace, &state.context.keyspace)
        next.own(source.slotsAtBirth)
        state = next
        loader = StateImageLoader(merges: true)
    }

    /// Takes the keys of the current source and the earlier ones.
    private func takeAllKeys() -> Keyspace {
        var own = state.context.keyspace.takeKeys()
        guard var all = earlier.take() else { return own }
        all.append(&own)
        all.limits = own.limits
        while all.reclaim(budget: 1 << 20) {}
        return all
    }

    /// Takes out the highest slots that are left, and passes their image to `body`.
    ///
    /// - Parameters:
    ///   - slots: they begin at a block (`HashSlot.perBlock`).
    ///   - chunkBytes: the length of each piece of the image but the last.
    public func takeImage(
        of group: GroupID, slots: SlotRange, chunkBytes: Int,
        _ body: (consuming ByteBuffer) throws -> Void
    ) throws {
        invariant(loaded.count == sources.count, "groups are divided before all are loaded")
        var part = Self.emptyState(group, slots, seed)
        if slots.first.raw == 0 {
            swap(&part.context.keyspace, &state.context.keyspace)
        } else {
            part.context.keyspace = state.context.keyspace.split(at: slots.first)
        }
        invariant(part.context.keyspace.ranges == [slots], "groups are taken out of order")
        for (position, first) in loaded[0].enumerated() {
            part.replace(merging(first, at: position, into: slots))
        }
        part.context.movedTenants = []
        try part.writeImage(chunkBytes: chunkBytes, body)
    }

    /// Merges all sources' parts at a position in `ReplicatedState.parts`. The first argument only gives their type.
    private func merging<Part: StatePart>(_: Part, at position: Int, into slots: SlotRange)
        -> any StatePart
    {
        let all: [Part.Source] = zip(sources, loaded).map { ($0.slots, $1[position] as! Part) }
        return Part.merging(
            all.filter { !$0.slots.holdsTenants || $0.part is any TenantPart }, into: slots)
    }

    private static func emptyState(
        _ group: GroupID, _ slots: SlotRange, _ seed: SipHash
    ) -> ReplicatedState {
        let keyspace = Keyspace(ranges: [slots], hash: seed, limits: EncodingLimits())
        return ReplicatedState(
            group: group, slots: slots, sessionKey: seed,
            context: CommandContext(keyspace: keyspace))
    }
}
