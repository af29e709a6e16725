public import Bytes

/// The path between two regions, the same in both directions. Its delay adds to that of the local network.
public struct RegionLink: Equatable, Sendable {
    public var roundTrip: Interval
    /// Each delay is longer or shorter by up to this fraction.
    public var jitter: Double
    /// Chance that a write is lost. TCP sends it again, and later writes of its connection wait.
    public var loss: Double
    /// Shared by all connections in one direction; nil without a limit.
    public var bytesPerSecond: Int?

    public init(
        roundTrip: Interval, jitter: Double = 0, loss: Double = 0, bytesPerSecond: Int? = nil
    ) {
        invariant((0...1).contains(jitter), "a negative delay")
        self.roundTrip = roundTrip
        self.jitter = jitter
        self.loss = loss
        self.bytesPerSecond = bytesPerSecond
    }
}

/// The network between regions: how long bytes take from a node in one to a node in another.
///
/// Nodes without a region are near all others. Nothing is drawn for nodes that are near each other, so runs
/// without regions do not depend on this type.
struct WideArea {
    /// The most bytes in flight on one connection: Linux's largest send buffer.
    static let windowBytes = 4 << 20
    /// Linux adds this to the round trip before it repeats a segment that no other follows.
    static let retransmissionMargin = Interval.milliseconds(200)
    /// The queue at the bottleneck. Congestion control keeps any further backlog in the senders' sockets, where it
    /// does not delay liveness messages.
    static let queueDelayMax = Interval.milliseconds(50)

    private struct Route: Hashable {
        let source: String
        let target: String
    }

    private struct Path {
        var link: RegionLink
        /// The round trip moves evenly from `initial` to that of `link`.
        var ramp: (initial: Interval, span: Range<Moment>)?
        var busyUntil = Moment.zero
        var bytes = 0

        func roundTrip(at now: Moment) -> Interval {
            guard let (initial, span) = ramp, span.contains(now) else { return link.roundTrip }
            let done = Double((now - span.lowerBound).nanoseconds)
            let whole = Double((span.upperBound - span.lowerBound).nanoseconds)
            return initial + (link.roundTrip - initial).scaled(by: done / whole)
        }
    }

    /// The region of each node, from node 1 on.
    private let regions: [String]
    /// The distinct regions, sorted.
    let names: [String]
    private var paths: [Route: Path] = [:]

    init(regions: [String], link: RegionLink) {
        self.regions = regions
        names = Set(regions).subtracting([""]).sorted()
        for source in names {
            for target in names where source != target {
                paths[Route(source: source, target: target)] = Path(link: link)
            }
        }
    }

    /// Every pair of regions, once.
    var pairs: [(String, String)] {
        names.flatMap { one in names.filter { one < $0 }.map { (one, $0) } }
    }

    private func route(_ from: Int, _ to: Int) -> Route? {
        guard min(from, to) > 0, max(from, to) <= regions.count else { return nil }
        let route = Route(source: regions[from - 1], target: regions[to - 1])
        return paths[route] == nil ? nil : route
    }

    func separates(_ one: Int, _ other: Int) -> Bool { route(one, other) != nil }

    /// The bytes sent so far, liveness messages included.
    func bytes(from source: String, to target: String) -> Int {
        paths[Route(source: source, target: target)]?.bytes ?? 0
    }

    /// Replaces the link between two regions. Its round trip is reached after `duration`; the rest applies at once.
    mutating func set(
        _ link: RegionLink, between one: String, and other: String, over duration: Interval,
        now: Moment
    ) {
        for route in [Route(source: one, target: other), Route(source: other, target: one)] {
            guard var path = paths[route] else {
                invariantFailed("no link from \(one) to \(other)")
            }
            path.ramp = (path.roundTrip(at: now), now..<now + duration)
            path.link = link
            paths[route] = path
        }
    }

    /// Ends all loss. The distances stay.
    mutating func heal() {
        for route in paths.keys { paths[route]?.link.loss = 0 }
    }

    /// How long `bytes` that are sent now take; zero within a region.
    /// - Parameter isBulk: false on a connection that carries little, and so has no backlog of its own.
    mutating func transit(
        from: Int, to: Int, bytes: Int, isBulk: Bool, now: Moment, random: inout SeededGenerator,
        counts: inout FaultCounts
    ) -> Interval {
        guard let route = route(from, to), var path = paths[route] else { return .seconds(0) }
        defer { paths[route] = path }
        path.bytes += bytes
        let roundTrip = path.roundTrip(at: now)
        var delay = roundTrip.scaled(by: (1 + path.link.jitter * (2 * random.fraction() - 1)) / 2)
        if let rate = path.link.bytesPerSecond {
            let sending = Interval.seconds(1).scaled(by: Double(bytes) / Double(rate))
            path.busyUntil = max(path.busyUntil, now) + sending
            let backlog = path.busyUntil - now
            delay = delay + (isBulk ? backlog : min(backlog, Self.queueDelayMax))
        }
        if random.happens(path.link.loss) {
            counts.add(.retransmitted)
            // Between a fast retransmission and a timeout.
            delay = delay + random.interval(roundTrip...roundTrip + Self.retransmissionMargin)
        }
        return delay
    }
}

extension Interval {
    func scaled(by factor: Double) -> Interval {
        Interval(nanoseconds: Int64(Double(nanoseconds) * factor))
    }
}
