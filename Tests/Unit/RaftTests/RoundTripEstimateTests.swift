import Bytes
import Testing

@testable import Raft

@Suite struct RoundTripEstimateTests {
    private struct Pair {
        var estimate = RoundTripEstimate()
        var now = Instant(nanoseconds: 0)

        init(region: String? = nil) { estimate.remoteRegion = region }

        /// One sample a second.
        mutating func sample(_ milliseconds: Int64, times: Int = 8) {
            for _ in 0..<times {
                now = now + .seconds(1)
                estimate.record(sent: now - .milliseconds(milliseconds), received: now)
            }
        }
    }

    @Test(arguments: [(1, 505), (50, 750), (300, 2000), (900, 3000)] as [(Int64, Int64)])
    func `the timeout of another region follows the round trip`(roundTrip: Int64, timeout: Int64) {
        var pair = Pair(region: "b")
        pair.sample(roundTrip)
        #expect(pair.estimate.timeout == .milliseconds(timeout))
    }

    @Test func `the timeout rises at once and falls slowly`() {
        var pair = Pair(region: "b")
        pair.sample(50)
        pair.sample(300, times: 5)
        #expect(pair.estimate.timeout == .seconds(2))
        pair.sample(50)
        #expect(pair.estimate.timeout == .milliseconds(1750))
        pair.sample(50, times: 30)
        #expect(pair.estimate.timeout == .milliseconds(750))
    }

    @Test func `a slow first sample is forgotten`() {
        var pair = Pair(region: "b")
        pair.sample(900, times: 1)
        pair.sample(50, times: 1)
        #expect(pair.estimate.timeout == .milliseconds(750))
    }

    @Test func `the pings that one freeze held up count once`() {
        var pair = Pair()
        pair.sample(1)
        for ping: Int64 in 1...30 {
            pair.estimate.record(
                sent: pair.now + .milliseconds(75 * ping), received: pair.now + .seconds(3))
        }
        #expect(pair.estimate.smoothed == .milliseconds(1))
        #expect(pair.estimate.timeout == nil)
    }

    @Test func `a peer in the same region is distant only while no sample is short`() {
        var pair = Pair()
        pair.sample(1)
        pair.sample(100, times: 7)
        #expect(pair.estimate.timeout == nil)
        pair.sample(100, times: 1)
        #expect(pair.estimate.timeout == .seconds(1))
        pair.sample(20)
        #expect(pair.estimate.distance == .milliseconds(20))
        pair.sample(1, times: 1)
        #expect(pair.estimate.timeout == nil)
    }
}
