internal import Bytes
public import Cluster
public import NodeCore
public import PeerProtocol
public import Peers
internal import Raft
internal import Replication
internal import Settings

/// The cluster's nodes according to the system group's map: the peers of this node and their
/// addresses.
///
/// Nodes join and leave in steps, each an entry of the system group (`NodeChange`). The groups'
/// members follow (`Groups+MemberChanges.swift`):
///
///     add ------> a member of the map ------> learner, then voter of every group
///     leave ----> marked ------> removed from every group ------> remove
///                                (the system group last)
///
/// Peers also send each other the map on every new link, because a node that was down may not know
/// the system group's leader.
///
/// A node id is never reused. So a promise or a vote can never be attributed to the wrong node.
extension Membership {
    /// How long a leaving node keeps its links after its last keys have gone, so that it can drain its clients.
    private static let removalGrace = Interval.milliseconds(500)

    /// Adopts a newer map.
    mutating func changeNodes(
        to next: ClusterMap, _ encoded: [UInt8], _ peers: inout Peers, _ context: inout NodeContext
    ) {
        guard let own = next.member(storeID: identity.storeID.raw) else {
            expel(.removed, &peers, &context)
            return
        }
        if own.isLeaving, map?.member(own.id)?.isLeaving == false {
            context.log(
                .warning, "leaving node=\(own.id) reason=\"it is being removed from the cluster\"")
        }
        for member in next.members
        where next.hasVacated(member.id) && map?.hasVacated(member.id) != true {
            vacatedAt = context.now.boot
            if member.id == own.id { orders.append(.prepareRemoval) }
        }
        for member in next.members where map?.member(member.id) == nil {
            context.log(
                .notice,
                "node-added node=\(member.id) name=\(member.name) addr=\(member.host):\(member.peerPort)"
            )
        }
        for member in map?.members ?? [] {
            guard let now = next.member(member.id) else {
                context.log(.notice, "node-removed node=\(member.id) name=\(member.name)")
                continue
            }
            guard (now.host, now.peerPort) != (member.host, member.peerPort) else { continue }
            context.log(
                .notice,
                "node-moved node=\(now.id) name=\(now.name) addr=\(now.host):\(now.peerPort)")
        }
        let former = map
        let isRaised = map.map { $0.clusterVersion != next.clusterVersion } ?? false
        if isRaised { versionRises(to: next, &context) }
        adopt(next, &context)
        if isRaised { closeUnsupportedLinks(&peers, &context) }
        context.reconcile(at: context.now.boot)
        orders.append(.record(.bound(encoded)))
        arrangePeers(&peers, &context)
        orders.append(.arrangeGroups(former: former))
        leadsTooMany = true
        guard let former else { return }
        loads.follow(from: former, to: next, now: context.now.boot)
        // A peer that does not hear from the system group's leader would otherwise go on counting the former voters.
        guard next.systemVoters != former.systemVoters else { return }
        for at in peers.indices {
            if let link = peers.links.index(to: peers[at].id) { tellMap(link, &peers) }
        }
    }

    /// Adds the nodes that want to join, and dials members that should have dialed. Returns whether there is more to
    /// do.
    public mutating func admitNodes(
        _ map: ClusterMap, _ control: inout LeaderControl, _ peers: inout Peers,
        _ context: inout NodeContext
    ) -> Bool {
        considerJoins(map, peers, &context)
        var isPending =
            considerApplicants(map, &control, &peers, &context) || !pendingJoins.isEmpty
        if considerOwnPlace(map, &control, &peers, &context) { isPending = true }
        if considerMoves(map, &control, &peers, &context) { isPending = true }
        // Normally the lower of two ids dials. But a node that lost its directory knows no peers, and nobody dials a
        // node that was removed.
        if peers.dialMissing(below: id, after: EngineLimits.linkTimeout, now: context.now.boot) {
            isPending = true
        }
        if offerFirstValues(map, &control, &peers, &context) { isPending = true }
        return isPending
    }

    /// As the system group's leader, decides on moves, removals and the cluster version. Returns whether there is more
    /// to decide.
    public mutating func decideChanges(
        _ map: ClusterMap, _ control: inout LeaderControl, _ peers: inout Peers,
        _ context: inout NodeContext
    ) -> Bool {
        var isPending = considerPlacements(map, &control, &peers, &context)
        if considerLeavers(map, &control, &peers, &context) { isPending = true }
        if considerVersion(map, &control, &peers, &context) { isPending = true }
        if considerStoredPassword(map, &control, &peers, &context) { isPending = true }
        return isPending
    }

    /// Updates the address of a cluster's only node to the one in its configuration, because a
    /// recovered directory may come from another machine. In a larger cluster, a node keeps the
    /// address where the others met it. Returns whether the update is still pending.
    mutating func considerOwnPlace(
        _ map: ClusterMap, _ control: inout LeaderControl, _ peers: inout Peers,
        _ context: inout NodeContext
    ) -> Bool {
        guard map.members.count == 1 else { return false }
        let own = map.members[0]
        let named = context.configuration.initialCluster.first { $0.name == own.name }
        return proposeOwnPlace(in: map, host: named?.host ?? own.host, &control, &peers, &context)
    }

    /// Proposes the address of a cluster's only node. Returns false if the map already has it.
    @discardableResult
    public mutating func proposeOwnPlace(
        in map: ClusterMap, host: String, _ control: inout LeaderControl, _ peers: inout Peers,
        _ context: inout NodeContext
    ) -> Bool {
        let own = map.members[0]
        let place = NodeChange.JoiningNode(
            name: own.name, host: host,
            peerPort: UInt16(context.configuration.peerPort),
            clientPort: UInt16(context.configuration.clientPort),
            storeID: own.storeID)
        guard map.applying(.add(place, replacing: nil)) != nil else { return false }
        proposeNodes(.add(place, replacing: nil), &control, &peers, &context)
        return true
    }

    /// Updates the peers to match the map, or `initial-cluster` before there is a map.
    mutating func arrangePeers(_ peers: inout Peers, _ context: inout NodeContext) {
        let members = roster.members
        for at in peers.indices.reversed()
        where !members.contains(where: { $0.id == peers[at].id }) {
            dismiss(at, &peers, &context)
        }
        for member in members where member.id != id {
            let isShadowed = members.contains {
                ($0.id > member.id || $0.id == id)
                    && ($0.name, $0.host, $0.port) == (member.name, member.host, member.port)
            }
            if let at = peers.index(of: member.id) {
                peers.place(at, host: member.host, port: member.port, isShadowed: isShadowed)
                continue
            }
            var peer = PeerState(
                id: member.id, name: member.name, host: member.host, port: member.port,
                now: context.now.boot)
            peer.isShadowed = isShadowed
            // Do not dial at once if the peer joined over a link that is still open.
            let dialAt =
                hasApplicant(member.id, peers) ? context.now.boot + .seconds(1) : context.now.boot
            peers.add(peer, dialAt: id < member.id ? dialAt : nil)
            orders.append(.addPeer(member.id))
        }
        context.liveness.setPeers(peers.all.map(\.id))
        peers.announce()
    }

    private func hasApplicant(_ node: NodeID, _ peers: borrowing Peers) -> Bool {
        let storeID = map?.member(node.raw)?.storeID
        return peers.links.openIndices.contains {
            peers.links[$0].applicant?.storeID.raw == storeID && storeID != nil
        }
    }

    /// Drops a peer that is no longer a member, and tells it so if there is a link.
    private mutating func dismiss(_ at: Int, _ peers: inout Peers, _ context: inout NodeContext) {
        let peer = peers[at].id
        if let link = peers.links.index(to: peer) { sendRemovalNotice(link, .removed, &peers) }
        orders.append(.removePeer(peer))
        context.liveness.linkDown(to: peer, now: context.now.boot)
        peers.remove(at)
    }

    // MARK: Removal of this node

    /// Handles a peer's notice that this node is no longer a member. Ignored unless the peer belongs to this node's
    /// cluster.
    public mutating func receiveRemovalNotice(
        _ removalNotice: RemovalNotice, link index: Int, _ peers: inout Peers,
        _ context: inout NodeContext
    ) {
        guard let peer = peers.links[index].peer, isOwnCluster(of: removalNotice, from: peer, peers)
        else {
            return
        }
        expel(removalNotice.reason, &peers, &context)
    }

    /// A directory without a map may be a copy from before the cluster was founded. It belongs to
    /// the cluster whose founders include it.
    private func isOwnCluster(
        of removalNotice: RemovalNotice, from peer: NodeID, _ peers: borrowing Peers
    )
        -> Bool
    {
        if let map = map {
            return map.clusterID == (removalNotice.cluster0, removalNotice.cluster1)
        }
        guard let hello = peers.hello(of: peer), hello.membership == .bound,
            (hello.cluster0, hello.cluster1) == (removalNotice.cluster0, removalNotice.cluster1)
        else { return false }
        return hello.admitted.contains(identity.admitted)
    }

    /// Permanently stops this node from participating in the cluster. The expulsion survives a restart.
    mutating func expel(
        _ reason: Expulsion, _ peers: inout Peers, _ context: inout NodeContext
    ) {
        guard status.expulsion == nil else { return }
        status.expel(reason)
        orders.append(.record(.expelled(reason)))
        becomeMute(reason.reason, &context)
        orders.append(.mute)
        peers.stopDialing()
        for index in peers.links.openIndices {
            peers.links.closeAfterFlush(index)
        }
        pendingJoins.removeAll()
    }

    /// Removes leaving nodes from the map once they are in no group. Returns whether any node is
    /// leaving.
    private mutating func considerLeavers(
        _ map: ClusterMap, _ control: inout LeaderControl, _ peers: inout Peers,
        _ context: inout NodeContext
    ) -> Bool {
        guard control.replicas[.system].isLeader else { return false }
        var isAnyLeaving = false
        for member in map.members where member.isLeaving {
            isAnyLeaving = true
            let node = NodeID(member.id)
            guard map.hasVacated(member.id) else { continue }
            if let link = peers.links.index(to: node),
                context.now.boot < vacatedAt + context.liveness.scaled(Self.removalGrace)
            {
                // The system group may have dropped the node before it saw this map committed.
                tellMap(link, &peers)
            } else if !isMember(node, of: .system, control.replicas) {
                proposeNodes(.remove(member.id), &control, &peers, &context)
            }
        }
        return isAnyLeaving
    }

    private func isMember(_ node: NodeID, of group: GroupID, _ replicas: borrowing LocalReplicas)
        -> Bool
    {
        replicas[group].core.committedMembers.contains(node)
            || replicas[group].core.members.contains(node)
    }

    /// Raises the cluster's version if all members support a newer one, unless
    /// `cluster-version-hold` forbids it. Returns whether there is anything to raise.
    mutating func considerVersion(
        _ map: ClusterMap, _ control: inout LeaderControl, _ peers: inout Peers,
        _ context: inout NodeContext
    ) -> Bool {
        guard control.replicas[.system].core.role == .leader,
            roster.versions.upperBound > map.clusterVersion
        else {
            return false
        }
        var common = roster.versions.upperBound
        for peer in peers.all {
            // Checked again when the peer is linked.
            guard peers.isLinked(peer.id), let hello = peer.hello else { return false }
            common = min(common, hello.version)
        }
        guard common > map.clusterVersion else { return false }
        guard !context.configuration.clusterVersionHold else { return true }
        proposeNodes(.raise(version: common), &control, &peers, &context)
        return true
    }

    /// Handles a new cluster version in a map that this node is about to adopt.
    func versionRises(to next: ClusterMap, _ context: inout NodeContext) {
        let version = next.clusterVersion
        guard roster.storedVersions.contains(version) else {
            // The leader relied on the versions that this node announced, so an older program has
            // been started since.
            context.fail(
                StartError.version(cluster: version, spoken: roster.storedVersions).description)
            return
        }
        context.log(.notice, "cluster-version version=\(version) spoken=\(roster.versions.inWords)")
    }
}

extension Expulsion {
    /// An explanation for clients and for the node's log.
    var reason: String {
        switch self {
        case .removed:
            "this node was removed from the cluster; to use it again, empty its data directory, and start it with 'join yes' and without 'initial-cluster'"
        case .rolledBack:
            "this node's data directory is an old copy, so the node has forgotten later votes; empty it, and the node joins again with a new node id"
        }
    }
}

extension ClusterMap {
    /// Whether the node is leaving, and no data group has a replica on it any more.
    fileprivate func hasVacated(_ node: UInt16) -> Bool {
        member(node)?.isLeaving == true && !placesReplicas(on: node)
    }
}
