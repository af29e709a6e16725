internal import Bytes
public import Slots

extension Keyspace {
    /// Takes out the keys of all slots from `slot` on, which must be the first of a block and not the first of this
    /// keyspace. All handles are stale afterwards. An image in progress is given up. The new keyspace has empty
    /// parts (`Extensions`).
    ///
    /// What this takes does not depend on the number of keys. `reclaim` divides the index of names afterwards.
    public mutating func split(at slot: HashSlot) -> Keyspace {
        invariant(!isSpeculating, "a keyspace is split during speculative execution")
        invariant(ranges.count == 1, "the slots of a keyspace that is split have gaps")
        let range = ranges[0]
        invariant(range.first < slot && slot <= range.last, "a split that leaves one part empty")
        abandonImage()
        let upper = makeSibling(for: [SlotRange(slot, range.last)])
        ranges = [SlotRange(range.first, HashSlot(slot.raw - 1))]
        core.moveSlots(from: Int(slot.raw), to: upper.core)
        return upper
    }

    /// An empty keyspace with the settings and the time of this one.
    public func makeSibling(for ranges: [SlotRange]) -> Keyspace {
        var sibling = Keyspace(ranges: ranges, hash: order, limits: limits, isOrdered: isOrdered)
        sibling.register(extensions)
        sibling.tier = tier
        sibling.time = time
        sibling.ahead = ahead
        return sibling
    }

    /// Drops all keys of a keyspace that was split off. `reclaim` frees their memory.
    public mutating func discard(_ other: inout Keyspace) {
        invariant(!other.isImaging, "an image of dropped keys")
        core.takeGarbage(of: other.core)
    }

    /// Sets the slots of an empty keyspace, or of one that was split.
    public mutating func own(_ range: SlotRange) { ranges = [range] }
}

extension KeyspaceCore {
    fileprivate func moveSlots(from slot: Int, to other: KeyspaceCore) {
        state.version &+= 1
        for database in 0..<Keyspace.databaseCount {
            let upper = state.databases[database].takeSlots(from: slot)
            _ = other.state.databases.exchange(upper, at: database)
        }
    }

    fileprivate func takeGarbage(of other: KeyspaceCore) {
        for database in 0..<Keyspace.databaseCount {
            state.dropQueue.retire(other.state.databases.exchange(Database(), at: database))
        }
    }
}
