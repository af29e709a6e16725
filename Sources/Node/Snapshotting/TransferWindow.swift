internal import Bytes

/// How many bytes of a snapshot may be in flight to a distant node.
///
/// A fixed window either leaves a fast link idle, or fills the queues of a slow one, where
/// heartbeats and appends then wait. This one is the delivery rate times a little more than the
/// shortest round trip. The surplus lets the rate grow until the link is full, and from then on it
/// is all that queues. The smoothed round trip would not do: it grows with the queue.
///
/// One piece at a time is timed, from its read until the receiver has written it.
struct TransferWindow {
    /// The shortest round trip, and when it was measured.
    struct Baseline {
        var roundTrip: Interval
        var at: Instant
    }

    static let bytesMin = 16 << 10
    /// Enough for 100 MB a second at 100 ms.
    static let bytesMax = 16 << 20
    private static let initialBytes = 64 << 10
    private static let pieceBytesMin = 4 << 10
    /// Covers the scheduling of threads at both ends, which matters for short round trips.
    private static let slack = Interval.milliseconds(10)
    /// The route may change, so an older baseline is measured again.
    private static let baselineLifetime = Interval.seconds(10)
    /// The best of this many rates counts, so that a busy disk or thread does not close the window.
    private static let ratesMax = 8
    /// When the link slows down, samples become rare. An old rate would keep the queue full, and
    /// that would then be measured as the baseline.
    private static let rateLifetime = Interval.seconds(2)

    private(set) var bytes = TransferWindow.initialBytes
    private(set) var baseline: Baseline?
    /// Oldest first.
    private var rates: [(bytesPerSecond: Int, at: Instant)] = []
    private var timed: (inFlight: Range<Int>, at: Instant)?
    /// The window is reduced, to measure the baseline without a queue.
    private var isDraining = false

    /// - Parameter baseline: that of another transfer to the same node, whose queue this one would
    ///   otherwise mistake for distance.
    init(baseline: Baseline? = nil) { self.baseline = baseline }

    /// On a slow link a whole frame would be a long queue by itself.
    var pieceBytes: Int { max(Self.pieceBytesMin, bytes / 8) }

    /// Pieces were just requested, so that these offsets of the file are now in flight.
    mutating func sent(_ inFlight: Range<Int>, now: Instant) {
        if timed == nil { timed = (inFlight, now) }
    }

    /// The transfer continues at another offset, so the timed piece says nothing.
    mutating func forgetInFlight() { timed = nil }

    /// The receiver has the file up to `offset`.
    mutating func acknowledged(upTo offset: Int, now: Instant) {
        guard let (inFlight, sentAt) = timed, offset >= inFlight.upperBound else { return }
        timed = nil
        let trip = max(now - sentAt, .microseconds(1))
        // The link may have slowed down just now, so drain until two measurements roughly agree.
        let known = baseline?.roundTrip ?? trip
        let isUnsettled =
            isDraining && 2 * max(trip, known).nanoseconds > 3 * min(trip, known).nanoseconds
        var shortest = Baseline(roundTrip: trip, at: now)
        if let baseline, baseline.roundTrip < trip, !isDraining { shortest = baseline }
        baseline = shortest
        // The first piece travels alone.
        guard inFlight.lowerBound > 0 else { return }
        if rates.count == Self.ratesMax { rates.removeFirst() }
        rates.removeAll { isUnsettled || now - $0.at > Self.rateLifetime }
        rates.append((inFlight.count * 1_000_000 / Int(trip.nanoseconds / 1000), now))
        isDraining = isUnsettled || now - shortest.at > Self.baselineLifetime
        let base = shortest.roundTrip.nanoseconds
        let span = isDraining ? base / 2 : base * 5 / 3 + Self.slack.nanoseconds
        let wanted = Double(rates.map(\.bytesPerSecond).max() ?? 0) * Double(span) / 1e9
        // What the window gains is sent in one burst.
        let limit = min(2 * bytes, Self.bytesMax)
        bytes = max(Self.bytesMin, Int(min(wanted, Double(limit))))
    }
}
