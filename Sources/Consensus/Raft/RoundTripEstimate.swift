internal import Bytes

/// The round trip to one peer, and the timeout that follows from it.
///
/// A percentile of the samples would not do. TCP stalls a link for 200 ms or more after a loss,
/// sometimes twice in a row, however short the round trip is; so a distant pair gets a fixed
/// allowance. And a frozen or busy process inflates samples, which must not slow down the next
/// failover; so a near pair gets nothing.
struct RoundTripEstimate: Sendable {
    /// A peer is distant, whatever its region, when all recent samples are at least this long. It
    /// is near again when one is less than half as long.
    static let distantRoundTrip = Interval.milliseconds(25)
    static let lossAllowance = Interval.milliseconds(500)
    static let roundTripsPerTimeout: Int64 = 5
    static let timeoutMax = Interval.seconds(3)
    /// The timeout falls by at most the elapsed time divided by this.
    private static let decayDivisor: Int64 = 20
    private static let samplesMax = 8

    /// The peer's region, if it is not this node's.
    var remoteRegion: String?
    /// The median of the recent samples; nil before the first.
    private(set) var smoothed: Interval?
    /// Oldest first.
    private var samples: [Interval] = []
    private var sampledAt = Instant(nanoseconds: .min)
    private var isSlow = false
    private var distantTimeout = RoundTripEstimate.lossAllowance

    private var isDistant: Bool { remoteRegion != nil || isSlow }

    /// The smoothed round trip, at most `timeoutMax`; nil for a near peer.
    var distance: Interval? { isDistant ? smoothed.map { min($0, Self.timeoutMax) } : nil }

    /// Nil for a near peer, for which the configured timeout applies.
    var timeout: Interval? { isDistant ? distantTimeout : nil }

    /// Adds one exchange of ping and pong.
    mutating func record(sent: Instant, received: Instant) {
        // Samples do not overlap, so one stall yields one sample, however many pings it held up.
        guard sent >= sampledAt else { return }
        // The first samples are taken while processes start, and must not have a lasting effect.
        let isFull = samples.count == Self.samplesMax
        let decay = isFull ? (received - sampledAt).nanoseconds / Self.decayDivisor : .max
        sampledAt = received
        if isFull { samples.removeFirst() }
        samples.append(received - sent)
        let sorted = samples.sorted()
        let median = sorted[(sorted.count - 1) / 2]
        smoothed = median
        isSlow = isFull && (isSlow ? sorted[0] + sorted[0] : sorted[0]) >= Self.distantRoundTrip
        let trips = min(median, Self.timeoutMax).nanoseconds * Self.roundTripsPerTimeout
        distantTimeout = max(
            min(Self.lossAllowance + Interval(nanoseconds: trips), Self.timeoutMax),
            Interval(nanoseconds: distantTimeout.nanoseconds - decay))
    }
}
