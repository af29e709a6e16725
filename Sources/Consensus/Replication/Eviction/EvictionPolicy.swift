internal import Store

/// Which keys a leader may evict, and which first: `maxmemory-policy` and its related directives.
public struct EvictionPolicy: Equatable, Sendable {
    public enum Order: Sendable {
        /// By `Keyspace.coldness`: LRU or LFU.
        case usage
        case random
        /// The earliest expiry first.
        case expiry
    }

    let order: Order
    let onlyVolatile: Bool
    /// How many keys are compared for each victim.
    let samples: Int
    /// The databases and the prefixes of evictable keys; empty for all.
    let databases: [Int]
    let prefixes: [[UInt8]]

    public init(
        _ order: Order, onlyVolatile: Bool, samples: Int, databases: [Int], prefixes: [[UInt8]]
    ) {
        self.order = order
        self.onlyVolatile = onlyVolatile
        self.samples = samples
        self.databases = databases.isEmpty ? Array(0..<Keyspace.databaseCount) : databases
        self.prefixes = prefixes
    }

    func covers(_ key: Span<UInt8>) -> Bool {
        for prefix in prefixes where key.count >= prefix.count {
            var at = 0
            while at < prefix.count, key[at] == prefix[at] { at += 1 }
            if at == prefix.count { return true }
        }
        return prefixes.isEmpty
    }
}
