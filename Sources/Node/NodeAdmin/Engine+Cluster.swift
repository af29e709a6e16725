internal import Bytes
internal import Cluster
@_spi(Admin) internal import Engine
internal import Groups
internal import Membership
internal import NodeCore
internal import RESP
internal import Raft
internal import Replication
internal import Routing
internal import Sessions
internal import Settings
internal import Slots

/// Commands that manage the nodes of the cluster.
extension Engine {
    /// `SKEIN.MEET host port [cluster-port]`: makes the node at this address join this node's
    /// cluster. As with CLUSTER MEET in Redis, OK means that the search has begun. SKEIN.NODES
    /// shows the progress.
    mutating func meet(_ index: Int, _ request: NodeRequest) -> NodeCommandStep? {
        guard request.count <= 4 else {
            return reply(index, "ERR wrong number of arguments for 'skein.meet' command")
        }
        let host = request.text(1)
        guard let port = request.integer(2), (1...65535).contains(port) else {
            return reply(index, "ERR Invalid base port specified: \(request.shown(2))")
        }
        let peerPort = request.count == 4 ? request.integer(3) : port + 10_000
        guard let peerPort, (1...65535).contains(peerPort) else {
            return reply(
                index,
                request.count == 4
                    ? "ERR Invalid bus port specified: \(request.shown(3))"
                    : "ERR Invalid bus port: port + 10000 is out of range, so specify the bus port")
        }
        guard Self.isHost(request.arguments[1]) else {
            return reply(index, "ERR Invalid node address specified: \(request.shown(1))")
        }
        return meet(
            index, host: host, clientPort: UInt16(port), peerPort: UInt16(peerPort))
    }

    /// Whether an argument may be an address or the name of a host.
    static func isHost(_ argument: [UInt8]) -> Bool {
        1...ClusterMap.nameBytesMax ~= argument.count
            && argument.allSatisfy { (0x21..<0x7F).contains($0) }
    }

    /// `SKEIN.FORGET node-id`: replies OK once the node is marked as leaving in the log. The removal then proceeds in
    /// the background.
    ///
    /// - Parameter at: the index of the node id among the arguments.
    mutating func forget(_ index: Int, _ request: NodeRequest, at: Int) -> NodeCommandStep? {
        if let refusal = refusal(index) { return reply(index, refusal) }
        guard let map = currentMap(index) else { return clients.retryLater(index, context) }
        guard let member = PublicID.member(request.text(at), in: map) else {
            return clients.sessions[index].pipeline.hasBegun
                ? reply(index) { $0.ok() }
                : reply(index, "ERR Unknown node \(request.shown(at))")
        }
        if member.isLeaving { return reply(index) { $0.ok() } }
        if let other = PublicID.lookalike(of: member, named: request.text(at), in: map) {
            return reply(
                index,
                "ERR \(member.id) is ambiguous: it is the number of \(member.name), not of \(other.name). Use the node's name"
            )
        }
        guard map.staying.count > 1 else {
            return reply(index, "ERR The only node of a cluster cannot be removed")
        }
        guard !map.isLastWithKeys(member.id) else {
            return reply(index, "ERR The node cannot be removed: all others are witnesses")
        }
        // A dead node may always go: its region may be lost for good.
        let down = map.members.map(\.id).filter { !context.reaches(NodeID($0)) }
        if !down.contains(member.id),
            let reason = map.policyRefusal(ofLosing: member.id, down: down)
        {
            return reply(index, "ERR The node cannot be removed: \(reason)")
        }
        return submit(.leave(member.id), index)
    }

    /// `SKEIN.TRANSFER group node-id`: replies OK once the node leads the group.
    mutating func transfer(_ index: Int, _ request: NodeRequest) -> NodeCommandStep? {
        if let refusal = refusal(index) { return reply(index, refusal) }
        guard let map = currentMap(index) else { return clients.retryLater(index, context) }
        guard let group = request.integer(1).flatMap({ router.routes.group(numbered: $0) }) else {
            return reply(index, "ERR Unknown group \(request.shown(1))")
        }
        guard let member = PublicID.member(request.text(2), in: map) else {
            return reply(index, "ERR Unknown node \(request.shown(2))")
        }
        let target = NodeID(member.id)
        if reachedLeader(of: group) == target { return reply(index) { $0.ok() } }
        guard group == .system || !member.isWitness else {
            return reply(index, "ERR The node is a witness, and has no keys to serve")
        }
        guard groups.replicas.holders(of: group, context).contains(target) else {
            return reply(index, "ERR The node is not a voter of the group")
        }
        groups.replicas.withControl {
            membership.requestTransfer(group, to: target, &$0, &peers, context)
        }
        return clients.retryLater(index, context)
    }

    /// `SKEIN.SPLIT group [slot]`: moves the slots from `slot` on, by default the upper half, to a new group. Replies
    /// with the split point as soon as the split is requested; SKEIN.GROUPS shows the progress.
    mutating func split(_ index: Int, _ request: NodeRequest) -> NodeCommandStep? {
        guard request.count <= 3 else {
            return reply(index, "ERR wrong number of arguments for 'skein.split' command")
        }
        if let refusal = refusal(index) { return reply(index, refusal) }
        guard let map = currentMap(index) else { return clients.retryLater(index, context) }
        guard let number = request.integer(1), let id = UInt32(exactly: number),
            map.group(id) != nil
        else { return reply(index, "ERR Unknown group \(request.shown(1))") }
        var slot = map.middle(of: id)
        if request.count == 3 {
            guard let wanted = request.integer(2), (0..<Int64(HashSlot.count)).contains(wanted)
            else {
                return reply(index, "ERR Invalid or out of range slot")
            }
            slot = HashSlot(UInt16(wanted))
        }
        guard let slot else {
            return reply(index, "ERR Group \(id) has too few slots to be split")
        }
        if let reason = map.refusal(ofSplitting: id, at: slot) {
            return reply(index, "ERR The group cannot be split: \(reason)")
        }
        guard reachedLeader(of: GroupID(id)) != nil else {
            return clients.retryLater(index, context)
        }
        groups.requestSplit(GroupID(id), at: slot, &peers, &context)
        return reply(index) { $0.integer(Int64(slot.raw)) }
    }

    /// `SKEIN.DRAIN node-id [ON|OFF]`: replies OK once the decision is in the log. The replicas then move in the
    /// background.
    mutating func drain(_ index: Int, _ request: NodeRequest) -> NodeCommandStep? {
        guard request.count <= 3 else {
            return reply(index, "ERR wrong number of arguments for 'skein.drain' command")
        }
        let mode = request.count == 3 ? request.word(2) : "on"
        guard mode == "on" || mode == "off" else { return reply(index, "ERR syntax error") }
        if let refusal = refusal(index) { return reply(index, refusal) }
        guard let map = currentMap(index) else { return clients.retryLater(index, context) }
        guard let member = PublicID.member(request.text(1), in: map), !member.isLeaving else {
            return reply(index, "ERR Unknown node \(request.shown(1))")
        }
        let isDrained = mode == "on"
        if member.isDrained == isDrained { return reply(index) { $0.ok() } }
        let down = map.members.filter { !context.isLinked(to: $0) }.map(\.id)
        if isDrained, let reason = map.refusal(ofDraining: member.id, down: down) {
            return reply(index, "ERR The node cannot be drained: \(reason)")
        }
        return submit(.drain(member.id, isDrained), index)
    }

    /// Why an operator's command cannot be carried out; nil if it can.
    mutating func refusal(_ index: Int) -> String? {
        if let reason = context.whyNoMember { return "CLUSTERDOWN \(reason)" }
        let timeout = clients.takeRefusal(index)
        return timeout != nil && clients.sessions[index].pipeline.hasBegun
            ? Self.unconfirmedChange : timeout
    }

    static let unconfirmedChange =
        "UNCERTAIN No leader confirmed the change, it may still take effect"

    /// The map, once it has every change that was committed before the session's command began; nil until then. This is a
    /// linearizable read of the system group. Without it, a node that is partitioned would find nothing to do, and reply OK.
    mutating func currentMap(_ index: Int) -> ClusterMap? {
        let began = clients.sessions[index].pipeline.blockedSince ?? context.now.boot
        let isCurrent = groups.replicas[.system].isFresh(
            after: began, renewal: began + Interval(nanoseconds: 1), context.moment)
        return isCurrent ? membership.map : nil
    }

    /// Sends a change to the system group's leader. The command runs again until it finds the change in the map.
    mutating func submit(_ change: NodeChange, _ index: Int) -> NodeCommandStep? {
        clients.markBegun(index)
        groups.replicas.withControl { membership.submit(change, &$0, &peers, &context) }
        return clients.retryLater(index, context)
    }

    /// A group's leader, unless this node has lost touch with it.
    private func reachedLeader(of group: GroupID) -> NodeID? {
        guard let leader = groups.replicas.leader(of: group, context), context.reaches(leader)
        else { return nil }
        return leader
    }
}

/// Before a node that has run alone adds another one, two things must change.
///
/// 1. It must never bootstrap a cluster again: after losing its directory, it would serve an empty cluster at its old
///    address. This cannot be recorded in the directory, so the host writes `join yes` to the configuration file.
/// 2. Other machines need an address for it. It adopts the address that the client connected to.
extension Engine {
    /// Starts contacting the node at an address. The command is retried until this node is ready to add a peer.
    mutating func meet(_ index: Int, host: String, clientPort: UInt16, peerPort: UInt16)
        -> NodeCommandStep?
    {
        if let refusal = refusal(index) { return reply(index, refusal) }
        let members = membership.members
        if BindAddress.isLocal(host),
            let far = members.first(where: { BindAddress.isOuter($0.host) })
        {
            return reply(
                index,
                "ERR The member at \(far.host) cannot reach a node at \(host): join through an address that other machines can use"
            )
        }
        let needsAddress =
            members.count == 1 && BindAddress.isLocal(members[0].host) && BindAddress.isOuter(host)
        let address = Self.host(in: clients.sessions[index].info.localAddress)
        if needsAddress,
            !BindAddress.isOuter(address) || !context.configuration.initialCluster.isEmpty
        {
            return reply(
                index,
                "ERR Other machines cannot reach this node at \(members[0].host): ask it at an address that they reach, or put 'initial-cluster \(context.configuration.nodeName)=HOST:\(context.configuration.peerPort)' into its configuration, beside 'join yes', and restart it"
            )
        }
        if context.configuration.foundsAlone {
            if case .failed(let problem) = membership.firstExpansion {
                membership.firstExpansion = .notAsked
                return reply(index, Self.wouldFound(because: problem))
            }
            guard !context.diagnostics.host.configurationFile.isEmpty else {
                return reply(index, Self.wouldFound(because: "it has no configuration file"))
            }
            membership.firstExpansion = .wanted
        } else if needsAddress, let map = membership.map {
            _ = groups.replicas.withControl {
                membership.proposeOwnPlace(in: map, host: address, &$0, &peers, &context)
            }
        } else {
            return reply(
                index,
                membership.meet(
                    host: host, clientPort: clientPort, peerPort: peerPort, peers, &context))
        }
        return clients.retryLater(index, context)
    }

    private static func wouldFound(because problem: String) -> String {
        "ERR The member that was asked would found another cluster if it lost its data directory, and cannot change that (\(problem)): put 'join yes' into its configuration and restart it, then add nodes"
    }

    /// The host in `10.0.0.1:6379` or `[::1]:6379`.
    private static func host(in address: String) -> String {
        let end = address.lastIndex(of: ":") ?? address.endIndex
        return address[..<end].filter { $0 != "[" && $0 != "]" }
    }
}
