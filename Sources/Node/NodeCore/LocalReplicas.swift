public import Bytes
internal import Cluster
public import Raft
public import Replication

/// This node's replicas: of the system group, and of the groups that the map gives to it. `Groups` owns them, and the engine
/// lends them to the other parts.
public typealias LocalReplicas = GroupTable<Replica>

/// Which nodes hold a group, and which of them leads it, as far as this node knows.
///
/// A replica learns its leader from the leader itself. A node without a replica is told: a new leader tells every
/// node that it is linked with, and whoever links with it later. Who is asked in vain says whom it follows.
extension LocalReplicas {
    /// The node that takes a group's commands; nil while there is none.
    public func leader(of group: GroupID, _ context: borrowing NodeContext) -> NodeID? {
        leadership(of: group, context)?.node
    }

    /// The leader, and the term in which it leads.
    public func leadership(of group: GroupID, _ context: borrowing NodeContext) -> Leadership? {
        let told = context.cluster.announcedLeaders[group]
        guard self.contains(group) else { return told?.node == context.id ? nil : told }
        let term = self[group].core.term
        if let told, told.node != context.id,
            told.term > term || told.term == term && isOutside(group, context)
        {
            return told
        }
        // A witness that was elected takes no commands.
        guard let leader = self[group].core.leader,
            !self[group].core.witnesses.contains(leader)
        else { return nil }
        return Leadership(node: leader, term: term)
    }

    /// Whether this node's replica has no leader because it is no member any more, or not yet.
    private func isOutside(_ group: GroupID, _ context: borrowing NodeContext) -> Bool {
        self[group].core.leader == nil
            && (self[group].core.isRemoved || self[group].lacksState
                || !self[group].core.members.isVoter(context.id))
    }

    /// The nodes that have the keys of the group and vote in it, ascending.
    public func holders(of group: GroupID, _ context: borrowing NodeContext) -> [NodeID] {
        if self.contains(group) {
            return self[group].withKeys(self[group].core.members.voters)
        }
        guard let map = context.map, let placement = map.placement(of: group.raw) else { return [] }
        return placement.voters.filter { !map.isWitness($0) }.map { NodeID($0) }
    }

    /// Whether this node has the keys of the group, and is to keep them.
    public func keeps(_ group: GroupID) -> Bool {
        contains(group) && !self[group].isWitness && !self[group].isMoving
    }
}

/// Why a leader on this node delays writes in this turn.
public struct WriteBackpressure {
    /// The group whose log is outrunning its snapshot. It takes no writes.
    public let throttledGroup: GroupID?
    /// While the WAL is being written: until when writes may wait for that. They could not be written earlier anyway, and
    /// together they become one entry, one frame and one acknowledgement: a third of the turns and messages at 50 unpipelined
    /// clients. They do not wait for long, because a majority without this node's disk is enough.
    public let batchUntil: Instant?
    /// Whether that time has not passed, and no write has ended in this turn.
    let isBatching: Bool

    public init(throttledGroup: GroupID?, batchUntil: Instant?, isBatching: Bool) {
        (self.throttledGroup, self.batchUntil, self.isBatching) = (
            throttledGroup, batchUntil, isBatching
        )
    }

    /// Whether so many bytes of commands wait for the write in progress.
    public func batches(bytes: Int) -> Bool { isBatching && bytes < EngineLimits.heldBackBytesMax }
}
