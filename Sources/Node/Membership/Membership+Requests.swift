internal import Bytes
public import Cluster
public import NodeCore
public import PeerProtocol
public import Peers
public import Raft
internal import Replication
internal import Settings
internal import Slots

/// Operators' requests to change the cluster. Any node accepts them; the system group's leader logs
/// them.
extension Membership {
    /// Starts a pending join for SKEIN.MEET. Returns an error message if too many joins are pending, otherwise nil.
    public mutating func meet(
        host: String, clientPort: UInt16, peerPort: UInt16, _ peers: borrowing Peers,
        _ context: inout NodeContext
    ) -> String? {
        let dialed = peers.links.openIndices.compactMap { peers.links[$0].dialed }
        guard
            pendingJoins.begin(
                host: host, clientPort: clientPort, peerPort: peerPort, avoiding: dialed,
                now: context.now.boot)
        else { return "ERR Too many nodes are already being added" }
        context.reconcile(at: context.now.boot)
        context.log(.notice, "meet addr=\(host):\(peerPort)")
        return nil
    }

    /// Fails the pending join with this number, if there is one.
    mutating func endJoin(
        _ number: NodeID?, reason: String, _ context: inout NodeContext
    ) {
        guard let pendingJoin = pendingJoins.fail(number, reason: reason) else { return }
        context.log(
            .warning,
            "meet-failed addr=\(pendingJoin.host):\(pendingJoin.peerPort) reason=\"\(reason)\"")
    }

    /// Ends the pending joins that have succeeded or timed out.
    mutating func considerJoins(
        _ map: ClusterMap, _ peers: borrowing Peers, _ context: inout NodeContext
    ) {
        guard !pendingJoins.isEmpty else { return }
        var joined: [NodeID] = []
        for pendingJoin in pendingJoins.all {
            let isLinked = peers.links.openIndices.contains {
                peers.links[$0].dialed == pendingJoin.number && peers.links[$0].peer != nil
            }
            let isMember = map.members.contains {
                $0.host == pendingJoin.host && $0.peerPort == pendingJoin.peerPort && !$0.isLeaving
                    && peers.isLinked(NodeID($0.id))
            }
            if isLinked || isMember { joined.append(pendingJoin.number) }
        }
        pendingJoins.forget(joined, now: context.now.boot)
        for pendingJoin in pendingJoins.all where pendingJoin.until <= context.now.boot {
            endJoin(
                pendingJoin.number, reason: "no node that is ready to join replied at this address",
                &context)
        }
    }

    // MARK: Requests to the leader

    /// Sends a change to the system group's leader. The caller repeats this until it sees the
    /// change in the map.
    public mutating func submit(
        _ change: NodeChange, _ control: inout LeaderControl, _ peers: inout Peers,
        _ context: inout NodeContext
    ) {
        guard map?.applying(change) != nil, control.replicas.contains(.system) else { return }
        if control.replicas[.system].isLeader {
            proposeNodes(change, &control, &peers, &context)
            return
        }
        askLeader(of: .system, for: .changeNodes(change), control.replicas, &peers, context)
    }

    /// Asks a group's leader to transfer leadership to a node.
    public func requestTransfer(
        _ group: GroupID, to node: NodeID, _ control: inout LeaderControl, _ peers: inout Peers,
        _ context: borrowing NodeContext
    ) {
        if control.replicas.contains(group), control.replicas[group].isLeader {
            _ = control.transferLeadership(in: group, to: node, context.moment)
            return
        }
        askLeader(of: group, for: .transfer(to: node.raw), control.replicas, &peers, context)
    }

    /// Sends a request to a group's leader, if one is known.
    private func askLeader(
        of group: GroupID, for request: OperatorRequest, _ replicas: borrowing LocalReplicas,
        _ peers: inout Peers, _ context: borrowing NodeContext
    ) {
        guard let leader = replicas.leader(of: group, context) else { return }
        peers.send(.request, of: group, to: leader) { request.encode(into: &$0) }
    }

    /// Handles a request addressed to the leader of `group`. The caller must handle `.split` itself.
    public mutating func handle(
        _ request: OperatorRequest, of group: GroupID, _ control: inout LeaderControl,
        _ peers: inout Peers, _ context: inout NodeContext
    ) {
        switch request {
        case .changeNodes(let change):
            if group == .system { proposeNodes(change, &control, &peers, &context) }
        case .suggestSplit(let number, let slot):
            if group == .system {
                considerSuggestion(toSplit: number, at: slot, &control, &peers, &context)
            }
        case .transfer(let node):
            guard control.replicas.contains(group), control.replicas[group].isLeader else { return }
            _ = control.transferLeadership(in: group, to: NodeID(node), context.moment)
        case .split: invariantFailed("the group's leader splits it")
        }
    }

    /// Routes a request from a local group to the system group's leader.
    public mutating func submit(
        request: OperatorRequest, _ control: inout LeaderControl, _ peers: inout Peers,
        _ context: inout NodeContext
    ) {
        if case .changeNodes(let change) = request {
            return submit(change, &control, &peers, &context)
        }
        if control.replicas[.system].isLeader {
            handle(request, of: .system, &control, &peers, &context)
        } else {
            askLeader(of: .system, for: request, control.replicas, &peers, context)
        }
    }

    /// Proposes a change as an entry, one at a time. Returns false if it must wait, or has no effect.
    @discardableResult
    mutating func proposeNodes(
        _ change: NodeChange, _ control: inout LeaderControl, _ peers: inout Peers,
        _ context: inout NodeContext
    ) -> Bool {
        guard let map = map, map.applying(change) != nil, control.replicas[.system].isLeader,
            control.replicas[.system].core.committedInTerm,
            roster.mayPropose(control.replicas[.system])
                || mayOvertake(change, control.replicas)
        else { return false }
        if case .add(let new, let replaced?) = change {
            let node = NodeID(replaced)
            // The name is still in use if its node is alive.
            guard node != id, !peers.isLinked(node),
                !context.liveness.isUp(node, now: context.now.boot)
            else {
                if let at = peers.index(of: node) {
                    let reason =
                        "another directory of that name wants to join, and this one is in use"
                    peers.noteRefusal(
                        at,
                        "name-taken name=\(new.name.printable) node=\(replaced) reason=\"\(reason)\"",
                        reason, &context)
                }
                return false
            }
        }
        var payload = ByteBuffer()
        change.encode(into: &payload)
        guard control.propose(.nodes, payload.readable, context.moment) else {
            return false
        }
        roster.proposes(
            in: control.replicas[.system].core.lastIndex, term: control.replicas[.system].core.term)
        return true
    }

    /// Whether a change need not wait for those in flight. Two groups stay closed until their merge is decided, and the
    /// reports of other merges would starve it. A second copy has no effect.
    private func mayOvertake(_ change: NodeChange, _ replicas: borrowing LocalReplicas) -> Bool {
        guard case .merge = change else { return false }
        return replicas[.system].core.lastIndex - replicas[.system].state.applied
            < Self.changesInFlightMax
    }

    private static let changesInFlightMax: LogIndex = 16

    mutating func considerSuggestion(
        toSplit group: UInt32, at slot: HashSlot, _ control: inout LeaderControl,
        _ peers: inout Peers, _ context: inout NodeContext
    ) {
        // `map` may not yet reflect the entries applied in this turn.
        guard let bytes = control.replicas[.system].state.map,
            let applied = try? ClusterMap(decoding: bytes.span)
        else { return }
        if applied.policyBoundary(in: group) != slot {
            guard context.configuration.autoSplit,
                applied.keyGroups.count < context.configuration.splitMaxGroups
            else { return }
        }
        proposeNodes(.split(group: group, at: slot, isAutomatic: true), &control, &peers, &context)
    }
}
