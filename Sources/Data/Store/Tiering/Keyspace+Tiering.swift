internal import Bytes
public import Tiering

/// A keyspace's share in tiering.
struct TieringState: ~Copyable {
    var tier: ColdTier?
    /// The clock hand: the first key that the next sweep visits. The parts follow the last database.
    var hand = Keyspace.Site(database: 0, slot: 0, hash: 0)
    /// Keys that were loaded although memory was short. They leave memory again after their command.
    var transient: [(key: [UInt8], site: Keyspace.Site)] = []
    /// How many of `transient` have had their copies dropped within the current command.
    var droppedCount = 0
}

// Keys always stay in memory; values may move to a `ColdTier`. Every accessor loads a cold value by itself, blocking if it
// must, so correctness never depends on `requestValue`. A load does not move the key's item, and handles stay valid.
extension Keyspace {
    /// Where this keyspace's values go when memory is short. Set it before the first key is added.
    public var tier: ColdTier? {
        get { core.state.tiering.tier }
        nonmutating set { core.state.tiering.tier = newValue }
    }

    /// Whether some value of the node is cold. If not, nothing needs to be requested.
    @inline(__always)
    public var mayHaveColdValues: Bool { core.state.tiering.tier?.valueCount ?? 0 > 0 }

    /// Bytes that the values of keys and parts take in the cold tier.
    public var coldBytes: Int {
        (0..<Self.databaseCount).reduce(0) { $0 + core.state.databases[$1].coldBytes }
            + core.state.extensions.parts.reduce(0) { $0 + $1.coldByteCount }
    }

    /// Starts to load a key's value if using it would block. Returns the bytes that are awaited then, and otherwise 0.
    public func requestValue(of key: Span<UInt8>, in database: Int) -> Int {
        let site = site(of: key, in: database)
        guard let item = core.find(key, at: site) else { return 0 }
        return requestValue(of: KeyHandle(item: item, site: site, version: core.state.version))
    }

    public func requestValue(of handle: KeyHandle) -> Int {
        let item = item(of: handle)
        guard !item.isResident else {
            // It should still be in memory when its command runs.
            item.heat = max(1, item.heat)
            return 0
        }
        let stored = unsafe item.cold.pointee.stored
        return unsafe item.cold.pointee.tier.request(stored) ? 0 : stored.length
    }

    /// The item that holds a key's value, which is loaded if necessary.
    @inline(__always)
    func value(of handle: KeyHandle) -> Item {
        let item = item(of: handle)
        return item.form == .cold ? core.load(item, at: handle.site, order: order) : item
    }

    /// Runs `body`, which may read the key's value, and leaves the value cold if it was. For exports and scans.
    public func withoutWarming(_ handle: KeyHandle, _ body: (KeyHandle) -> Void) {
        let wasResident = item(of: handle).isResident
        body(handle)
        if !wasResident { core.dropLoaded(item(of: handle), at: handle.site) }
    }

    // MARK: Bounding one command

    /// Frees the unchanged values that were loaded although memory was short. Handles stay valid, but no value that was
    /// obtained through one may be in use. Commands that read many keys call this between them.
    @inline(__always)
    public func dropTransientValues() {
        if !core.state.tiering.transient.isEmpty { dropTransientCopies() }
    }

    private func dropTransientCopies() {
        for at in core.state.tiering.droppedCount..<core.state.tiering.transient.count {
            let (key, site) = core.state.tiering.transient[at]
            if let item = core.find(key.span, at: site) { core.dropLoaded(item, at: site) }
        }
        core.state.tiering.droppedCount = core.state.tiering.transient.count
    }

    /// Frees the values that a command loaded although memory was short, and spills the ones that it changed. All
    /// handles are stale afterwards.
    @inline(__always)
    public mutating func endCommand() {
        if !core.state.tiering.transient.isEmpty { spillTransientValues() }
    }

    private mutating func spillTransientValues() {
        let keys = exchange(&core.state.tiering.transient, with: [])
        core.state.tiering.droppedCount = 0
        guard let tier else { return }
        let sizes = tier.limits.valueBytes.lowerBound...tier.limits.returningBytesMax
        for (key, site) in keys {
            guard let item = core.find(key.span, at: site) else { continue }
            if item.form == .cold {
                core.dropLoaded(item, at: site)
            } else if core.maySpill(item, within: sizes) {
                // The old versions that an image keeps would take the space that the new ones need.
                if !tier.boundWriteBuffer(), isImaging { core.state.image.exceedLimit() }
                // The store takes nothing. In memory the value is counted once; the buffer would get each version of it.
                if tier.isWriteBufferOverfull { continue }
                let bytes = item.heapBytes
                core.spill(item, at: site, to: tier)
                // Garbage is otherwise freed only between turns.
                reclaim(bytes: 2 * bytes)
            }
        }
    }
}

extension KeyspaceCore {
    fileprivate func find(_ key: Span<UInt8>, at site: Keyspace.Site) -> Item? {
        state.databases[site.database].find(key, slot: site.slot, hash: site.hash)
    }

    /// Returns the decoded copy of a cold value, which it makes if there is none.
    @inline(never)
    func load(_ item: Item, at site: Keyspace.Site, order: SipHash) -> Item {
        if let loaded = unsafe item.cold.pointee.loaded { return loaded }
        let tier = unsafe item.cold.pointee.tier
        let value = unsafe tier.withBytes(of: item.cold.pointee.stored) {
            KeyspaceLoader.value(of: item, from: $0, order: order, state.extensions)
        }
        value.isRaw = item.isRaw
        unsafe item.cold.pointee.cache(value)
        state.databases[site.database].charge(value.item.heapBytes, slot: site.slot)
        state.databases[site.database].charge(cold: 0, cached: item.cachedBytes, slot: site.slot)
        tier.pressure.warmingAllowance -= value.item.heapBytes
        if !tier.keepsLoadedValues {
            state.tiering.transient.append((item.key.copied, site))
        }
        return value.item
    }

    func maySpill(_ item: Item, within bytes: ClosedRange<Int>) -> Bool {
        item.isSpillable(within: bytes) && !state.image.writer.isWithin(item)
    }

    /// Frees the decoded copy of a cold value, if there is one. Returns its heap bytes.
    @discardableResult
    func dropLoaded(_ item: Item, at site: Keyspace.Site) -> Int {
        guard item.form == .cold, let value = unsafe item.cold.pointee.takeLoaded() else {
            return 0
        }
        let bytes = value.item.heapBytes
        state.databases[site.database].charge(-bytes, slot: site.slot)
        state.databases[site.database].charge(cold: 0, cached: -bytes, slot: site.slot)
        value.destroy()
        return bytes
    }

    /// Tells a tier that has run out of values to spill that there is one again.
    @inline(__always)
    func noteCandidate(_ item: Item) {
        guard let tier = state.tiering.tier, tier.pressure.lacksCandidates else { return }
        if item.isSpillable(within: tier.limits.valueBytes) {
            tier.pressure.lacksCandidates = false
        }
    }

    /// Counts a use of a key for the clock, and for the hit rate unless it only replaces the value.
    @inline(__always)
    func noteHeat(of item: Item, at site: Keyspace.Site, isLookup: Bool = false) {
        if state.tiering.tier != nil { heat(item, at: site, isLookup: isLookup) }
    }

    @inline(never)
    private func heat(_ item: Item, at site: Keyspace.Site, isLookup: Bool) {
        guard let tier = state.tiering.tier else { return }
        noteCandidate(item)
        if tier.limits.spillsEverything { state.tiering.transient.append((item.key.copied, site)) }
        // The use that loads a value earns it nothing, so that a scan cannot displace the working set.
        guard item.isResident else { return tier.statistics.misses += isLookup ? 1 : 0 }
        if isLookup { tier.statistics.hits += 1 }
        if item.heat < Item.heatMax { item.heat += 1 }
    }
}
