internal import Bytes
internal import Cluster
internal import NodeCore
internal import Peers
internal import Raft

/// A node that SKEIN.MEET named and that has yet to become a member.
public struct PendingJoin {
    /// A placeholder for the node id that it does not have yet.
    let number: NodeID
    public let host: String
    public let clientPort: UInt16
    public let peerPort: UInt16
    fileprivate(set) var dialAt: Instant?
    /// When to give up, or, after a failure, when to forget the pending join.
    fileprivate(set) var until: Instant
    /// Why the node is not a member yet, or cannot become one. Shown to the operator.
    public fileprivate(set) var joinError = ""
    /// The pending join has failed. It is kept for a while, so that the operator can see the reason.
    public fileprivate(set) var isOver = false
}

/// The nodes that this node tries to reach for SKEIN.MEET.
public struct PendingJoins {
    /// In request order.
    public private(set) var all: [PendingJoin] = []

    var isEmpty: Bool { all.isEmpty }

    subscript(number: NodeID?) -> PendingJoin? { all.first { $0.number == number } }

    /// Adds a pending join, replacing any earlier one for the same address. At `EngineLimits.pendingJoinsMax`, evicts a
    /// failed join, or returns false if there is none.
    ///
    /// - Parameter taken: the ids under which open links were dialed, which must not be reused.
    mutating func begin(
        host: String, clientPort: UInt16, peerPort: UInt16, avoiding taken: [NodeID], now: Instant
    ) -> Bool {
        all.removeAll { $0.host == host && $0.peerPort == peerPort }
        if all.count >= EngineLimits.pendingJoinsMax, let over = all.firstIndex(where: \.isOver) {
            all.remove(at: over)
        }
        guard all.count < EngineLimits.pendingJoinsMax else { return false }
        var number = NodeID(ClusterMap.reservedNodes)
        while self[number] != nil || taken.contains(number) { number = NodeID(number.raw + 1) }
        all.append(
            PendingJoin(
                number: number, host: host, clientPort: clientPort, peerPort: peerPort,
                dialAt: now, until: now + EngineLimits.joinTimeout))
        return true
    }

    /// Adds the dials that are due to the outbox.
    mutating func dial(into outbox: inout Outbox, now: Instant) {
        for at in all.indices {
            guard let dialAt = all[at].dialAt, dialAt <= now else { continue }
            all[at].dialAt = nil
            outbox.dials.append(
                Dial(peer: all[at].number, host: all[at].host, port: Int(all[at].peerPort)))
        }
    }

    /// An attempt to reach a node failed, or its link was lost. Returns whether the dial will be retried.
    mutating func lost(_ number: NodeID, now: Instant) -> Bool {
        guard let at = all.firstIndex(where: { $0.number == number && !$0.isOver }) else {
            return false
        }
        if all[at].joinError.isEmpty {
            all[at].joinError =
                "no reply from \(all[at].host):\(all[at].peerPort) yet: check that the node runs and that this is its cluster-port"
        }
        all[at].dialAt = now + PeerState.backoffMax
        return true
    }

    /// Marks a pending join as failed and returns it; nil if it is unknown or has already failed.
    mutating func fail(_ number: NodeID?, reason: String) -> PendingJoin? {
        guard let at = all.firstIndex(where: { $0.number == number }), !all[at].isOver else {
            return nil
        }
        invariant(!reason.isEmpty, "a pending join failed for no reason")
        all[at].joinError = reason
        all[at].isOver = true
        all[at].dialAt = nil
        all[at].until = all[at].until + EngineLimits.joinTimeout
        return all[at]
    }

    /// Forgets the nodes that are members now, and failures that were shown for long enough.
    mutating func forget(_ joined: [NodeID], now: Instant) {
        all.removeAll { joined.contains($0.number) || $0.isOver && $0.until <= now }
    }

    mutating func removeAll() { all.removeAll() }

    func checkInvariants() {
        invariant(all.count <= EngineLimits.pendingJoinsMax, "too many nodes are being met")
        for (at, pendingJoin) in all.enumerated() {
            invariant(
                pendingJoin.number.raw >= ClusterMap.reservedNodes,
                "a node is met under the id of another")
            invariant(
                !all[..<at].contains { $0.number == pendingJoin.number },
                "two nodes are met under one number")
            invariant(
                !pendingJoin.isOver || pendingJoin.dialAt == nil, "a node is dialed in vain")
            invariant(
                !pendingJoin.isOver || !pendingJoin.joinError.isEmpty,
                "a pending join failed for no reason")
        }
    }
}
