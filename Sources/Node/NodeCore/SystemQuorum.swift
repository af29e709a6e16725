public import Bytes
public import Raft

/// The nodes of which this node must reach a majority, to know that the users cannot have changed without it.
///
/// They are the voters of the system group. One side of a partition can have most of the nodes, while the other side has most
/// of the voters and changes the users.
///
/// A node that has missed a change of the voters can mistake a minority for a majority, and only a leader proves that it has not.
/// So without a leader, a majority counts only if it was reached without interruption, and for `EngineLimits.leaderlessTime`.
/// Requiring a leader at all times would refuse clients during every election.
public struct SystemQuorum {
    /// The members according to this node's replica of the system group.
    public var members = GroupMembers(voters: [])
    /// Whether a leader keeps that replica current. The leader must have confirmed its role since it was last unreachable.
    public var isCurrent = false
    /// The voters according to the map; before genesis, the founders. Peers pass the map on when they connect and when
    /// these voters change, so it can be newer than the replica.
    public var planned: [NodeID] = []
    /// Until when a majority of these voters confirms the users. Only a leader proves that the voters have not changed, so
    /// this is `EngineLimits.leaderlessTime` after the replica was last current, or until the majority is lost.
    public var trustedUntil = Instant(nanoseconds: .min)

    /// Calls `body` with each set of voters in which a majority is needed.
    public func forEachSet(_ body: ([NodeID]) -> Void) {
        if !members.isUnknown { body(members.voters) }
        if members.isJoint { body(members.outgoing) }
        if !isCurrent || members.isUnknown, !planned.isEmpty { body(planned) }
    }
}
