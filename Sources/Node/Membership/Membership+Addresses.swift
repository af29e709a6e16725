internal import Bytes
internal import Cluster
internal import NodeCore
internal import PeerProtocol
internal import Peers
internal import Raft
internal import Settings

/// Tells a member from a process that runs on a copy of its data directory.
///
/// A copy has the member's name, store id, secret and history, so nothing in its hello gives it away. Only the address
/// does: a member is the process that this node reaches when it dials the member's recorded address.
///
/// 1. A link is admitted only if this node dialed it at that address, or if it comes from the process that was last
///    found there.
/// 2. Any other link is a *claim*. Its frames are ignored while this node dials the address. If the same process replies,
///    the dialed link replaces the claim. If another one does, the claim is refused. If none does, the dial is retried.
/// 3. A claim never changes what this node knows: it is not recorded as a start, and it expels nobody.
/// 4. An address changes only by an operator's action: SKEIN.MEET with the new address, or for a founder, an edit of
///    `initial-cluster`.
///
/// The check needs no message of its own, so it works with peers of every version, and through proxies and relays. The
/// liveness thread applies the same rule to its own connections.
extension Membership {
    /// Whether the sender of `hello` is known to be the process at its member's address.
    func isVerified(_ hello: Hello, over index: Int, _ peers: borrowing Peers) -> Bool {
        // Until the cluster is founded, there is no state that a copy could fork.
        if map == nil, hello.membership != .bound { return true }
        let node = NodeID(hello.node)
        return peers.hello(of: node)?.process == hello.process
            || isDialed(index, atAddressOf: node, peers)
    }

    private func isDialed(_ index: Int, atAddressOf node: NodeID, _ peers: borrowing Peers) -> Bool
    {
        guard let dialed = peers.links[index].dialed, let at = peers.index(of: node) else {
            return false
        }
        // A node that has just joined was dialed for SKEIN.MEET, or under the id of the member that it replaces.
        let address =
            pendingJoins[dialed].map { ($0.host, Int($0.peerPort)) }
            ?? peers.index(of: dialed).map { (peers[$0].host, peers[$0].port) }
        return address.map { $0 == (peers[at].host, peers[at].port) } ?? false
    }

    /// Why an unverified process is refused without a dial; nil if its claim must be checked.
    func objection(
        toClaim hello: Hello, over index: Int, _ peers: borrowing Peers,
        _ context: borrowing NodeContext
    ) -> String? {
        let node = NodeID(hello.node)
        if peers.isLinked(node), context.liveness.isUp(node, now: context.now.boot),
            context.liveness.boot(of: node) == peers.hello(of: node)?.boot
        {
            return Self.refusal(ofCopyOf: hello.name)
        }
        guard pendingJoins[peers.links[index].dialed] != nil else { return nil }
        if roster.isRolledBack(hello) {
            return "its data directory is an old copy of that of \(hello.name)"
        }
        guard let map,
            Roster.configuredAddress(of: hello.node, in: map, context.configuration) != nil
        else { return nil }
        return "initial-cluster has another address for \(hello.name): change it there"
    }

    private static func refusal(ofCopyOf name: String) -> String {
        "\(name) is running already: this one was started on a copy of its data directory"
    }

    /// Keeps a claim open, and dials the address of the member that it names.
    func verify(_ hello: Hello, over index: Int, _ peers: inout Peers, _ context: inout NodeContext)
    {
        peers.links[index].hold(hello, isClaim: true)
        context.reconcile(at: context.now.boot)
        guard status.expulsion == nil, let at = peers.index(of: NodeID(hello.node)) else { return }
        // If two members run at each other's addresses, each dial finds a claim that causes the next one.
        if peers.links[index].dialed.flatMap({ peers.index(of: $0) }) == nil {
            peers.dial(at, at: context.now.boot)
        } else {
            peers.dialAgain(at, now: context.now.boot)
        }
    }

    /// Closes the claims to be the member that has sent `verified`.
    func settleClaims(
        with verified: Hello, except link: Int, _ peers: inout Peers
    ) {
        let node = NodeID(verified.node)
        for index in peers.links.claims(to: node) where index != link {
            if peers.links[index].applicant?.process == verified.process {
                peers.links.closeAfterFlush(index)
            } else {
                peers.refuse(index, reason: Self.refusal(ofCopyOf: verified.name))
            }
        }
    }

    /// Logs that a member's address could not be reached, although some process claims to be that member.
    func noteUnverified(_ at: Int, _ peers: inout Peers, _ context: inout NodeContext) {
        let (name, address) = (peers[at].name, "\(peers[at].host):\(peers[at].port)")
        let reason =
            "a process claims to be \(name), but \(address) does not lead to it: it is unreachable from here, has moved, or runs on a copy of the data directory"
        peers.noteRefusal(at, "peer-unverified peer=\(name) reason=\"\(reason)\"", reason, &context)
    }

    /// Whether to adopt a map from a node that this one does not know, and so cannot verify.
    ///
    /// A node that was down needs such a map if the members that it knows are gone. But the sender may also have joined a
    /// copy of the cluster. So the map is a last resort, and cannot change any address.
    func trusts(
        unverified told: ClusterMap, _ known: ClusterMap, _ context: borrowing NodeContext
    ) -> Bool {
        !context.reachesMajority
            && known.members.allSatisfy { member in
                told.member(member.id).map {
                    ($0.host, $0.peerPort) == (member.host, member.peerPort)
                } ?? true
            }
    }

    // MARK: Moves

    /// Submits the new addresses of members that have moved. Returns whether any is not in the map yet.
    mutating func considerMoves(
        _ map: ClusterMap, _ control: inout LeaderControl, _ peers: inout Peers,
        _ context: inout NodeContext
    ) -> Bool {
        var moves = ownMove(in: map, context.configuration).map { [$0] } ?? []
        for index in peers.links.openIndices where peers.links[index].isClaim {
            guard let hello = peers.links[index].applicant,
                let target = pendingJoins[peers.links[index].dialed], !target.isOver
            else { continue }
            moves.append(
                NodeChange.JoiningNode(
                    name: hello.name, host: target.host, peerPort: target.peerPort,
                    clientPort: hello.clientPort, storeID: hello.storeID.raw))
        }
        // For an unknown store id, the same change would add a node.
        let changes = moves.filter { map.member(storeID: $0.storeID) != nil }
            .map { NodeChange.add($0, replacing: nil) }.filter { map.applying($0) != nil }
        for change in changes { submit(change, &control, &peers, &context) }
        return !changes.isEmpty
    }

    /// This founder's address in `initial-cluster`, if the map has another one. Clients and nodes that joined later know
    /// only the map.
    private func ownMove(in map: ClusterMap, _ configuration: Configuration)
        -> NodeChange.JoiningNode?
    {
        guard map.members.count > 1, let own = map.member(id.raw),
            let address = Roster.configuredAddress(of: own.id, in: map, configuration),
            address != (own.host, Int(own.peerPort)),
            !BindAddress.isLocal(address.host) || BindAddress.isLocal(own.host)
        else { return nil }
        return NodeChange.JoiningNode(
            name: own.name, host: address.host, peerPort: UInt16(clamping: address.port),
            clientPort: UInt16(configuration.clientPort), storeID: own.storeID)
    }
}
