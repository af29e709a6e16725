internal import Access
internal import AccessControl
internal import Bytes
internal import Cluster
internal import CommandTasks
internal import Commands
internal import NodeCore
internal import RESP
internal import Raft
internal import Settings
internal import Slots
internal import Tenants

/// The commands that the client's node serves, and those that tell the etcd front end about the cluster: see docs/etcd-commands.md.
final class EtcdService: NodeService {
    enum Command: UInt8 { case rights, list }

    let infoSection = "etcd"
    private(set) var watcherCounts = WatcherCounts()

    func execute(
        _ number: UInt8, _ request: NodeRequest, _ spec: CommandSpec, from caller: CommandCaller
    ) -> ServiceStep {
        switch Command(rawValue: number)! {
        case .rights: rights(of: caller.user, in: request.arguments[2])
        case .list: .task { _ in TenantListing(spec, user: caller.name) }
        }
    }

    func serveFrontEnd(
        _ request: NodeRequest, _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext
    ) -> ServiceStep? {
        switch (request.word(2), request.count) {
        case ("etcd", _): heartbeat(request, replicas, context)
        case ("members", 4): list(context.map?.members ?? [], serving: request.text(3))
        default: nil
        }
    }

    private func rights(of user: User?, in tenant: [UInt8]) -> ServiceStep {
        guard let user else { return .reply { $0.error(Login.required) } }
        let lists = [
            TenantRights(of: user, in: tenant, for: Etcd.subcommand("read")).readable,
            TenantRights(of: user, in: tenant, for: Etcd.subcommand("write")).writable,
        ]
        return .reply { writer in
            writer.array(2)
            for ranges in lists.map({ $0.prefix(TenantLimits.rangesMax) }) {
                writer.array(2 * ranges.count)
                for range in ranges {
                    for bound in [range.start, range.end ?? [0]] { writer.bulk(bound.span) }
                }
            }
        }
    }

    /// `ETCD [tenant watchers]...`
    private func heartbeat(
        _ request: NodeRequest, _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext
    ) -> ServiceStep {
        guard let counts = WatcherCounts(request, now: context.now.boot) else {
            return .reply { $0.error(ErrorText.syntax) }
        }
        watcherCounts = counts
        let health = ClusterHealth(replicas, context)
        // Clients remember the ids, so no port opens before those are known. They also send a share of their
        // requests to every port that is open, so a removed node closes its own.
        let isMember = context.map != nil && !context.cluster.isExpelled
        let listeners = isMember ? context.configuration.etcd.listeners : []
        var writer = ReplyWriter()
        writer.array(4)
        writer.integer(max(1, Int64((context.map?.clusterID.low ?? 0) >> 1)))
        writer.integer(max(1, Int64(context.id.raw)))
        writer.bulk(context.configuration.nodeName)
        writer.array(listeners.count)
        for listener in listeners {
            let group = context.cluster.group(of: listener.slot)
            let isAvailable = health.groups[group]?.state.isAvailable == true
            let leader = isAvailable ? replicas.leader(of: group, context) : nil
            writer.array(4)
            writer.bulk(listener.tenant)
            writer.integer(Int64(listener.port))
            writer.integer(Int64(group.raw))
            writer.integer(Int64(leader?.raw ?? 0))
        }
        let bytes = writer.bytes.copyBytes()
        return .reply { $0.raw(bytes.span) }
    }

    /// `MEMBERS tenant`. Only each node knows its ports, so all are asked.
    private func list(_ members: [ClusterMap.Member], serving tenant: String) -> ServiceStep {
        .askAll(["CONFIG", "GET", "etcd-port", "etcd-tenant", "etcd-tls"]) { replies, writer in
            let serving = members.compactMap { member in
                let directives = replies.first { $0.0.raw == member.id }?.1 ?? []
                return member.clientURL(of: tenant, directives: directives).map { (member, $0) }
            }
            writer.array(serving.count)
            for (member, url) in serving {
                writer.array(4)
                writer.integer(Int64(member.id))
                writer.bulk(member.name)
                writer.bulk(member.url("http", port: "\(member.peerPort)"))
                writer.bulk(url)
            }
        }
    }
}

/// The number of each tenant's watchers, as of the front end's last heartbeat.
struct WatcherCounts {
    private var counts: [[UInt8]: Int64] = [:]
    /// A front end that is silent until then has probably ended.
    private var validUntil = Instant(nanoseconds: .min)

    init() {}

    fileprivate init?(_ heartbeat: NodeRequest, now: Instant) {
        guard heartbeat.count % 2 == 1 else { return nil }
        for at in stride(from: 3, to: heartbeat.count, by: 2) {
            guard let count = heartbeat.integer(at + 1), count >= 0 else { return nil }
            counts[heartbeat.arguments[at]] = count
        }
        validUntil = now + .seconds(3)
    }

    /// Nil unless the front end listens for this tenant.
    func count(of tenant: [UInt8], now: Instant) -> Int64? {
        now < validUntil ? counts[tenant] : nil
    }
}

extension EtcdDirectives.Listener {
    fileprivate var slot: HashSlot {
        let name = Array(tenant.utf8)
        return HashSlot.of(key: name.span)
    }
}

extension ClusterMap.Member {
    /// Nil if the node does not serve the tenant, and empty if it has not replied.
    ///
    /// - Parameter directives: its reply to the question of `MEMBERS`.
    fileprivate func clientURL(of tenant: String, directives: [UInt8]) -> String? {
        var parser = ReplyParser()
        parser.append(directives)
        let fields = (try? parser.next())?.elements ?? []
        guard fields.count == 6 else { return "" }
        let texts = fields.map { String(decoding: $0.bytes ?? [], as: UTF8.self) }
        let pairs = "default \(texts[1]) \(texts[3])".split(separator: " ")
        return stride(from: 1, to: pairs.count, by: 2)
            .first { pairs[$0 - 1] == tenant && pairs[$0] != "0" }
            .map { url(texts[5] == "yes" ? "https" : "http", port: String(pairs[$0])) }
    }

    fileprivate func url(_ scheme: String, port: String) -> String {
        "\(scheme)://\(host.utf8.contains(UInt8(ascii: ":")) ? "[\(host)]" : host):\(port)"
    }
}
