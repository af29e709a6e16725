public import Bytes

/// What a replica records about the use of each key, in 32 bits: the second of the last use, which wraps around after
/// 194 days, and a low byte that depends on the case.
///
/// Only the node that serves a read knows of it. So this is no replicated state, and no logged command may depend on it.
public enum UsageTracking: Equatable, Sendable {
    case seconds
    /// The low byte is the fraction of the second, for LRU eviction.
    case recency
    /// The low byte is a Morris counter that decays, for LFU eviction. The parameters are Redis's `lfu-log-factor` and
    /// `lfu-decay-time`.
    case frequency(logFactor: UInt32, decayMinutes: UInt32)

    /// A new key starts above zero, so that it is not evicted before its second use.
    fileprivate static let initialCount: UInt32 = 5

    @inline(__always)
    fileprivate static func stamp(_ time: Int64) -> UInt32 {
        UInt32(truncatingIfNeeded: time / 1000) << 8
    }

    @inline(__always)
    func firstUse(at time: Int64) -> UInt32 {
        guard case .recency = self else { return Self.stamp(time) | Self.initialCount }
        return UInt32(truncatingIfNeeded: time &* 32 / 125)
    }

    fileprivate static func idleSeconds(_ use: UInt32, at time: Int64) -> UInt32 {
        let seconds = (stamp(time) &- use & ~0xff) >> 8
        // A read is stamped by the leader's clock, which is ahead of log time.
        return seconds > 1 << 24 - 3600 ? 0 : seconds
    }

    fileprivate func count(_ use: UInt32, at time: Int64) -> UInt32 {
        guard case .frequency(_, let minutes) = self, minutes > 0 else { return use & 0xff }
        return use & 0xff - min(use & 0xff, Self.idleSeconds(use, at: time) / 60 / minutes)
    }
}

extension KeyspaceCore {
    @inline(__always)
    func noteUse(of item: Item, at time: Int64) {
        guard case .frequency(let factor, _) = state.usage else {
            item.accessed = state.usage.firstUse(at: time)
            return
        }
        countUse(of: item, at: time, factor)
    }

    @inline(never)
    private func countUse(of item: Item, at time: Int64, _ factor: UInt32) {
        var count = state.usage.count(item.accessed, at: time)
        let odds = UInt64(count - min(count, UsageTracking.initialCount)) * UInt64(factor) + 1
        if count < 255, state.usageRandom.below(odds) == 0 { count += 1 }
        item.accessed = UsageTracking.stamp(time) | count
    }
}

// All times are milliseconds of log time.
extension Keyspace {
    public var usage: UsageTracking {
        get { core.state.usage }
        nonmutating set { core.state.usage = newValue }
    }

    /// Notes that the key was used at `time`.
    public func touch(_ handle: KeyHandle, at time: Int64) {
        core.noteUse(of: item(of: handle), at: time)
        core.noteHeat(of: handle.item, at: handle.site, isLookup: true)
    }

    /// The seconds from the key's last use on this replica until `time`, but at most those since `start`.
    public func idleSeconds(_ handle: KeyHandle, until time: Int64, since start: Int64) -> Int64 {
        let idle = UsageTracking.idleSeconds(item(of: handle).accessed, at: time)
        return max(0, min(Int64(idle), time / 1000 - start / 1000))
    }

    /// The key's LFU counter, from 0 to 255; nil unless `usage` keeps one.
    public func frequency(_ handle: KeyHandle, at time: Int64) -> Int? {
        guard case .frequency = usage else { return nil }
        return Int(usage.count(item(of: handle).accessed, at: time))
    }

    /// For RESTORE with IDLETIME or FREQ.
    public func setUse(_ handle: KeyHandle, at time: Int64, frequency: UInt8?) {
        let use = usage.firstUse(at: time)
        guard let frequency, case .frequency = usage else { return item(of: handle).accessed = use }
        item(of: handle).accessed = use & ~0xff | UInt32(frequency)
    }

    /// How little the key is used, by the measure of `usage`. Only the order of the results has a meaning.
    public func coldness(_ handle: KeyHandle, at time: Int64) -> Int64 {
        let use = item(of: handle).accessed
        let idle = Int64(UsageTracking.idleSeconds(use, at: time))
        guard case .frequency = usage else { return idle << 8 - Int64(use & 0xff) }
        return idle - Int64(usage.count(use, at: time)) << 24
    }

    /// A random one of the keys that have an expiry, of which there must be some.
    public func randomExpiringKey(in database: Int, _ random: inout SeededGenerator) -> KeyHandle {
        let position = Int(random.below(UInt64(expiringCount(database))))
        let item = core.state.databases[database].expiries.item(at: position)
        return KeyHandle(
            item: item, site: site(of: item.key, in: database), version: core.state.version)
    }

    /// Removes a key, and counts it in `evicted`.
    public mutating func evict(_ handle: KeyHandle) {
        remove(handle)
        evicted += 1
    }
}
