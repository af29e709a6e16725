internal import Store
internal import Tiering

/// Bounds the memory of a keyspace that no node looks after.
struct OfflineSpiller {
    private static let spilledBytesMin = 16 << 20

    /// The size of the keyspace at which its values are next spilled.
    var spillAt = spilledBytesMin

    /// Moves all values to the tier, if there is one and enough have been added since the last time. Blocks.
    mutating func spill(_ keyspace: inout Keyspace) throws(ValueStoreError) {
        guard let tier = keyspace.tier, keyspace.memoryBytes > spillAt else { return }
        var sweep = Sweep(bytes: .max, visits: .max, isUrgent: true, storeBytes: .max)
        while !keyspace.sweep(&sweep) { try tier.executeCommands() }
        while keyspace.reclaim(budget: 1 << 20) {}
        // Each sweep visits all keys, so they become rarer as those grow.
        spillAt = keyspace.memoryBytes / 2 * 3 + Self.spilledBytesMin
    }
}
