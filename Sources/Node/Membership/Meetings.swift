public import Bytes
internal import Cluster
internal import NodeCore
internal import Peers
public import Raft

/// A node that SKEIN.MEET named and that has yet to become a member.
public struct Meeting {
    /// A placeholder for the node id that it does not have yet.
    public let number: NodeID
    public let host: String
    public let clientPort: UInt16
    public let peerPort: UInt16
    fileprivate(set) var dialAt: Instant?
    /// When to give up, or, after a failure, when to forget the meeting.
    fileprivate(set) var until: Instant
    /// Why the node is not a member yet, or cannot become one. Shown to the operator.
    public fileprivate(set) var obstacle = ""
    /// The meeting has failed. It is kept for a while, so that the operator can see the reason.
    public fileprivate(set) var isOver = false
}

/// The nodes that this node tries to reach for SKEIN.MEET.
public struct Meetings {
    /// In the order in which they were asked for.
    public private(set) var all: [Meeting] = []

    public var isEmpty: Bool { all.isEmpty }

    public subscript(number: NodeID?) -> Meeting? { all.first { $0.number == number } }

    /// Begins to meet a node. It replaces an earlier attempt at the same address, and, if there is
    /// no room, one that has failed. Returns false if there is no room even so.
    ///
    /// - Parameter taken: the numbers under which links were dialed.
    public mutating func begin(
        host: String, clientPort: UInt16, peerPort: UInt16, avoiding taken: [NodeID], now: Instant
    ) -> Bool {
        all.removeAll { $0.host == host && $0.peerPort == peerPort }
        if all.count >= EngineLimits.meetingsMax, let over = all.firstIndex(where: \.isOver) {
            all.remove(at: over)
        }
        guard all.count < EngineLimits.meetingsMax else { return false }
        var number = NodeID(ClusterMap.reservedNodes)
        while self[number] != nil || taken.contains(number) { number = NodeID(number.raw + 1) }
        all.append(
            Meeting(
                number: number, host: host, clientPort: clientPort, peerPort: peerPort,
                dialAt: now, until: now + EngineLimits.meetingTime))
        return true
    }

    /// Adds the nodes that are to be dialed now.
    mutating func dial(into outbox: inout Outbox, now: Instant) {
        for at in all.indices {
            guard let dialAt = all[at].dialAt, dialAt <= now else { continue }
            all[at].dialAt = nil
            outbox.dials.append(
                Dial(peer: all[at].number, host: all[at].host, port: Int(all[at].peerPort)))
        }
    }

    /// An attempt to reach a node failed, or its link was lost. Returns whether it is tried again.
    mutating func lost(_ number: NodeID, now: Instant) -> Bool {
        guard let at = all.firstIndex(where: { $0.number == number && !$0.isOver }) else {
            return false
        }
        if all[at].obstacle.isEmpty {
            all[at].obstacle =
                "no answer from \(all[at].host):\(all[at].peerPort) yet: check that the node runs and that this is its cluster-port"
        }
        all[at].dialAt = now + PeerState.backoffMax
        return true
    }

    /// A meeting has failed. Returns it, or nil if it had failed before.
    mutating func fail(_ number: NodeID?, reason: String) -> Meeting? {
        guard let at = all.firstIndex(where: { $0.number == number }), !all[at].isOver else {
            return nil
        }
        invariant(!reason.isEmpty, "a meeting failed for no reason")
        all[at].obstacle = reason
        all[at].isOver = true
        all[at].dialAt = nil
        all[at].until = all[at].until + EngineLimits.meetingTime
        return all[at]
    }

    /// Forgets the nodes that are members now, and failures that were shown for long enough.
    public mutating func forget(_ joined: [NodeID], now: Instant) {
        all.removeAll { joined.contains($0.number) || $0.isOver && $0.until <= now }
    }

    public mutating func removeAll() { all.removeAll() }

    public func checkInvariants() {
        invariant(all.count <= EngineLimits.meetingsMax, "too many nodes are being met")
        for (at, meeting) in all.enumerated() {
            invariant(
                meeting.number.raw >= ClusterMap.reservedNodes,
                "a node is met under the id of another")
            invariant(
                !all[..<at].contains { $0.number == meeting.number },
                "two nodes are met under one number")
            invariant(
                !meeting.isOver || meeting.dialAt == nil, "a node is dialed in vain")
            invariant(
                !meeting.isOver || !meeting.obstacle.isEmpty, "a meeting failed for no reason")
        }
    }
}
