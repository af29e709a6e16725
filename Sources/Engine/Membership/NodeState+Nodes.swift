internal import Bytes
internal import Cluster
internal import Configuration
internal import PeerProtocol
internal import Raft
internal import Replication

/// The cluster's nodes according to the system group's map: the peers of this node and their
/// addresses.
///
/// Nodes join and leave in steps, each an entry of the system group (`NodeChange`). The groups'
/// members follow (`NodeState+MemberChanges.swift`):
///
///     add ------> a member of the map ------> learner, then voter of every group
///     leave ----> marked ------> removed from every group ------> remove
///                                (the system group last)
///
/// Peers also send each other the map on every new link, because a node that was away may not know
/// the system group's leader.
///
/// A node id is never reused. So a promise or a vote can never be attributed to the wrong node.
extension NodeState {
    /// Adopts a newer map.
    mutating func changeNodes(to next: ClusterMap, _ encoded: [UInt8], now: ClockReading) {
        guard let own = next.member(storeID: identity.storeID.raw) else {
            expel(.removed, now: now)
            return
        }
        if own.isLeaving, map?.member(own.id)?.isLeaving == false {
            log(.warning, "leaving node=\(own.id) reason=\"it is being removed from the cluster\"")
        }
        for member in next.members where map?.member(member.id) == nil {
            log(
                .notice,
                "node-added node=\(member.id) name=\(member.name) addr=\(member.host):\(member.peerPort)"
            )
        }
        for member in map?.members ?? [] where next.member(member.id) == nil {
            log(.notice, "node-removed node=\(member.id) name=\(member.name)")
        }
        let former = map
        let isRaised = map.map { $0.clusterVersion != next.clusterVersion } ?? false
        if isRaised { versionRises(to: next) }
        adopt(next)
        if isRaised { closeUnsupportedLinks() }
        roster.changed(at: now.boot)
        wal.write(NodeRecord.bound(encoded))
        arrangePeers(now: now)
        arrangeGroups(now: now)
        leadsTooMany = true
        guard let former else { return }
        noteSplits(since: former, next)
        loads.noteMoves(in: former, now: now.boot)
    }

    /// Updates the address of a cluster's only node to the one in its configuration, because a
    /// recovered directory may come from another machine. In a larger cluster, a node keeps the
    /// address where the others met it. Returns whether the update is still to be logged.
    mutating func considerOwnPlace(_ map: ClusterMap, now: ClockReading) -> Bool {
        guard map.members.count == 1 else { return false }
        let own = map.members[0]
        let named = configuration.initialCluster.first { $0.name == own.name }
        return proposeOwnPlace(in: map, host: named?.host ?? own.host, now: now)
    }

    /// Logs the address of a cluster's only node. Returns false if the map has it already.
    @discardableResult
    mutating func proposeOwnPlace(in map: ClusterMap, host: String, now: ClockReading) -> Bool {
        let own = map.members[0]
        let place = NodeChange.Newcomer(
            name: own.name, host: host,
            peerPort: UInt16(configuration.peerPort), clientPort: UInt16(configuration.port),
            storeID: own.storeID)
        guard map.applying(.add(place, replacing: nil)) != nil else { return false }
        proposeNodes(.add(place, replacing: nil), now: now)
        return true
    }

    /// Updates the peers to match the map, or `initial-cluster` before there is a map.
    mutating func arrangePeers(now: ClockReading) {
        let members = roster.members
        for at in peers.indices.reversed()
        where !members.contains(where: { $0.id == peers[at].id }) {
            dismiss(at, now: now)
        }
        for member in members where member.id != id {
            let isReplaced =
                member.isLeaving
                && members.contains {
                    $0.name == member.name && $0.id != member.id && !$0.isLeaving
                }
            if let at = peers.index(of: member.id) {
                peers.place(at, host: member.host, port: member.port, isReplaced: isReplaced)
                continue
            }
            var peer = PeerState(
                id: member.id, name: member.name, host: member.host, port: member.port,
                now: now.boot)
            peer.isReplaced = isReplaced
            // Do not dial at once if the peer joined over a link that is still open.
            let dialAt = hasApplicant(member.id) ? now.boot + .seconds(1) : now.boot
            peers.add(peer, dialAt: id < member.id && !isReplaced ? dialAt : nil)
            for group in replicas.ids { replicas[group].linkDown(member.id) }
        }
        liveness.setPeers(peers.all.map(\.id))
        peers.announce()
    }

    private func hasApplicant(_ node: NodeID) -> Bool {
        let storeID = map?.member(node.raw)?.storeID
        return peers.links.openIndices.contains {
            peers.links[$0].applicant?.storeID.raw == storeID && storeID != nil
        }
    }

    /// Drops a peer that is no longer a member, and tells it so if there is a link.
    private mutating func dismiss(_ at: Int, now: ClockReading) {
        let peer = peers[at].id
        if let link = peers.links.index(to: peer) { sayFarewell(link, .removed) }
        stopSending(to: peer)
        pubsub.forget(peer)
        for group in replicas.ids { replicas[group].forget(peer) }
        for group in routes.ids where routes[group].target?.node == peer {
            routes[group].restart(now: now.boot)
        }
        liveness.linkDown(to: peer, now: now.boot)
        peers.remove(at)
    }

    // MARK: Removal of this node

    /// A peer says that this node is no longer a member. This counts only if the peer belongs to
    /// this node's cluster.
    mutating func receiveFarewell(_ farewell: Farewell, link index: Int, now: ClockReading) {
        guard let peer = peers.links[index].peer, isOwnCluster(of: farewell, from: peer) else {
            return
        }
        expel(farewell.reason, now: now)
    }

    /// A directory without a map may be a copy from before the cluster was founded. It belongs to
    /// the cluster whose founders include it.
    private func isOwnCluster(of farewell: Farewell, from peer: NodeID) -> Bool {
        if let map { return map.clusterID == (farewell.cluster0, farewell.cluster1) }
        guard let hello = peers.hello(of: peer), hello.membership == .bound,
            (hello.cluster0, hello.cluster1) == (farewell.cluster0, farewell.cluster1)
        else { return false }
        return hello.admitted.contains(identity.admitted)
    }

    /// Stops all participation of this node, even after a restart.
    mutating func expel(_ reason: Expulsion, now: ClockReading) {
        guard standing.expulsion == nil else { return }
        standing.expel(reason)
        wal.write(NodeRecord.expelled(reason))
        becomeMute(reason.reason)
        for group in replicas.ids { replicas[group].mute(now: now.boot) }
        peers.stopDialing()
        for index in peers.links.openIndices {
            peers.links.closeAfterFlush(index)
        }
        meetings.removeAll()
    }
}

extension Expulsion {
    /// An explanation for clients and for the node's log.
    var reason: String {
        switch self {
        case .removed:
            "this node was removed from the cluster; to use it again, empty its data directory and start it with 'join yes'"
        case .rolledBack:
            "this node's data directory is an old copy, so the node has forgotten later votes; empty it, and the node joins again with a new node id"
        }
    }
}
