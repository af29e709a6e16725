internal import Bytes
internal import Cluster
public import NodeCore
internal import Raft
internal import Settings

/// The cluster as Redis's Sentinels would describe it: one master, and the other nodes as its replicas.
///
/// Any node would do as master, since all of them serve reads and writes. The leader of the group of slot 0 is chosen
/// because it replies fastest and all nodes agree on it. While it is unreachable, each node that reaches a majority names
/// itself. The others name no master, so that clients ask the next Sentinel.
public struct SentinelView {
    struct Place: Equatable {
        var id: String
        var host: String
        var port: Int
        var isUp: Bool
        /// See `NodeContext.listingDistance`.
        var distance: Interval
    }

    let name: String
    /// The position in `places`.
    private let masterAt: Int
    private let ownAt: Int
    /// False if this node knows no node that can serve; `master` is then this node, and flagged as down.
    public let hasMaster: Bool
    private let places: [Place]

    /// Nil while the node belongs to no cluster.
    ///
    /// - Parameter secure: whether to name TLS ports.
    public init?(
        secure: Bool, _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) {
        guard let map = context.map,
            let own = map.members.firstIndex(where: { $0.id == context.id.raw })
        else { return nil }
        name = context.configuration.sentinelMasterName
        places = map.members.map {
            Place(
                id: PublicID.id(of: $0, map), host: $0.host,
                port: context.clientPort(of: $0, secure: secure),
                isUp: context.reaches(NodeID($0.id)),
                distance: context.listingDistance(to: NodeID($0.id)))
        }
        ownAt = own
        let leader = map.keyGroups.first.flatMap { group in
            replicas.leader(of: GroupID(group.id), context)
                ?? group.parent.flatMap { replicas.leader(of: GroupID($0), context) }
        }
        let leaderAt = map.members.firstIndex { $0.id == leader?.raw }.flatMap { [places] in
            places[$0].isUp ? $0 : nil
        }
        hasMaster = leaderAt == nil ? context.reachesMajority : context.reachesQuorum(replicas)
        masterAt = hasMaster ? leaderAt ?? own : own
    }

    var master: Place {
        var place = places[masterAt]
        place.isUp = hasMaster
        return place
    }
    var own: Place { places[ownAt] }
    var replicas: [Place] { others(than: masterAt) }
    var sentinels: [Place] { others(than: ownAt) }
    var usable: Int { places.count { $0.isUp } }
    var majority: Int { places.count / 2 + 1 }

    /// Nearest first.
    private func others(than position: Int) -> [Place] {
        places.indices.filter { $0 != position }
            .sorted { (places[$0].distance, $0) < (places[$1].distance, $1) }.map { places[$0] }
    }

    /// The fields that Sentinel reports for every kind of server.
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
            ("slave-priority", place.distance == .seconds(0) ? "100" : "200"),
            ("slave-repl-offset", "0"), ("replica-announced", "1"),
        ]
    }

    func sentinelFacts(_ place: Place) -> [(String, String)] {
        Self.facts(place.id, place, "sentinel") + [
            ("last-hello-message", "0"), ("voted-leader", "?"), ("voted-leader-epoch", "0"),
        ]
    }
}
