/// A histogram of durations from one nanosecond to two minutes, with sixteen buckets per power of
/// two. A percentile is the upper end of its bucket: never too low, and at most 1/16 too high. It
/// takes 4.3 KiB, allocated with the first duration.
public struct LatencyHistogram: Sendable {
    /// Longer durations count in the last bucket. Durations below 16 ns have one bucket each.
    private static let longest: UInt64 = 1 << 37 - 1
    private static let bucketCount = index(of: longest) + 1

    private var buckets: [UInt64] = []
    public private(set) var count: UInt64 = 0
    /// All durations together, in nanoseconds. Many clients that wait at once would exceed an integer within days.
    public private(set) var sum = 0.0

    public init() {}

    public mutating func record(_ interval: Interval, times: Int = 1) {
        if buckets.isEmpty { buckets = [UInt64](repeating: 0, count: Self.bucketCount) }
        let nanoseconds = min(UInt64(max(0, interval.nanoseconds)), Self.longest)
        buckets[Self.index(of: nanoseconds)] += UInt64(times)
        count += UInt64(times)
        sum += Double(max(0, interval.nanoseconds)) * Double(times)
    }

    public mutating func add(_ other: LatencyHistogram) {
        guard !other.buckets.isEmpty else { return }
        if buckets.isEmpty { buckets = [UInt64](repeating: 0, count: Self.bucketCount) }
        for index in buckets.indices { buckets[index] += other.buckets[index] }
        count += other.count
        sum += other.sum
    }

    /// For each power of two, from 16 on, how many durations took fewer nanoseconds than that.
    public func counts(below powers: ClosedRange<Int>) -> [UInt64] {
        invariant((4...37).contains(powers.lowerBound), "these durations share no bucket's end")
        var seen: UInt64 = 0
        var next = 0
        return powers.map { power in
            let end = min(buckets.count, Self.index(of: 1 << UInt64(power)))
            while next < end {
                seen += buckets[next]
                next += 1
            }
            return seen
        }
    }

    private static func index(of nanoseconds: UInt64) -> Int {
        guard nanoseconds >= 16 else { return Int(nanoseconds) }
        let power = 63 - nanoseconds.leadingZeroBitCount
        return (power - 3) * 16 + Int(nanoseconds >> UInt64(power - 4) & 15)
    }

    /// The longest duration in a bucket, in nanoseconds.
    private static func upperEnd(of index: Int) -> UInt64 {
        guard index >= 16 else { return UInt64(index) }
        let width = UInt64(1) << UInt64(index / 16 - 1)
        return (UInt64(index % 16) + 17) * width - 1
    }

    /// The percentile for `share` (0...1), in microseconds.
    public func percentile(_ share: Double) -> Double {
        guard count > 0 else { return 0 }
        let wanted = max(1, UInt64((Double(count) * share).rounded(.up)))
        var seen: UInt64 = 0
        for index in buckets.indices {
            seen += buckets[index]
            if seen >= wanted { return Double(Self.upperEnd(of: index)) / 1000 }
        }
        return 0
    }

    /// What was recorded since this was `earlier`, in four buckets per doubling: each one's upper end in microseconds, and
    /// its count. Empty buckets are left out.
    public func buckets(since earlier: LatencyHistogram) -> [(microseconds: Int, count: Int)] {
        var found: [(microseconds: Int, count: Int)] = []
        for index in buckets.indices {
            let before = earlier.buckets.isEmpty ? 0 : earlier.buckets[index]
            guard buckets[index] > before else { continue }
            let end = Int(Self.upperEnd(of: index | 3) / 1000) + 1
            if found.last?.microseconds != end { found.append((end, 0)) }
            found[found.count - 1].count += Int(buckets[index] - before)
        }
        return found
    }
}
