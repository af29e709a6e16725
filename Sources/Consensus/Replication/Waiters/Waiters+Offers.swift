internal import Bytes
internal import Raft

/// A pop's reply is the only copy of its element, so an element that is popped for the client of a frozen node is lost.
/// Heartbeats reveal a frozen node only after an election timeout. So the leader pops for a client of another node only if
/// that node has responded since the push:
///
///     the push is proposed -> offered -> the node accepts -> ready -> released -> named in an entry
///
/// 1. A command that has just arrived counts as a response, and so does a push that came through the waiter's own node.
/// 2. A waiter is released only after those with earlier reservations for its keys. That preserves the order of service.
/// 3. A node that leaves an offer without a response for an election timeout is silent, and its reservations are cancelled.
/// 4. A reservation does not hide its element from other commands. If one takes it, the waiter keeps its place.
extension Waiters {
    /// An element that is meant for a waiter.
    struct Reservation {
        enum Phase: Equatable {
            case offered(at: Instant)
            /// It waits only for earlier reservations.
            case ready
            /// The waiter is due.
            case released
            /// The reservation ends when the entry that names the waiter is applied.
            case named
        }

        var phase: Phase
        /// The entry that adds the element, and its queue; 0 if the element was there already.
        let index: LogIndex
        let queue: UInt64
    }

    /// The reservations that are not released yet.
    struct Offers {
        /// In the order in which they were made.
        var held: [WaiterID] = []
        /// All queues of these waiters.
        var queues: Set<UInt64> = []
        /// The offers that have yet to be sent.
        var unsent: [WaiterID] = []
        /// A reservation has changed since the last `releaseAccepted`.
        var hasChanged = false
    }

    /// Reserves an element for a waiter. Returns false if there is no need, so that the entry can name it at once.
    ///
    /// - Parameter hasResponded: whether its node has responded since the push.
    mutating func reserve(
        _ id: WaiterID, from queue: UInt64, in index: LogIndex, hasResponded: Bool, now: Instant
    ) -> Bool {
        guard let waiter = waiters[id], waiter.takesElement, waiter.named != index
        else { return false }
        let needsOffer = !hasResponded && !waiter.isLocal
        guard needsOffer || waiter.queues.contains(where: offers.queues.contains) else {
            return false
        }
        waiters[id]?.reservation = Reservation(
            phase: needsOffer ? .offered(at: now) : .ready, index: index, queue: queue)
        offers.held.append(id)
        offers.queues.formUnion(waiter.queues)
        if needsOffer { offers.unsent.append(id) }
        return true
    }

    /// The waiter's node has confirmed that the client is still there.
    mutating func accept(_ id: WaiterID) {
        guard case .offered = waiters[id]?.reservation?.phase else { return }
        waiters[id]?.reservation?.phase = .ready
        offers.hasChanged = true
    }

    /// Makes the waiters due that wait for neither their node nor an earlier reservation.
    mutating func releaseAccepted() {
        guard exchange(&offers.hasChanged, with: false) else { return }
        offers.queues.removeAll(keepingCapacity: true)
        for id in exchange(&offers.held, with: []) {
            guard let waiter = waiters[id], waiter.isHeld else { continue }
            if waiter.reservation?.phase == .ready,
                !waiter.queues.contains(where: offers.queues.contains)
            {
                waiters[id]?.reservation?.phase = .released
                serve(id)
            } else {
                offers.held.append(id)
                offers.queues.formUnion(waiter.queues)
            }
        }
    }

    /// Ends a waiter's reservation, if it has one. The element may still be there, for the next in line.
    mutating func endReservation(of id: WaiterID) {
        guard let waiter = waiters[id], waiter.reservation != nil else { return }
        waiters[id]?.reservation = nil
        if waiter.isHeld { offers.hasChanged = true }
        checkAgain(waiter.queues)
    }

    /// Cancels the reservations of a silent node's clients. They get new offers when it returns.
    mutating func cancelOffers(to node: UInt16) {
        for id in offers.held where id.origin.node == node {
            endReservation(of: id)
            waiters[id]?.isDeferred = true
        }
    }

    /// When the oldest offer was made that `node` has not accepted yet.
    func oldestOffer(to node: UInt16) -> Instant? {
        for id in offers.held where id.origin.node == node {
            if case .offered(let time) = waiters[id]?.reservation?.phase { return time }
        }
        return nil
    }
}
