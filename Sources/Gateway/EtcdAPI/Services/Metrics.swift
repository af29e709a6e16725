internal import GatewayCore
internal import RPC
internal import Skein

/// `/metrics` of a tenant on this node, in Prometheus's text format. The names are etcd's, so that its dashboards and alerts work.
final class Metrics {
    private final class CallCounts {
        let kind: Method.Kind
        var started = 0, succeeded = 0
        var failed: [Status.Code: Int] = [:]

        init(_ kind: Method.Kind) { self.kind = kind }
    }

    var leaderChanges = 0
    private var passedChecks = 0, failedChecks = 0
    /// By the method's name. Only known methods are counted, so this stays small.
    private var calls: [String: CallCounts] = [:]
    private let command = SharedCommand("METRICS")

    func countHealthCheck(hasPassed: Bool) {
        if hasPassed { passedChecks += 1 } else { failedChecks += 1 }
    }

    func count(_ call: Call, of method: Method) {
        let counts = calls[method.name] ?? CallCounts(method.kind)
        if counts.started == 0 { calls[method.name] = counts }
        counts.started += 1
        call.onEnd {
            if let code = $0?.code {
                counts.failed[code, default: 0] += 1
            } else {
                counts.succeeded += 1
            }
        }
    }

    func serve(_ call: Call, _ tenant: Tenant) throws {
        try command.send(about: tenant, for: call) { [self] result in
            var page = Exposition()
            describeMember(tenant, on: &page)
            try Self.describeReplica(Fields(result.get()), on: &page)
            describeCalls(on: &page)
            call.reply(type: "text/plain; version=0.0.4; charset=utf-8", body: page.text)
        }
    }

    private func describeMember(_ tenant: Tenant, on page: inout Exposition) {
        page.gauge(
            "etcd_server_version", "The version of etcd's API that is served.", 1,
            ["server_version": Maintenance.version])
        page.gauge(
            "etcd_server_id", "This member's id, in hexadecimal.", 1,
            ["server_id": String(tenant.member, radix: 16)])
        page.gauge(
            "etcd_server_has_leader", "1 if the tenant has a leader.", tenant.leader == 0 ? 0 : 1)
        page.gauge(
            "etcd_server_is_leader", "1 if this member leads the tenant.",
            tenant.leader == tenant.member ? 1 : 0)
        page.counter(
            "etcd_server_leader_changes_seen_total", "Leaders that this member has seen.",
            Double(leaderChanges))
        page.counter(
            "etcd_server_health_success", "Requests for /health that passed.", Double(passedChecks))
        page.counter(
            "etcd_server_health_failures", "Requests for /health that failed.", Double(failedChecks)
        )
        page.gauge(
            "etcd_debugging_mvcc_watcher_total", "Watchers of this member's clients.",
            Double(tenant.watchers))
    }

    private static func describeReplica(_ reply: Fields, on page: inout Exposition) throws {
        let numbers = try reply.array(0)
        let gauges = [
            ("etcd_mvcc_db_total_size_in_bytes", "bytes", "The tenant's size with its history."),
            (
                "etcd_mvcc_db_total_size_in_use_in_bytes", "bytes",
                "The same: there is no fragmentation."
            ),
            ("etcd_server_quota_backend_bytes", "quota", "The tenant's quota."),
            ("etcd_debugging_mvcc_keys_total", "keys", "The number of keys."),
            ("etcd_debugging_mvcc_current_revision", "revision", "The current revision."),
            (
                "etcd_debugging_mvcc_compact_revision", "compacted",
                "The revision of the last compaction."
            ),
        ]
        // A node without a replica does not know them.
        for (name, field, help) in gauges where !numbers.all.isEmpty {
            page.gauge(name, help, Double(try numbers.integer(named: field)))
        }
        let syncs = try Exposition.Distribution(
            count: Double(reply.integer(1)), sum: Double(reply.integer(2)) / 1e6,
            parts: reply.rows(3).map {
                (try Double($0.integer(0)) / 1e9, try Double($0.integer(1)))
            })
        page.histogram("etcd_disk_wal_fsync_duration_seconds", "Syncs of the node's WAL.", syncs)
    }

    private func describeCalls(on page: inout Exposition) {
        for (name, counts) in calls.sorted(by: { $0.key < $1.key }) {
            let parts = name.split(separator: "/").map(String.init)
            let (service, method, type) = (parts[0], parts[1], counts.kind.rawValue)
            page.counter(
                "grpc_server_started_total", "Calls that have begun, over gRPC or JSON.",
                Double(counts.started),
                ["grpc_method": method, "grpc_service": service, "grpc_type": type])
            let outcomes =
                counts.failed.map { ($0.key.name, $0.value) } + [("OK", counts.succeeded)]
            for (code, count) in outcomes.sorted(by: <) where count > 0 {
                page.counter(
                    "grpc_server_handled_total", "Calls that have ended, by status.", Double(count),
                    [
                        "grpc_code": code, "grpc_method": method, "grpc_service": service,
                        "grpc_type": type,
                    ])
            }
        }
    }
}

extension Status.Code {
    /// As gRPC for Go spells it.
    fileprivate var name: String {
        let own = "\(self)"
        return own.prefix(1).uppercased() + own.dropFirst()
    }
}
