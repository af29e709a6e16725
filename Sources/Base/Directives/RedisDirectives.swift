internal import Bytes

/// The directives of Redis and Valkey that Skein does not have.
enum RedisDirectives {
    /// Why a file must not set a name that is not in `Directive.all`, and what to do instead; nil if it can be ignored.
    static func objection(to name: String) -> String? {
        let name = name.asciiLowercased()
        if ignored.contains(name) { return nil }
        if let advice = replaced.first(where: { $0.prefixes.contains(where: name.hasPrefix) }) {
            return advice.text
        }
        guard name.utf8.allSatisfy({ $0 < 0x80 }) else {
            return "the name has a character that is not ASCII, and may be invisible: type it again"
        }
        return "unknown directive. Look up its spelling in skein.conf, or delete it"
    }

    /// Directives that cannot be ignored, by the beginnings of their names.
    private static let replaced: [(prefixes: [String], text: String)] = [
        (
            ["rename-command"],
            "commands cannot be renamed. Delete this line, and deny the command with an ACL rule, "
                + "as in 'user default on >PASSWORD ~* &* +@all -flushall'"
        ),
        (
            ["loadmodule", "enable-module-command"],
            "modules cannot be loaded, but JSON, search and Bloom filters are built in. Delete this line"
        ),
        (
            ["slaveof"],
            "replicas are members of the cluster, and skein import follows a Redis. Delete this line"
        ),
        (
            ["min-replicas-", "min-slaves-"],
            "every write waits for a majority of replication-factor replicas. Delete this line"
        ),
        (
            [
                "cluster-config-", "cluster-node-timeout", "cluster-replica-", "cluster-slave-",
                "cluster-allow-", "cluster-migration-", "cluster-require-",
            ],
            "a Skein cluster is set up with initial-cluster, and fails over by election-timeout. Delete this line"
        ),
        (
            ["replica-announce", "slave-announce-"],
            "a node announces its address with cluster-announce-ip. Delete this line"
        ),
        (["primaryauth", "primaryuser"], "Skein's names for these are masterauth and masteruser"),
        (["availability-zone"], "Skein's name for this is zone"),
        (
            ["tls-key-file-pass"],
            "the key must not have a passphrase. Remove that with 'openssl pkey', and delete this line"
        ),
        (["tls-ca-cert-dir"], "put the certificates into one file, and set tls-ca-cert-file"),
        (
            ["tls-client-"],
            "nodes identify themselves to each other with tls-cluster-cert-file and tls-cluster-key-file"
        ),
    ]

    /// Directives that have no effect here. They are accepted with a warning, so that a node starts with a file written for
    /// Redis. This list has only directives that can be ignored without breaking a promise.
    private static let ignored: Set<String> = [
        "active-defrag-cycle-max", "active-defrag-cycle-min", "active-defrag-cycle-us",
        "active-defrag-ignore-bytes", "active-defrag-max-scan-fields",
        "active-defrag-threshold-lower", "active-defrag-threshold-upper", "active-expire-effort",
        "activedefrag", "activerehashing", "always-show-logo", "aof-disable-auto-gc",
        "aof-integrity-check", "aof-load-corrupt-tail-max-size", "aof-load-truncated",
        "aof-offload-write-timeout", "aof-replication-offset", "aof-rewrite-cpulist",
        "aof-rewrite-incremental-fsync", "aof-timestamp-enabled", "aof-use-rdb-preamble",
        "appenddirname", "appendfilename", "array-slice-size", "array-sparse-kmax",
        "array-sparse-kmin", "auto-aof-rewrite-min-size", "auto-aof-rewrite-percentage",
        "backup-sealed-ttl", "backupdirname", "bgsave-cpulist", "bio-aof-offload-enabled",
        "bio-cpulist", "cluster-announce-human-nodename", "crash-log-enabled",
        "crash-memcheck-enabled", "dbfilename", "disable-thp", "dual-channel-replication-enabled",
        "dynamic-hz", "hash-max-template-entries", "hash-min-template-entries",
        "hash-rdb-load-max-template-entries", "hash-rdb-load-min-template-entries",
        "hash-rdb-load-template-disassembly-threshold", "hide-user-data-from-log", "hz",
        "ignore-warnings", "io-threads-do-reads", "jemalloc-bg-thread", "latency-tracking",
        "latency-tracking-info-percentiles", "lazyfree-lazy-eviction", "lazyfree-lazy-expire",
        "lazyfree-lazy-server-del", "lazyfree-lazy-user-del", "lazyfree-lazy-user-flush",
        "locale-collate", "max-new-connections-per-cycle", "max-new-tls-connections-per-cycle",
        "maxmemory-eviction-tenacity", "no-appendfsync-on-rewrite", "off-cpu-tracking",
        "oom-score-adj", "oom-score-adj-values", "pidfile", "prefetch-batch-max-size",
        "proc-title-template", "rdb-del-sync-files", "rdb-save-incremental-fsync",
        "rdb-version-check", "rdbchecksum", "rdbcompression", "repl-backlog-size",
        "repl-backlog-ttl", "repl-compression", "repl-disable-tcp-nodelay", "repl-diskless-load",
        "repl-diskless-sync", "repl-diskless-sync-delay", "repl-diskless-sync-max-replicas",
        "repl-ping-replica-period", "repl-throttling-enabled", "repl-timeout",
        "replica-ignore-maxmemory", "replica-lazy-flush", "replica-priority", "replica-read-only",
        "replica-serve-stale-data", "sanitize-dump-payload", "server-cpulist",
        "set-max-listpack-entries", "set-max-listpack-value", "set-proc-title", "slave-lazy-flush",
        "slave-priority", "slave-read-only", "slave-serve-stale-data",
        "stop-writes-on-bgsave-error", "supervised", "syslog-enabled", "syslog-facility",
        "syslog-ident", "tls-dh-params-file", "tls-prefer-server-ciphers", "tls-session-cache-size",
        "tls-session-cache-timeout", "tls-session-caching", "unixsocketgroup", "unixsocketperm",
    ]
}
