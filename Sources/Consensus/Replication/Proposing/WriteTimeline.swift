public import Bytes
internal import DequeModule
internal import Raft

/// Measures where a write's time goes on the leader, entry by entry: in the queue until it is
/// proposed, until it is on the leader's own disk, until a quorum has it, until the turn that
/// executes it ends, until that turn's replies are sent.
public struct WriteTimeline {
    private struct Stamp {
        var index: LogIndex
        var proposedAt: Instant
        var committedAt: Instant?
    }

    /// Entries in flight, oldest first. When there are `stampsMax`, further ones are not measured.
    private var stamps = Deque<Stamp>()
    private static let stampsMax = 4096
    /// How many of them, from the oldest on, are on the leader's disk, are committed, are executed.
    private var (synced, committed, executed) = (0, 0, 0)
    private var applied: LogIndex = 0
    /// Entries whose replies are being sent, and since when.
    private var replied = 0
    private var repliedAt = Instant(nanoseconds: 0)

    public private(set) var queue = LatencyHistogram()
    public private(set) var fsync = LatencyHistogram()
    public private(set) var replicate = LatencyHistogram()
    public private(set) var apply = LatencyHistogram()
    public private(set) var reply = LatencyHistogram()

    var isEmpty: Bool { stamps.isEmpty }

    mutating func proposed(_ index: LogIndex, queuedAt: Instant, now: Instant) {
        guard stamps.count < Self.stampsMax else { return }
        stamps.append(Stamp(index: index, proposedAt: now))
        queue.record(now - queuedAt)
    }

    mutating func durable(upTo index: LogIndex, now: Instant) {
        while synced < stamps.count, stamps[synced].index <= index {
            fsync.record(now - stamps[synced].proposedAt)
            synced += 1
        }
        removeFinished()
    }

    mutating func committed(upTo index: LogIndex, now: Instant) {
        while committed < stamps.count, stamps[committed].index <= index {
            replicate.record(now - stamps[committed].proposedAt)
            stamps[committed].committedAt = now
            committed += 1
        }
    }

    mutating func applied(upTo index: LogIndex) { applied = index }

    /// The turn ends.
    public mutating func flushed(now: Instant) {
        replied = 0
        while executed < committed, stamps[executed].index <= applied {
            if let committedAt = stamps[executed].committedAt { apply.record(now - committedAt) }
            executed += 1
            replied += 1
        }
        guard replied > 0 else { return }
        repliedAt = now
        removeFinished()
    }

    /// Whether `flushed` or `sent` may have something to record.
    public var hasReplies: Bool { executed < committed || replied > 0 }

    /// The turn's replies are sent.
    public mutating func sent(now: Instant) {
        guard replied > 0 else { return }
        reply.record(now - repliedAt, times: replied)
        replied = 0
    }

    /// The leader's disk may be slower than a quorum of the others.
    private mutating func removeFinished() {
        let count = min(synced, executed)
        guard count > 0 else { return }
        stamps.removeFirst(count)
        synced -= count
        committed -= count
        executed -= count
    }

    /// Leadership changed: the entries in flight are no longer measured here.
    mutating func forget() {
        stamps.removeAll()
        (synced, committed, executed, replied) = (0, 0, 0, 0)
    }

    func checkInvariants() {
        invariant(
            executed <= committed && max(committed, synced) <= stamps.count,
            "entries passed a stage that they have not reached")
        for at in stamps.indices.dropFirst() {
            invariant(
                stamps[at - 1].index < stamps[at].index, "entries are measured out of order")
        }
    }
}
