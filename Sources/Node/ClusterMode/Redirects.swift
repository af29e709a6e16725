internal import Bytes
internal import Cluster
public import Commands
public import NodeCore
internal import PeerProtocol
public import RESP
public import Raft
internal import Replication
public import Routing
internal import Settings
public import Slots

/// Clients of `redirect-port` send each command to the leader of the group that owns its keys. Any other node replies
/// MOVED instead of forwarding. With `redirect-to replicas`, the group's voters divide its slots among them. Any of them could serve
/// all slots, but only MOVED tells a client of a master that it does not know, whose keys it would miss in SCAN.
///
/// A node still forwards while it has no redirect target: there is no leader, no link to it, or the leader has no
/// redirect port. So these clients also see a failover as a pause rather than as errors. But a node that is isolated redirects
/// to a node that it cannot reach, since the quorum can only be there.
public enum Redirects {
    public static let crossSlot: StaticString =
        "CROSSSLOT Keys in request don't hash to the same slot"

    /// Where a keyed command is served.
    public enum Direction {
        case here(GroupID)
        /// The text of an error: MOVED, or why no node takes the command.
        case refused(String)
    }

    /// - Parameters:
    ///   - secure: whether to name TLS ports.
    ///   - followerReads: whether the client has sent READONLY.
    ///   - staleReads: whether it has chosen reads that need no quorum.
    ///   - ownSlots: slots that are accepted without computing their master.
    public static func direct(
        _ request: Request, _ spec: CommandSpec, secure: Bool, followerReads: Bool,
        staleReads: Bool, ownSlots: OwnSlots,
        _ router: borrowing Router, _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext
    ) -> Direction {
        let (slot, isOne) = slot(of: request, spec)
        guard let slot else {
            // Pick a group that has the scripts and functions that the client loaded through this node.
            for group in router.dataGroups
            where replicas.leader(of: group, context) == context.id { return .here(group) }
            return .here(groupsAsked(router, replicas, context)[0])
        }
        guard isOne || context.configuration.crossSlot else { return .refused("\(crossSlot)") }
        let group = context.cluster.group(of: slot)
        if !staleReads || spec.isWrite,
            let node = nodeBeyondPartition(for: group, replicas, context)
        {
            return .refused(redirect(slot, to: node, secure: secure, context))
        }
        let readsHere =
            followerReads && spec.flags.contains(.readonly)
            && replicas.contains(group) && !context.configuration.witness
        if !readsHere, !ownSlots.contains(slot, now: context.now.boot),
            let leader = replicas.leader(of: group, context),
            let master = redirectTarget(for: slot, in: group, leader: leader, replicas, context)
        {
            return .refused(redirect(slot, to: master, secure: secure, context))
        }
        if let refusal = refusalOfDatabase(request) { return .refused("\(refusal)") }
        return .here(group)
    }

    /// Where this node sends a client; nil if it executes or forwards the command.
    private static func redirectTarget(
        for slot: HashSlot, in group: GroupID, leader: NodeID, _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext
    ) -> NodeID? {
        guard usesReplicas(context) else {
            return leader != context.id && isNamed(leader, context) ? leader : nil
        }
        guard let slots = context.map?.group(group.raw)?.slots else { return nil }
        let part = parts(of: group, slots, replicas, context).first { $0.slots.contains(slot) }
        return part.flatMap {
            $0.master != context.id && isNamed($0.master, context) && context.reaches($0.master)
                ? $0.master : nil
        }
    }

    /// Whether `redirect-to replicas` is in force.
    public static func usesReplicas(_ context: borrowing NodeContext) -> Bool {
        context.configuration.redirectTo == .replicas
    }

    /// The MOVED error with which a removed node redirects a client to one of the group's last known replicas. Nil if
    /// it knows none, as after a restart.
    public static func lastRedirect(
        of request: Request, _ spec: CommandSpec, secure: Bool, _ router: borrowing Router,
        _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) -> String? {
        guard context.cluster.isExpelled, router.hasDataGroups, let slot = slot(of: request, spec).0
        else {
            return nil
        }
        for node in replicas.holders(of: context.cluster.group(of: slot), context)
        where node != context.id && address(of: node, secure: secure, context).port != 0 {
            return redirect(slot, to: node, secure: secure, context)
        }
        return nil
    }

    /// While this node is isolated, a replica of the group that it cannot reach. Some of those may be down, so they take turns.
    private static func nodeBeyondPartition(
        for group: GroupID, _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) -> NodeID? {
        guard context.cluster.isIsolated, !context.reachesMajority else { return nil }
        let nodes = replicas.holders(of: group, context).filter {
            !context.reaches($0) && context.cluster.hello(of: $0)?.redirects.port ?? 0 != 0
        }
        return nodes.isEmpty
            ? nil : nodes[Int(context.now.boot.milliseconds.magnitude / 1000) % nodes.count]
    }

    private static func redirect(
        _ slot: HashSlot, to node: NodeID, secure: Bool, _ context: borrowing NodeContext
    ) -> String {
        let address = Self.address(of: node, secure: secure, context)
        return
            "MOVED \(slot.raw) \(address.endpoint(context.configuration.preferredEndpoint)):\(address.port)"
    }

    /// The slot of the first key, and whether all keys are in it.
    public static func slot(of request: Request, _ spec: CommandSpec) -> (HashSlot?, isOne: Bool) {
        var first: HashSlot?
        var isOne = true
        spec.keys.forEachKey(of: request) { position in
            let slot = HashSlot.of(key: request[position])
            if first == nil { first = slot }
            if first != slot { isOne = false }
        }
        return (first, isOne)
    }

    // MARK: Databases

    public static let noSelect = "ERR SELECT is not allowed in cluster mode"

    public static let noSwap = "ERR SWAPDB is not allowed in cluster mode"

    /// As in Redis Cluster, there is only database 0.
    private static func refusalOfDatabase(_ request: Request) -> StaticString? {
        if request.matches(0, "move") { return "ERR MOVE is not allowed in cluster mode" }
        guard request.matches(0, "copy") else { return nil }
        for position in 3..<max(3, request.count - 1)
        where request.matches(position, "db")
            && (1..<16).contains(request.integer(at: position + 1) ?? 0)
        {
            return "ERR Copying to another database is not allowed in cluster mode"
        }
        return nil
    }

    /// Whether a node is a valid redirect target: it is this node, or is linked and has a redirect port.
    static func isNamed(_ node: NodeID, _ context: borrowing NodeContext) -> Bool {
        node == context.id
            || context.cluster.isLinked(node)
                && (context.cluster.hello(of: node)?.redirects.port ?? 0) != 0
    }

    /// How long after its start, or after it last heard from a peer, a node expects a link to that peer.
    private static let reconnectTime = Interval.seconds(5)

    /// Whether the slot map would be misleading now, and is likely to be right soon.
    ///
    /// - A node that has just started would claim the groups whose leaders it does not know yet. Clients would then miss those
    ///   leaders when they scan all masters.
    /// - A node that can name no peer would list only itself, and phpredis crashes if it is redirected from such a map.
    public static func isMapUnsettled(
        _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) -> Bool {
        guard let map = context.map, !context.cluster.isIsolated, !context.cluster.isExpelled
        else { return false }
        let (now, startedAt) = (context.now.boot, context.diagnostics.startedAt)
        if now - startedAt < reconnectTime {
            for group in map.keyGroups where replicas.leader(of: GroupID(group.id), context) == nil
            {
                return true
            }
        }
        let peers = context.cluster.peers
        guard !peers.contains(where: { isNamed($0.id, context) }) else { return false }
        return peers.contains { peer in
            let heardAt = context.liveness.lastHeard(from: peer.id) ?? startedAt
            return peer.hello?.redirects.port != 0 && now - heardAt < reconnectTime
        }
    }

    /// The address at which clients reach a node, with missing fields filled in from the map where possible.
    static func address(of node: NodeID, secure: Bool, _ context: borrowing NodeContext)
        -> RedirectAddress
    {
        var address =
            node == context.id
            ? context.ownRedirects : context.cluster.hello(of: node)?.redirects ?? RedirectAddress()
        if secure, address.tlsPort != 0 { address.port = address.tlsPort }
        let member = context.map?.member(node.raw)
        // A wildcard address is useless to clients.
        if address.ip.isEmpty, let host = member?.host, host != "0.0.0.0", host != "::" {
            address.ip = host
        }
        if address.busPort == 0 {
            address.busPort = member?.peerPort ?? UInt16(context.configuration.peerPort)
        }
        return address
    }

    /// How a group's slots are advertised, in ascending order.
    ///
    /// The borders depend only on the voters, and a voter always claims its own part. So redirects cannot loop, and listings have no gaps,
    /// while nodes disagree about who is available. The leader stands in for a voter that is not.
    static func parts(
        of group: GroupID, _ slots: SlotRange, _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext
    ) -> [(slots: SlotRange, master: NodeID)] {
        let first = master(of: group, replicas, context)
        guard usesReplicas(context) else { return [(slots, first)] }
        let isIsolated = nodeBeyondPartition(for: group, replicas, context) != nil
        // Otherwise the fault is probably this node's, and the leader still leaves each voter its part.
        let trustsLiveness =
            context.reachesMajority && !context.hasJustResumed(now: context.now.boot)
        func isAvailable(_ voter: NodeID) -> Bool {
            guard voter != context.id else { return !isIsolated }
            guard trustsLiveness else {
                return context.cluster.hello(of: voter)?.redirects.port ?? 0 != 0
            }
            return isNamed(voter, context) && context.reaches(voter)
                && !context.liveness.isLoading(voter)
        }
        let voters = replicas.holders(of: group, context).filter { context.shareRegion($0, first) }
            .prefix(slots.count)
        guard !voters.isEmpty else { return [(slots, first)] }
        func border(_ at: Int) -> UInt16 {
            slots.first.raw + UInt16(slots.count * at / voters.count)
        }
        return voters.enumerated().map { at, voter in
            (
                SlotRange(HashSlot(border(at)), HashSlot(border(at + 1) - 1)),
                isAvailable(voter) ? voter : first
            )
        }
    }

    /// The node advertised as a group's only master. If the leader is not a valid
    /// redirect target, it is a node that forwards or waits.
    private static func master(
        of group: GroupID, _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) -> NodeID {
        if let node = nodeBeyondPartition(for: group, replicas, context) { return node }
        if let leader = replicas.leader(of: group, context), isNamed(leader, context) {
            return leader
        }
        for node in replicas.holders(of: group, context) where isNamed(node, context) {
            return node
        }
        return context.id
    }

    /// The target groups of a whole-keyspace or script command. Clients query every master, so each master serves only its
    /// own groups, and a replica its master's. If there are none, these are all groups.
    public static func groupsAsked(
        _ router: borrowing Router, _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext
    ) -> [GroupID] {
        let own = ClusterTopology(replicas, context).master.groups
        return own.isEmpty ? router.dataGroups : own
    }
}

extension RedirectAddress {
    /// The host that clients are told to use.
    func endpoint(_ type: EndpointType) -> String {
        switch type {
        case .ip: ip
        case .hostname: hostname.isEmpty ? "?" : hostname
        case .unknown: ""
        }
    }
}
