internal import Bytes
internal import Tiering

/// Permission to change items and tables: proof that the image in progress has kept what it needs.
struct ChangePermit {
    fileprivate init() {}
}

// All changes of keys go through these functions. Each first lets the image and the speculative execution keep what they
// need (`ImageState`, `Speculation`), and afterwards updates the database's memory accounting. Tables and `OpenItem`
// require a `ChangePermit`, which can only be created here.
extension KeyspaceCore {
    /// Opens an item for a change in place.
    @inline(__always)
    private func open(_ item: Item, _ site: Keyspace.Site, keepsValue: Bool = false) -> OpenItem {
        let open = OpenItem(item, ChangePermit())
        noteChange(of: item, at: site, keepsValue: keepsValue)
        if state.isKeeping { keep(open, site, .shared) }
        return open
    }

    @inline(never)
    private func keep(
        _ open: OpenItem, _ site: Keyspace.Site, _ keeping: ImageState.ValueRetention
    ) {
        let before = open.item.heapBytes
        if !state.speculation.isActive {
            state.image.keep(open, site, keeping)
        } else {
            if state.image.isActive { state.image.keep(open, site, .shared) }
            state.speculation.keep(open, site, keeping)
        }
        state.databases[site.database].charge(open.item.heapBytes - before, slot: site.slot)
    }

    /// Changes an item's value in place. A cold value must have been loaded.
    @inline(__always)
    func change<R>(_ item: Item, at site: Keyspace.Site, _ body: (OpenItem) -> R) -> R {
        let open = open(item, site)
        let before = item.heapBytes
        if item.form == .cold { thaw(open, at: site) }
        let result = body(open)
        state.databases[site.database].charge(item.heapBytes - before, slot: site.slot)
        let copied = open.takeCopiedBytes()
        if copied > 0 { chargeCopies(copied) }
        return result
    }

    /// Replaces a stub with its loaded value. The caller accounts for the heap bytes.
    @inline(never)
    private func thaw(_ open: OpenItem, at site: Keyspace.Site) {
        dismiss(open.item, at: site)
        guard let value = unsafe open.item.cold.pointee.takeLoaded() else {
            invariantFailed("a cold value is changed without being loaded")
        }
        open.takeValue(of: value)
        value.destroy()
    }

    /// Replaces a value with a stub, and returns the key's item, which may have moved. The content stays the same, so
    /// neither an image nor a speculative execution needs to keep anything. If one has kept the key already, this is like
    /// any later overwrite, and a rollback releases the stub.
    @discardableResult
    func spill(_ item: Item, at site: Keyspace.Site, to tier: ColdTier) -> Item {
        let open = OpenItem(item, ChangePermit())
        let isRaw = item.isRaw
        let stub = ColdValue(item, in: tier)
        discardValue(open, site)
        let before = item.heapBytes
        open.setBoxed(stub, form: .cold)
        open.isRaw = isRaw
        enrol(open, at: site)
        state.databases[site.database].charge(item.heapBytes - before, slot: site.slot)
        return adjust(open, site, atLeast: 0, mustMove: item.capacity >= 8 + 16, expiry: .keep).item
    }

    /// Accounts for nodes that were copied because a current or former image owns the old ones.
    func chargeCopies(_ bytes: Int) {
        if state.speculation.isActive {
            state.speculation.copiedBytes += bytes
        } else if state.image.isActive {
            state.image.bytes += bytes
        } else {
            state.dropQueue.charge(bytes)
        }
    }

    /// Adds a key that does not exist. For `defersName`, see `Database.insert`.
    func add(_ open: OpenItem, at site: Keyspace.Site, expiry: Int64?, defersName: Bool = false) {
        state.version &+= 1
        if state.isKeeping {
            if state.image.isActive { state.image.keepAbsence(open.item.key, site) }
            if state.speculation.isActive {
                state.speculation.kept.keepAbsence(open.item.key, site)
            }
        }
        state.databases[site.database].insert(
            open.item, slot: site.slot, hash: site.hash, state.order, defersName: defersName,
            ChangePermit())
        enrol(open, at: site)
        noteChange(of: open.item, at: site)
        state.databases[site.database].charge(open.item.heapBytes, slot: site.slot)
        guard let expiry else { return }
        state.databases[site.database].expiries.insert(open, expiry: expiry, slot: site.slot)
    }

    /// Enters a value that now belongs to a key into the index of field expiries, or into the count of cold bytes.
    @inline(__always)
    private func enrol(_ open: OpenItem, at site: Keyspace.Site) {
        if open.item.form == .cold {
            state.databases[site.database].charge(
                cold: open.item.coldBytes, cached: open.item.cachedBytes, slot: site.slot)
        }
        guard open.item.form == .timedHash else { return }
        let times = open.renamedTimes()
        state.databases[site.database].fieldExpiries.insert(
            times, expiry: times.expiry, slot: site.slot)
    }

    /// The opposite; call this before a value leaves its key.
    @inline(__always)
    private func dismiss(_ item: Item, at site: Keyspace.Site) {
        if item.form == .cold {
            state.databases[site.database].charge(
                cold: -item.coldBytes, cached: -item.cachedBytes, slot: site.slot)
        }
        guard item.form == .timedHash else { return }
        state.databases[site.database].fieldExpiries.remove(
            item.timedHash.times, slot: site.slot)
    }

    /// Sets the value of a new or existing key: `fill` stores it, with `headroom` bytes available after
    /// the key. An existing key may be dead at `now`.
    @inline(__always)
    @discardableResult
    func put(
        _ key: Span<UInt8>, at site: Keyspace.Site, headroom: Int, expiry: ExpiryChange, now: Int64,
        _ fill: (OpenItem) -> Void
    ) -> Item {
        countAccess(at: site)
        guard
            let old = state.databases[site.database].find(key, slot: site.slot, hash: site.hash)
        else {
            var time: Int64?
            if case .set(let given) = expiry { time = given }
            let open = OpenItem(key: key, headroom: headroom, hasExpiry: time != nil)
            fill(open)
            open.item.accessed = state.usage.firstUse(at: now)
            add(open, at: site, expiry: time)
            noteHeat(of: open.item, at: site)
            return open.item
        }
        var expiry = expiry
        if old.isMortal, !state.isExpirySuspended, old.isDead(at: now) {
            state.expired += 1
            if case .keep = expiry { expiry = .remove }
        }
        let vacant = vacate(old, site, headroom: headroom, expiry: expiry)
        let before = vacant.item.heapBytes
        fill(vacant)
        enrol(vacant, at: site)
        noteChange(of: vacant.item, at: site)
        noteUse(of: vacant.item, at: now)
        noteHeat(of: vacant.item, at: site)
        state.databases[site.database].charge(vacant.item.heapBytes - before, slot: site.slot)
        return vacant.item
    }

    /// Removes an item's value, and prepares the space and expiry for a new one.
    private func vacate(
        _ old: Item, _ site: Keyspace.Site, headroom: Int, expiry: ExpiryChange
    ) -> OpenItem {
        let open = OpenItem(old, ChangePermit())
        noteChange(of: old, at: site)
        closeEditLogs(at: site)
        dismiss(old, at: site)
        if state.isKeeping { keep(open, site, .moved) }
        discardValue(open, site)
        // Replace a block that is much larger than needed.
        let isTooLarge = old.capacity > 64 && headroom < old.capacity / 4
        return adjust(open, site, atLeast: headroom, mustMove: isTooLarge, expiry: expiry)
    }

    @inline(__always)
    private func discardValue(_ open: OpenItem, _ site: Keyspace.Site) {
        let before = open.item.heapBytes
        if open.item.isTree || DropQueue.isLarge(open.item) {
            state.dropQueue.dispose(of: open.movingValue())
        } else {
            open.clearValue()
        }
        state.databases[site.database].charge(open.item.heapBytes - before, slot: site.slot)
    }

    /// Changes an item's expiry and gives it space for at least `headroom` value bytes, without changing
    /// the value. The item may move, and then all handles are stale.
    @discardableResult
    func adjust(
        _ item: Item, _ site: Keyspace.Site, atLeast headroom: Int = 0, mustMove: Bool = false,
        expiry: ExpiryChange
    ) -> Item {
        let open = open(item, site, keepsValue: true)
        return adjust(open, site, atLeast: headroom, mustMove: mustMove, expiry: expiry).item
    }

    private func adjust(
        _ old: OpenItem, _ site: Keyspace.Site, atLeast headroom: Int, mustMove: Bool,
        expiry: ExpiryChange
    ) -> OpenItem {
        let wasExpiring = old.item.hasExpiry
        let time: Int64? =
            switch expiry {
            case .remove: nil
            case .keep: wasExpiring ? old.expiry : nil
            case .set(let time): time
            }
        let willExpire = time != nil
        var open = old
        if mustMove || headroom > old.item.capacity || willExpire != wasExpiring {
            open = move(old, site, headroom: headroom, willExpire: willExpire)
        }
        guard let time else { return open }
        if wasExpiring {
            state.databases[site.database].expiries.change(open, to: time, slot: site.slot)
        } else {
            state.databases[site.database].expiries.insert(open, expiry: time, slot: site.slot)
        }
        return open
    }

    private func move(
        _ old: OpenItem, _ site: Keyspace.Site, headroom: Int, willExpire: Bool
    ) -> OpenItem {
        state.version &+= 1
        let wasExpiring = old.item.hasExpiry
        let index = wasExpiring ? old.item.heapIndex : 0
        if wasExpiring, !willExpire {
            state.databases[site.database].expiries.remove(old.item, slot: site.slot)
        }
        let before = old.item.blockBytes
        let oldItem = old.item
        let open = old.rebuilt(headroom: headroom, hasExpiry: willExpire)
        state.databases[site.database].replace(
            oldItem, with: open.item, slot: site.slot, hash: site.hash, ChangePermit())
        state.databases[site.database].charge(open.item.blockBytes - before, slot: site.slot)
        if wasExpiring, willExpire {
            state.databases[site.database].expiries.moved(
                to: open, at: index, slot: site.slot)
        }
        return open
    }

    /// Moves a key's value and expiry to another name or database, and removes the old key.
    func rename(
        _ item: Item, _ site: Keyspace.Site, to name: Span<UInt8>, _ target: Keyspace.Site,
        now: Int64
    ) {
        let expiry: ExpiryChange = item.hasExpiry ? .set(item.expiry) : .remove
        let headroom = item.form == .embedded ? item.embeddedBytes.count : 0
        // The image keeps the old key with a shared value; the new key takes the value itself.
        let open = open(item, site)
        let before = item.heapBytes
        dismiss(item, at: site)
        let moved = open.movingValue()
        state.databases[site.database].charge(item.heapBytes - before, slot: site.slot)
        remove(item, at: site)
        put(name, at: target, headroom: headroom, expiry: expiry, now: now) {
            $0.takeValue(of: moved)
        }
        moved.destroy()
    }

    /// Removes a key. All handles are stale afterwards.
    func remove(_ item: Item, at site: Keyspace.Site) {
        state.version &+= 1
        noteChange(of: item, at: site)
        closeEditLogs(at: site)
        if item.hasExpiry { state.databases[site.database].expiries.remove(item, slot: site.slot) }
        dismiss(item, at: site)
        let removed = state.databases[site.database].remove(
            item.key, slot: site.slot, hash: site.hash, ChangePermit())
        invariant(removed == item, "removed another key than the one found")
        state.databases[site.database].charge(-item.heapBytes, slot: site.slot)
        let open = OpenItem(removed: item)
        if state.isKeeping, take(open, site) { return }
        state.dropQueue.dispose(of: open)
    }

    /// Offers a removed item to the image and the speculative execution. Returns false if neither takes it.
    private func take(_ open: OpenItem, _ site: Keyspace.Site) -> Bool {
        guard state.speculation.isActive else { return state.image.take(open, site) }
        if state.image.isActive { state.image.keep(open, site, .shared) }
        return state.speculation.kept.take(open, site)
    }

    /// Puts a key back as it was before a speculative execution; `old` is nil if it did not exist.
    func restore(_ old: OpenItem?, _ key: Span<UInt8>, at site: Keyspace.Site) {
        let place = site.database
        if let tried = state.databases[place].find(key, slot: site.slot, hash: site.hash) {
            if tried.hasExpiry { state.databases[place].expiries.remove(tried, slot: site.slot) }
            dismiss(tried, at: site)
            state.databases[place].charge(-tried.heapBytes, slot: site.slot)
            if let old {
                state.databases[place].replace(
                    tried, with: old.item, slot: site.slot, hash: site.hash, ChangePermit())
            } else {
                _ = state.databases[place].remove(
                    key, slot: site.slot, hash: site.hash, ChangePermit())
            }
            state.dropQueue.dispose(of: OpenItem(removed: tried))
        } else if let old {
            state.databases[place].insert(
                old.item, slot: site.slot, hash: site.hash, state.order, ChangePermit())
        }
        guard let old else { return }
        enrol(old, at: site)
        state.databases[place].charge(old.item.heapBytes, slot: site.slot)
        if old.item.hasExpiry {
            state.databases[place].expiries.insert(old, expiry: old.expiry, slot: site.slot)
        }
    }

    /// Removes all keys of a database in constant time.
    func removeAll(in database: Int) {
        // A database without keys may still have tables.
        guard state.databases[database].bytes > 0 else { return }
        state.version &+= 1
        noteChangeOfAll(in: database)
        closeEditLogs()
        let empty = Database(isOrdered: state.databases[database].isOrdered)
        let old = state.databases.exchange(empty, at: database)
        let isLent = state.image.needsDatabase(database)
        if state.speculation.isActive, state.speculation.takes(database, isLent: isLent) {
            state.dropQueue.retire(state.speculation.kept.exchange(old, database))
        } else {
            state.dropQueue.retire(state.image.exchange(old, database))
        }
    }

    /// Exchanges the keys of two databases in constant time.
    func swapDatabases(_ one: Int, _ other: Int) {
        state.version &+= 1
        noteChangeOfAll(in: min(one, other))
        closeEditLogs()
        let first = state.databases.exchange(Database(), at: one)
        let second = state.databases.exchange(first, at: other)
        _ = state.databases.exchange(second, at: one)
        state.image.swapDatabases(one, other)
        state.speculation.kept.swapDatabases(one, other)
    }

    /// Frees at most `budget` blocks of removed data. Returns whether any are left.
    func reclaim(budget: Int) -> Bool {
        let isLeft = state.dropQueue.reclaim(budget: budget)
        // Nodes that a dropped tree shared with its frozen copy now belong only to the image.
        if state.image.isActive { state.image.bytes += state.dropQueue.takeResidue() }
        return isLeft
    }
}
