internal import Bytes
internal import NodeCore

/// Sessions that poll at a fixed interval, because no event signals the condition they wait for.
struct RetryList {
    private let interval: Interval
    private var sessions: [SessionID] = []
    private var retryAt = Instant.distantFuture

    init(every interval: Interval) { self.interval = interval }

    /// When the sessions try again; never if there are none.
    var deadline: Instant { sessions.isEmpty ? .distantFuture : retryAt }

    mutating func add(_ session: SessionID, now: Instant) {
        if sessions.isEmpty { retryAt = now + interval }
        sessions.append(session)
    }

    /// Removes and returns the sessions due for a retry. The caller re-adds any that must keep waiting.
    mutating func takeDue(now: Instant) -> [SessionID] {
        deadline <= now ? exchange(&sessions, with: []) : []
    }

    /// For checks of invariants.
    var members: Set<SessionID> { Set(sessions) }

    func checkInvariants() {
        invariant(sessions.isEmpty || retryAt < .distantFuture, "sessions that never try again")
    }
}
