import Bytes
import Verification

/// What the clients of `skein verify` have experienced over time. Its size is bounded, however long the run.
struct VerifyTimeline {
    struct Bucket {
        var latencies = LatencyHistogram()
        /// Commands that were refused, or whose outcome is unknown.
        var failures = 0
    }

    private static let bucketsMax = 400
    /// Of events, of outages and of kinds of errors. Further ones are left out.
    private static let itemsMax = 1000

    private(set) var buckets: [Bucket] = []
    private(set) var bucketWidth = Interval.milliseconds(100)
    private(set) var events: [(time: Moment, text: String)] = []
    /// The times in which no command succeeded for at least `outageMin`.
    private(set) var outages: [Range<Moment>] = []
    let outageMin: Interval
    /// How often each error reply came, by its first word.
    private(set) var errors: [String: Int] = [:]
    private(set) var end = Moment.zero
    private var lastSuccess = Moment.zero
    private var isStopping = false
    private var failing: Set<String> = []

    init(outageMin: Interval) { self.outageMin = outageMin }

    var longestOutage: Interval? { outages.map { $0.upperBound - $0.lowerBound }.max() }

    mutating func note(event: String, at time: Moment) {
        if events.count < Self.itemsMax { events.append((time, event)) }
    }

    mutating func note(successOf address: String, from sent: Moment, to now: Moment) {
        let at = bucket(at: now)
        buckets[at].latencies.record(now - sent)
        endOutage(at: now)
        if failing.remove(address) != nil { note(event: "\(address) serves again", at: now) }
    }

    /// - Parameter error: nil if no reply came.
    mutating func note(error: String?, at now: Moment) {
        let at = bucket(at: now)
        buckets[at].failures += 1
        let kind = error.map { String($0.prefix { $0 != " " }.prefix(20)) } ?? "no reply"
        if errors[kind] != nil || errors.count < Self.itemsMax { errors[kind, default: 0] += 1 }
    }

    /// A connection has broken, or could not be made.
    mutating func note(failure: String, of address: String, at now: Moment) {
        if failing.insert(address).inserted { note(event: "\(address) fails: \(failure)", at: now) }
    }

    /// A client has stopped. After the first one, silence is not an outage.
    mutating func noteStop(at now: Moment) {
        endOutage(at: now)
        (end, isStopping) = (now, true)
    }

    private mutating func endOutage(at now: Moment) {
        if !isStopping, now - lastSuccess >= outageMin, outages.count < Self.itemsMax {
            outages.append(lastSuccess..<now)
        }
        lastSuccess = now
    }

    private mutating func bucket(at now: Moment) -> Int {
        while now.nanoseconds / bucketWidth.nanoseconds >= Self.bucketsMax {
            buckets = stride(from: 0, to: buckets.count, by: 2).map { first in
                buckets[first...].prefix(2).reduce(into: Bucket()) {
                    $0.latencies.add($1.latencies)
                    $0.failures += $1.failures
                }
            }
            bucketWidth.nanoseconds *= 2
        }
        let at = Int(now.nanoseconds / bucketWidth.nanoseconds)
        while buckets.count <= at { buckets.append(Bucket()) }
        return at
    }
}
