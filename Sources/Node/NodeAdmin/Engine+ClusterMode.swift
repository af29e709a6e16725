internal import Bytes
internal import Cluster
internal import ClusterMode
internal import Commands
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

/// The CLUSTER command. Skein places groups automatically, so subcommands for manual placement either do the equivalent
/// or reply with an error that names the alternative.
extension Engine {
    static let noClusterMode = "ERR This instance has cluster support disabled"

    mutating func cluster(
        _ index: Int, _ command: NodeCommand.ClusterCommand, _ request: NodeRequest
    ) -> NodeCommandStep? {
        guard clients.sessions[index].isInClusterMode else {
            return reply(index, Self.noClusterMode)
        }
        let view = ClusterTopology(
            secure: clients.sessions[index].info.isSecure, groups.replicas, context)
        switch command {
        case .help: return reply(index) { $0.help(Self.clusterHelp) }
        case .id: return reply(index) { $0.bulk(view.nodes[view.own].id) }
        // A shard is a master with its replicas, so it changes with the leaderships.
        case .shardID:
            return reply(index) { $0.bulk(view.master.id) }
        case .slotStatistics:
            return clients.slotStatistics(
                index, request, of: view.master, &router,
                &context)
        case .keySlot:
            let key = request.arguments[2]
            return reply(index) { $0.integer(Int64(HashSlot.of(key: key.span).raw)) }
        case .info:
            let text = Array(view.info(context).utf8)
            return reply(index) { $0.verbatim(text.span) }
        case .nodes:
            var text = ""
            for at in view.nearestFirst { text += view.line(at, context) + "\n" }
            let bytes = Array(text.utf8)
            return reply(index) { $0.verbatim(bytes.span) }
        case .slots: return reply(index) { view.writeSlots(to: &$0) }
        case .shards:
            var writer = ReplyWriter(version: clients.sessions[index].resp)
            view.writeShards(groups.replicas, context, to: &writer)
            return reply(index) { $0.raw(writer.bytes.readable) }
        case .links:
            var writer = ReplyWriter(version: clients.sessions[index].resp)
            view.writeLinks(peers, context, to: &writer)
            return reply(index) { $0.raw(writer.bytes.readable) }
        case .replicas:
            guard let master = view.position(of: request.text(2)) else {
                return reply(index, "ERR Unknown node \(request.shown(2))")
            }
            guard view.nodes[master].master == nil else {
                return reply(index, "ERR The specified node is not a master")
            }
            var lines: [String] = []
            for at in view.nearestFirst where view.nodes[at].master == master {
                lines.append(view.line(at, context))
            }
            return reply(index) {
                $0.array(lines.count)
                for line in lines { $0.bulk(line) }
            }
        case .failureReports:
            guard let at = view.position(of: request.text(2)) else {
                return reply(index, "ERR Unknown node \(request.shown(2))")
            }
            // Nodes do not exchange failure reports, so only this node's own view counts.
            return reply(index) { $0.integer(view.nodes[at].isLinked ? 0 : 1) }
        case .slotKeys: return listSlot(index, request)
        case .meet: return clusterMeet(index, request)
        case .forget:
            let id = request.text(2)
            if view.position(of: id) == view.own {
                return reply(index, "ERR I tried hard but I can't forget myself...")
            }
            // redis-cli sends the same FORGET to every node.
            if let map = membership.map, PublicID.hasLeft(id, map) { return reply(index, nil) }
            return forget(index, request, at: 2)
        case .failover: return failover(index, request, view)
        case .replicate: return reply(index, refusalToReplicate(request, view))
        case .reset:
            guard request.count < 3 || ["hard", "soft"].contains(request.word(2)) else {
                return reply(index, "ERR syntax error")
            }
            let isMember =
                context.whyNoMember == nil
                && !(membership.map?.member(membership.id.raw)?.isLeaving ?? true)
            return reply(index, isMember ? Self.noReset : nil)
        case .saveConfiguration:
            // Nothing to save: the cluster configuration is in the log.
            return reply(index, nil)
        case .changeEpoch: return reply(index, Self.noEpoch)
        case .changeSlots, .changeSlotRanges, .setSlot:
            let error = Self.slotError(command, request, view)
            return reply(
                index, error ?? (context.whyNoMember == nil ? Self.noMove : Self.noFounding))
        }
    }

    private static let noReset =
        "ERR This node is a member of a cluster: SKEIN.FORGET on another member removes it"

    private static let noEpoch =
        "ERR Epochs are the terms of Raft groups, and only elections change them"

    private static let noMove =
        "ERR Slots move with their group: SKEIN.TRANSFER group node-id makes another node lead it"

    private static let noFounding =
        "ERR This node belongs to no cluster: nodes found one by initial-cluster, or are added with SKEIN.MEET"

    /// `CLUSTER COUNTKEYSINSLOT slot` and `CLUSTER GETKEYSINSLOT slot count`. Any node serves any slot.
    private mutating func listSlot(_ index: Int, _ request: NodeRequest) -> NodeCommandStep? {
        let wantsNames = request.count == 4
        guard let slot = request.integer(2), let most = wantsNames ? request.integer(3) : 0 else {
            return reply(index, "ERR value is not an integer or out of range")
        }
        guard 0..<Int64(HashSlot.count) ~= slot, most >= 0 else {
            return reply(index, "ERR Invalid slot\(wantsNames ? " or number of keys" : "")")
        }
        if let refusal = refusal(index) { return reply(index, refusal) }
        guard router.hasDataGroups else {
            return clients.retryLater(index, context)
        }
        return clients.listKeys(
            index, in: HashSlot(UInt16(slot)), atMost: wantsNames ? Int(most) : nil, &router,
            &context)
    }

    // MARK: Sentinel

    /// SENTINEL
    mutating func sentinel(
        _ index: Int, _ command: NodeCommand.SentinelCommand, _ request: NodeRequest
    ) -> NodeCommandStep? {
        let view = context.cluster.isExpelled ? nil : sentinelView(index)
        return reply(index) { SentinelView.write(command, request, in: view, to: &$0) }
    }

    /// ROLE
    mutating func role(_ index: Int) -> NodeCommandStep? {
        let view = sentinelView(index)
        let offset = groups.replicas.ids.data.first.map { groups.replicas[$0].state.applied } ?? 0
        return reply(index) { SentinelView.writeRole(in: view, offset: offset, to: &$0) }
    }

    private func sentinelView(_ index: Int) -> SentinelView? {
        SentinelView(secure: clients.sessions[index].info.isSecure, groups.replicas, context)
    }

    // MARK: Nodes

    /// `CLUSTER MEET host port [bus-port]`. `port` is the other node's redirect port. The bus port defaults to the same
    /// offset from it as on this node.
    private mutating func clusterMeet(_ index: Int, _ request: NodeRequest) -> NodeCommandStep? {
        guard request.count <= 5 else { return reply(index, Self.wrongCount("meet")) }
        guard let port = request.integer(3) else {
            return reply(index, "ERR Invalid TCP base port specified: \(request.shown(3))")
        }
        let own = context.configuration
        let isPort = 1...65535 ~= port
        var busPort = isPort ? port + Int64(own.peerPort - own.redirectPort) : 0
        if request.count == 5 {
            guard let named = request.integer(4) else {
                return reply(index, "ERR Invalid TCP bus port specified: \(request.shown(4))")
            }
            busPort = named
        }
        guard isPort, 1...65535 ~= busPort, Self.isHost(request.arguments[2]) else {
            return reply(
                index, "ERR Invalid node address specified: \(request.shown(2)):\(request.shown(3))"
            )
        }
        guard context.whyNoMember == nil else {
            return reply(
                index,
                "ERR This node belongs to no cluster yet: send CLUSTER MEET with its address to a member"
            )
        }
        return meet(
            index, host: request.text(2), clientPort: UInt16(port), peerPort: UInt16(busPort))
    }

    /// `CLUSTER FAILOVER [FORCE|TAKEOVER]`: requests leadership of the groups led by this node's master. As in Redis,
    /// OK only means that the failover has begun.
    private mutating func failover(_ index: Int, _ request: NodeRequest, _ view: ClusterTopology)
        -> NodeCommandStep?
    {
        guard request.count <= 3 else { return reply(index, Self.wrongCount("failover")) }
        guard request.count < 3 || ["force", "takeover"].contains(request.word(2)) else {
            return reply(index, "ERR syntax error")
        }
        guard let master = view.nodes[view.own].master else {
            return reply(index, "ERR You should send CLUSTER FAILOVER to a replica")
        }
        for group in view.nodes[master].groups
        where groups.replicas.contains(group)
            && groups.replicas.holders(of: group, context).contains(membership.id)
        {
            groups.replicas.withControl {
                membership.requestTransfer(group, to: membership.id, &$0, &peers, context)
            }
        }
        return reply(index, nil)
    }

    /// The error for CLUSTER REPLICATE; nil if this node already replicates the master's groups. The command changes
    /// nothing.
    private func refusalToReplicate(_ request: NodeRequest, _ view: ClusterTopology) -> String? {
        guard let at = view.position(of: request.text(2)) else {
            return "ERR Unknown node \(request.shown(2))"
        }
        if at == view.own { return "ERR Can't replicate myself" }
        if view.nodes[at].master != nil {
            return "ERR I can only replicate a master, not a replica."
        }
        if !view.nodes[view.own].slots.isEmpty {
            return "ERR To set a master the node must be empty and without assigned slots."
        }
        for group in view.nodes[at].groups
        where !groups.replicas.holders(of: group, context).contains(membership.id) {
            return "ERR The cluster decides which groups a node holds"
        }
        return nil
    }

    // MARK: Arguments

    /// What is wrong with the arguments of a command that would move slots; nil if nothing is.
    private static func slotError(
        _ command: NodeCommand.ClusterCommand, _ request: NodeRequest, _ view: ClusterTopology
    ) -> String? {
        let isSet = command == .setSlot
        for position in 2..<max(2, isSet ? 3 : request.count) {
            guard let slot = request.integer(position), 0..<Int64(HashSlot.count) ~= slot else {
                return "ERR Invalid or out of range slot"
            }
        }
        if isSet {
            switch (request.word(3), request.count) {
            case ("stable", 4): return nil
            case ("migrating", 5), ("importing", 5), ("node", 5):
                if view.position(of: request.text(4)) != nil { return nil }
                return request.word(3) == "node"
                    ? "ERR Unknown node \(request.shown(4))"
                    : "ERR I don't know about node \(request.shown(4))"
            default:
                return "ERR Invalid CLUSTER SETSLOT action or number of arguments. Try CLUSTER HELP"
            }
        }
        guard command == .changeSlotRanges else { return nil }
        guard request.count % 2 == 0 else {
            return "ERR wrong number of arguments for 'cluster|\(request.word(1))' command"
        }
        for position in stride(from: 2, to: request.count, by: 2) {
            let (start, end) = (request.integer(position) ?? 0, request.integer(position + 1) ?? 0)
            if start > end {
                return "ERR start slot number \(start) is greater than end slot number \(end)"
            }
        }
        return nil
    }

    private static func wrongCount(_ name: String) -> String {
        "ERR unknown subcommand or wrong number of arguments for '\(name)'. Try CLUSTER HELP."
    }

    private static let clusterHelp = [
        "CLUSTER <subcommand>:",
        "COUNT-FAILURE-REPORTS <node-id>", "COUNTKEYSINSLOT <slot>", "FAILOVER [FORCE|TAKEOVER]",
        "FORGET <node-id>", "GETKEYSINSLOT <slot> <count>", "INFO", "KEYSLOT <key>", "LINKS",
        "MEET <ip> <port> [<bus-port>]", "MYID", "MYSHARDID", "NODES", "REPLICAS <node-id>",
        "SHARDS", "SLOTS",
        "SLOT-STATS (SLOTSRANGE <first> <last> | ORDERBY key-count [LIMIT <n>] [ASC|DESC])",
    ]
}
