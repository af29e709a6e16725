/// A directive that `CONFIG SET` can change. A test compares the tables with `conf/skein.conf`.
///
/// Nodes cannot be asked instead: the pod template is needed before any runs, and while all crash. A directive of a
/// newer server that is missing here still works, through a rolling restart.
public struct Directive: Hashable, Sendable {
    public let isClusterWide: Bool
    /// What it returns to when it is removed from the spec: the server's default, unless the pod has its own.
    public let defaultValue: String

    /// Sorted.
    public static let names = (Array(clusterWide.keys) + perNode.keys).sorted()

    /// Nil if the directive needs a restart, is unknown, or is `requirepass` or `standby-of`.
    public static func named(_ name: String) -> Directive? {
        let name = aliases[name] ?? name
        return clusterWide[name].map { Directive(isClusterWide: true, defaultValue: $0) }
            ?? perNode[name].map { Directive(isClusterWide: false, defaultValue: $0) }
    }

    /// The cluster-wide directives that a standby does not take from its primary.
    static let ownedByStandby: Set = [
        "archive-url", "import-mode", "replication-factor", "survive", "leader-region",
        "read-regions", "read-replicas", "placement-overrides", "eviction-hold",
    ]

    /// Two names of one directive must not be managed with different values.
    static let aliases = [
        "commandlog-execution-slower-than": "slowlog-log-slower-than",
        "commandlog-slow-execution-max-len": "slowlog-max-len",
        "hash-max-ziplist-entries": "hash-max-listpack-entries",
        "hash-max-ziplist-value": "hash-max-listpack-value",
        "list-max-ziplist-size": "list-max-listpack-size",
        "lua-time-limit": "busy-reply-threshold",
        "zset-max-ziplist-entries": "zset-max-listpack-entries",
        "zset-max-ziplist-value": "zset-max-listpack-value",
    ]

    private static let clusterWide: [String: String] = [
        "acl-max-staleness": "0",
        "acl-pubsub-default": "resetchannels",
        "active-expire": "yes",
        "archive-base-interval": "86400",
        "archive-interval": "500",
        "archive-keep-bases": "2",
        "archive-retention": "604800",
        "archive-url": "",
        "archive-verify-interval": "86400",
        "auto-merge": "yes",
        "auto-split": "yes",
        "busy-reply-threshold": "5000",
        "cross-slot": "no",
        "eviction-hold": "no",
        "hash-max-listpack-entries": "512",
        "hash-max-listpack-value": "64",
        "hll-sparse-max-bytes": "3000",
        "import-mode": "no",
        "leader-region": "",
        "lfu-decay-time": "1",
        "lfu-log-factor": "10",
        "list-compress-depth": "0",
        "list-max-listpack-size": "-2",
        "maxmemory-evict-databases": "",
        "maxmemory-evict-prefixes": "",
        "maxmemory-policy": "noeviction",
        "maxmemory-samples": "5",
        "merge-after": "300",
        "node-replace-after": "900",
        "notify-keyspace-events": "",
        "once-max-size": "32mb",
        "once-timeout": "3600000",
        "placement-overrides": "",
        "read-regions": "",
        "read-replicas": "0",
        "redirect-to": "leaders",
        "region-compression": "yes",
        "replica-move-rate": "64mb",
        "replication-factor": "3",
        "sentinel-master-name": "mymaster",
        "set-max-intset-entries": "512",
        "split-load": "1000",
        "split-max-groups": "128",
        "split-share-size": "0",
        "split-size": "32gb",
        "stream-idmp-duration": "100",
        "stream-idmp-maxsize": "100",
        "stream-node-max-bytes": "4096",
        "stream-node-max-entries": "100",
        "survive": "zone",
        "watch-history-size": "16mb",
        "watch-history-time": "60000",
        "zset-max-listpack-entries": "128",
        "zset-max-listpack-value": "64",
    ]

    private static let perNode: [String: String] = [
        "acllog-max-len": "128",
        "auth-delay": "1000",
        "auth-timeout": "30",
        "client-output-buffer-limit": "normal 1gb 256mb 60 slave 256mb 64mb 60 pubsub 32mb 8mb 60",
        "client-query-buffer-limit": "1gb",
        "cluster-announce-bus-port": "0",
        "cluster-announce-hostname": "",
        "cluster-announce-ip": "",
        "cluster-announce-port": "0",
        "cluster-preferred-endpoint-type": "hostname",
        "cluster-version-hold": "no",
        "commandlog-large-reply-max-len": "128",
        "commandlog-large-request-max-len": "128",
        "commandlog-reply-larger-than": "1048576",
        "commandlog-request-larger-than": "1048576",
        "etcd-port": "0",
        "etcd-tenant": "",
        "follower-reads": "auto",
        "latency-monitor-threshold": "0",
        "leader-priority": "100",
        "loglevel": "notice",
        "maxclients": "10000",
        "maxmemory": "0",
        "maxmemory-clients": "25%",
        "pipeline-order": "strict",
        "protected-mode": "yes",
        "proto-max-bulk-len": "512mb",
        "queue-wait-limit": "0",
        "raft-log-cache": "64mb",
        "request-timeout": "4000",
        "slowlog-log-slower-than": "10000",
        "slowlog-max-len": "128",
        "storage-max-size": "0",
        "tcp-keepalive": "300",
        "timeout": "0",
        "tls-auth-clients": "no",
        "tls-auth-clients-user": "off",
        "tls-ca-cert-file": "",
        "tls-cert-file": "",
        "tls-ciphers": "",
        "tls-ciphersuites": "",
        "tls-cluster-ca-cert-file": "",
        "tls-cluster-cert-file": "",
        "tls-cluster-key-file": "",
        "tls-key-file": "",
        "tls-protocols": "",
        "tracking-max-staleness": "1000",
        "tracking-table-max-keys": "1000000",
        "wal-max-size": "1gb",
        "wal-growth-percentage": "100",
    ]
}
