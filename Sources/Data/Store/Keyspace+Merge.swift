internal import Bytes
internal import Slots

extension Keyspace {
    /// Takes out all keys, like a `split` that leaves nothing. Both keyspaces have the same slots afterwards.
    public mutating func takeKeys() -> Keyspace {
        abandonImage()
        let taken = makeSibling(for: ranges)
        core.state.version &+= 1
        for database in 0..<Self.databaseCount {
            let keys = core.state.databases.exchange(Database(isOrdered: isOrdered), at: database)
            _ = taken.core.state.databases.exchange(keys, at: database)
        }
        return taken
    }

    /// Takes over the slots and keys of the keyspace that follows this one, and its time if that is later. All handles
    /// are stale afterwards. Parts (`Extensions`) and limits stay as they are.
    ///
    /// What this takes does not depend on the number of keys, except for the expiries of a block of slots that the two
    /// share. `reclaim` joins the indexes of names afterwards.
    public mutating func append(_ upper: inout Keyspace) {
        invariant(!isImaging && !upper.isImaging, "keyspaces are merged during an image")
        invariant(
            ranges.count == 1 && upper.ranges.count == 1
                && ranges[0].last.raw + 1 == upper.ranges[0].first.raw,
            "keyspaces that are not adjacent are merged")
        ranges = [SlotRange(ranges[0].first, upper.ranges[0].last)]
        if upper.time > time { (time, ahead) = (upper.time, upper.ahead) }
        core.state.version &+= 1
        upper.core.state.version &+= 1
        let seam = Int(upper.ranges[0].first.raw)
        for database in 0..<Self.databaseCount {
            var keys = upper.core.state.databases.exchange(
                Database(isOrdered: isOrdered), at: database)
            core.state.databases[database].append(&keys, from: seam)
        }
    }
}
