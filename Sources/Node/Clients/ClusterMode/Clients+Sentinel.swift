internal import Bytes
internal import Cluster
public import Commands
internal import Configuration
public import NodeCore
internal import RESP
internal import Raft
internal import Replication

extension Clients {
    /// Publishes `+switch-master` to local subscribers if the master has changed, as a Sentinel does after a failover.
    public mutating func announceMaster(
        _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) {
        // All subscribers get the same message.
        let secure =
            context.configuration.tls.port != 0
            && sessions.openIndices.contains {
                sessions[$0].subscriptions != nil && sessions[$0].info.isSecure
            }
        guard let view = SentinelView(secure: secure, replicas, context) else { return }
        let (old, new) = (announcedMaster ?? view.master, view.master)
        announcedMaster = new
        guard old.id != new.id else { return }
        let text = Array("\(view.name) \(old.host) \(old.port) \(new.host) \(new.port)".utf8)
        let channel = Array("+switch-master".utf8)
        dispatcher.bus.deliverLocally(text.span, to: channel.span)
    }

    /// Executes a SENTINEL subcommand.
    public mutating func sentinel(
        _ index: Int, _ command: NodeCommand.SentinelCommand, _ request: NodeRequest,
        _ replicas: borrowing LocalReplicas, _ context: inout NodeContext
    ) -> NodeCommandStep? {
        if case .help = command {
            return reply(index, &context) { NodeReplies.help(Self.sentinelHelp, to: &$0) }
        }
        // A node outside the cluster knows no master, so that clients ask the next Sentinel.
        let view =
            !context.cluster.isExpelled
            ? SentinelView(secure: sessions[index].info.isSecure, replicas, context) : nil
        guard let view, request.count != 3 || request.arguments[2].elementsEqual(view.name.utf8)
        else {
            if case .masters = command { return reply(index, &context) { $0.emptyArray() } }
            if case .address = command { return reply(index, &context) { $0.nullArray() } }
            return reply(index, "ERR No such master with that name", &context)
        }
        switch command {
        case .address:
            return reply(index, &context) {
                $0.array(2)
                $0.bulk(view.master.host)
                $0.bulk("\(view.master.port)")
            }
        case .master: return reply(index, &context) { Self.write(view.masterFacts, to: &$0) }
        case .masters:
            return reply(index, &context) { Self.write(all: [view.masterFacts], to: &$0) }
        case .replicas:
            return reply(index, &context) {
                Self.write(all: view.replicas.map(view.replicaFacts), to: &$0)
            }
        case .sentinels:
            return reply(index, &context) {
                Self.write(all: view.sentinels.map(view.sentinelFacts), to: &$0)
            }
        case .quorum:
            guard view.usable >= view.majority else {
                return reply(
                    index,
                    "NOQUORUM \(view.usable) usable Sentinels. Not enough available Sentinels: a failover needs a majority",
                    &context)
            }
            return reply(index, &context) {
                $0.simple(
                    Array(
                        "OK \(view.usable) usable Sentinels. Quorum and failover authorization can be reached"
                            .utf8
                    ).span)
            }
        case .id:
            let id = context.map.flatMap { map in
                map.member(context.id.raw).map { PublicID.id(of: $0, map) }
            }
            return reply(index, &context) { $0.bulk(id ?? "") }
        case .help: invariantFailed("answered above")
        }
    }

    private static let sentinelHelp = [
        "SENTINEL <subcommand>:", "CKQUORUM <master-name>", "GET-MASTER-ADDR-BY-NAME <master-name>",
        "MASTER <master-name>", "MASTERS", "MYID", "REPLICAS <master-name>",
        "SENTINELS <master-name>", "SLAVES <master-name>",
    ]

    private static func write(_ facts: [(String, String)], to reply: inout ReplyWriter) {
        reply.map(facts.count)
        for (name, value) in facts {
            reply.bulk(name)
            reply.bulk(value)
        }
    }

    private static func write(all servers: [[(String, String)]], to reply: inout ReplyWriter) {
        reply.array(servers.count)
        for facts in servers { write(facts, to: &reply) }
    }

    /// `ROLE`: every node is a master, because it takes writes. Its replicas are the other nodes.
    public mutating func role(
        _ index: Int, _ replicas: borrowing LocalReplicas, _ context: inout NodeContext
    ) -> NodeCommandStep? {
        let others =
            SentinelView(secure: sessions[index].info.isSecure, replicas, context)?.sentinels
            .filter(\.isUp) ?? []
        let offset = replicas.ids.data.first.map { replicas[$0].state.applied } ?? 0
        return reply(index, &context) {
            $0.array(3)
            $0.bulk("master")
            $0.integer(Int64(clamping: offset))
            $0.array(others.count)
            for place in others {
                $0.array(3)
                $0.bulk(place.host)
                $0.bulk("\(place.port)")
                $0.bulk("\(offset)")
            }
        }
    }
}
