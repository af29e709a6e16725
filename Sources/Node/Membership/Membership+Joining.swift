public import Bytes
internal import Cluster
public import NodeCore
internal import PeerProtocol
public import Peers
internal import Raft
internal import Settings

/// How a node with an empty directory joins an existing cluster.
///
///     member                                         new node: mute
///       SKEIN.MEET, or a known name replies
///       dials                              ->
///       hello                              <->         hello, id 0, store id
///       add: an entry of the system group
///       welcome(map)                       ->          finds its store id in the map, saves it
///                                          <-          hello, with its node id
///       learner, then voter of every group
///
/// The new node promises and acknowledges nothing before the map is on its disk. Afterwards it acts
/// under the node id in the map. If it crashes in between, it starts over: as the same node, or as
/// another one if its directory is lost.
extension Membership {
    static let waitsToBeMet =
        "this node is not a member of a cluster yet: add it with 'skein node add' or SKEIN.MEET on a member"

    /// Receives the map of a cluster that lists this node as a member.
    public mutating func receiveWelcome(
        _ body: Span<UInt8>, link index: Int, _ peers: inout Peers, _ context: inout NodeContext
    ) throws(DecodeError) {
        if let known = map {
            guard peers.links[index].peer != nil || peers.links[index].applicant != nil else {
                throw .invalid("frame before hello")
            }
            guard !peers.links[index].isClaim else { return }
            return try receiveMap(body, known, over: index, &peers, &context)
        }
        guard status.mayEnter, identity.isStarted,
            let hello = peers.links[index].applicant, hello.membership == .bound,
            !peers.links[index].isClaim
        else { return }
        let map = try ClusterMap(decoding: body)
        guard map.clusterID == (hello.cluster0, hello.cluster1),
            let own = map.member(storeID: identity.storeID.raw),
            own.name == context.configuration.nodeName, !own.isLeaving,
            roster.storedVersions.contains(map.clusterVersion)
        else { return }
        if identity.skipList != hello.skipList {
            identity.skipList = hello.skipList
            orders.append(.record(.skipList(hello.skipList)))
        }
        orders.append(.record(.bound(body.copied)))
        status.join(map)
    }

    /// Sends the map to a peer. A peer that was down may not know the system group's leader, which
    /// is the only node that could send it the newer log. Nor does it know the nodes that joined in
    /// the meantime.
    func tellMap(_ index: Int, _ peers: inout Peers) {
        guard let map = map, status.membership == .bound else { return }
        var bytes = ByteBuffer()
        map.encode(into: &bytes)
        for start in stride(from: 0, to: bytes.count, by: PeerLimits.bodyBytesMax) {
            let end = min(bytes.count, start + PeerLimits.bodyBytesMax)
            peers.links.send(end < bytes.count ? .mapPiece : .welcome, over: index) {
                $0.append(bytes.readable.extracting(start..<end))
            }
        }
    }

    /// Adopts a newer map from a peer. The peer has applied it, so it is committed; this node's log
    /// reaches it later.
    private mutating func receiveMap(
        _ body: Span<UInt8>, _ known: ClusterMap, over link: Int, _ peers: inout Peers,
        _ context: inout NodeContext
    ) throws(DecodeError) {
        let told = try ClusterMap(decoding: body)
        guard identity.isStarted, status.membership == .bound, status.muteReason == nil,
            status.expulsion == nil,
            told.clusterID == known.clusterID, told.isNewer(than: known)
        else { return }
        guard peers.links[link].peer != nil || trusts(unverified: told, known, context) else {
            // The sender connects again, and repeats its map.
            return peers.links.closeAfterFlush(link)
        }
        context.log(.notice, "map-received members=\(told.members.count) epoch=\(told.epoch)")
        changeNodes(to: told, body.copied, &peers, &context)
        guard status.expulsion == nil else { return }
        // Close pending connections from members, so that they start over: everything that they
        // sent so far was ignored.
        for index in peers.links.openIndices
        where peers.links[index].applicant?.membership == .bound && !peers.links[index].isClaim {
            peers.links.closeAfterFlush(index)
        }
    }

    /// Completes joining. The map is durable, so this node is a member from now on.
    mutating func finishJoining(
        _ map: ClusterMap, _ peers: inout Peers, _ context: inout NodeContext
    ) {
        guard let own = map.member(storeID: identity.storeID.raw) else {
            invariantFailed("a node that joined without being named")
        }
        // Close links on which this node used another id.
        for index in peers.links.openIndices where peers.links[index].peer != nil {
            peers.links[index].disown()
            peers.links.closeAfterFlush(index)
        }
        peers.removeAll()
        identity.join(as: NodeID(own.id))
        context.liveness.join(as: id)
        adopt(map, &context)
        arrangePeers(&peers, &context)
        context.liveness.takePart(true)
        context.reconcile(at: context.now.boot)
        context.log(.notice, "joined node=\(own.id) name=\(own.name) members=\(map.members.count)")
        orders += [.startSystemGroup(isFounder: false), .arrangeGroups(former: nil)]
        orders += peers.all.map { .addPeer($0.id) }
        greetLinks(&peers, &context)
    }

    // MARK: On existing members

    /// Submits an `add` change for each applicant, and sends the map to the applicants that have been added. Returns
    /// whether any applicant is waiting.
    mutating func considerApplicants(
        _ map: ClusterMap, _ control: inout LeaderControl, _ peers: inout Peers,
        _ context: inout NodeContext
    ) -> Bool {
        var isWaiting = false
        for index in peers.links.openIndices
        where !peers.links[index].isClosing && peers.links[index].peer == nil {
            guard let hello = peers.links[index].applicant else { continue }
            // A member that joined while this node was away: see `receiveMap`.
            guard hello.membership != .bound, !peers.links[index].isClaim else { continue }
            isWaiting = true
            if let member = map.member(storeID: hello.storeID.raw), !member.isLeaving {
                guard !peers.links[index].isWelcomed else { continue }
                peers.links[index].welcomed()
                tellMap(index, &peers)
                continue
            }
            guard peers.links[index].submittedAt + .seconds(1) <= context.now.boot else { continue }
            guard let new = newcomer(hello, over: index, peers) else { continue }
            if defersReplacement(of: hello.name, control.replicas, &peers, &context) { continue }
            let replaced = roster.staying(named: hello.name)?.id
            peers.links[index].submitted(at: context.now.boot)
            submit(.add(new, replacing: replaced?.raw), &control, &peers, &context)
        }
        return isWaiting
    }

    /// Whether a group still needs a member with this name, which is then logged. A leaving member counts too, because
    /// a group cannot remove a voter that it needs.
    private func defersReplacement(
        of name: String, _ replicas: borrowing LocalReplicas, _ peers: inout Peers,
        _ context: inout NodeContext
    ) -> Bool {
        for member in roster.members where member.name == name {
            guard let group = Self.groupThatNeeds(member.id, replicas, context) else { continue }
            if let at = peers.index(of: member.id) {
                let reason =
                    "its data directory is empty, and group \(group.raw) is unavailable without its former directory"
                peers.noteRefusal(
                    at, "replacement-deferred peer=\(name) reason=\"\(reason)\"", reason, &context)
            }
            return true
        }
        return false
    }

    /// A data group in which the node may vote, and which does not serve without it; nil if there is none.
    ///
    /// Replacing a member cannot be undone, and an empty directory may only be a volume that was not mounted. A new id could
    /// not help such a group, which cannot change its members, whereas the former directory may still come back.
    private static func groupThatNeeds(
        _ node: NodeID, _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) -> GroupID? {
        let health = ClusterHealth(replicas, context)
        for (id, group) in health.groups.sorted(by: { $0.key < $1.key }) where id != .system {
            // The target of a move votes before the map says so.
            let target = context.map?.placement(of: id.raw)?.target ?? []
            guard group.voters.contains(node) || target.contains(node.raw) else { continue }
            // The node's former process may have stopped too recently to count as down.
            let others = group.voters.count { $0 != node && !group.down.contains($0) }
            if !group.state.isAvailable || 2 * others <= group.voters.count
                || replicas.leader(of: id, context) == node
            {
                return id
            }
        }
        return nil
    }

    /// Describes an applicant for the map. Its address is the one given to SKEIN.MEET, or else that of the
    /// member with the same name if it was found there; nil if there is neither.
    private func newcomer(_ hello: Hello, over index: Int, _ peers: borrowing Peers)
        -> NodeChange.JoiningNode?
    {
        // Only a link that this node has dialed shows where the other end is. Any node may have a member's name by mistake.
        let dialed = peers.links[index].dialed
        let namesake = roster.staying(named: hello.name).flatMap { $0.id == dialed ? $0 : nil }
        guard
            let place = pendingJoins[dialed].map({ ($0.host, $0.peerPort) })
                ?? namesake.map({ ($0.host, UInt16(clamping: $0.port)) })
        else { return nil }
        return NodeChange.JoiningNode(
            name: hello.name, host: place.0, peerPort: place.1, clientPort: hello.clientPort,
            storeID: hello.storeID.raw, machine: hello.machine, region: hello.region)
    }
}
