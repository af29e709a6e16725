internal import Bytes
internal import Cluster
internal import PeerProtocol
internal import RESP
internal import Raft
internal import Replication

/// Commands that manage the nodes of the cluster.
extension Engine {
    /// `SKEIN.MEET host port [cluster-port]`: makes the node at this address join this node's
    /// cluster. As with CLUSTER MEET in Redis, OK means that the search has begun. SKEIN.NODES
    /// shows the progress.
    mutating func meet(
        _ index: Int, _ request: NodeRequest, now: ClockReading
    ) -> NodeCommandStep? {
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
                    : "ERR Invalid bus port: port + 10000 is none, name it")
        }
        guard Self.isHost(request.arguments[1]) else {
            return reply(index, "ERR Invalid node address specified: \(request.shown(1))")
        }
        return meet(
            index, host: host, clientPort: UInt16(port), peerPort: UInt16(peerPort), now: now)
    }

    /// Whether an argument may be an address or the name of a host.
    static func isHost(_ argument: [UInt8]) -> Bool {
        1...ClusterMap.nameBytesMax ~= argument.count
            && argument.allSatisfy { (0x21..<0x7F).contains($0) }
    }

    /// `SKEIN.FORGET node-id`: replies OK once the node is marked as leaving in the log. The rest
    /// happens by itself.
    ///
    /// - Parameter at: the position of the id.
    mutating func forget(
        _ index: Int, _ request: NodeRequest, at: Int, now: ClockReading
    ) -> NodeCommandStep? {
        if let refusal = refusal(index) { return reply(index, refusal) }
        guard let map = node.map else { return reply(index, "CLUSTERDOWN there is no cluster") }
        let isRepeated = sessions[index].blockedSince != nil
        guard let member = ClusterReport.member(request.text(at), in: map) else {
            return isRepeated
                ? reply(index) { $0.ok() }
                : reply(index, "ERR Unknown node \(request.shown(at))")
        }
        if member.isLeaving { return reply(index) { $0.ok() } }
        guard map.staying.count > 1 else {
            return reply(index, "ERR The only node of a cluster cannot be removed")
        }
        guard !map.isLastWithKeys(member.id) else {
            return reply(index, "ERR The node cannot be removed: all others are witnesses")
        }
        node.submit(.leave(member.id), now: now)
        node.waiting.block(&sessions[index], now: now.boot)
        return nil
    }

    /// `SKEIN.TRANSFER group node-id`: replies OK once the node leads the group.
    mutating func transfer(
        _ index: Int, _ request: NodeRequest, now: ClockReading
    ) -> NodeCommandStep? {
        if let refusal = refusal(index) { return reply(index, refusal) }
        guard let map = node.map else { return reply(index, "CLUSTERDOWN there is no cluster") }
        guard let group = request.integer(1).flatMap({ node.routes.group(numbered: $0) }) else {
            return reply(index, "ERR Unknown group \(request.shown(1))")
        }
        guard let member = ClusterReport.member(request.text(2), in: map) else {
            return reply(index, "ERR Unknown node \(request.shown(2))")
        }
        let target = NodeID(member.id)
        if node.leader(of: group) == target { return reply(index) { $0.ok() } }
        guard group == .system || !member.isWitness else {
            return reply(index, "ERR The node is a witness, and has no keys to serve")
        }
        guard node.holders(of: group).contains(target) else {
            return reply(index, "ERR The node is no voter of the group")
        }
        node.requestTransfer(group, to: target, now: now)
        node.waiting.block(&sessions[index], now: now.boot)
        return nil
    }

    /// `SKEIN.SPLIT group [slot]`: gives the slots from this one on, or the upper half, to a new group. Replies with that
    /// slot. The split has only begun then: SKEIN.GROUPS shows the progress.
    mutating func split(
        _ index: Int, _ request: NodeRequest, now: ClockReading
    ) -> NodeCommandStep? {
        guard request.count <= 3 else {
            return reply(index, "ERR wrong number of arguments for 'skein.split' command")
        }
        if let refusal = refusal(index) { return reply(index, refusal) }
        guard let map = node.map else { return reply(index, "CLUSTERDOWN there is no cluster") }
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
        node.requestSplit(GroupID(id), at: slot, now: now)
        return reply(index) { $0.integer(Int64(slot.raw)) }
    }

    /// `SKEIN.DRAIN node-id [ON|OFF]`: replies OK once the decision is in the log. The replicas then move by themselves.
    mutating func drain(
        _ index: Int, _ request: NodeRequest, now: ClockReading
    ) -> NodeCommandStep? {
        guard request.count <= 3 else {
            return reply(index, "ERR wrong number of arguments for 'skein.drain' command")
        }
        let mode = request.count == 3 ? request.text(2).lowercased() : "on"
        guard mode == "on" || mode == "off" else { return reply(index, "ERR syntax error") }
        if let refusal = refusal(index) { return reply(index, refusal) }
        guard let map = node.map else { return reply(index, "CLUSTERDOWN there is no cluster") }
        guard let member = ClusterReport.member(request.text(1), in: map), !member.isLeaving else {
            return reply(index, "ERR Unknown node \(request.shown(1))")
        }
        let isDrained = mode == "on"
        if member.isDrained == isDrained { return reply(index) { $0.ok() } }
        let down = map.members.filter { !ClusterReport.isLinked($0, node) }.map(\.id)
        if isDrained, let reason = map.refusal(ofDraining: member.id, down: down) {
            return reply(index, "ERR The node cannot be drained: \(reason)")
        }
        node.submit(.drain(member.id, isDrained), now: now)
        node.waiting.block(&sessions[index], now: now.boot)
        return nil
    }

    /// Why an operator's command cannot be carried out; nil if it can.
    mutating func refusal(_ index: Int) -> String? {
        if let reason = node.whyNoMember { return "CLUSTERDOWN \(reason)" }
        guard let reason = sessions[index].refusal else { return nil }
        sessions[index].refusal = nil
        return reason
    }
}

extension NodeState {
    /// Why this node is not a member of a cluster; nil if it is.
    var whyNoMember: String? {
        if let reason = standing.muteReason { return reason }
        return map == nil ? "the cluster is not founded yet" : nil
    }
}
