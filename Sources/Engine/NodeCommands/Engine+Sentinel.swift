internal import Bytes
internal import Cluster
internal import Commands
internal import Configuration
internal import RESP
internal import Raft
internal import Replication

/// The cluster as Redis's Sentinels would describe it: one master, and the other nodes as its replicas.
///
/// Any node would do as master, since all of them serve reads and writes. The leader of the first group with
/// keys answers soonest, and all nodes name the same one. While it cannot be reached, each names itself.
struct SentinelView {
    struct Place: Equatable {
        var id: String
        var host: String
        var port: Int
        var isUp: Bool
    }

    let name: String
    /// The position in `places`.
    private let masterAt: Int
    private let ownAt: Int
    private let places: [Place]

    /// Nil while the node belongs to no cluster.
    init?(_ node: borrowing NodeState) {
        guard let map = node.map,
            let own = map.members.firstIndex(where: { $0.id == node.id.raw })
        else { return nil }
        name = node.configuration.sentinelMasterName
        places = map.members.map {
            Place(
                id: ClusterReport.id(of: $0, map), host: $0.host,
                port: ClusterReport.clientPort($0, node), isUp: ClusterReport.isLinked($0, node))
        }
        ownAt = own
        let leader = node.hasDataGroups ? node.leader(of: node.anyDataGroup) : nil
        let leaderAt = map.members.firstIndex { $0.id == leader?.raw }
        masterAt = leaderAt.flatMap { [places] in places[$0].isUp ? $0 : nil } ?? own
    }

    var master: Place { places[masterAt] }
    var replicas: [Place] { others(than: masterAt) }
    var sentinels: [Place] { others(than: ownAt) }
    var usable: Int { places.count { $0.isUp } }
    var majority: Int { places.count / 2 + 1 }

    private func others(than position: Int) -> [Place] {
        places.indices.filter { $0 != position }.map { places[$0] }
    }

    /// What Sentinels say first of each server.
    private static func facts(_ name: String, _ place: Place, _ kind: String)
        -> [(String, String)]
    {
        let silence = place.isUp ? "0" : "\(downAfter)"
        return [
            ("name", name), ("ip", place.host), ("port", "\(place.port)"), ("runid", place.id),
            ("flags", place.isUp ? kind : "s_down,\(kind),disconnected"),
            ("link-pending-commands", "0"), ("link-refcount", "1"), ("last-ping-sent", "0"),
            ("last-ok-ping-reply", silence), ("last-ping-reply", silence),
            ("down-after-milliseconds", "\(downAfter)"),
        ]
    }
    private static let downAfter = 1000

    var masterFacts: [(String, String)] {
        Self.facts(name, master, "master") + [
            ("info-refresh", "0"), ("role-reported", "master"), ("role-reported-time", "0"),
            ("config-epoch", "0"), ("num-slaves", "\(replicas.count)"),
            ("num-other-sentinels", "\(sentinels.count)"), ("quorum", "\(majority)"),
            ("failover-timeout", "10000"), ("parallel-syncs", "1"),
        ]
    }

    func replicaFacts(_ place: Place) -> [(String, String)] {
        Self.facts("\(place.host):\(place.port)", place, "slave") + [
            ("info-refresh", "0"), ("role-reported", "slave"), ("role-reported-time", "0"),
            ("master-link-down-time", "0"), ("master-link-status", place.isUp ? "ok" : "err"),
            ("master-host", master.host), ("master-port", "\(master.port)"),
            ("slave-priority", "100"), ("slave-repl-offset", "0"), ("replica-announced", "1"),
        ]
    }

    func sentinelFacts(_ place: Place) -> [(String, String)] {
        Self.facts(place.id, place, "sentinel") + [
            ("last-hello-message", "0"), ("voted-leader", "?"), ("voted-leader-epoch", "0"),
        ]
    }
}

extension NodeState {
    /// Tells the clients that listen to `+switch-master`, as a Sentinel does after a failover.
    mutating func announceMaster() {
        guard let view = SentinelView(self) else { return }
        let (old, new) = (announcedMaster ?? view.master, view.master)
        announcedMaster = new
        guard old.id != new.id else { return }
        let text = Array("\(view.name) \(old.host) \(old.port) \(new.host) \(new.port)".utf8)
        let channel = Array("+switch-master".utf8)
        _ = pubsub.deliver(text.span, to: channel.span, .channel, by: &pushes)
    }
}

extension Engine {
    mutating func sentinel(
        _ index: Int, _ command: NodeCommand.SentinelCommand, _ request: NodeRequest
    ) -> NodeCommandStep? {
        if case .help = command {
            return reply(index) { NodeReplies.help(Self.sentinelHelp, to: &$0) }
        }
        // A node outside the cluster knows no master, so that clients ask the next Sentinel.
        let view = node.standing.expulsion == nil ? SentinelView(node) : nil
        guard let view, request.count != 3 || request.text(2) == view.name else {
            if case .masters = command { return reply(index) { $0.emptyArray() } }
            if case .address = command { return reply(index) { $0.nullArray() } }
            return reply(index, "ERR No such master with that name")
        }
        switch command {
        case .address:
            return reply(index) {
                $0.array(2)
                $0.bulk(view.master.host)
                $0.bulk("\(view.master.port)")
            }
        case .master: return reply(index) { Self.write(view.masterFacts, to: &$0) }
        case .masters: return reply(index) { Self.write(all: [view.masterFacts], to: &$0) }
        case .replicas:
            return reply(index) { Self.write(all: view.replicas.map(view.replicaFacts), to: &$0) }
        case .sentinels:
            return reply(index) { Self.write(all: view.sentinels.map(view.sentinelFacts), to: &$0) }
        case .quorum:
            guard view.usable >= view.majority else {
                return reply(
                    index,
                    "NOQUORUM \(view.usable) usable Sentinels. Not enough available Sentinels to reach the specified quorum for this master. Not enough available Sentinels to reach the majority and authorize a failover"
                )
            }
            return reply(index) {
                $0.simple(
                    Array(
                        "OK \(view.usable) usable Sentinels. Quorum and failover authorization can be reached"
                            .utf8
                    ).span)
            }
        case .id:
            let id = node.map.flatMap { map in
                map.member(node.id.raw).map { ClusterReport.id(of: $0, map) }
            }
            return reply(index) { $0.bulk(id ?? "") }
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
    mutating func role(_ index: Int) -> NodeCommandStep? {
        let others = SentinelView(node)?.sentinels.filter(\.isUp) ?? []
        let offset = node.replicas.ids.data.first.map { node.replicas[$0].state.applied } ?? 0
        return reply(index) {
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
