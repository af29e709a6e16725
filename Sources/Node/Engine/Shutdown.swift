internal import Bytes

/// Graceful shutdown: the node transfers its leaderships, logs a stop record, and exits once the record is durable and
/// its clients' writes in flight have their replies, or once `timeMax` has passed.
struct Shutdown {
    private static let timeMax = Interval.seconds(1)
    /// How long new writes are held: beyond the latest `deadline`.
    static let pause = timeMax + timeMax + timeMax

    /// When to exit in any case; nil until the node is asked to stop.
    private(set) var deadline: Instant?
    /// The batch that holds the record of the clean stop.
    private var stopBatch: UInt64?
    /// The stop record is durable, or the deadline has passed.
    private(set) var mayExit = false

    var hasBegun: Bool { deadline != nil }
    var isRecorded: Bool { stopBatch != nil }

    /// - Parameter slack: what distant peers add to a time limit. It is capped to stay below the host's own limit.
    mutating func begin(now: Instant, slack: Interval) {
        invariant(!hasBegun, "a node stops twice")
        deadline = now + Self.timeMax + min(slack, Self.timeMax)
    }

    func isLate(now: Instant) -> Bool { deadline.map { $0 <= now } ?? false }

    /// The stop record is part of a batch.
    mutating func recorded(in batch: UInt64) {
        invariant(hasBegun && !isRecorded, "a running node records its stop, or a second one")
        stopBatch = batch
    }

    /// The log is durable up to a batch.
    mutating func synced(upTo batch: UInt64, now: Instant) {
        guard let stopBatch else { invariantFailed("a node exits without recording it") }
        if isLate(now: now) || batch >= stopBatch { mayExit = true }
    }

    func checkInvariants() {
        invariant(hasBegun || !isRecorded, "a running node has recorded its stop")
        invariant(isRecorded || !mayExit, "a node exits without recording it")
    }
}
