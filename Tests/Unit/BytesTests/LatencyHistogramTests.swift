import Bytes
import Testing

@Suite struct LatencyHistogramTests {
    @Test func `percentiles are at most a sixteenth above the truth`() {
        var histogram = LatencyHistogram()
        for microseconds in 1...10_000 { histogram.record(.microseconds(Int64(microseconds))) }
        #expect(histogram.count == 10_000)
        for share in [0.1, 0.5, 0.9, 0.99, 1] {
            let truth = 10_000 * share
            let told = histogram.percentile(share)
            #expect(told >= truth && told <= truth * 1.0625, "\(share): \(told)")
        }
    }

    @Test func `any duration is counted`() {
        var histogram = LatencyHistogram()
        for nanoseconds in [Int64.min, -5, 0, 1, 2, 3, 4, 5, .max] {
            histogram.record(Interval(nanoseconds: nanoseconds))
        }
        #expect(histogram.count == 9)
        histogram.record(.microseconds(1), times: 991)
        #expect(histogram.count == 1000)
        #expect((0.999...1.0625).contains(histogram.percentile(0.5)))
        #expect(LatencyHistogram().percentile(0.5) == 0)
    }
}
