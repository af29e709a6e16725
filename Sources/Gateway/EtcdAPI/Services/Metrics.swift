internal import RPC
internal import Skein

/// `/metrics` of a tenant on this node, in Prometheus's text format. The names are etcd's, so that its dashboards and alerts work.
final class Metrics {
    private struct Outcome: Hashable {
        let method: String
        /// Nil for OK.
        let code: Status.Code?
    }

    var leaderChanges = 0
    private var passedChecks = 0, failedChecks = 0
    /// By the method's name. Only known methods are counted, so these stay small.
    private var started: [String: (kind: Method.Kind, count: Int)] = [:]
    private var handled: [Outcome: Int] = [:]
    private let command = SharedCommand("METRICS")

    func countHealthCheck(hasPassed: Bool) {
        if hasPassed { passedChecks += 1 } else { failedChecks += 1 }
    }

    func count(_ call: Call, of method: Method) {
        let name = method.name
        started[name, default: (method.kind, 0)].count += 1
        call.onEnd { [self] in handled[Outcome(method: name, code: $0?.code), default: 0] += 1 }
    }

    func serve(_ call: Call, _ tenant: Tenant) throws {
        try command.send(about: tenant, for: call) { [self] result in
            var page = Page()
            describeMember(tenant, on: &page)
            try Self.describeReplica(Fields(result.get()), on: &page)
            describeCalls(on: &page)
            call.reply(type: "text/plain; version=0.0.4; charset=utf-8", body: page.text)
        }
    }

    private func describeMember(_ tenant: Tenant, on page: inout Page) {
        page.begin("etcd_server_version", "gauge", "The version of etcd's API that is served.")
        page.add("{server_version=\"\(Maintenance.version)\"}", 1)
        page.begin("etcd_server_id", "gauge", "This member's id, in hexadecimal.")
        page.add("{server_id=\"\(String(tenant.member, radix: 16))\"}", 1)
        page.gauge(
            "etcd_server_has_leader", "1 if the tenant has a leader.", tenant.leader == 0 ? 0 : 1)
        page.gauge(
            "etcd_server_is_leader", "1 if this member leads the tenant.",
            tenant.leader == tenant.member ? 1 : 0)
        page.counter(
            "etcd_server_leader_changes_seen_total", "Leaders that this member has seen.",
            leaderChanges)
        page.counter(
            "etcd_server_health_success", "Requests for /health that passed.", passedChecks)
        page.counter(
            "etcd_server_health_failures", "Requests for /health that failed.", failedChecks)
        page.gauge(
            "etcd_debugging_mvcc_watcher_total", "Watchers of this member's clients.",
            tenant.watchers)
    }

    private static func describeReplica(_ reply: Fields, on page: inout Page) throws {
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
            page.gauge(name, help, Int(try numbers.integer(named: field)))
        }
        page.begin("etcd_disk_wal_fsync_duration_seconds", "histogram", "Syncs of the node's WAL.")
        for bucket in try reply.rows(3) {
            page.add(
                "_bucket{le=\"\(Double(try bucket.integer(0)) / 1e9)\"}", try bucket.integer(1))
        }
        page.add("_bucket{le=\"+Inf\"}", try reply.integer(1))
        page.add("_sum", Double(try reply.integer(2)) / 1e6)
        page.add("_count", try reply.integer(1))
    }

    private func describeCalls(on page: inout Page) {
        func labels(_ method: String) -> String {
            let parts = method.split(separator: "/")
            let kind = started[method]?.kind ?? .unary
            return
                "grpc_method=\"\(parts[1])\",grpc_service=\"\(parts[0])\",grpc_type=\"\(kind.rawValue)\""
        }
        page.begin(
            "grpc_server_started_total", "counter", "Calls that have begun, over gRPC or JSON.")
        for (method, entry) in started.sorted(by: { $0.key < $1.key }) {
            page.add("{\(labels(method))}", entry.count)
        }
        page.begin("grpc_server_handled_total", "counter", "Calls that have ended, by status.")
        let rows = handled.map { outcome, count in
            ("{grpc_code=\"\(outcome.code?.name ?? "OK")\",\(labels(outcome.method))}", count)
        }
        for (labels, count) in rows.sorted(by: <) { page.add(labels, count) }
    }
}

private struct Page {
    private(set) var text = ""
    private var family = ""

    mutating func begin(_ name: String, _ type: String, _ help: String) {
        family = name
        text += "# HELP \(name) \(help)\n# TYPE \(name) \(type)\n"
    }

    /// - Parameter suffix: what follows the family's name, including the labels.
    mutating func add(_ suffix: String, _ value: some Numeric) {
        text += "\(family)\(suffix) \(value)\n"
    }

    mutating func gauge(_ name: String, _ help: String, _ value: Int) {
        begin(name, "gauge", help)
        add("", value)
    }

    mutating func counter(_ name: String, _ help: String, _ value: Int) {
        begin(name, "counter", help)
        add("", value)
    }
}

extension Status.Code {
    /// As gRPC for Go spells it.
    fileprivate var name: String {
        let own = "\(self)"
        return own.prefix(1).uppercased() + own.dropFirst()
    }
}
