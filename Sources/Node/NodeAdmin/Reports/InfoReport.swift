internal import Bytes
internal import Cluster
internal import CommandTasks
internal import Commands
internal import Coordination
@_spi(Admin) internal import Engine
internal import Groups
internal import Membership
internal import NodeCore
internal import NodeWAL
internal import PeerProtocol
internal import Peers
internal import PubSub
internal import Raft
internal import Replication
internal import Routing
internal import Scripting
internal import Sessions
internal import Settings
internal import Snapshotting
internal import Store
internal import Tiering

/// INFO: the sections and fields of Redis that clients, exporters and people read, and sections of
/// Skein's own.
enum InfoReport {
    /// The sections in the order of the reply. That of a feature which is not listed comes last.
    private static let order = [
        "server", "clients", "memory", "persistence", "stats", "replication", "cpu", "modules",
        "commandstats", "errorstats", "latencystats", "cluster", "keyspace", "storage", "search",
        "once", "etcd", "archive", "standby", "regions", "raft", "histograms",
    ]
    /// Sections that INFO without arguments omits.
    private static let onRequest = ["commandstats", "latencystats", "histograms"]

    static func text(
        sections: [String], _ engine: borrowing Engine,
        inClusterMode: Bool
    ) -> String {
        let services = engine.clients.services.map(\.service)
        let all = order + services.map(\.infoSection).filter { !order.contains($0) }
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
                case "server": server(engine, inClusterMode: inClusterMode)
                case "clients": clients(engine)
                case "memory": memory(engine)
                case "persistence": persistence(engine)
                case "stats": stats(engine)
                case "replication": replication(engine)
                case "cpu": cpu(engine)
                case "modules": BuiltInModule.all.map(\.infoLine)
                case "commandstats": commands(engine)
                case "errorstats": errors(engine)
                case "latencystats": latencies(engine)
                case "cluster": ["cluster_enabled:\(inClusterMode ? 1 : 0)"]
                case "keyspace": keyspace(engine)
                case "storage": storage(engine)
                case "once": once(engine)
                case "archive": archive(engine)
                case "standby": standby(engine)
                case "regions": regions(engine)
                case "histograms": histograms(engine)
                case "raft": raft(engine)
                default:
                    services.first { $0.infoSection == section }?.info(
                        engine.groups.replicas, engine.context) ?? []
                }
            let title =
                section == "cpu" ? "CPU" : section.prefix(1).uppercased() + section.dropFirst()
            parts.append((["# \(title)"] + lines).joined(separator: "\r\n") + "\r\n")
        }
        return parts.joined(separator: "\r\n")
    }

    private static func server(
        _ engine: borrowing Engine, inClusterMode: Bool
    ) -> [String] {
        let host = engine.context.diagnostics.host
        let port =
            inClusterMode
            ? engine.context.configuration.redirectPort : engine.context.configuration.clientPort
        let uptime =
            (engine.context.now.boot - engine.context.diagnostics.startedAt).milliseconds / 1000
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
            "run_id:\(IntegerText.hexadecimal(engine.context.cluster.storeID.raw))\(IntegerText.hexadecimal(engine.context.origin.boot))00000000",
            "tcp_port:\(port)", "server_time_usec:\(engine.context.now.wall * 1000)",
            "uptime_in_seconds:\(uptime)", "uptime_in_days:\(uptime / 86_400)", "hz:10",
            "configured_hz:10", "executable:\(host.executable)",
            "config_file:\(host.configurationFile)",
            "io_threads_active:\(engine.context.diagnostics.host.ioThreads > 1 ? 1 : 0)",
            "encryption_at_rest:\(engine.context.configuration.encryptionKeyFile.isEmpty ? 0 : 1)",
            "settings_version:\(engine.membership.map?.settings.version ?? 0)",
        ]
    }

    private static func clients(
        _ engine: borrowing Engine
    ) -> [String] {
        let listeners = engine.clients.listenerCounts
        return [
            "connected_clients:\(engine.clients.clientCount)",
            "cluster_connections:\(engine.peers.links.openIndices.count)",
            "maxclients:\(engine.context.configuration.maxclients)",
            "client_recent_max_input_buffer:0",
            "client_recent_max_output_buffer:0",
            "blocked_clients:\(engine.clients.blockedCount(engine.router))",
            "tracking_clients:\(engine.clients.trackingCounts.clients)",
            "pubsub_clients:\(listeners.subscribers)", "watching_clients:\(listeners.watchers)",
            "clients_in_timeout_table:0", "total_watched_keys:\(listeners.watchedKeys)",
        ]
    }

    private static func memory(_ engine: borrowing Engine) -> [String] {
        let host = engine.context.diagnostics.host
        let resident = host.residentBytes
        let keys = engine.groups.keyBytes()
        let held = engine.groups.imageBytes
        let log = engine.groups.replicas.ids.reduce(0) {
            $0 + engine.groups.replicas[$1].core.log.memoryBytes
        }
        let used = keys + held + log + engine.context.scriptMemory.usedBytes + host.startBytes
        let limit = engine.context.configuration.maxMemory
        let tenants = engine.groups.tenantBytes(engine.context).values.reduce(0, +)
        return [
            "used_memory:\(used)", "used_memory_human:\(human(used))",
            "used_memory_dataset:\(keys - tenants)",
            "used_memory_overhead:\(used - keys + tenants)",
            "used_memory_etcd:\(tenants)",
            "maxmemory_etcd:\(engine.context.capacity.memory.tenantBytesMax ?? 0)",
            "used_memory_startup:\(host.startBytes)", "raft_log_cache_bytes:\(log)",
            "snapshot_held_bytes:\(held)",
            "used_memory_rss:\(resident)", "used_memory_rss_human:\(human(resident))",
            "used_memory_peak:\(max(resident, host.peakBytes))",
            "used_memory_peak_human:\(human(max(resident, host.peakBytes)))",
            "total_system_memory:\(host.systemBytes)",
            "total_system_memory_human:\(human(host.systemBytes))", "maxmemory:\(limit)",
            "maxmemory_human:\(human(limit))",
            "maxmemory_policy:\(engine.context.configuration.eviction.policy.rawValue)",
            "dataset_capacity:\(host.memoryBytes > 0 ? MemoryLimits.capacity(ofProcess: host.memoryBytes) : 0)",
            "mem_clients_normal:\(engine.context.clientMemory.bytes)",
            "maxmemory_clients:\(engine.context.clientMemory.bytesMax == .max ? 0 : engine.context.clientMemory.bytesMax)",
            "mem_fragmentation_ratio:\(ratio(resident, used))",
            "mem_allocator:libc",
            "active_defrag_running:\(engine.groups.defragmenter.isRunning ? 1 : 0)",
            "lazyfree_pending_objects:0",
        ] + scripts(engine)
    }

    private static func storage(_ engine: borrowing Engine) -> [String] {
        let directives = engine.context.configuration.storage
        guard let tier = engine.context.tier else { return ["storage_engine:memory"] }
        let counts = tier.statistics
        let host = engine.context.diagnostics.host
        let uses = counts.hits + counts.misses
        return [
            "storage_engine:\(directives.engine.rawValue)",
            "storage_max_size:\(directives.maxBytes)",
            "storage_memory_limit:\(engine.context.hotBytesMax ?? 0)",
            "storage_status:\(engine.groups.spiller.status.rawValue)",
            "storage_throttling_writes:\(tier.pressure.holdsSnapshots ? 1 : 0)",
            "cold_values:\(tier.valueCount)", "cold_bytes:\(tier.storedBytes)",
            "cold_bytes_human:\(human(tier.storedBytes))", "cold_cached_bytes:\(tier.cachedBytes)",
            "storage_buffer_bytes:\(tier.bufferBytes)", "storage_hits:\(counts.hits)",
            "storage_misses:\(counts.misses)",
            "storage_hit_rate:\(uses == 0 ? "100.00" : ratio(Int(counts.hits) * 100, Int(uses)))",
            "storage_spills:\(counts.spills)", "storage_loads:\(counts.loads)",
            "storage_snapshot_loads:\(counts.backgroundLoads)",
            "storage_blocking_loads:\(counts.blockingLoads)",
            "storage_blocking_writes:\(counts.blockingWrites)",
            "storage_write_stalls:\(host.storeStalls)",
            "storage_write_stall_usec:\(host.storeStallMicroseconds)",
            "storage_errors:\(host.storeErrors)",
            "storage_load_p50_usec:\(Int(counts.loadTimes.percentile(0.5)))",
            "storage_load_p99_usec:\(Int(counts.loadTimes.percentile(0.99)))",
        ]
    }

    private static func persistence(_ engine: borrowing Engine) -> [String] {
        let host = engine.context.diagnostics.host
        let written = engine.groups.snapshots.writtenCount
        let seconds = written == 0 ? -1 : engine.groups.snapshots.lastDuration.milliseconds / 1000
        var changes: UInt64 = 0
        for group in engine.groups.replicas.ids {
            let newest = engine.groups.snapshots.groups[group].newestIndex
            changes +=
                engine.groups.replicas[group].state.applied
                - min(newest, engine.groups.replicas[group].state.applied)
        }
        let holder = engine.groups.wal.oldestHolder.map { "\($0)" } ?? "none"
        let lagging = engine.groups.slowestFollower.map { engine.context.name(of: $0) } ?? "none"
        return [
            "loading:\(engine.groups.snapshots.isLoading ? 1 : 0)", "async_loading:0",
            "current_save_keys_processed:0", "rdb_changes_since_last_save:\(changes)",
            "rdb_bgsave_in_progress:\(engine.groups.snapshots.isBusy ? 1 : 0)",
            "rdb_last_save_time:\(engine.groups.snapshots.lastSaved)",
            "rdb_last_bgsave_status:\(engine.groups.snapshots.hasFailed ? "err" : "ok")",
            "rdb_last_bgsave_time_sec:\(seconds)",
            "rdb_current_bgsave_time_sec:\(engine.groups.snapshots.taking == nil ? -1 : 0)",
            "snapshots_written:\(written)",
            "snapshots_received:\(engine.groups.snapshots.receivedCount)",
            "snapshots_sent:\(engine.groups.snapshots.sentCount)",
            "snapshots_delegated:\(engine.groups.snapshots.delegatedCount)",
            "aof_enabled:1", "aof_rewrite_in_progress:0",
            "aof_last_write_status:\(engine.context.capacity.onDisk == .full ? "err" : "ok")",
            "disk_space:\(engine.context.capacity.onDisk)", "disk_free_bytes:\(host.diskFreeBytes)",
            "disk_total_bytes:\(host.diskTotalBytes)",
            "disk_reserve_bytes:\(host.diskReserveBytes)",
            "wal_live_bytes:\(engine.groups.wal.liveBytes)",
            "wal_held_bytes:\(engine.groups.wal.heldBytes)",
            "wal_max_size:\(engine.groups.snapshots.logBytesMax(engine.context))",
            "wal_held_by_group:\(holder)",
            "wal_slowest_follower:\(lagging)",
            "wal_groups_under_repair:\(engine.groups.groupsUnderRepair.count)",
            "wal_batches:\(engine.context.diagnostics.counts[.logBatches])",
            "wal_written_bytes:\(engine.context.diagnostics.counts[.logBytes])",
            "wal_last_batch:\(engine.groups.wal.lastBatch)",
            "wal_durable_batch:\(engine.groups.wal.durableBatch)",
        ] + (engine.groups.snapshots.replays.progress.map(loading) ?? [])
    }

    /// As in Redis, the time left is 1 while it is unknown.
    private static func loading(_ progress: LoadProgress) -> [String] {
        [
            "loading_start_time:\(progress.startTime)",
            "loading_total_bytes:\(progress.totalBytes)",
            "loading_loaded_bytes:\(progress.loadedBytes)",
            "loading_loaded_perc:\(IntegerText.fixedPoint(progress.share, places: 2))",
            "loading_eta_seconds:\(progress.secondsLeft ?? 1)",
        ]
    }

    private static func stats(_ engine: borrowing Engine) -> [String] {
        let current = engine.groups.replicaCounts
        let before = engine.context.diagnostics.replicasBefore
        let counts = engine.context.diagnostics.counts
        let turns = engine.context.diagnostics.turns
        return [
            "total_connections_received:\(counts[.connectionsReceived])",
            "total_commands_processed:\(engine.context.diagnostics.commands.calls)",
            "instantaneous_ops_per_sec:\(engine.context.diagnostics.rates.operationsPerSecond)",
            "total_net_input_bytes:\(counts[.clientBytesReceived])",
            "total_net_output_bytes:\(counts[.clientBytesSent])",
            "instantaneous_input_kbps:\(engine.context.diagnostics.rates.inputKilobytes)",
            "instantaneous_output_kbps:\(engine.context.diagnostics.rates.outputKilobytes)",
            "rejected_connections:\(counts[.connectionsRejected])",
            "acl_access_denied_auth:\(counts[.deniedLogins])",
            "acl_access_denied_cmd:\(counts[.deniedCommands])",
            "acl_access_denied_key:\(counts[.deniedKeys])",
            "acl_access_denied_channel:\(counts[.deniedChannels])",
            "audit_lines_lost:\(engine.context.diagnostics.host.auditLinesLost)",
            "evicted_clients:\(counts[.clientsEvicted])",
            "client_query_buffer_limit_disconnections:\(counts[.inputLimitDisconnections])",
            "client_output_buffer_limit_disconnections:\(counts[.outputLimitDisconnections])",
            "sync_full:0",
            "sync_partial_ok:0", "sync_partial_err:0",
            "expired_keys:\(current.expired - before.expired)",
            "evicted_keys:\(current.evicted - min(current.evicted, before.evicted))",
            "tracking_total_keys:\(engine.clients.trackingCounts.keys)",
            "tracking_total_items:\(engine.clients.trackingCounts.readers)",
            "tracking_total_prefixes:\(engine.clients.trackingCounts.prefixes)",
            "keyspace_hits:\(current.hits - before.hits)",
            "keyspace_misses:\(current.misses - before.misses)",
            "pubsub_channels:\(engine.clients.subscriptions[.channel].count)",
            "pubsub_patterns:\(engine.clients.subscriptions[.pattern].count)",
            "pubsubshard_channels:\(engine.clients.subscriptions[.shardChannel].count)",
            "latest_fork_usec:0",
            "total_forks:0",
            "eventloop_cycles:\(turns.count)",
            "eventloop_duration_sum:\(turns.total.nanoseconds / 1000)",
            "eventloop_duration_max:\(turns.longest.nanoseconds / 1000)",
            "eventloop_cpu_max:\(turns.busiest.nanoseconds / 1000)",
            "total_error_replies:\(engine.context.diagnostics.commands.errors.total)",
            "total_reads_processed:\(counts[.clientReads])",
            "total_writes_processed:\(counts[.clientWrites])",
            "timed_out_commands:\(counts[.timedOutCommands])",
            "moved_commands:\(counts[.movedCommands])",
            "cross_group_commands:\(engine.router.coordinated.coordinator?.counts.commands ?? 0)",
            "cross_group_batched:\(engine.router.coordinated.coordinator?.counts.batched ?? 0)",
            "cross_group_pipelines:\(engine.router.coordinated.coordinator?.counts.pipelineBatches ?? 0)",
            "cross_group_unlocked_reads:\(engine.router.coordinated.coordinator?.counts.unlocked ?? 0)",
            "cross_group_read_conflicts:\(engine.router.coordinated.coordinator?.counts.conflicts ?? 0)",
            "cross_group_retries:\(engine.router.coordinated.coordinator?.counts.retries ?? 0)",
            "cross_group_orphans:\(engine.router.coordinated.coordinator?.counts.orphans ?? 0)",
            "lock_holders:\(engine.groups.lockCounts.holding)",
            "lock_waiters:\(engine.groups.lockCounts.waiting)",
            "overload_refused_commands:\(counts[.overloadRefusals])",
            "repeated_commands:\(current.repeated - before.repeated)",
            "skipped_commands:\(current.skipped - before.skipped)",
            "routes_restarted:\(counts[.routesRestarted])",
            "lease_reads_taken_back:\(counts[.leaseReadsTakenBack])",
            "follower_reads:\(counts[.followerReads])",
            "partner_reads:\(counts[.partnerReads])",
            "recalled_reads:\(counts[.recalledReads])",
            "stale_reads:\(counts[.staleReads])",
            "near_reads:\(counts[.nearReads])",
            "peer_input_bytes:\(counts[.peerBytesReceived])",
            "peer_output_bytes:\(counts[.peerBytesSent])",
        ]
    }

    /// Every node takes writes, so every node is a master, as in ROLE and HELLO: clients refuse any other
    /// node. The remaining fields describe the first data group.
    private static func replication(_ engine: borrowing Engine) -> [String] {
        let first = engine.router.dataGroups.first
        let group = first.flatMap { engine.groups.replicas.contains($0) ? $0 : nil }
        let leader = first.flatMap {
            group == nil
                ? engine.groups.replicas.leader(of: $0, engine.context)
                : engine.groups.replicas[$0].core.leader
        }
        let commit = group.map { engine.groups.replicas[$0].core.commit } ?? 0
        var lines = ["role:master"]
        if let group, engine.groups.replicas[group].isLeader {
            lines.append("raft_role:leader")
            let followers = engine.groups.replicas[group].followersWithKeys
            lines.append(
                "connected_slaves:\(followers.count { engine.peers.isLinked($0.id) })")
            var number = 0
            for follower in followers where engine.peers.isLinked(follower.id) {
                let hello = engine.peers.hello(of: follower.id)
                let lag = lag(of: follower, in: group, engine)
                lines.append(
                    "slave\(number):ip=\(hello?.clientHost ?? ""),port=\(hello?.clientPort ?? 0),state=\(state(of: follower)),offset=\(follower.match),lag=\(lag)"
                )
                number += 1
            }
        } else {
            let peer = leader.flatMap { id in engine.peers.all.first { $0.id == id } }
            lines.append("raft_role:\(group == nil ? "none" : "follower")")
            lines.append("raft_leader_host:\(peer?.hello?.clientHost ?? peer?.host ?? "")")
            lines.append("raft_leader_port:\(peer?.hello?.clientPort ?? 0)")
            lines.append("connected_slaves:0")
        }
        lines += engine.clients.exportSummaries(now: engine.context.now.boot).enumerated().map {
            "export\($0):\($1)"
        }
        let id = engine.membership.map.map(PublicID.replicationID)
        lines.append("master_failover_state:no-failover")
        lines.append("master_replid:\(id ?? String(repeating: "0", count: 40))")
        lines.append("master_repl_offset:\(commit)")
        lines.append("repl_backlog_active:0")
        return lines
    }

    /// Redis's terms for a follower's replication state: receiving entries, receiving a snapshot, or neither yet.
    private static func state(of follower: FollowerStatus) -> String {
        switch follower.state {
        case .replicate: "online"
        case .snapshot: "send_bulk"
        case .probe: "wait_bgsave"
        }
    }

    /// Seconds since the follower last proved that it keeps up, like the time since the last REPLCONF ACK in Redis.
    /// While entries are in flight to it, only an acknowledgement counts. If it has all entries, any sign of life does.
    private static func lag(
        of follower: FollowerStatus, in group: GroupID, _ engine: borrowing Engine
    ) -> Int64 {
        var heard = follower.repliedAt
        if follower.match >= engine.groups.replicas[group].core.lastIndex,
            let alive = engine.context.liveness.lastHeard(from: follower.id)
        {
            heard = max(heard ?? alive, alive)
        }
        return heard.map { max(0, (engine.context.now.boot - $0).milliseconds / 1000) } ?? 0
    }

    private static func cpu(_ engine: borrowing Engine) -> [String] {
        let host = engine.context.diagnostics.host
        return [
            "used_cpu_sys:\(IntegerText.seconds(host.systemTime))",
            "used_cpu_user:\(IntegerText.seconds(host.userTime))",
        ]
    }

    private static func keyspace(_ engine: borrowing Engine) -> [String] {
        var lines: [String] = []
        for database in 0..<Keyspace.databaseCount {
            var (keys, expiring, hashes) = (0, 0, 0)
            for group in engine.groups.replicas.ids {
                hashes += engine.groups.replicas[group].state.context.keyspace.timedHashCount(
                    database)
                keys += engine.groups.replicas[group].state.context.keyspace.keyCount(database)
                expiring += engine.groups.replicas[group].state.context.keyspace.expiringCount(
                    database)
            }
            if keys > 0 {
                lines.append(
                    "db\(database):keys=\(keys),expires=\(expiring),avg_ttl=0,subexpiry=\(hashes)")
            }
        }
        return lines
    }

    private static func raft(_ engine: borrowing Engine) -> [String] {
        let health = HealthReport(engine)
        let groups = engine.membership.map?.keyGroups ?? []
        let copysets = engine.membership.map.map { Copysets($0).sets.count } ?? 0
        var lines = [
            "raft_node_id:\(engine.membership.id.raw)",
            "raft_node_name:\(engine.context.configuration.nodeName)",
            "raft_membership:\(engine.context.cluster.muteReason == nil ? "\(engine.membership.state)" : "mute")",
            "raft_cluster_version:\(engine.context.cluster.clusterVersion)",
            "raft_processes:\(engine.knownProcesses.map { String($0, radix: 16) }.joined(separator: "/"))",
            "raft_witness:\(engine.context.configuration.witness ? 1 : 0)",
            "raft_read_lease:\(engine.context.configuration.usesReadLease ? 1 : 0)",
            "raft_groups:\(engine.groups.replicas.ids.count)",
            "raft_groups_active:\(engine.groups.replicas.active.count)",
            "raft_groups_retired:\(engine.context.map?.retiredGroups.count ?? 0)",
            "raft_num_nodes:\(engine.membership.members.count { !$0.isLeaving })",
            "raft_num_groups:\(groups.count)",
            "raft_num_copysets:\(copysets)",
            "raft_merging_groups:\(groups.count { $0.partner != nil || $0.merge != nil })",
            "raft_health:\(health.verdict.rawValue)",
            "raft_unavailable_groups:\(health.cluster.unavailableCount)",
            "raft_degraded_groups:\(health.cluster.degradedCount)",
            "raft_writes_refused:\(health.refusalFlags)",
            "raft_health_warnings:\(health.warningFlags)",
        ]
        for group in engine.groups.replicas.ids {
            let leader =
                engine.groups.replicas[group].core.leader.map { engine.context.name(of: $0) }
                ?? "none"
            let holdsLease = engine.groups.replicas[group].core.holdsLease(
                now: engine.context.now.boot, liveness: engine.context.liveness)
            let lag =
                engine.groups.replicas[group].core.lastIndex
                - min(
                    engine.groups.replicas[group].core.lastIndex,
                    engine.groups.replicas[group].state.applied)
            lines.append(
                "raft_group\(group.raw):role=\(engine.groups.replicas[group].core.role),leader=\(leader),term=\(engine.groups.replicas[group].core.term),commit=\(engine.groups.replicas[group].core.commit),applied=\(engine.groups.replicas[group].state.applied),last=\(engine.groups.replicas[group].core.lastIndex),lag=\(lag),lease=\(holdsLease ? 1 : 0),election=\(engine.groups.replicas[group].core.electionReason.rawValue),leader_changes=\(engine.groups.replicas[group].leaderChanges),unacknowledged_writes=\(engine.router.routes[group].writesOutstanding),failed_writes=\(engine.router.routes[group].writesGivenUp)"
            )
            for follower in engine.groups.replicas[group].core.followers {
                lines.append(
                    "raft_group\(group.raw)_\(engine.context.name(of: follower.id)):match=\(follower.match),lag=\(engine.groups.replicas[group].core.lastIndex - min(follower.match, engine.groups.replicas[group].core.lastIndex))"
                )
            }
        }
        for peer in engine.peers.all {
            let heard = engine.context.liveness.lastHeard(from: peer.id)
            lines.append(
                "raft_peer_\(peer.name):link=\(engine.peers.isLinked(peer.id) ? "up" : "down"),last_heard_ms=\(heard.map { (engine.context.now.boot - $0).milliseconds } ?? -1),priority=\(engine.context.liveness.priority(of: peer.id)),clock=\(engine.membership.clockState(of: peer.id, engine.context)),sent_bytes=\(peer.bytesSent),received_bytes=\(peer.bytesReceived)"
            )
        }
        lines += engine.membership.clockLines(engine.context)
        if let group = engine.groups.replicas.ids.data.first {
            let timeline = engine.groups.replicas[group].proposer.timeline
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

    /// Formats a ratio as in Redis, with two decimals.
    private static func ratio(_ part: Int, _ whole: Int) -> String {
        IntegerText.fixedPoint(whole == 0 ? 0 : part * 100 / whole, places: 2)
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
        return decimal(value, 2) + units[unit]
    }
}
