import JSONCoding

/// The ports in one node's configuration.
private struct NodePorts {
    /// From `etcd-port` and `etcd-tenant`.
    let tenants: [(name: String, port: Int)]
    /// By directive.
    let others: [String: Int]

    static let query = ["CONFIG", "GET", "etcd-tenant", "port", "*-port"]

    init(_ reply: NodeReply) {
        let values = ReplyFields(reply)
        let words = "default \(values.integer("etcd-port")) \(values["etcd-tenant"])".split(
            separator: " ")
        tenants = stride(from: 1, to: words.count, by: 2).map {
            (String(words[$0 - 1]), Int(words[$0]) ?? 0)
        }.filter { $0.1 > 0 }
        others = values.fields.compactMapValues { Int($0) }.filter {
            $0.value > 0 && $0.key != "etcd-port"
        }
    }

    /// What has this port, other than `tenant`.
    func owner(of port: Int, besides tenant: String) -> String? {
        tenants.first { $0.port == port && $0.name != tenant }.map { "tenant \($0.name)" }
            ?? others.first { $0.value == port }?.key
    }

    /// The command that gives a tenant this port, or none for 0. Nil if there is no port to close.
    func command(giving tenant: String, _ port: Int) -> [String]? {
        var list = tenants.filter { $0.name != tenant }
        guard port > 0 || list.count < tenants.count else { return nil }
        if port > 0 { list.append((tenant, port)) }
        let named = list.filter { $0.name != "default" }.map { "\($0.name) \($0.port)" }
        let defaultPort = list.first { $0.name == "default" }?.port ?? 0
        return [
            "CONFIG", "SET", "etcd-tenant", named.joined(separator: " "), "etcd-port",
            "\(defaultPort)",
        ]
    }
}

extension ClusterAdmin {
    struct PortChange {
        let node: NodeStatus.Member
        /// 0 to close it.
        let port: Int
        /// The CONFIG SET, or why the node's ports are unknown.
        let command: Result<[String], AdminError>
    }

    /// Chooses each node's port, or none if `first` is 0. Changes nothing, and throws if a port is taken.
    func planPorts(of tenant: String, from first: Int) async throws -> [PortChange] {
        let members = try await memberStatus().members.sorted { $0.number < $1.number }
        let nodes = Array(
            zip(
                members, try await link.ask(members, NodePorts.query).map { $0.map(NodePorts.init) }
            ))
        return try nodes.compactMap { node, ports in
            // Nodes that are down count too, so that a later attempt chooses the same ports.
            let neighbours = nodes.filter { $0.0.host == node.host }
            let offset = neighbours.count { $0.0.number < node.number }
            guard (0...65535 - offset).contains(first) else {
                throw AdminError(
                    .invalid,
                    "nothing was changed: the port of \(node.name) would not be from 1 to 65535")
            }
            let port = first == 0 ? 0 : first + offset
            for (other, theirs) in neighbours {
                guard let owner = try? theirs.get().owner(of: port, besides: tenant) else {
                    continue
                }
                throw AdminError(
                    .invalid,
                    "nothing was changed: \(node.name) would get port \(port), which \(other.name) uses (\(owner))"
                )
            }
            switch ports {
            case .failure(let error):
                return PortChange(node: node, port: port, command: .failure(error))
            case .success(let known):
                return known.command(giving: tenant, port).map {
                    PortChange(node: node, port: port, command: .success($0))
                }
            }
        }
    }

    /// Sets and persists the ports on as many nodes as possible, and returns each one's outcome.
    func apply(_ plan: [PortChange], to tenant: String) async throws -> [JSON] {
        var outcomes: [(change: PortChange, isChanged: Bool, problem: String?)] = []
        for change in plan {
            var isChanged = false
            var problem: String?
            do {
                let command = try change.command.get()
                _ = try await link.ask([change.node], command)[0].get()
                isChanged = true
                _ = try await link.ask([change.node], ["CONFIG", "REWRITE"])[0].get()
            } catch let error as AdminError { problem = error.description }
            outcomes.append((change, isChanged, problem))
        }
        var results: [JSON] = []
        for (change, isChanged, problem) in outcomes {
            let isOpened = isChanged && change.port > 0
            let failure = isOpened ? try await awaitListening(change, for: tenant) : nil
            results.append([
                "node": .string(change.node.name),
                "endpoint": JSON(isOpened ? change.node.address(port: change.port) : nil),
                "changed": .bool(isChanged), "persisted": .bool(problem == nil),
                "error": JSON(problem ?? failure),
            ])
        }
        return results
    }

    /// Returns why the node does not listen on its new port; nil once it does. Its front end opens the port after a heartbeat or
    /// two, and may have to start first.
    private func awaitListening(_ change: PortChange, for tenant: String) async throws -> String? {
        var failures = 0
        for _ in 0..<300 {
            let reply = try? await link.ask([change.node], ["INFO", "etcd"])[0].get()
            let line = reply?.string.split(whereSeparator: \.isNewline).first {
                $0.hasPrefix("etcd_tenant_\(tenant):")
            }
            let fields = line?.split(separator: ",") ?? []
            if fields.contains("listening=1") { return nil }
            // For a second, because the port's previous listener may still be closing.
            failures = fields.contains("bind_failed=1") ? failures + 1 : 0
            if failures > 10 { return "port \(change.port) is in use, or cannot be bound" }
            try await Task.sleep(for: .milliseconds(100))
        }
        return "skein-gateway has not opened port \(change.port) within 30 seconds"
    }
}
