internal import Bytes
internal import Cluster
internal import Commands
internal import Configuration
internal import Groups
internal import NodeCore
internal import Raft
internal import Replication
internal import Store
internal import Tenants

extension InfoReport {
    static func etcd(_ engine: borrowing Engine) -> [String] {
        tenantMetrics(engine).map { name, fields in
            "etcd_tenant_\(name):" + fields.map { "\($0)=\($1)" }.joined(separator: ",")
        }
    }

    /// The etcd tenants that this node serves or has a replica of, by name.
    static func tenantMetrics(_ engine: borrowing Engine) -> [(
        name: String, fields: [(name: String, value: Int)]
    )] {
        guard engine.context.map != nil else { return [] }
        var ports: [[UInt8]: Int] = [:]
        for group in engine.groups.replicas.ids.data {
            for name in tenants(of: group, engine)?.names ?? [] { ports[name] = 0 }
        }
        for listener in engine.context.configuration.etcd.listeners {
            ports[Array(listener.tenant.utf8)] = listener.port
        }
        var all: [(name: String, fields: [(name: String, value: Int)])] = []
        for (name, port) in ports {
            let group = engine.context.cluster.group(of: HashSlot.of(key: name.span))
            let watchers = engine.etcdWatchers.count(of: name, now: engine.context.now.boot)
            var fields = [
                ("port", port), ("listening", watchers == nil ? 0 : 1),
                ("watchers", Int(watchers ?? 0)), ("group", Int(group.raw)),
            ]
            if let tenants = tenants(of: group, engine) {
                let tenant = tenants[name] ?? Tenant(name: name)
                fields += [
                    ("leads", engine.groups.replicas[group].isLeader ? 1 : 0),
                    ("revision", Int(tenant.revision)), ("keys", tenant.keyCount),
                    ("bytes", tenant.bytes),
                    ("quota", tenant.quota), ("leases", tenant.leaseCount),
                    ("nospace", tenant.hasNoSpace ? 1 : 0),
                    ("importing", tenant.phase == .importing ? 1 : 0),
                ]
            }
            all.append((name.span.text, fields))
        }
        return all.sorted { $0.name < $1.name }
    }

    /// Nil unless this node has the group's state.
    private static func tenants(of group: GroupID, _ engine: borrowing Engine) -> TenantTable? {
        guard engine.groups.replicas.contains(group), engine.groups.replicas[group].hasState,
            !engine.groups.replicas[group].isWitness
        else { return nil }
        return engine.groups.replicas[group].state.context.keyspace[TenantTable.self]
    }
}
