internal import Bytes
public import Slots
public import Store

/// One replica's indexes. They are derived from its keys and its `IndexCatalog`: no part of the log, of snapshots or of the
/// state hash, and no write depends on them.
///
/// The keyspace reports changed keys to `changes`. `maintain` reads them again at the end of each turn, and scans the
/// keyspace for indexes that are new. A query (`serve`) uses an index only when nothing is left to read, so it sees every
/// applied write.
public final class Indexer: DerivedState {
    /// Ascending by id.
    private(set) var indexes: [Index] = []
    private var ids: [UInt64] = []
    /// The indexes that may have work, or may have changed their size. A turn looks at no others, of which there may be many.
    private var active: [Index] = []
    /// The memory of the others.
    private var settledBytes = 0
    private let changes = ChangedKeyLog()
    /// The positions that the indexes cover.
    private var range: Range<UInt64> = 0..<0
    /// Segments of dropped indexes, which are freed a few at a time.
    private var garbage: [Segment] = []
    private var (garbageBytes, freedBytes) = (0, 0)
    /// The indexes that go first in the next turn, and in the next turn that may build, so that none starves.
    private var (turn, buildTurn) = (0, 0)
    private(set) var writeBudget = WriteBudget()
    /// False while the node has no memory for more.
    private(set) var mayGrow = true
    var uploads = Uploads()
    /// The work that queries may still do in this turn.
    private var allowance = Work.millisecond
    private var queryWork = (fast: 0, slow: 0)
    /// The hashes of the selections whose last slice was slow.
    var slowSelections: Set<UInt64> = []
    public var queue = QueryQueue.none
    public var isTooSlow = false
    /// See `Served.needsValues`.
    public var mayAwaitValues = false, awaitsValues = false

    public init() {}

    public var mayServe: Bool { allowance > 0 }
    public func deferQueries() { allowance = 0 }
    public func takeQueryWork() -> (fast: Int, slow: Int) { exchange(&queryWork, with: (0, 0)) }

    func chargeQuery(_ units: Int) {
        guard queue != .slow else { return queryWork.slow += units }
        allowance -= units
        queryWork.fast += units
    }

    /// Whether some index cannot serve queries until it has scanned the keyspace.
    public var isBuilding: Bool { active.contains(where: \.isBuilding) }
    public var isIdle: Bool { changes.isEmpty && garbage.isEmpty && active.allSatisfy(\.isReady) }
    public var hasWork: Bool {
        !changes.isEmpty || !garbage.isEmpty
            || active.contains { mayGrow ? !$0.isReady && !$0.awaitsValues : $0.needsOnlyRewrites }
    }
    /// Whether it has neither indexes nor garbage.
    public var isUnused: Bool { indexes.isEmpty && garbage.isEmpty }

    public var heapBytes: Int {
        active.reduce(settledBytes + garbageBytes + uploads.byteCount) { $0 + $1.heapBytes }
    }

    public func maintain(_ keyspace: borrowing Keyspace, groups: Int, mayBuild: Bool, mayGrow: Bool)
        -> (buildWork: Int, hasFreed: Bool)
    {
        let budget = Work.millisecond * max(1, 16 / max(1, groups))
        var building = Work(budget: mayBuild ? Work.millisecond : 0)
        let hasFreed = maintain(keyspace, budget: budget, building: &building, mayGrow: mayGrow)
        return (building.spent, hasFreed)
    }

    /// Does a slice of work, and renews the allowance of queries. Call it once per turn, outside speculative executions.
    ///
    /// - Parameters:
    ///   - budget: for changed keys, in units of `Work`: see `WriteBudget`. Queries get an eighth as much.
    ///   - building: limits and counts the work of scanning. It is separate, or a steady stream of writes would keep an
    ///     index from being built.
    ///   - mayGrow: whether the node has memory for more documents.
    /// - Returns: whether it has freed the last of more than a megabyte of dropped segments.
    public func maintain(
        _ keyspace: borrowing Keyspace, budget: Int, building: inout Work, mayGrow: Bool
    ) -> Bool {
        self.mayGrow = mayGrow
        allowance = budget / 8
        follow(keyspace)
        writeBudget.base = budget
        var work = Work(budget: writeBudget.current)
        if let segment = garbage.popLast() {
            garbageBytes -= segment.chargedBytes
            freedBytes += segment.heapBytes
            work.spend(segment.heapBytes / 16)
        }
        turn += 1
        for offset in active.indices {
            let index = active[(turn + offset) % active.count]
            index.readPending(from: keyspace, mayGrow: mayGrow, &work)
        }
        let unbuilt = active.filter(\.isBuilding)
        // Long turns are few, so scanning gets a share of each.
        var share = Work(budget: writeBudget.hasInflow && work.spent > budget ? work.spent / 4 : 0)
        if !unbuilt.isEmpty, !building.isExhausted || !share.isExhausted {
            buildTurn += 1
            build(unbuilt[buildTurn % unbuilt.count], keyspace, &building)
            build(unbuilt[buildTurn % unbuilt.count], keyspace, &share)
        }
        writeBudget.endTurn(after: work)
        for index in active where index.isReady {
            index.settledBytes = index.heapBytes
            settledBytes += index.heapBytes
        }
        active.removeAll { $0.isReady }
        keyspace.derivedBytes = heapBytes
        return garbage.isEmpty && exchange(&freedBytes, with: 0) > 1 << 20
    }

    /// Call it before an index changes.
    func activate(_ index: Index) {
        guard let bytes = index.settledBytes.take() else { return }
        settledBytes -= bytes
        active.append(index)
    }

    /// Call it when `indexes` or their segments have been replaced.
    private func activateAll() {
        (active, settledBytes) = (indexes, 0)
        for index in indexes { index.settledBytes = nil }
    }

    /// Catches up with the catalog and the slots, and hands the changed keys to their indexes.
    func follow(_ keyspace: borrowing Keyspace) {
        invariant(!keyspace.isSpeculating, "changes are indexed that will be rolled back")
        let catalog = keyspace[IndexCatalog.self]
        let positions = keyspace.ranges.first?.positions ?? 0..<0
        if positions != range || catalog.ids != ids {
            // A new index must not see the changes that preceded it.
            distributeChanges()
            range = positions
            arrange(by: catalog.entries, seed: keyspace.order)
        }
        ids = catalog.ids
        keyspace.changedKeys = indexes.isEmpty ? nil : changes
        distributeChanges()
    }

    /// Lets the index with this id, which the current command has just added to the catalog, leave out the existing keys.
    public func skipScan(of id: UInt64, in keyspace: borrowing Keyspace) {
        follow(keyspace)
        indexes.first { $0.id == id }?.skipScan()
    }

    private func arrange(by entries: [IndexCatalog.Entry], seed: SipHash) {
        var old = Dictionary(uniqueKeysWithValues: indexes.map { ($0.id, $0) })
        indexes = entries.map {
            old.removeValue(forKey: $0.id) ?? Index(id: $0.id, $0.definition, seed: seed)
        }
        for index in old.values.sorted(by: { $0.id < $1.id }) { discardSegments(of: index) }
        for index in indexes
        where index.segments.first?.range.lowerBound != range.lowerBound
            || index.segments.last?.range.upperBound != range.upperBound
        {
            index.setSegments(index.segments, covering: range)
        }
        activateAll()
        observeIndexedKeys()
    }

    private func observeIndexedKeys() {
        changes.observe(
            prefixes: indexes.flatMap(\.definition.prefixes), kinds: indexes.map(\.definition.kind))
    }

    private func distributeChanges() {
        guard !changes.isEmpty else { return }
        var bytes = active.reduce(0) { $0 + $1.pending.heapBytes }
        var count = 0
        writeBudget.hasInflow = true
        let isComplete = changes.drain { key, position, keepsValue in
            for index in indexes where !index.hasMissedKeys && index.definition.covers(key) {
                if keepsValue, index.leavesOut(key, position: position) { continue }
                activate(index)
                bytes += key.count + 32
                count += 1
                index.changeCount += 1
                // An index that is within its share of a limit does not pay for the others.
                index.hasMissedKeys =
                    bytes > SearchLimits.allPendingBytesMax
                    && index.pending.heapBytes > SearchLimits.allPendingBytesMax / indexes.count
                    || count > SearchLimits.changesPerTurnMax
                        && index.changeCount > SearchLimits.changesPerTurnMax / indexes.count
                if !index.hasMissedKeys { index.pending.add(key, position: position) }
            }
        }
        if !isComplete { activateAll() }
        for index in active { index.changeCount = 0 }
        for index in active
        where exchange(&index.hasMissedKeys, with: false) || !isComplete
            || index.pending.heapBytes > SearchLimits.pendingBytesMax
        {
            discardSegments(of: index)
            index.pending = PendingKeys()
            index.setSegments([], covering: range)
        }
    }

    private func discardSegments(of index: Index) {
        garbage += index.segments
        garbageBytes += index.segmentBytes
    }

    /// Scans the keyspace for an index. Up to fifteen others that have come equally far take their keys from the same scan,
    /// as long as those are few: `work` is not spent on reading them, so that a costly index does not hold up a cheap one.
    ///
    /// Segments that a split has left shared are rewritten even without memory, because that adds no document.
    func build(_ index: Index, _ keyspace: borrowing Keyspace, _ work: inout Work) {
        while index.isBuilding, !work.isExhausted {
            guard let start = index.nextScan(&work) else { continue }
            guard mayGrow, index.pending.count < 128 else { return }
            var together = [index]
            for other in active
            where together.count < 16 && other !== index && other.pending.count < 8
                && !work.isExhausted && other.nextScan(&work) == start
            {
                together.append(other)
            }
            let next = keyspace.scan(from: ScanCursor(raw: start), in: 0, atLeast: 16) { handle in
                work.spend(150 + 10 * together.count)
                let (key, kind) = (keyspace.key(of: handle), keyspace.kind(of: handle))
                for each in together
                where each.definition.kind == kind && each.definition.covers(key) {
                    each.pending.add(key, position: keyspace.position(of: handle))
                }
            }
            for each in together {
                each.noteScan(from: start, to: next == .start ? .max : next.raw)
            }
            index.readPending(from: keyspace, mayGrow: true, &work)
            if index.awaitsValues { return }
        }
    }

    // MARK: Splits and merges

    /// Returns the indexes of a keyspace that was split off at `slot`. O(segments).
    public func split(at slot: HashSlot, for keyspace: borrowing Keyspace) -> Indexer {
        distributeChanges()
        let border = min(
            max(ScanCursor(slot: Int(slot.raw)).raw, range.lowerBound), range.upperBound)
        let upper = Indexer()
        upper.range = border..<range.upperBound
        range = range.lowerBound..<border
        for index in indexes {
            let twin = Index(id: index.id, index.definition, seed: keyspace.order)
            twin.pending = index.pending
            twin.hasSkippedKeys = index.hasSkippedKeys
            twin.hasScanned = index.hasScanned
            twin.setSegments(
                index.segments.compactMap { $0.part(in: upper.range) }, covering: upper.range)
            index.setSegments(index.segments.compactMap { $0.part(in: range) }, covering: range)
            upper.indexes.append(twin)
        }
        activateAll()
        upper.activateAll()
        upper.observeIndexedKeys()
        keyspace.changedKeys = upper.changes
        return upper
    }

    public static func joining(_ parents: [any DerivedState], for keyspace: borrowing Keyspace)
        -> Indexer
    {
        let parents = parents.map { $0 as! Indexer }
        let joined = Indexer()
        for parent in parents { parent.distributeChanges() }
        joined.follow(keyspace)
        for index in joined.indexes {
            let parts = parents.compactMap { $0.indexes.first { $0.id == index.id } }
            index.hasScanned = parts.contains(where: \.hasScanned)
            index.setSegments(parts.flatMap(\.segments), covering: joined.range)
            index.hasSkippedKeys = parts.contains(where: \.hasSkippedKeys)
            for part in parts { index.pending.add(all: part.pending) }
        }
        return joined
    }

    /// Compares the indexes with the keys, if they are up to date. O(keys).
    public func checkInvariants(against keyspace: borrowing Keyspace) {
        guard changes.isEmpty, range == keyspace.ranges.first?.positions else { return }
        for index in indexes {
            invariant(
                index.settledBytes.map { index.isReady && $0 == index.heapBytes } ?? true,
                "an index has changed without being active")
            index.checkInvariants(against: keyspace)
        }
    }
}
