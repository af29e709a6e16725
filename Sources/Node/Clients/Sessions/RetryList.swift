internal import Bytes
internal import NodeCore

/// Sessions that wait for something that no event announces, and try again after an interval.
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

    /// The sessions that try again now. Those that must go on waiting are to be added again.
    mutating func takeDue(now: Instant) -> [SessionID] {
        guard deadline <= now else { return [] }
        var due: [SessionID] = []
        swap(&due, &sessions)
        return due
    }

    /// For checks of invariants.
    var members: Set<SessionID> { Set(sessions) }

    func checkInvariants() {
        invariant(sessions.isEmpty || retryAt < .distantFuture, "sessions that never try again")
    }
}
