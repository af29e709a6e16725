internal import Bytes
internal import Commands
internal import NodeCore
internal import Raft
internal import Replication
internal import Settings
internal import Slots
internal import Store
internal import Tenants

extension EtcdService {
    func status(_ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext)
        -> [ReportLine]
    {
        tenantMetrics(replicas, context).map {
            ReportLine(texts: [("kind", "tenant"), ("name", $0)], numbers: $1)
        }
    }

    func info(_ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext) -> [String] {
        tenantMetrics(replicas, context).map { name, fields in
            "etcd_tenant_\(name):" + fields.map { "\($0)=\($1)" }.joined(separator: ",")
        }
    }

    /// The etcd tenants that this node serves or has a replica of, by name.
    private func tenantMetrics(
        _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) -> [(
        name: String, fields: [(name: String, value: Int)]
    )] {
        guard context.map != nil else { return [] }
        var ports: [[UInt8]: Int] = [:]
        for group in replicas.ids.data {
            for name in tenants(of: group, replicas)?.names ?? [] { ports[name] = 0 }
        }
        for listener in context.configuration.etcd.listeners {
            ports[Array(listener.tenant.utf8)] = listener.port
        }
        var all: [(name: String, fields: [(name: String, value: Int)])] = []
        for (name, port) in ports {
            let group = context.cluster.group(of: HashSlot.of(key: name.span))
            let watchers = watcherCounts.count(of: name, now: context.now.boot)
            var fields = [
                ("port", port), ("listening", watchers == nil ? 0 : 1),
                ("watchers", Int(watchers ?? 0)), ("group", Int(group.raw)),
            ]
            if let tenants = tenants(of: group, replicas) {
                let tenant = tenants[name] ?? Tenant(name: name)
                fields += [
                    ("leads", replicas[group].isLeader ? 1 : 0),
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
    private func tenants(of group: GroupID, _ replicas: borrowing LocalReplicas) -> TenantTable? {
        guard replicas.contains(group), replicas[group].hasState,
            !replicas[group].isWitness
        else { return nil }
        return replicas[group].state.context.keyspace[TenantTable.self]
    }
}
