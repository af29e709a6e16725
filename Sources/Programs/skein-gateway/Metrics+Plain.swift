internal import GatewayCore

/// The metrics without labels, by their field in INFO. Fields that the node only has for old clients' sake, and always
/// replies with the same number, are not here.
extension Metrics {
    struct Row {
        let field, name: String
        let kind: Exposition.Kind
        let help: String
        var scale = 1.0

        init(
            _ field: String, _ name: String, _ help: String, _ kind: Exposition.Kind = .gauge,
            scale: Double = 1
        ) {
            self.field = field
            self.name = name
            self.kind = kind
            self.help = help
            self.scale = scale
        }
    }

    static let plain = [
        Row("uptime_in_seconds", "redis_uptime_in_seconds", "Seconds since the node started"),
        Row("process_id", "redis_process_id", "Process id of the node"),

        Row("connected_clients", "redis_connected_clients", "Clients that are connected"),
        Row("maxclients", "redis_max_clients", "The most clients that may connect"),
        Row("maxclients", "redis_config_maxclients", "The most clients that may connect"),
        Row("cluster_connections", "redis_cluster_connections", "Connections with other nodes"),
        Row("blocked_clients", "redis_blocked_clients", "Clients in blocking commands"),

        Row("used_memory", "redis_memory_used_bytes", "Memory in use"),
        Row("used_memory_rss", "redis_memory_used_rss_bytes", "Resident memory"),
        Row("used_memory_rss", "process_resident_memory_bytes", "Resident memory of the node"),
        Row("used_memory_peak", "redis_memory_used_peak_bytes", "The most resident memory so far"),
        Row("used_memory_dataset", "redis_memory_used_dataset_bytes", "Memory of keys and values"),
        Row("used_memory_overhead", "redis_memory_used_overhead_bytes", "Memory of all else"),
        Row("used_memory_startup", "redis_memory_used_startup_bytes", "Memory of an empty node"),
        Row("cold_bytes", "skein_storage_cold_bytes", "Bytes of the values in the value store"),
        Row("cold_values", "skein_storage_cold_values", "Values in the value store"),
        Row(
            "storage_max_size", "skein_storage_max_bytes",
            "The directive storage-max-size; 0: no limit"),
        Row(
            "storage_hits", "skein_storage_hits_total", "Uses of keys whose value was in memory",
            .counter),
        Row(
            "storage_misses", "skein_storage_misses_total", "Uses of keys whose value was cold",
            .counter),
        Row(
            "storage_spills", "skein_storage_spills_total", "Values written to the value store",
            .counter),
        Row(
            "storage_blocking_loads", "skein_storage_blocking_loads_total",
            "Loads for which the event loop has waited", .counter),
        Row(
            "storage_write_stalls", "skein_storage_write_stalls_total",
            "Periods in which the storage engine has stalled writes", .counter),
        Row(
            "storage_write_stall_usec", "skein_storage_write_stall_seconds_total",
            "How long the storage engine has stalled writes", .counter, scale: 1e-6),
        Row(
            "storage_errors", "skein_storage_errors_total", "Errors of the storage engine", .counter
        ),
        Row(
            "storage_throttling_writes", "skein_storage_throttling_writes",
            "Whether writes wait for spilling"),
        Row("maxmemory", "redis_memory_max_bytes", "The directive maxmemory; 0: no limit"),
        Row("maxmemory", "redis_config_maxmemory", "The directive maxmemory; 0: no limit"),
        Row(
            "total_system_memory", "redis_total_system_memory_bytes", "Memory of the machine"),
        Row(
            "mem_fragmentation_ratio", "redis_mem_fragmentation_ratio",
            "Resident memory by memory in use"),
        Row("mem_clients_normal", "redis_mem_clients_normal", "Memory of clients' buffers"),

        Row("loading", "redis_loading_dump_file", "Whether the node loads a snapshot"),
        Row(
            "rdb_changes_since_last_save", "redis_rdb_changes_since_last_save",
            "Entries since the last snapshot"),
        Row(
            "rdb_bgsave_in_progress", "redis_rdb_bgsave_in_progress", "Whether a snapshot is taken"),
        Row(
            "rdb_last_save_time", "redis_rdb_last_save_timestamp_seconds",
            "When the last snapshot was taken, since 1970"),
        Row(
            "rdb_last_bgsave_status", "redis_rdb_last_bgsave_status",
            "Whether the last snapshot succeeded"),
        Row(
            "rdb_last_bgsave_time_sec", "redis_rdb_last_bgsave_duration_sec",
            "Seconds that the last snapshot took; -1: there was none"),
        Row("aof_enabled", "redis_aof_enabled", "Whether writes are logged"),
        Row("aof_last_write_status", "redis_aof_last_write_status", "Whether the log has space"),

        Row(
            "total_connections_received", "redis_connections_received_total",
            "Clients that connected", .counter),
        Row(
            "rejected_connections", "redis_rejected_connections_total",
            "Clients that were refused", .counter),
        Row(
            "total_commands_processed", "redis_commands_processed_total",
            "Commands of this node's clients", .counter),
        Row(
            "total_net_input_bytes", "redis_net_input_bytes_total",
            "Bytes received from clients", .counter),
        Row(
            "total_net_output_bytes", "redis_net_output_bytes_total",
            "Bytes sent to clients", .counter),
        Row(
            "total_reads_processed", "redis_total_reads_processed",
            "Reads from client sockets", .counter),
        Row(
            "total_writes_processed", "redis_total_writes_processed",
            "Writes to client sockets", .counter),
        Row("total_error_replies", "redis_total_error_replies", "Errors sent to clients", .counter),
        Row("expired_keys", "redis_expired_keys_total", "Keys that expired", .counter),
        Row(
            "evicted_keys", "redis_evicted_keys_total", "Keys evicted for maxmemory", .counter),
        Row(
            "evicted_clients", "redis_evicted_clients_total",
            "Clients closed because all together took too much memory", .counter),
        Row(
            "client_output_buffer_limit_disconnections",
            "redis_client_output_buffer_limit_disconnections_total",
            "Clients closed because they did not read their replies", .counter),
        Row("keyspace_hits", "redis_keyspace_hits_total", "Reads that found their key", .counter),
        Row("keyspace_misses", "redis_keyspace_misses_total", "Reads that found no key", .counter),
        Row(
            "eventloop_cycles", "redis_eventloop_cycles_total", "Turns of the event loop", .counter),
        Row(
            "eventloop_duration_sum", "redis_eventloop_duration_sum_usec_total",
            "Microseconds of all turns, without waiting", .counter),
        Row(
            "used_cpu_sys", "redis_cpu_sys_seconds_total", "Processor time in the kernel", .counter),
        Row(
            "used_cpu_user", "redis_cpu_user_seconds_total",
            "Processor time in the program", .counter),

        Row("connected_slaves", "redis_connected_slaves", "Followers connected to this leader"),
        Row(
            "master_repl_offset", "redis_master_repl_offset",
            "Committed entries of the first data group"),
        Row(
            "cluster_enabled", "redis_cluster_enabled",
            "Whether clients need Redis Cluster's protocol"),

        Row(
            "wal_written_bytes", "etcd_disk_wal_write_bytes_total", "Bytes written to the log"),
        Row(
            "used_memory_dataset", "etcd_mvcc_db_total_size_in_bytes", "Memory of keys and values"),
        Row("wal_live_bytes", "skein_wal_size_bytes", "Size of the log on disk"),
        Row("disk_free_bytes", "skein_disk_free_bytes", "Free space of the data directory's disk"),
        Row("disk_total_bytes", "skein_disk_size_bytes", "Size of the data directory's disk"),
        Row("disk_reserve_bytes", "skein_disk_reserve_bytes", "The node's reserve on that disk"),
        Row(
            "overload_refused_commands", "skein_overload_refused_commands_total",
            "Commands refused because too many were waiting", .counter),
        Row(
            "timed_out_commands", "skein_timed_out_commands_total",
            "Commands that got no reply within request-timeout", .counter),
        Row(
            "eventloop_duration_max", "skein_eventloop_duration_max_seconds",
            "The longest turn of the event loop", scale: 1e-6),
        Row("raft_num_nodes", "skein_nodes", "Nodes of the cluster"),
        Row("raft_num_groups", "skein_groups", "Groups of the cluster that hold keys"),
        Row("raft_num_copysets", "skein_copysets", "Disjoint sets of nodes that hold them"),
        Row("raft_merging_groups", "skein_merging_groups", "Groups that take part in a merge"),
        Row(
            "raft_unavailable_groups", "skein_unavailable_groups",
            "Groups without a leader that the node reaches"),
        Row(
            "raft_degraded_groups", "skein_degraded_groups", "Groups that serve, but lack a replica"
        ),

        Row("read_replicas", "skein_read_replicas", "Read replicas that serve on this node"),
        Row(
            "placement_policy_met", "skein_placement_policy_met",
            "Whether all replicas are where the placement policy wants them"),
        Row(
            "regions_at_risk", "skein_regions_at_risk",
            "Regions whose loss would stop a group under survive region"),

        Row("search_number_of_indexes", "redis_search_number_of_indexes", "Secondary indexes"),
        Row(
            "search_used_memory_indexes", "redis_search_used_memory_indexes_bytes",
            "Memory of the node's secondary indexes"),
        Row(
            "search_building_replicas", "skein_search_building_replicas",
            "Replicas on this node that are building an index"),
        Row("search_cursors", "skein_search_cursors", "Open cursors of FT.AGGREGATE"),
        Row("search_used_memory_cursors", "skein_search_cursor_bytes", "Memory of their rows"),

        Row("archive_enabled", "skein_archive_enabled", "Whether archive-url is set"),
        Row(
            "archive_lag_ms", "skein_archive_lag_seconds",
            "Age of the node's oldest write that the archive cannot restore", scale: 1e-3),
        Row("archive_failing", "skein_archive_failing", "Whether the archiver fails or is silent"),
        Row("archive_gaps", "skein_archive_gaps", "Periods that the archive cannot restore"),
        Row(
            "archive_last_base_time", "skein_archive_last_base_timestamp_seconds",
            "When the newest base backup was taken, since 1970"),
        Row(
            "archive_last_verified_time", "skein_archive_last_verified_timestamp_seconds",
            "When the archive last passed a verification, since 1970"),
        Row(
            "standby_lag_ms", "skein_standby_lag_seconds",
            "Time since a standby last confirmed that it has all of its archive", scale: 1e-3),
    ]
}
