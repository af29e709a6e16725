public import Bytes
internal import Cluster
internal import PeerProtocol
public import Raft
public import Replication

/// This node's replicas: of the system group, and of the groups that the map assigns to it. `Groups` owns them, and the
/// engine lends them to the other parts.
///
/// Passing commands to a local leader as values would copy each batch once more, and protocols would add an existential or a
/// generic parameter to the path of every command.
public typealias LocalReplicas = GroupTable<Replica>

/// Which nodes hold a group, and which of them leads it, as far as this node knows.
///
/// A replica learns its leader from the leader itself. A node without a replica relies on announcements: a new leader
/// notifies every connected node, and every node that connects later. A non-leader that receives a request replies with
/// the leader it follows.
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

    /// Whether reads that are sent to the leader now can confirm its term, which may save it a read round.
    public func confirms(_ leader: Leadership, in group: GroupID, _ context: borrowing NodeContext)
        -> Bool
    {
        context.cluster.clusterVersion >= ReadIndexFrame.confirmationsSince && contains(group)
            && self[group].core.confirms(leader.node, term: leader.term)
    }

    /// Whether this node's replica has no leader because it is no longer a member, or not yet one.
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

    /// The nodes that can serve the group's reads: its `holders`, and then the read replicas that have caught up.
    public func servers(of group: GroupID, _ context: borrowing NodeContext) -> [NodeID] {
        let voters = holders(of: group, context)
        let readers = context.map?.placement(of: group.raw)?.readyReaders ?? []
        return voters + readers.map { NodeID($0) }.filter { !voters.contains($0) }
    }

    /// Whether this node has a replica of the group that is not a witness.
    public func hasKeys(of group: GroupID) -> Bool { contains(group) && !self[group].isWitness }

    /// Whether this node's replica can serve the group's reads as a follower.
    public func servesFollowerReads(of group: GroupID) -> Bool {
        keeps(group) && self[group].servesFollowerReads
    }

    /// Whether this node holds the group's keys, and its replica is not moving.
    public func keeps(_ group: GroupID) -> Bool {
        hasKeys(of: group) && !self[group].isMoving
    }

    /// How far a follower's log reaches, counting the entries that are merely on their way to it.
    public func expectedMatch(
        of follower: FollowerStatus, in group: GroupID, _ context: borrowing NodeContext
    ) -> LogIndex {
        follower.match
            + self[group].core.entriesInTransit(
                to: follower.id, now: context.now.boot, liveness: context.liveness)
    }
}

/// Why a leader on this node delays writes in this turn.
public struct WriteBackpressure {
    /// The group whose log is outrunning its snapshot. It takes no writes.
    let throttledGroup: GroupID?
    /// No group takes writes until a snapshot that is short of disk space has caught up.
    let holdsAllWrites: Bool
    /// Unless this is nil, only these groups take writes until eviction or spilling has caught up.
    private var sparedGroups: [GroupID]?
    /// The bytes of this node's commands that a group takes in one turn, and as many again of fragments. While writes are paced, a
    /// whole queue at once would be followed by a long pause.
    public var bytesPerTurn = Int.max
    /// During a WAL write, the deadline until which new writes may be batched. They could not be written sooner anyway,
    /// and together they become one entry, one frame and one acknowledgement: a third of the turns and messages at 50
    /// unpipelined clients. The wait is short, because a majority can commit without this node's disk.
    public let batchUntil: Instant?
    /// Whether `batchUntil` is still in the future and no WAL write has completed in this turn.
    let isBatching: Bool

    public init(
        throttledGroup: GroupID?, holdsAllWrites: Bool = false, batchUntil: Instant?,
        isBatching: Bool
    ) {
        self.holdsAllWrites = holdsAllWrites
        self.throttledGroup = throttledGroup
        self.batchUntil = batchUntil
        self.isBatching = isBatching
    }

    /// Whether the group takes no writes now.
    public func throttles(_ group: GroupID) -> Bool {
        holdsAllWrites || throttledGroup == group || sparedGroups?.contains(group) == false
    }

    /// Holds the writes of all groups but these.
    public mutating func holdKeys(sparing groups: [GroupID]) { sparedGroups = groups }

    /// Whether `bytes` of commands should wait for the WAL write in progress.
    public func batches(bytes: Int) -> Bool { isBatching && bytes < EngineLimits.batchingBytesMax }
}
