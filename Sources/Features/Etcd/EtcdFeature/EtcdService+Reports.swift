internal import Bytes
internal import CommandTasks
internal import Commands
internal import NodeCore
internal import RESP
internal import Raft
internal import Replication
internal import Settings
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

    /// `METRICS tenant`: the numbers of this node's replica, if it has one, and the durations of its syncs.
    func metrics(
        of name: [UInt8], _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) -> ServiceStep {
        var numbers: [(String, Int)] = []
        if let group = context.group(ofTenant: name), let table = tenants(of: group, replicas) {
            let tenant = table.tenant(name)
            numbers = tenant.numbers + [("compacted", Int(tenant.oldestEvent))]
        }
        let syncs = context.diagnostics.host.syncTimes
        // About the bounds of etcd's buckets, a millisecond to eight seconds.
        let powers = 20...33
        return .reply { writer in
            writer.array(4)
            writer.array(2 * numbers.count)
            for (name, number) in numbers { writer.field(name, integer: Int64(number)) }
            writer.integer(Int64(clamping: syncs.count))
            writer.integer(Int64(syncs.sum / 1000))
            writer.array(powers.count)
            for (power, count) in zip(powers, syncs.counts(below: powers)) {
                writer.array(2)
                writer.integer(1 << power)
                writer.integer(Int64(clamping: count))
            }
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
            guard let group = context.group(ofTenant: name) else { continue }
            let state = self.ports.state(of: name, on: port, now: context.now.boot)
            let watchers: Int? = if case .open(let count) = state { count } else { nil }
            var fields = [
                ("port", port), ("listening", watchers == nil ? 0 : 1),
                ("bind_failed", state == .failed ? 1 : 0), ("watchers", watchers ?? 0),
                ("group", Int(group.raw)),
            ]
            if let tenants = tenants(of: group, replicas) {
                fields.append(("leads", replicas[group].isLeader ? 1 : 0))
                fields += tenants.tenant(name).numbers
                fields.append(("memory_full", context.growthRefusal(in: group) == .memory ? 1 : 0))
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

extension Tenant {
    fileprivate var numbers: [(String, Int)] {
        [
            ("revision", Int(revision)), ("keys", keyCount), ("bytes", bytes), ("quota", quota),
            ("leases", leaseCount), ("nospace", hasNoSpace ? 1 : 0),
            ("importing", phase == .importing ? 1 : 0),
        ]
    }
}
