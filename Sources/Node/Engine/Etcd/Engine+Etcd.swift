internal import AccessControl
internal import Bytes
internal import Clients
internal import Cluster
internal import Configuration
internal import Groups
internal import Membership
internal import NodeCore
internal import RESP
internal import Raft

/// The subcommands of SKEIN.PROXY that tell the etcd front end about the cluster: see docs/etcd-commands.md.
extension Engine {
    /// `ETCD [tenant watchers]...`
    mutating func etcdHeartbeat(_ index: Int, _ request: NodeRequest) -> NodeCommandStep? {
        guard let counts = WatcherCounts(request, now: context.now.boot) else {
            return reply(index, "ERR syntax error")
        }
        etcdWatchers = counts
        let health = ClusterHealth(groups.replicas, context)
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
            let leader = isAvailable ? groups.replicas.leader(of: group, context) : nil
            writer.array(4)
            writer.bulk(listener.tenant)
            writer.integer(Int64(listener.port))
            writer.integer(Int64(group.raw))
            writer.integer(Int64(leader?.raw ?? 0))
        }
        return reply(index) { $0.raw(writer.bytes.readable) }
    }

    /// `MEMBERS tenant`. Only each node knows its ports, so all are asked.
    mutating func etcdMembers(_ index: Int, of tenant: String) -> NodeCommandStep? {
        _ = clients.takeRefusal(index)
        let session = clients.sessions[index].id
        let members = membership.map?.members ?? []
        let question = ["CONFIG", "GET", "etcd-port", "etcd-tenant", "etcd-tls"]
        let request = NodeRequest(words: ["SKEIN.ASK", "ALL"] + question)
        if !inquiries.hasBegun(request, of: session) {
            let own = replyAboutSelf(NodeRequest(words: question), user: [], .two)
            inquiries.begin(
                request, of: session, user: [], version: .two, to: members.map { NodeID($0.id) },
                own: own, &peers, context)
        }
        guard let replies = inquiries.finish(of: session, now: context.now.boot) else {
            return clients.retryLater(index, context)
        }
        let serving = members.compactMap { member in
            let directives = replies.first { $0.0.raw == member.id }?.1 ?? []
            return member.clientURL(of: tenant, directives: directives).map { (member, $0) }
        }
        return reply(index) { writer in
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

    /// `TOKEN` in a cluster that has no key for tokens yet.
    mutating func issueFirstToken(_ index: Int, _ request: NodeRequest) -> NodeCommandStep? {
        // Another node's key may have come first.
        let current = context.access.tokenKey
        guard let key = current.isEmpty ? LoginToken.makeKey(context.access.secrets) : current
        else { return reply(index, "ERR This node has no source of randomness") }
        switch changeSettings(index, request, { _ in .success(([Membership.tokenKey: key], 0)) }) {
        case nil: return nil
        case .failure(let refusal): return reply(index, refusal.error)
        case .success: return clients.issueToken(index, &context)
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
    /// - Parameter directives: its reply to the question of `etcdMembers`.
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
