internal import Bytes

/// CLIENT PAUSE: this node's clients wait with their writes, or with all commands, until a deadline.
struct ClientPause {
    /// `.distantFuture` while there is no pause.
    private(set) var deadline = Instant.distantFuture
    private(set) var isActive = false
    private(set) var holdsAll = false
    /// The end of the pause that the node itself has begun: see `Clients.prepareDeparture`.
    private(set) var departure: Instant?

    /// As in Redis, a second pause can only make the first one longer and stricter.
    mutating func begin(until end: Instant, holdsAll: Bool) {
        deadline = isActive ? max(deadline, end) : end
        self.holdsAll = self.holdsAll || holdsAll
        isActive = true
    }

    mutating func beginDeparture(until end: Instant) {
        begin(until: end, holdsAll: false)
        departure = end
    }
}
