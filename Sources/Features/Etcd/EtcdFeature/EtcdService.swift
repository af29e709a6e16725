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

/// The commands that the client's node serves, and those that tell the etcd front end about the cluster: see docs/developing/etcd-commands.md.
final class EtcdService: NodeService {
    enum Command: UInt8 { case rights, list, snapshot }

    let infoSection = "etcd"
    private(set) var ports = PortStates()
    var snapshots = TenantSnapshots()
    /// Each member's ports as it has last reported them, by its id.
    private var knownPorts: [UInt16: MemberPorts] = [:]

    func execute(
        _ number: UInt8, _ request: NodeRequest, _ spec: CommandSpec, from caller: CommandCaller,
        _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) -> ServiceStep {
        switch Command(rawValue: number)! {
        case .rights: rights(of: caller.user, in: request.arguments[2])
        case .list: .task { _ in TenantListing(spec, user: caller.name) }
        case .snapshot: forwardSnapshot(request, of: caller.user, replicas, context)
        }
    }

    func expire(now: Instant) { snapshots.expire(now: now) }

    func serveFrontEnd(
        _ request: NodeRequest, _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext
    ) -> ServiceStep? {
        switch (request.word(2), request.count) {
        case ("etcd", _): heartbeat(request, replicas, context)
        case ("members", 4): list(context.map?.members ?? [], serving: request.text(3))
        case ("health", 4): HealthCheck(of: request.arguments[3], replicas, context).step
        case ("metrics", 4): metrics(of: request.arguments[3], replicas, context)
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

    /// `ETCD [tenant port watchers]...`
    private func heartbeat(
        _ request: NodeRequest, _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext
    ) -> ServiceStep {
        guard let states = PortStates(request, now: context.now.boot) else {
            return .reply { $0.error(ErrorText.syntax) }
        }
        ports = states
        let health = ClusterHealth(replicas, context)
        // Clients remember the ids, so no port opens before those are known. They also send a share of their
        // requests to every port that is open, so a removed node closes its own.
        let isMember = context.map != nil && !context.cluster.isExpelled
        let listeners = isMember ? context.configuration.etcd.listeners : []
        var writer = ReplyWriter()
        writer.array(6)
        writer.integer(max(1, Int64((context.map?.clusterID.low ?? 0) >> 1)))
        writer.integer(max(1, Int64(context.id.raw)))
        writer.bulk(context.configuration.nodeName)
        writer.array(listeners.count)
        for listener in listeners {
            let group = context.group(ofTenant: Array(listener.tenant.utf8)) ?? .system
            // A script can delay the split that creates the group, which is no reason to cancel watches.
            let parent = context.map?.group(group.raw)?.parent.map { GroupID($0) }
            var leader: NodeID?
            for each in [group, parent ?? group]
            where leader == nil && health.groups[each]?.state.isAvailable == true {
                leader = replicas.leader(of: each, context)
            }
            writer.array(4)
            writer.bulk(listener.tenant)
            writer.integer(Int64(listener.port))
            writer.integer(Int64(group.raw))
            writer.integer(Int64(leader?.raw ?? 0))
        }
        writer.integer(context.configuration.busyLimit.milliseconds)
        let isProtected =
            context.configuration.protectedMode && context.access.users.anonymous != nil
        writer.integer(isProtected ? 1 : 0)
        let bytes = writer.bytes.copyBytes()
        return .reply { $0.raw(bytes.span) }
    }

    /// `MEMBERS tenant`. Only each node knows its ports, so all are asked.
    private func list(_ members: [ClusterMap.Member], serving tenant: String) -> ServiceStep {
        .ask(members.map { NodeID($0.id) }, MemberPorts.question) { [self] replies, writer in
            knownPorts = knownPorts.filter { id, _ in members.contains { $0.id == id } }
            let serving = members.compactMap { member in
                let reply = replies.first { $0.0.raw == member.id }?.1 ?? []
                return clientURL(of: member, serving: tenant, reply: reply).map { (member, $0) }
            }
            writer.array(serving.count)
            for (member, url) in serving {
                writer.array(4)
                writer.integer(Int64(member.id))
                writer.bulk(member.name)
                writer.bulk(member.peerURL)
                writer.bulk(url)
            }
        }
    }

    /// Nil if the member replies that it does not serve the tenant.
    ///
    /// A member that is silent always has a URL, because `etcdctl endpoint health --cluster` checks only those. If its port is not
    /// known, that is the URL for peers, which never passes the check.
    private func clientURL(of member: ClusterMap.Member, serving tenant: String, reply: [UInt8])
        -> String?
    {
        guard let ports = MemberPorts(reply) else {
            return knownPorts[member.id]?.url(of: member, serving: tenant) ?? member.peerURL
        }
        knownPorts[member.id] = ports
        return ports.url(of: member, serving: tenant)
    }
}

/// What the front end has said about its ports in its last heartbeat.
struct PortStates {
    enum State: Equatable {
        case open(watchers: Int)
        /// It cannot be bound.
        case failed
        /// The front end has not tried it yet, or does not run.
        case closed
    }

    private var states: [[UInt8]: (port: Int64, state: State)] = [:]
    /// A front end that is silent until then has probably exited.
    private var validUntil = Instant(nanoseconds: .min)

    init() {}

    fileprivate init?(_ heartbeat: NodeRequest, now: Instant) {
        guard heartbeat.count % 3 == 0 else { return nil }
        for at in stride(from: 3, to: heartbeat.count, by: 3) {
            guard let port = heartbeat.integer(at + 1), let watchers = heartbeat.integer(at + 2)
            else { return nil }
            states[heartbeat.arguments[at]] = (
                port, watchers < 0 ? .failed : .open(watchers: Int(watchers))
            )
        }
        validUntil = now + .seconds(3)
    }

    func state(of tenant: [UInt8], on port: Int, now: Instant) -> State {
        guard now < validUntil, let known = states[tenant], known.port == port else {
            return .closed
        }
        return known.state
    }
}

extension NodeContext {
    /// Nil before there is a cluster.
    func group(ofTenant name: [UInt8]) -> GroupID? {
        cluster.hasMap ? cluster.group(ofTenantsAt: HashSlot.of(key: name.span)) : nil
    }
}

/// A member's etcd directives.
private struct MemberPorts {
    static let question = ["CONFIG", "GET", "etcd-port", "etcd-tenant", "etcd-tls"]

    /// Tenants and their ports, alternately.
    private let words: [Substring]
    private let usesTLS: Bool

    /// Nil if the member has not replied to `question`.
    init?(_ reply: [UInt8]) {
        var parser = ReplyParser()
        parser.append(reply)
        let fields = (try? parser.next())?.elements ?? []
        guard fields.count == 6 else { return nil }
        let texts = fields.map { String(decoding: $0.bytes ?? [], as: UTF8.self) }
        words = "default \(texts[1]) \(texts[3])".split(separator: " ")
        usesTLS = texts[5] == "yes"
    }

    /// Nil if it does not serve the tenant.
    func url(of member: ClusterMap.Member, serving tenant: String) -> String? {
        stride(from: 1, to: words.count, by: 2)
            .first { words[$0 - 1] == tenant && words[$0] != "0" }
            .map { member.url(usesTLS ? "https" : "http", port: String(words[$0])) }
    }
}

extension ClusterMap.Member {
    fileprivate var peerURL: String { url("http", port: "\(peerPort)") }

    fileprivate func url(_ scheme: String, port: String) -> String {
        "\(scheme)://\(host.utf8.contains(UInt8(ascii: ":")) ? "[\(host)]" : host):\(port)"
    }
}
