internal import Bytes
internal import Cluster
internal import Commands
internal import Configuration
internal import Coordination
internal import PeerProtocol
internal import Raft
internal import Replication
internal import Scripting
internal import Snapshot
internal import Store
internal import WAL

/// INFO: the sections and fields of Redis that clients, exporters and people read, and sections of
/// Skein's own.
enum InfoReport {
    /// All sections, in the order of the reply.
    private static let all = [
        "server", "clients", "memory", "persistence", "stats", "replication", "cpu", "modules",
        "commandstats", "errorstats", "latencystats", "cluster", "keyspace", "once", "raft",
        "histograms",
    ]
    /// Sections that INFO without arguments omits.
    private static let onRequest = ["commandstats", "latencystats", "histograms"]

    static func text(
        sections: [String], node: borrowing NodeState, sessions: borrowing SessionTable,
        inClusterMode: Bool, now: ClockReading
    ) -> String {
        var wanted: [String] = []
        for section in sections.isEmpty ? ["default"] : sections {
            switch section {
            case "default": wanted += all.filter { !onRequest.contains($0) }
            case "all": wanted += all.filter { $0 != "histograms" }
            case "everything": wanted += all
            default: wanted.append(section)
            }
        }
        var parts: [String] = []
        for section in all where wanted.contains(section) {
            let lines =
                switch section {
                case "server": server(node, inClusterMode: inClusterMode, now)
                case "clients": clients(node, sessions)
                case "memory": memory(node)
                case "persistence": persistence(node)
                case "stats": stats(node)
                case "replication": replication(node, now)
                case "cpu": cpu(node)
                case "modules": [String]()
                case "commandstats": commands(node)
                case "errorstats": errors(node)
                case "latencystats": latencies(node)
                case "cluster": ["cluster_enabled:\(inClusterMode ? 1 : 0)"]
                case "keyspace": keyspace(node)
                case "once": once(node)
                case "histograms": histograms(node)
                default: raft(node, now)
                }
            let title =
                section == "cpu" ? "CPU" : section.prefix(1).uppercased() + section.dropFirst()
            parts.append((["# \(title)"] + lines).joined(separator: "\r\n") + "\r\n")
        }
        return parts.joined(separator: "\r\n")
    }

    private static func server(
        _ node: borrowing NodeState, inClusterMode: Bool, _ now: ClockReading
    ) -> [String] {
        let host = node.diagnostics.host
        let port = inClusterMode ? node.configuration.redirectPort : node.configuration.port
        let uptime = (now.boot - node.diagnostics.startedAt).milliseconds / 1000
        return [
            "redis_version:\(ServerVersion.redis)",
            "redis_git_sha1:\(host.commit.isEmpty ? "00000000" : host.commit)",
            "redis_git_dirty:\(host.isModified ? 1 : 0)",
            "redis_build_id:\(host.commit.isEmpty ? "0" : host.commit)",
            "skein_version:\(ServerVersion.skein)", "server_name:skein",
            "redis_mode:\(inClusterMode ? "cluster" : "standalone")", "os:\(host.system)",
            "arch_bits:64",
            "monotonic_clock:POSIX clock_gettime", "multiplexing_api:libuv",
            "process_id:\(host.processID)", "process_supervised:no",
            "run_id:\(IntegerText.hexadecimal(node.identity.storeID.raw))\(IntegerText.hexadecimal(node.identity.boot))00000000",
            "tcp_port:\(port)", "server_time_usec:\(now.wall * 1000)",
            "uptime_in_seconds:\(uptime)", "uptime_in_days:\(uptime / 86_400)", "hz:10",
            "configured_hz:10", "executable:\(host.executable)",
            "config_file:\(host.configurationFile)", "io_threads_active:0",
        ]
    }

    private static func clients(
        _ node: borrowing NodeState, _ sessions: borrowing SessionTable
    ) -> [String] {
        [
            "connected_clients:\(sessions.count)",
            "cluster_connections:\(node.peers.links.openIndices.count)",
            "maxclients:\(node.configuration.maxclients)", "client_recent_max_input_buffer:0",
            "client_recent_max_output_buffer:0", "blocked_clients:\(Engine.blockedClients(node))",
            "tracking_clients:0",
            "clients_in_timeout_table:0",
        ]
    }

    private static func memory(_ node: borrowing NodeState) -> [String] {
        let host = node.diagnostics.host
        let resident = host.residentBytes
        let (keys, held) = (node.keyBytes, node.imageBytes)
        let log = node.replicas.ids.reduce(0) {
            $0 + node.replicas[$1].core.log.memoryBytes
        }
        let used = keys + held + log + node.scripts.memory.usedBytes + host.startBytes
        let limit = node.configuration.maxMemory
        return [
            "used_memory:\(used)", "used_memory_human:\(human(used))",
            "used_memory_dataset:\(keys)", "used_memory_overhead:\(used - keys)",
            "used_memory_startup:\(host.startBytes)", "raft_log_cache_bytes:\(log)",
            "snapshot_held_bytes:\(held)",
            "used_memory_rss:\(resident)", "used_memory_rss_human:\(human(resident))",
            "used_memory_peak:\(max(resident, host.peakBytes))",
            "used_memory_peak_human:\(human(max(resident, host.peakBytes)))",
            "total_system_memory:\(host.systemBytes)",
            "total_system_memory_human:\(human(host.systemBytes))", "maxmemory:\(limit)",
            "maxmemory_human:\(human(limit))", "maxmemory_policy:noeviction",
            "mem_clients_normal:\(node.clients.bytes)",
            "maxmemory_clients:\(node.clients.bytesMax == .max ? 0 : node.clients.bytesMax)",
            "mem_fragmentation_ratio:\(ratio(resident, used))",
            "mem_allocator:libc", "active_defrag_running:\(node.defragmenter.isRunning ? 1 : 0)",
            "lazyfree_pending_objects:0",
        ] + scripts(node)
    }

    private static func persistence(_ node: borrowing NodeState) -> [String] {
        let host = node.diagnostics.host
        let written = node.snapshots.writtenCount
        let seconds = written == 0 ? -1 : node.snapshots.lastDuration.milliseconds / 1000
        var changes: UInt64 = 0
        for group in node.replicas.ids {
            let newest = node.snapshots.groups[group].newestIndex
            changes +=
                node.replicas[group].state.applied - min(newest, node.replicas[group].state.applied)
        }
        let holder = node.wal.oldestHolder.map { "\($0)" } ?? "none"
        let lagging = node.slowestFollower.map { node.name(of: $0) } ?? "none"
        return [
            "loading:\(node.snapshots.isLoading ? 1 : 0)", "async_loading:0",
            "current_save_keys_processed:0", "rdb_changes_since_last_save:\(changes)",
            "rdb_bgsave_in_progress:\(node.snapshots.isBusy ? 1 : 0)",
            "rdb_last_save_time:\(node.snapshots.lastSaved)",
            "rdb_last_bgsave_status:\(node.snapshots.hasFailed ? "err" : "ok")",
            "rdb_last_bgsave_time_sec:\(seconds)",
            "rdb_current_bgsave_time_sec:\(node.snapshots.taking == nil ? -1 : 0)",
            "snapshots_written:\(written)", "snapshots_received:\(node.snapshots.receivedCount)",
            "snapshots_sent:\(node.snapshots.sentCount)",
            "aof_enabled:1", "aof_rewrite_in_progress:0",
            "aof_last_write_status:\(node.room.onDisk == .full ? "err" : "ok")",
            "disk_space:\(node.room.onDisk)", "disk_free_bytes:\(host.diskFreeBytes)",
            "disk_total_bytes:\(host.diskTotalBytes)",
            "disk_reserve_bytes:\(host.diskReserveBytes)",
            "wal_live_bytes:\(node.wal.liveBytes)", "wal_held_bytes:\(node.wal.heldBytes)",
            "wal_max_size:\(node.configuration.walMaxSize)", "wal_held_by_group:\(holder)",
            "wal_slowest_follower:\(lagging)",
            "wal_groups_under_repair:\(node.logTrust.distrustedGroups.count)",
            "wal_batches:\(node.diagnostics.counts[.logBatches])",
            "wal_written_bytes:\(node.diagnostics.counts[.logBytes])",
            "wal_last_batch:\(node.wal.lastBatch)",
            "wal_durable_batch:\(node.wal.durableBatch)",
        ]
    }

    private static func stats(_ node: borrowing NodeState) -> [String] {
        let (now, before) = (node.replicaCounts, node.diagnostics.replicasBefore)
        let (counts, turns) = (node.diagnostics.counts, node.diagnostics.turns)
        return [
            "total_connections_received:\(counts[.connectionsReceived])",
            "total_commands_processed:\(node.diagnostics.commands.calls)",
            "instantaneous_ops_per_sec:\(node.diagnostics.rates.operationsPerSecond)",
            "total_net_input_bytes:\(counts[.clientBytesReceived])",
            "total_net_output_bytes:\(counts[.clientBytesSent])",
            "instantaneous_input_kbps:\(node.diagnostics.rates.inputKilobytes)",
            "instantaneous_output_kbps:\(node.diagnostics.rates.outputKilobytes)",
            "rejected_connections:\(counts[.connectionsRejected])",
            "evicted_clients:\(counts[.clientsEvicted])",
            "client_output_buffer_limit_disconnections:\(counts[.outputLimitDisconnections])",
            "sync_full:0",
            "sync_partial_ok:0", "sync_partial_err:0",
            "expired_keys:\(now.expired - before.expired)", "evicted_keys:0",
            "keyspace_hits:\(now.hits - before.hits)",
            "keyspace_misses:\(now.misses - before.misses)",
            "pubsub_channels:\(node.pubsub[.channel].count)",
            "pubsub_patterns:\(node.pubsub[.pattern].count)",
            "pubsubshard_channels:\(node.pubsub[.shardChannel].count)", "latest_fork_usec:0",
            "total_forks:0",
            "eventloop_cycles:\(turns.count)",
            "eventloop_duration_sum:\(turns.total.nanoseconds / 1000)",
            "eventloop_duration_max:\(turns.longest.nanoseconds / 1000)",
            "eventloop_cpu_max:\(turns.busiest.nanoseconds / 1000)",
            "total_error_replies:\(node.diagnostics.commands.errors.total)",
            "total_reads_processed:\(counts[.clientReads])",
            "total_writes_processed:\(counts[.clientWrites])",
            "timed_out_commands:\(counts[.timedOutCommands])",
            "moved_commands:\(counts[.movedCommands])",
            "cross_group_commands:\(node.coordinated.coordinator?.counts.commands ?? 0)",
            "cross_group_batched:\(node.coordinated.coordinator?.counts.batched ?? 0)",
            "cross_group_retries:\(node.coordinated.coordinator?.counts.retries ?? 0)",
            "cross_group_orphans:\(node.coordinated.coordinator?.counts.orphans ?? 0)",
            "lock_holders:\(node.lockCounts.holding)", "lock_waiters:\(node.lockCounts.waiting)",
            "overload_refused_commands:\(counts[.overloadRefusals])",
            "repeated_commands:\(now.repeated - before.repeated)",
            "skipped_commands:\(now.skipped - before.skipped)",
            "routes_restarted:\(counts[.routesRestarted])",
            "lease_reads_taken_back:\(counts[.leaseReadsTakenBack])",
            "follower_reads:\(counts[.followerReads])",
            "peer_input_bytes:\(counts[.peerBytesReceived])",
            "peer_output_bytes:\(counts[.peerBytesSent])",
        ]
    }

    /// Every node takes writes, so every node is a master, as in ROLE and HELLO: clients refuse any other
    /// node. The remaining fields describe the first data group.
    private static func replication(_ node: borrowing NodeState, _ now: ClockReading) -> [String] {
        let first = node.routes.ids.data.first
        let group = first.flatMap { node.replicas.contains($0) ? $0 : nil }
        let leader = first.flatMap {
            group == nil ? node.leader(of: $0) : node.replicas[$0].core.leader
        }
        let commit = group.map { node.replicas[$0].core.commit } ?? 0
        var lines = ["role:master"]
        if let group, node.replicas[group].isLeader {
            lines.append("raft_role:leader")
            let followers = node.replicas[group].followersWithKeys
            lines.append(
                "connected_slaves:\(followers.count { node.peers.isLinked($0.id) })")
            var number = 0
            for follower in followers where node.peers.isLinked(follower.id) {
                let hello = node.peers.hello(of: follower.id)
                let lag = lag(of: follower, in: group, node, now)
                lines.append(
                    "slave\(number):ip=\(hello?.clientHost ?? ""),port=\(hello?.clientPort ?? 0),state=\(state(of: follower)),offset=\(follower.match),lag=\(lag)"
                )
                number += 1
            }
        } else {
            let peer = leader.flatMap { id in node.peers.all.first { $0.id == id } }
            lines.append("raft_role:\(group == nil ? "none" : "follower")")
            lines.append("raft_leader_host:\(peer?.hello?.clientHost ?? peer?.host ?? "")")
            lines.append("raft_leader_port:\(peer?.hello?.clientPort ?? 0)")
            lines.append("connected_slaves:0")
        }
        let id = node.map.map(ClusterReport.replicationID)
        lines.append("master_failover_state:no-failover")
        lines.append("master_replid:\(id ?? String(repeating: "0", count: 40))")
        lines.append("master_repl_offset:\(commit)")
        lines.append("repl_backlog_active:0")
        return lines
    }

    /// Redis's terms for how a follower is supplied: with entries, with a snapshot, or with neither
    /// yet.
    private static func state(of follower: FollowerStatus) -> String {
        switch follower.state {
        case .replicate: "online"
        case .snapshot: "send_bulk"
        case .probe: "wait_bgsave"
        }
    }

    /// Seconds since the follower last proved that it keeps up, like the time since the last
    /// REPLCONF ACK in Redis. While entries are on their way to it, that is its last
    /// acknowledgement. If it has all entries, any sign of life counts.
    private static func lag(
        of follower: FollowerStatus, in group: GroupID, _ node: borrowing NodeState,
        _ now: ClockReading
    ) -> Int64 {
        var heard = follower.repliedAt
        if follower.match >= node.replicas[group].core.lastIndex,
            let alive = node.liveness.lastHeard(from: follower.id)
        {
            heard = max(heard ?? alive, alive)
        }
        return heard.map { max(0, (now.boot - $0).milliseconds / 1000) } ?? 0
    }

    private static func cpu(_ node: borrowing NodeState) -> [String] {
        let host = node.diagnostics.host
        return [
            "used_cpu_sys:\(seconds(host.systemTime))",
            "used_cpu_user:\(seconds(host.userTime))",
        ]
    }

    private static func keyspace(_ node: borrowing NodeState) -> [String] {
        var lines: [String] = []
        for database in 0..<Keyspace.databaseCount {
            var (keys, expiring) = (0, 0)
            for group in node.replicas.ids {
                keys += node.replicas[group].state.context.keyspace.keyCount(database)
                expiring += node.replicas[group].state.context.keyspace.expiringCount(database)
            }
            if keys > 0 { lines.append("db\(database):keys=\(keys),expires=\(expiring),avg_ttl=0") }
        }
        return lines
    }

    private static func raft(_ node: borrowing NodeState, _ now: ClockReading) -> [String] {
        let health = ClusterHealth(node, now: now.boot)
        var lines = [
            "raft_node_id:\(node.id.raw)", "raft_node_name:\(node.configuration.nodeName)",
            "raft_membership:\(node.standing.muteReason == nil ? "\(node.standing.membership)" : "mute")",
            "raft_cluster_version:\(node.roster.clusterVersion)",
            "raft_witness:\(node.configuration.witness ? 1 : 0)",
            "raft_groups:\(node.replicas.ids.count)",
            "raft_groups_awake:\(node.replicas.awake.count)",
            "raft_num_nodes:\(node.roster.stayingCount)",
            "raft_health:\(health.verdict.rawValue)",
            "raft_unavailable_groups:\(health.unavailableCount)",
            "raft_degraded_groups:\(health.degradedCount)",
        ]
        for group in node.replicas.ids {
            let leader = node.replicas[group].core.leader.map { node.name(of: $0) } ?? "none"
            let holdsLease = node.replicas[group].core.holdsLease(
                now: now.boot, liveness: node.liveness)
            let lag =
                node.replicas[group].core.lastIndex
                - min(
                    node.replicas[group].core.lastIndex, node.replicas[group].state.applied)
            lines.append(
                "raft_group\(group.raw):role=\(node.replicas[group].core.role),leader=\(leader),term=\(node.replicas[group].core.term),commit=\(node.replicas[group].core.commit),applied=\(node.replicas[group].state.applied),last=\(node.replicas[group].core.lastIndex),lag=\(lag),lease=\(holdsLease ? 1 : 0),election=\(node.replicas[group].core.electionReason.rawValue),leader_changes=\(node.replicas[group].leaderChanges),unanswered_writes=\(node.routes[group].writesUnanswered),failed_writes=\(node.routes[group].writesGivenUp)"
            )
            for follower in node.replicas[group].core.followers {
                lines.append(
                    "raft_group\(group.raw)_\(node.name(of: follower.id)):match=\(follower.match),lag=\(node.replicas[group].core.lastIndex - min(follower.match, node.replicas[group].core.lastIndex))"
                )
            }
        }
        for peer in node.peers.all {
            let heard = node.liveness.lastHeard(from: peer.id)
            lines.append(
                "raft_peer_\(peer.name):link=\(node.peers.isLinked(peer.id) ? "up" : "down"),last_heard_ms=\(heard.map { (now.boot - $0).milliseconds } ?? -1),priority=\(node.liveness.priority(of: peer.id)),clock=\(node.clockState(of: peer.id)),sent_bytes=\(peer.bytesSent),received_bytes=\(peer.bytesReceived)"
            )
        }
        lines += node.clockLines(now: now)
        if let group = node.replicas.ids.data.first {
            let timeline = node.replicas[group].timeline
            for (name, phase) in [
                ("queue", timeline.queue), ("fsync", timeline.fsync),
                ("replicate", timeline.replicate), ("apply", timeline.apply),
                ("reply", timeline.reply),
            ] {
                lines.append(
                    "raft_write_\(name)_usec:p50=\(Int(phase.percentile(0.5))),p99=\(Int(phase.percentile(0.99)))"
                )
            }
        }
        return lines
    }

    /// Formats microseconds as seconds with six decimals.
    static func seconds(_ microseconds: Int64) -> String {
        let fraction = String(microseconds % 1_000_000)
        return
            "\(microseconds / 1_000_000).\(String(repeating: "0", count: 6 - fraction.count))\(fraction)"
    }

    /// Formats a ratio as in Redis, with two decimals.
    private static func ratio(_ part: Int, _ whole: Int) -> String {
        let hundredths = whole == 0 ? 0 : part * 100 / whole
        let fraction = hundredths % 100
        return "\(hundredths / 100).\(fraction < 10 ? "0" : "")\(fraction)"
    }

    /// Formats a human-readable size as in Redis, with two decimals.
    private static func human(_ bytes: Int) -> String {
        let units = ["B", "K", "M", "G", "T"]
        var value = Double(bytes)
        var unit = 0
        while value >= 1024, unit < units.count - 1 {
            value /= 1024
            unit += 1
        }
        if unit == 0 { return "\(bytes)B" }
        let hundredths = Int((value * 100).rounded())
        let fraction = hundredths % 100
        return "\(hundredths / 100).\(fraction < 10 ? "0" : "")\(fraction)\(units[unit])"
    }
}
