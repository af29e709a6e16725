internal import GatewayCore
internal import Logging
internal import NIOCore
internal import RPC
internal import Skein

/// Serves the tenants that the node names in its replies to the heartbeat.
///
/// A call passes `Router`, which finds its method and its caller's `Session`. The method translates it into the commands of
/// `docs/developing/etcd-commands.md`. All of that happens on one event loop.
///
/// The front end needs no SKEIN.ONCE: it talks only to its own node and exits with it, and the node retries commands exactly
/// once. It connects to a port of its own, because the client port enforces `maxclients` before a connection can identify itself.
final class FrontEnd {
    private struct Port: Hashable {
        let tenant, host: String
        let number: Int
    }

    private let hosts: [String]
    private let node: Node
    private let server: Server
    private let router: Router
    private let sessions = Sessions()
    private let limits = SharedLimits()
    /// The node's `busy-limit`, from the heartbeat.
    private var busyLimit = Limits.leaderlessTimeout
    private let logger: Logger
    private var heartbeats: NodeConnection?
    private var tenants: [String: Tenant] = [:]
    private var listeners: [Port: Listener] = [:]
    /// The ports that could not be bound at the last attempt.
    private var failedPorts: Set<Port> = []
    private var memberRefreshes: NodeConnection?
    private var memberRefreshAt = NIODeadline.distantPast

    init(
        _ options: EtcdCommand, _ node: Node, _ server: Server, _ logger: Logger
    ) {
        hosts = options.bind
        self.node = node
        self.server = server
        self.logger = logger
        router = Router(
            Method.all(sessions, progressInterval: .milliseconds(options.progressInterval)),
            sessions, options.tls)
    }

    /// Does the periodic work, from now on.
    func tick() {
        let now = NIODeadline.now()
        sendHeartbeat()
        refreshMembers(now: now)
        for tenant in tenants.values { tenant.tick(now: now, busyLimit: busyLimit) }
        sessions.tick(now: now)
        server.expire(now: now)
        for listener in listeners.values { listener.expire() }
        node.after(Limits.tick, tick)
    }

    private func sendHeartbeat() {
        var command = node.proxy("ETCD")
        if let open = heartbeats?.ifOpen {
            guard open.isIdle else { return }
            // A tenant has one port, on each of the hosts.
            let tried = Dictionary(grouping: failedPorts.union(listeners.keys), by: \.tenant)
            for (name, ports) in tried {
                command.add(name)
                command.add(ports[0].number)
                command.add(
                    ports.contains(where: failedPorts.contains) ? -1 : tenants[name]?.watchers ?? 0)
            }
        } else {
            // The node takes long commands only after the first heartbeat.
            heartbeats = node.connect()
        }
        heartbeats?.send(command) { [self] result in
            do { try adopt(Fields(result.get())) } catch {
                let failure = Status(error)
                if failure.code != .unavailable {
                    logger.warning(
                        "etcd-heartbeat-failed", metadata: ["error": "\(failure.message)"])
                }
            }
        }
    }

    private func refreshMembers(now: NIODeadline) {
        guard now >= memberRefreshAt, let name = tenants.keys.first else { return }
        memberRefreshAt = now + Limits.memberRefresh
        let connection = memberRefreshes?.ifOpen ?? node.connect()
        memberRefreshes = connection
        if connection.isIdle { connection.send(node.proxy("MEMBERS", name)) { _ in } }
    }

    private func adopt(_ heartbeat: Fields) throws {
        busyLimit = max(Limits.leaderlessTimeout, .milliseconds(try heartbeat.integer(4)))
        router.isProtected = try heartbeat.integer(5) != 0
        var wanted: [Port: Tenant] = [:]
        for row in try heartbeat.rows(3) {
            let name = try row.text(0)
            let tenant = tenants[name] ?? Tenant(name: name, node, limits)
            tenants[name] = tenant
            try tenant.update(
                cluster: heartbeat.unsigned(0), member: heartbeat.unsigned(1),
                group: row.integer(2), leader: row.unsigned(3))
            for host in hosts {
                wanted[Port(tenant: name, host: host, number: Int(try row.integer(1)))] = tenant
            }
        }
        for port in listeners.keys where wanted[port] == nil {
            listeners.removeValue(forKey: port)?.close()
        }
        // A listener that is still here has been bound since the last heartbeat.
        failedPorts = failedPorts.filter { wanted[$0] != nil && listeners[$0] == nil }
        for (port, tenant) in wanted where listeners[port] == nil { listen(on: port, for: tenant) }
        let names = Set(wanted.keys.map(\.tenant))
        tenants = tenants.filter { names.contains($0.key) || $0.value.hasFeeds }
    }

    /// After a failure, the next heartbeat tries again.
    private func listen(on port: Port, for tenant: Tenant) {
        let listener = Listener(server) { [router] call in
            call.attempt { try router.serve(call, tenant) }
        }
        listeners[port] = listener
        listener.bind(host: port.host, port: port.number) { [self] error in
            if listeners[port] === listener { listeners[port] = nil }
            guard failedPorts.insert(port).inserted else { return }
            logger.warning(
                "etcd-not-listening",
                metadata: [
                    "tenant": "\(port.tenant)", "port": "\(port.number)", "error": "\(error)",
                ])
        }
    }
}
