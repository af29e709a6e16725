/// `maxmemory-policy`: what happens when the keys reach `maxmemory`.
public enum MaxMemoryPolicy: String, CaseIterable, Sendable {
    case volatileLRU = "volatile-lru"
    case volatileLFU = "volatile-lfu"
    case volatileRandom = "volatile-random"
    case volatileTTL = "volatile-ttl"
    case allKeysLRU = "allkeys-lru"
    case allKeysLFU = "allkeys-lfu"
    case allKeysRandom = "allkeys-random"
    case noEviction = "noeviction"
}

/// The directives about eviction, with Redis's defaults.
public struct EvictionDirectives: Equatable, Sendable {
    public var policy = MaxMemoryPolicy.noEviction
    /// `maxmemory-samples`.
    public var samples = 5
    /// `lfu-log-factor` and `lfu-decay-time`.
    public var logFactor = 10
    public var decayMinutes = 1
    /// `maxmemory-evict-databases` and `maxmemory-evict-prefixes`: a key may be evicted only if it matches both. Empty for all.
    public var databases: [Int] = []
    public var prefixes: [String] = []
}
