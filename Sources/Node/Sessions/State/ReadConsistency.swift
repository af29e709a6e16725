internal import Bytes
internal import PeerProtocol

/// What a connection demands of its reads: `SKEIN.CONSISTENCY`. It always sees its own writes.
struct ReadConsistency {
    enum Level: Equatable {
        case linearizable
        /// A replica serves a read if it has every write that was acknowledged this long ago.
        case bounded(Interval)
        /// It does so however far it lags.
        case eventual
    }

    /// A day, in milliseconds.
    static let boundMax = ReadDemand.boundMax

    var level = Level.linearizable
    /// A moment at which all its writes had their replies; nil if it has not written.
    private var writesEnded: Instant?
    private var hasWrittenSince = false

    mutating func noteWrite() { hasWrittenSince = true }

    /// The moment after which a replica must have been current, and that after which it should have been, so that it need
    /// not renew its proof yet. Nil if any state will do. The connection must have no write in flight.
    mutating func demand(now: Instant) -> (must: Instant, should: Instant)? {
        if hasWrittenSince {
            writesEnded = now
            hasWrittenSince = false
        }
        guard case .bounded(let bound) = level else { return writesEnded.map { ($0, $0) } }
        let oldest = now - bound
        return (
            max(oldest, writesEnded ?? oldest), now - Interval(nanoseconds: bound.nanoseconds / 2)
        )
    }

    /// How fresh a replica on another node must be to serve this connection's next read.
    mutating func remoteDemand(now: Instant) -> ReadDemand {
        _ = demand(now: now)
        let bound: Interval? = if case .bounded(let bound) = level { bound } else { nil }
        return ReadDemand(bound: bound, writesEnded: writesEnded)
    }
}
