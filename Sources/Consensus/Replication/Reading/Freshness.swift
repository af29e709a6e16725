internal import Bytes
internal import Raft

/// How old a replica's state is at most.
///
/// A replica notes its boot clock when it asks for a read index. Everything that was acknowledged by then is at or below
/// that index, so once it has applied the index, its state is no older than that moment. Only one clock is involved.
/// A leader without a lease asks itself.
struct Freshness {
    private struct Proof {
        let at: Instant
        /// Nil until the leader has replied.
        var index: LogIndex?
    }

    /// A replica that has not applied a read index this long after it asked for it is lagging.
    private static let lagMax = Interval.milliseconds(100)

    /// What distant peers add to the time limits.
    var slack = Interval.seconds(0)
    private var proven: Proof?
    private var pending: (number: UInt64, proof: Proof)?
    /// A read index should be requested, although no read waits for one.
    private(set) var isWanted = false

    /// After this time without a reply, a request counts as lost.
    var requestTimeout: Interval { .milliseconds(300) + slack }

    /// The moment as of which the state has every acknowledged write; nil if none is known.
    mutating func moment(applied: LogIndex) -> Instant? {
        if let proof = pending?.proof, let index = proof.index, index <= applied {
            if proof.at >= proven?.at ?? proof.at { proven = proof }
            pending = nil
        }
        // The state may have been replaced by an older snapshot.
        guard let proven, proven.index ?? .max <= applied else { return nil }
        return proven.at
    }

    /// Whether a read would have to wait long for entries to arrive or to be applied.
    func isLagging(applied: LogIndex, now: Instant) -> Bool {
        guard let proof = pending?.proof, let index = proof.index else { return false }
        return index > applied && proof.at + Self.lagMax + slack < now
    }

    mutating func prove(at now: Instant, index: LogIndex) { proven = Proof(at: now, index: index) }

    mutating func want(now: Instant) { if mayAsk(now: now) { isWanted = true } }

    mutating func asked(_ number: UInt64, now: Instant, applied: LogIndex) {
        _ = moment(applied: applied)
        isWanted = false
        if mayAsk(now: now) { pending = (number, Proof(at: now)) }
    }

    /// The reply to a later request proves an earlier moment as well.
    mutating func replied(to number: UInt64, index: LogIndex) {
        guard let pending, pending.number <= number, pending.proof.index == nil else { return }
        self.pending?.proof.index = index
    }

    private func mayAsk(now: Instant) -> Bool {
        pending.map { $0.proof.at + requestTimeout < now } ?? true
    }
}
