internal import Bytes
internal import Cluster
internal import Commands
internal import Configuration
internal import PeerProtocol
internal import RESP
internal import Raft
internal import Replication

/// Clients of `redirect-port` send each command to the node that leads the group of its keys. A node that does
/// not lead it tells them who does, and forwards nothing.
///
/// It forwards all the same while there is nobody to name: no leader, no link to it, or one without such a port.
/// So these clients, too, see a failover as a pause, and not as errors.
extension NodeState {
    /// What becomes of a command on keys.
    enum Direction {
        case here(GroupID)
        /// The text of an error: MOVED, or why no node takes the command.
        case refused(String)
    }

    func direct(
        _ request: Request, _ spec: CommandSpec, of session: borrowing Session
    ) -> Direction {
        let (slot, isOne) = slot(of: request, spec)
        guard let slot else {
            // A group that has the scripts and functions which the client loaded through this node.
            for group in routes.ids.data where leader(of: group) == id { return .here(group) }
            return .here(groupsAsked(by: session)[0])
        }
        guard isOne || configuration.crossSlot
        else {
            return .refused("\(Self.crossSlot)")
        }
        let group = roster.group(of: slot)
        let readsHere =
            session.wantsFollowerReads && spec.flags.contains(.readonly)
            && replicas.contains(group) && !configuration.witness
        if !readsHere, let leader = leader(of: group), leader != id, isNamed(leader) {
            return .refused(redirect(slot, to: leader))
        }
        if let refusal = refusalOfDatabase(request) { return .refused("\(refusal)") }
        return .here(group)
    }

    /// A node that was removed sends its clients to one that had the group then. Nil if it knows none, as after a restart.
    func lastRedirect(of request: Request, _ spec: CommandSpec) -> String? {
        guard standing.expulsion != nil, hasDataGroups, let slot = slot(of: request, spec).0 else {
            return nil
        }
        for node in holders(of: roster.group(of: slot))
        where node != id && redirects(of: node).port != 0 {
            return redirect(slot, to: node)
        }
        return nil
    }

    private func redirect(_ slot: HashSlot, to node: NodeID) -> String {
        let address = redirects(of: node)
        return
            "MOVED \(slot.raw) \(address.endpoint(configuration.preferredEndpoint)):\(address.port)"
    }

    /// The slot of the first key, and whether all keys are in it.
    private func slot(of request: Request, _ spec: CommandSpec) -> (HashSlot?, isOne: Bool) {
        var first: HashSlot?
        var isOne = true
        spec.keys.forEachKey(of: request) { position in
            let slot = HashSlot.of(key: request[position])
            if first == nil { first = slot }
            if first != slot { isOne = false }
        }
        return (first, isOne)
    }

    // MARK: Transactions

    /// Why a transaction of such a client does not take a command; nil if it does.
    func refusal(
        of request: Request, _ spec: CommandSpec, in transaction: TransactionQueue,
        _ session: borrowing Session
    ) -> String? {
        switch spec.scope {
        case .keyed where hasDataGroups:
            if case .refused(let text) = direct(request, spec, of: session) { return text }
            if let slot = slot(of: request, spec).0 { transaction.note(slot) }
            return nil
        // The replicas execute these, and know nothing of cluster mode.
        case .node(.select) where (1..<16).contains(request.integer(at: 1) ?? 0):
            return Self.noSelect
        case .everyGroup(.swapDatabases): return Self.noSwap
        default: return nil
        }
    }

    // MARK: Databases

    static let noSelect = "ERR SELECT is not allowed in cluster mode"
    static let noSwap = "ERR SWAPDB is not allowed in cluster mode"

    /// As in Redis Cluster, there is only database 0.
    private func refusalOfDatabase(_ request: Request) -> StaticString? {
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

    // MARK: Addresses

    /// What this node announces of itself.
    var ownRedirects: RedirectAddress {
        let announced = configuration.announced
        guard configuration.redirectPort != 0 else { return RedirectAddress() }
        return RedirectAddress(
            port: UInt16(announced.port == 0 ? configuration.redirectPort : announced.port),
            ip: announced.ip, hostname: announced.hostname, busPort: UInt16(announced.busPort))
    }

    /// Whether clients are sent to a node: it has a redirect port, and seems to be up.
    func isNamed(_ node: NodeID) -> Bool {
        node == id || peers.isLinked(node) && (peers.hello(of: node)?.redirects.port ?? 0) != 0
    }

    /// Where clients reach a node, complete except for what is unknown.
    func redirects(of node: NodeID) -> RedirectAddress {
        var address =
            node == id ? ownRedirects : peers.hello(of: node)?.redirects ?? RedirectAddress()
        let member = map?.member(node.raw)
        // An address that stands for all of a machine's says nothing to others.
        if address.ip.isEmpty, let host = member?.host, host != "0.0.0.0", host != "::" {
            address.ip = host
        }
        if address.busPort == 0 {
            address.busPort = member?.peerPort ?? UInt16(configuration.peerPort)
        }
        return address
    }

    /// The node that clients are to ask for a group's keys. All nodes name the same one, as soon as they know
    /// the same of each other. Without a leader to name, it is one that forwards or waits.
    func master(of group: GroupID) -> NodeID {
        if let leader = leader(of: group), isNamed(leader) { return leader }
        for node in holders(of: group) where isNamed(node) { return node }
        return id
    }

    /// The groups whose keys a client expects here. Clients of `redirect-port` ask every master, so each
    /// answers for its own groups, which may be none, and a replica for those of its master.
    func groupsShown(to session: borrowing Session) -> [GroupID] {
        guard session.isInClusterMode else { return Array(routes.ids.data) }
        let view = ClusterView(self)
        return view.nodes[view.nodes[view.own].master ?? view.own].groups
    }

    /// The groups that a command on all keys, or on scripts, goes to: all of them if the node stands for none.
    func groupsAsked(by session: borrowing Session) -> [GroupID] {
        let shown = groupsShown(to: session)
        return shown.isEmpty ? Array(routes.ids.data) : shown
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
