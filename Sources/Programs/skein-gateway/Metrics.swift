import Foundation
internal import GatewayCore
import HTTPTypes
import Hummingbird
import NIOCore
import Skein

/// `GET /metrics`: the node's metrics for Prometheus. Names, units and types are those of redis_exporter and etcd, for
/// whatever both have; docs/operating/monitoring.md explains the others.
struct Metrics {
    private let node: NodeMetrics
    private var output = Exposition()

    /// Scrapes the node. If it does not reply, the result says so with `redis_up 0`; the request itself succeeds.
    ///
    /// - Throws: `SkeinError.refused` if the caller may not run INFO.
    static func response(from client: SkeinClient) async throws -> Response {
        let begun = ContinuousClock.now
        var (info, problem) = ("", "")
        do {
            info = try await client.command("INFO", "everything").string ?? ""
        } catch SkeinError.refused(let error)
            where ["NOAUTH", "WRONGPASS", "NOPERM"].contains(error.code)
        {
            throw SkeinError.refused(error)
        } catch {
            problem = "\(error)"
        }
        var metrics = Metrics(node: NodeMetrics(info))
        if problem.isEmpty { metrics.addAll() }
        metrics.addScrape(problem, took: ContinuousClock.now - begun)
        let headers: HTTPFields = [.contentType: "text/plain; version=0.0.4; charset=utf-8"]
        return Response(
            status: .ok, headers: headers,
            body: .init(byteBuffer: ByteBuffer(string: metrics.output.text)))
    }

    private mutating func addScrape(_ problem: String, took time: Duration) {
        output.gauge(
            "redis_up", "Whether the node replied to this scrape", problem.isEmpty ? 1 : 0)
        output.gauge(
            "redis_exporter_last_scrape_error", "Whether this scrape failed, and why",
            problem.isEmpty ? 0 : 1, ["err": problem])
        output.gauge(
            "redis_exporter_last_scrape_duration_seconds", "How long the node took to reply",
            time / .seconds(1))
    }

    private mutating func addAll() {
        for row in Self.plain {
            let value = node.number(row.field)
            output.add(row.name, row.kind, row.help, value.map { $0 * row.scale })
        }
        addInstance()
        addCommands()
        addKeys()
        addReplication()
        addDisk()
        addRefusals()
        addGroups()
        addPeers()
        addRegions()
        addTenants()
        addTimes()
    }

    // MARK: As redis_exporter

    private mutating func addInstance() {
        let now = (node.number("server_time_usec") ?? 0) / 1e6
        let start = (now - (node.number("uptime_in_seconds") ?? 0)).rounded()
        output.gauge(
            "redis_start_time_seconds", "When the node started, since 1970", start)
        output.counter(
            "process_cpu_seconds_total", "Processor time of the node",
            (node.number("used_cpu_sys") ?? 0) + (node.number("used_cpu_user") ?? 0))
        output.gauge(
            "redis_instance_info", "Facts about the node, as labels", 1,
            [
                "role": node["role"], "redis_version": node["redis_version"],
                "redis_build_id": node["redis_build_id"], "redis_mode": node["redis_mode"],
                "os": node["os"], "maxmemory_policy": node["maxmemory_policy"],
                "tcp_port": node["tcp_port"], "run_id": node["run_id"],
                "process_id": node["process_id"], "master_replid": node["master_replid"],
                "skein_version": node["skein_version"], "node_name": node["raft_node_name"],
            ])
    }

    private mutating func addCommands() {
        for (name, facts) in node.facts("cmdstat_") {
            output.counter(
                "redis_commands_total", "Calls by command", facts.number("calls"), ["cmd": name])
            output.counter(
                "redis_commands_duration_seconds_total", "Processor time by command",
                facts.number("usec").map { $0 / 1e6 }, ["cmd": name])
            output.counter(
                "redis_commands_rejected_calls_total", "Calls that were not executed, by command",
                facts.number("rejected_calls"), ["cmd": name])
            output.counter(
                "redis_commands_failed_calls_total", "Calls that returned an error, by command",
                facts.number("failed_calls"), ["cmd": name])
        }
        for (name, facts) in node.facts("errorstat_") {
            output.counter(
                "redis_errors_total", "Errors by their first word", facts.number("count"),
                ["err": name])
        }
        var latencies: [String: Exposition.Distribution] = [:]
        for (name, times) in node.histograms("command_usec_", inSeconds: false) {
            latencies[name] = times
            output.histogram(
                "redis_commands_latencies_usec",
                "Time from taking up a command until its reply is ready, by command", times,
                ["cmd": name])
        }
        for (name, facts) in node.facts("latency_percentiles_usec_") {
            guard var times = latencies[name] else { continue }
            times.parts = facts.list.compactMap { name, value in
                guard let share = Double(name.dropFirst()), let value = Double(value) else {
                    return nil
                }
                return (share, value)
            }
            output.summary(
                "redis_latency_percentiles_usec", "Latency percentiles by command", times,
                ["cmd": name])
        }
    }

    private mutating func addKeys() {
        for (name, facts) in node.facts("db") where Int(name) != nil {
            output.gauge(
                "redis_db_keys", "Keys by database", facts.number("keys"), ["db": "db\(name)"])
            output.gauge(
                "redis_db_keys_expiring", "Keys with an expiry by database",
                facts.number("expires"), ["db": "db\(name)"])
        }
    }

    private mutating func addReplication() {
        for (name, facts) in node.facts("slave") where Int(name) != nil {
            let labels: Exposition.Labels = [
                "slave_ip": facts["ip"], "slave_port": facts["port"], "slave_state": facts["state"],
            ]
            output.gauge(
                "redis_connected_slave_offset_bytes",
                "Entries of the first data group that the follower has on disk",
                facts.number("offset"), labels)
            output.gauge(
                "redis_connected_slave_lag_seconds", "Seconds since the follower last kept up",
                facts.number("lag"), labels)
        }
    }

    // MARK: As etcd, by group

    private mutating func addGroups() {
        for (name, facts) in node.facts("raft_group") {
            let parts = name.split(separator: "_", maxSplits: 1)
            guard let group = parts.first.map(String.init), Int(group) != nil else { continue }
            guard parts.count == 1 else {
                output.gauge(
                    "skein_follower_lag_entries",
                    "Entries that the leader has and a follower lacks", facts.number("lag"),
                    ["group": group, "follower": String(parts[1])])
                continue
            }
            let labels: Exposition.Labels = ["group": group]
            output.gauge(
                "etcd_server_has_leader", "Whether the node knows a leader of the group",
                facts["leader"] == "none" ? 0 : 1, labels)
            output.gauge(
                "etcd_server_is_leader", "Whether the node leads the group",
                facts["role"] == "leader" ? 1 : 0, labels)
            output.counter(
                "etcd_server_leader_changes_seen_total",
                "How often the node learned of a new leader", facts.number("leader_changes"), labels
            )
            output.gauge(
                "etcd_server_proposals_committed_total", "The group's committed entries",
                facts.number("commit"), labels)
            output.gauge(
                "etcd_server_proposals_applied_total", "The group's entries that the node applied",
                facts.number("applied"), labels)
            output.gauge(
                "etcd_server_proposals_pending",
                "Writes of this node's clients that the leader has not replied to",
                facts.number("unacknowledged_writes"), labels)
            output.counter(
                "etcd_server_proposals_failed_total",
                "Writes of this node's clients that got no reply in time",
                facts.number("failed_writes"), labels)
            output.gauge(
                "skein_term", "The group's term", facts.number("term"), labels)
        }
    }

    private mutating func addPeers() {
        let name = node["raft_node_name"]
        let remote = node["remote_peers"].split(separator: ",")
        for (peer, facts) in node.facts("raft_peer_") {
            output.gauge(
                "etcd_network_active_peers", "Whether the nodes are connected",
                facts["link"] == "up" ? 1 : 0, ["Local": name, "Remote": peer])
            output.counter(
                "etcd_network_peer_sent_bytes_total", "Bytes sent to the peer",
                facts.number("sent_bytes"), ["To": peer])
            output.counter(
                "etcd_network_peer_received_bytes_total", "Bytes received from the peer",
                facts.number("received_bytes"), ["From": peer])
            output.gauge(
                "skein_peer_clock_agrees", "Whether the peer's clock agrees with the cluster's",
                facts["clock"] == "ok" ? 1 : 0, ["peer": peer])
            output.gauge(
                "skein_peer_remote", "Whether the peer is in another region",
                remote.contains(peer[...]) ? 1 : 0, ["To": peer])
        }
    }

    private static let regionCounters = [
        ("sent_bytes", "Bytes sent to the region"),
        ("received_bytes", "Bytes received from the region"),
        ("sent_raw_bytes", "Bytes sent to the region, before compression"),
        ("received_raw_bytes", "Bytes received from the region, after decompression"),
    ]

    /// No label is called `region`, because Prometheus configurations often give that one to their targets.
    private mutating func addRegions() {
        for (region, facts) in node.facts("region_") {
            let pair: Exposition.Labels = ["local": node["region"], "remote": region]
            output.gauge(
                "skein_region_survivable", "Whether all groups would survive the region's loss",
                facts.number("survivable"), ["name": region])
            output.gauge(
                "skein_region_leaders", "Groups with keys whose leader is in the region",
                facts.number("leads"), ["name": region])
            output.gauge(
                "skein_region_round_trip_seconds",
                "Smoothed round trip to the region's nearest node",
                facts.number("round_trip_usec").map { $0 / 1e6 }, pair)
            for (field, help) in Self.regionCounters {
                output.counter("skein_region_\(field)_total", help, facts.number(field), pair)
            }
        }
    }

    private mutating func addDisk() {
        for state in ["ample", "low", "full"] where !node["disk_space"].isEmpty {
            output.gauge(
                "skein_disk_space", "The state of the node's disk: 1 for one of three",
                node["disk_space"] == state ? 1 : 0, ["state": state])
        }
    }

    private mutating func addRefusals() {
        for (reason, value) in NodeMetrics.Facts(node["raft_writes_refused"][...]).list {
            output.gauge(
                "skein_writes_refused", "1 while writes are refused or held for this reason",
                value == "1" ? 1 : 0, ["reason": String(reason)])
        }
        for (reason, value) in NodeMetrics.Facts(node["raft_health_warnings"][...]).list {
            output.gauge(
                "skein_health_warning",
                "1 while the cluster is degraded for this reason, although it may serve",
                value == "1" ? 1 : 0, ["reason": String(reason)])
        }
    }

    // MARK: Tenants of the etcd API

    private static let tenantGauges = [
        ("listening", "skein_etcd_listening", "1 while the tenant's port is open on this node"),
        ("watchers", "skein_etcd_watchers", "The tenant's watchers on this node"),
        ("revision", "skein_etcd_revision", "The tenant's revision on this replica"),
        ("keys", "skein_etcd_keys", "The tenant's keys"),
        ("leases", "skein_etcd_leases", "The tenant's leases"),
        ("bytes", "skein_etcd_size_bytes", "The tenant's size, with its history"),
        ("quota", "skein_etcd_quota_bytes", "The size at which the tenant refuses puts"),
        ("nospace", "skein_etcd_nospace", "1 while the tenant's NOSPACE alarm is raised"),
    ]

    private mutating func addTenants() {
        for (tenant, facts) in node.facts("etcd_tenant_") {
            for (field, name, help) in Self.tenantGauges {
                output.gauge(name, help, facts.number(field), ["tenant": tenant])
            }
        }
    }

    // MARK: Histograms

    private mutating func addTimes() {
        for (_, times) in node.histograms("fsync_usec") {
            output.histogram(
                "etcd_disk_wal_fsync_duration_seconds",
                "How long syncs of the log took; all groups share it", times)
        }
        for (_, times) in node.histograms("storage_load_usec") {
            output.histogram(
                "skein_storage_load_duration_seconds", "How long commands waited for cold values",
                times)
        }
        for (peer, times) in node.histograms("round_trip_usec_") {
            output.histogram(
                "etcd_network_peer_round_trip_time_seconds",
                "How long the peer took to reply to a heartbeat", times, ["To": peer])
        }
        for kind in ["read", "write"] {
            for (_, times) in node.histograms("\(kind)_usec") {
                output.histogram(
                    "skein_request_duration_seconds",
                    "Time from taking up a command until its reply is ready", times, ["kind": kind])
            }
        }
        for stage in ["queue", "sync", "replicate", "apply", "reply"] {
            for (group, times) in node.histograms("\(stage)_usec_group") {
                output.histogram(
                    "skein_write_stage_duration_seconds",
                    "Where the time of the leader's log entries went", times,
                    ["group": group, "stage": stage])
            }
        }
    }
}
