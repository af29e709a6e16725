internal import Bytes
internal import Cluster
internal import PeerProtocol
internal import Raft
internal import Replication

/// Which nodes hold a group, and which of them leads it, as far as this node knows.
///
/// A replica learns its leader from the leader itself. A node without a replica is told: a new leader tells every
/// node that it is linked with, and whoever links with it later. Who is asked in vain says whom it follows.
extension NodeState {
    /// The node that takes a group's commands; nil while there is none.
    func leader(of group: GroupID) -> NodeID? { leadership(of: group)?.node }

    /// The leader, and the term in which it leads.
    func leadership(of group: GroupID) -> Route.Target? {
        let told = routes.contains(group) ? routes[group].told : nil
        guard replicas.contains(group) else { return told?.node == id ? nil : told }
        let term = replicas[group].core.term
        if let told, told.node != id, told.term > term || told.term == term && isOutside(group) {
            return told
        }
        // A witness that was elected takes no commands.
        guard let leader = replicas[group].core.leader,
            !replicas[group].core.witnesses.contains(leader)
        else { return nil }
        return Route.Target(node: leader, term: term)
    }

    /// Whether this node's replica has no leader because it is no member any more, or not yet.
    private func isOutside(_ group: GroupID) -> Bool {
        replicas[group].core.leader == nil
            && (replicas[group].core.isRemoved || replicas[group].lacksState
                || !replicas[group].core.members.isVoter(id))
    }

    /// The nodes that have the keys of the group and vote in it, ascending.
    func holders(of group: GroupID) -> [NodeID] {
        if replicas.contains(group) {
            return replicas[group].withKeys(replicas[group].core.members.voters)
        }
        guard let map, let placement = map.placement(of: group.raw) else { return [] }
        return placement.voters.filter { !map.isWitness($0) }.map { NodeID($0) }
    }

    /// Tells all peers that this node leads a group.
    mutating func announceLeadership(of group: GroupID) {
        guard replicas[group].isLeader else { return }
        for index in peers.links.openIndices where peers.links[index].peer != nil {
            tellLeader(of: group, over: index)
        }
    }

    /// Tells a peer all groups that this node leads.
    mutating func announceLeaderships(over index: Int) {
        for group in replicas.ids where replicas[group].isLeader {
            tellLeader(of: group, over: index)
        }
    }

    /// Tells a peer which leader this node knows of.
    mutating func tellLeader(of group: GroupID, over index: Int) {
        guard !peers.links[index].isClosing, let known = leadership(of: group) else {
            return
        }
        peers.links.send(.leader, of: group, over: index) {
            $0.append(varint: known.term)
            $0.append(littleEndian: known.node.raw)
        }
    }

    /// A peer tells who leads a group.
    mutating func hearLeader(_ reader: inout ByteReader, of group: GroupID) throws(DecodeError) {
        let term: Term = try reader.readVarint()
        let node = NodeID(try reader.read())
        guard term > 0, term <= Limits.termMax, node.raw > 0 else { throw .invalid("leader") }
        let leader = Route.Target(node: node, term: term)
        leadsTooMany = true
        if routes.contains(group) {
            routes[group].hear(of: leader)
            if group == routes.ids.data.first, self.leader(of: group) != nil { announceMaster() }
        } else if earlyLeaders.count < ClusterMap.groupsMax {
            // The map that names the group is still on its way.
            earlyLeaders[group] = leader
        }
    }
}
