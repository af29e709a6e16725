import Bytes
import Testing

@Suite struct LatencyHistogramTests {
    @Test func `counts below powers of two are exact`() {
        var random = SeededGenerator(seed: 1)
        var times = LatencyHistogram()
        var all: [Int64] = [0, 15, 16, 4095, 4096, 4097, 1 << 34 - 1, 1 << 34, .max]
        for _ in 0..<10_000 { all.append(Int64(random.next() >> UInt64(20 + random.below(43)))) }
        for time in all { times.record(Interval(nanoseconds: time)) }
        let counts = times.counts(below: 4...37)
        for (power, count) in zip(4...36, counts) {
            #expect(count == all.count { $0 < 1 << power }, "below 2^\(power)")
        }
        #expect(times.count == all.count)
    }

    @Test func `histograms add up`() {
        var (both, one, other) = (LatencyHistogram(), LatencyHistogram(), LatencyHistogram())
        one.record(.microseconds(5), times: 3)
        other.record(.milliseconds(2))
        both.add(one)
        both.add(LatencyHistogram())
        both.add(other)
        #expect(both.count == 4)
        #expect(both.sum == 2_015_000)
        #expect(both.counts(below: 12...13) == [0, 3])
        #expect(both.percentile(1) >= 2000)
    }

    @Test func `an empty histogram has no counts`() {
        #expect(LatencyHistogram().counts(below: 12...14) == [0, 0, 0])
    }
}
