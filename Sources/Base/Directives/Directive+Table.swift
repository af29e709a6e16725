internal import Bytes
internal import Settings

extension Directive {
    /// All directives, in the order of `conf/skein.conf` and CONFIG GET.
    public static let all: [Directive] =
        Array(
            [
                node, placement, network, redirects, peerSecurity, tls, access, gateway, etcd,
                archive,
                clientLimits, log, eviction,
                consensus, encodings, diagnostics, fixed,
            ].joined())

    /// The directive with this name, in any case.
    public static func named(_ name: String) -> Directive? {
        let name = name.asciiLowercased()
        return all.first { $0.name == name }
    }

    /// Labels are compared as strings, which is the same as comparing their bytes only for ASCII.
    private static func label(
        _ name: String, _ field: any WritableKeyPath<Configuration, String> & Sendable,
        bytesMax: Int
    ) -> Directive {
        .text(name, field, .atStart) { (label) throws(ValueError) in
            guard label.utf8.count <= bytesMax, label.utf8.allSatisfy({ 0x21..<0x7F ~= $0 }) else {
                throw ValueError(
                    "a name of at most \(bytesMax) ASCII characters without blanks is needed")
            }
        }
    }

    private static let node: [Directive] = [
        .text(
            "node-name", \.nodeName, .atStart,
            check: { (name) throws(ValueError) in try InitialMember.checkName(name) }),
        .words(
            "initial-cluster", .atStart,
            read: { $0.initialCluster.map(\.text).joined(separator: ",") },
            write: { (configuration, words) throws(ValueError) in
                configuration.initialCluster = try InitialMember.parse(words)
            }),
        .words(
            "join", .atStart,
            read: { configuration in
                let places = configuration.joinThrough.map(\.text)
                return places.isEmpty
                    ? configuration.join ? "yes" : "no" : places.joined(separator: ",")
            },
            write: { (configuration, words) throws(ValueError) in
                configuration.joinThrough = []
                if words == ["yes"] || words == ["no"] {
                    configuration.join = words == ["yes"]
                    return
                }
                for part in words.joined(separator: ",").split(separator: ",") {
                    guard part.contains(":") else {
                        throw ValueError("argument must be 'yes', 'no' or the addresses of members")
                    }
                    configuration.joinThrough.append(try Endpoint(parsing: part))
                }
                guard 1...16 ~= configuration.joinThrough.count else {
                    throw ValueError("one to 16 addresses are possible")
                }
                configuration.join = true
            }),
        .integer("initial-groups", \.initialGroups, 1...Configuration.groupsMax, .atStart),
        .integer("replication-factor", \.replicationFactor, 1...7, .atRunTime),
        label("zone", \.zone, bytesMax: 255),
        label("host", \.machine, bytesMax: 64),
        .flag("witness", \.witness, .atStart),
        .integer("node-replace-after", \.nodeReplaceAfterSeconds, 0...Int(Int32.max), .clusterWide),
        .bytes("replica-move-rate", \.replicaMoveRate, 0...1 << 40, .clusterWide),
        .flag("region-compression", \.regionCompression, .clusterWide),
        .flag("auto-split", \.autoSplit, .clusterWide),
        .bytes("split-size", \.splitSize, 0...1 << 50, .clusterWide),
        .bytes("split-share-size", \.splitShareSize, 0...1 << 50, .clusterWide),
        .integer("split-load", \.splitLoad, 0...Int(Int32.max), .clusterWide),
        .integer("split-max-groups", \.splitMaxGroups, 1...Configuration.groupsMax, .clusterWide),
        .flag("auto-merge", \.autoMerge, .clusterWide),
        .integer("merge-after", \.mergeAfterSeconds, 1...Int(Int32.max), .clusterWide),
    ]

    private static let network: [Directive] = [
        .words(
            "bind", .atStart,
            read: { $0.bind.map(\.text).joined(separator: " ") },
            write: { (configuration, words) throws(ValueError) in
                guard words.count <= Configuration.bindMax else {
                    throw ValueError("Too many bind addresses specified.")
                }
                guard !words.isEmpty else { throw ValueError("at least one address is needed") }
                configuration.bind = try words.map(BindAddress.init(parsing:))
            }),
        .flag("protected-mode", \.protectedMode, .atRunTime),
        .text(
            "requirepass", \.requirepass, .clusterWide,
            check: { (password) throws(ValueError) in
                // Invalid UTF-8 arrives here as this character, and nobody could log in.
                guard !password.contains("\u{FFFD}") else {
                    throw ValueError("the password must be UTF-8")
                }
            }),
        .integer("port", \.port, 0...65535, .atStart),
        .integer("cluster-port", \.clusterPort, 0...65535, .atStart),
        .words(
            "http-port", .atStart,
            read: { configuration in
                guard !configuration.httpPorts.isEmpty else { return "0" }
                return configuration.httpPorts.map(String.init).joined(separator: " ")
            },
            write: { (configuration, words) throws(ValueError) in
                guard words.count <= Configuration.httpPortsMax else {
                    throw ValueError("too many ports")
                }
                var ports: [Int] = []
                for word in words where word != "0" || words.count > 1 {
                    let port = try parseInteger(word, in: 1...65535)
                    guard !ports.contains(port) else { throw ValueError("\(port) is there twice") }
                    ports.append(port)
                }
                configuration.httpPorts = ports
            }),
        .text(
            "sentinel-master-name", \.sentinelMasterName, .clusterWide,
            check: { (name) throws(ValueError) in
                guard !name.isEmpty, !name.contains(" ") else {
                    throw ValueError("a name without blanks is needed")
                }
            }),
        .integer("io-threads", \.ioThreads, 0...128, .atStart),
        .integer("tcp-backlog", \.tcpBacklog, 1...65535, .atStart),
        .integer("tcp-keepalive", \.tcpKeepaliveSeconds, 0...Int(Int32.max), .atRunTime),
        .integer("timeout", \.timeoutSeconds, 0...Int(Int32.max), .atRunTime),
        .integer("maxclients", \.maxclients, 1...Int(UInt32.max), .atRunTime),
    ]

    private static let redirects: [Directive] = [
        .integer("redirect-port", \.redirectPort, 0...65535, .atStart),
        .choice("redirect-to", \.redirectTo, .clusterWide),
        .flag("cross-slot", \.crossSlot, .clusterWide),
        .text(
            "cluster-announce-ip", \.announced.ip, .atRunTime,
            check: { (address) throws(ValueError) in
                guard address.utf8.count < 256,
                    address.utf8.allSatisfy({ 0x21..<0x7F ~= $0 && $0 != 0x2C })
                else { throw ValueError("an address without blanks is needed") }
            }),
        .text(
            "cluster-announce-hostname", \.announced.hostname, .atRunTime,
            check: { (name) throws(ValueError) in
                guard name.utf8.count < 256 else {
                    throw ValueError("Hostnames must be less than 256 characters")
                }
                let isPlain = name.utf8.allSatisfy {
                    $0 &- 0x30 < 10 || $0 | 0x20 &- 0x61 < 26 || $0 == 0x2D || $0 == 0x2E
                }
                guard isPlain else {
                    throw ValueError(
                        "Hostnames may only contain alphanumeric characters, hyphens or dots")
                }
            }),
        .integer("cluster-announce-port", \.announced.port, 0...65535, .atRunTime),
        .integer("cluster-announce-bus-port", \.announced.busPort, 0...65535, .atRunTime),
        .choice("cluster-preferred-endpoint-type", \.preferredEndpoint, .atRunTime),
    ]

    private static let clientLimits: [Directive] = [
        .bytes("proto-max-bulk-len", \.protoMaxBulkLen, 1 << 20...512 << 20, .atRunTime),
        .bytes(
            "client-query-buffer-limit", \.clientQueryBufferLimit, 1 << 20...Int.max, .atRunTime),
        .words(
            "maxmemory-clients", .atRunTime,
            read: { $0.maxMemoryClients.text },
            write: { (configuration, words) throws(ValueError) in
                guard words.count == 1, let share = MemoryShare(words[0]) else {
                    throw ValueError("argument must be a memory or percent value")
                }
                // With a lower limit nobody could connect to raise it again.
                if case .bytes(let bytes) = share, bytes > 0 {
                    try check(bytes, in: 1 << 20...Int.max)
                }
                configuration.maxMemoryClients = share
            }),
        .words(
            "client-output-buffer-limit", .atRunTime,
            read: { $0.clientOutputBufferLimit.text },
            write: { (configuration, words) throws(ValueError) in
                try configuration.clientOutputBufferLimit.change(words)
            }),
        .text(
            "notify-keyspace-events", .clusterWide, read: { $0.notifiedEvents.text },
            write: { (configuration, text) throws(ValueError) in
                configuration.notifiedEvents = try NotifiedEvents(text)
            }),
        .integer("tracking-table-max-keys", \.trackingTableMaxKeys, 0...Int(Int32.max), .atRunTime),
        .milliseconds(
            "tracking-max-staleness", \.trackingMaxStaleness, 100...3_600_000, .atRunTime),
        .milliseconds("watch-history-time", \.watchHistoryTime, 2000...86_400_000, .clusterWide),
        .bytes("watch-history-size", \.watchHistoryBytes, 64 << 10...256 << 20, .clusterWide),
    ]

    private static let log: [Directive] = [
        .text(
            "dir", \.dir, .atStart,
            check: { (path) throws(ValueError) in
                guard !path.isEmpty else { throw ValueError("a directory is needed") }
            }),
        .choice("appendfsync", \.appendfsync, .atStart),
        .flag("allow-write-loss", \.allowsWriteLoss, .atStart),
        .bytes("raft-log-cache", \.raftLogCache, 1 << 20...1 << 40, .atRunTime),
        .bytes("maxmemory", \.maxMemory, 0...1 << 50, .atRunTime),
        .choice("storage-engine", \.storage.engine, .atStart),
        .bytes("storage-max-size", \.storage.maxBytes, 0...1 << 50, .atRunTime),
        .flag("debug-spill-everything", \.storage.spillsEverything, .atStart),
        .flag("ordered-index", \.orderedIndex, .atStart),
        .bytes("wal-max-size", \.walMaxSize, 16 << 20...1 << 50, .atRunTime),
        .integer("wal-growth-percentage", \.walGrowthPercentage, 0...1000, .atRunTime),
        .bytes("once-max-size", \.onceMaxSize, 64 << 10...256 << 20, .clusterWide),
        .milliseconds("once-timeout", \.onceTimeout, 1000...604_800_000, .clusterWide),
        .flag("active-expire", \.activeExpire, .clusterWide),
        .flag("import-mode", \.importMode, .clusterWide),
    ]

    private static let consensus: [Directive] = [
        .milliseconds("election-timeout", \.electionTimeout, 10...60_000, .atStart),
        .milliseconds("heartbeat-interval", \.heartbeatInterval, 1...30_000, .atStart),
        .integer("leader-priority", \.leaderPriority, 0...1000, .atRunTime),
        .integer("clock-drift-limit", \.clockDriftLimit, 1...50, .atStart),
        .flag("cluster-version-hold", \.clusterVersionHold, .atRunTime),
        .choice("read-lease", \.readLease, .atStart),
        .choice("follower-reads", \.followerReads, .atRunTime),
        .milliseconds("request-timeout", \.requestTimeout, 1...3_600_000, .atRunTime),
        .milliseconds("queue-wait-limit", \.queueWaitLimit, 0...3_600_000, .atRunTime),
        // The older name is from before Redis 7.
        .milliseconds("busy-reply-threshold", \.busyReplyThreshold, 0...3_600_000, .clusterWide),
        .milliseconds("lua-time-limit", \.busyReplyThreshold, 0...3_600_000, .clusterWide),
        .choice("pipeline-order", \.pipelineOrder, .atRunTime),
        .milliseconds("busy-limit", \.busyLimit, 10...3_600_000, .atStart),
        .milliseconds("disk-stall-limit", \.diskStallLimit, 10...3_600_000, .atStart),
    ]

    private static let diagnostics: [Directive] = [
        .choice("enable-debug-command", \.enableDebugCommand, .atStart),
        .choice("loglevel", \.loglevel, .atRunTime),
        .text("logfile", \.logfile, .atStart),
        .choice("log-format", \.logFormat, .atStart),
        .integer(
            "slowlog-log-slower-than", \.commandLog.slowMicroseconds, -1...1 << 40, .atRunTime),
        .integer("slowlog-max-len", \.commandLog.slowCount, 0...1 << 20, .atRunTime),
        // Valkey's names for these two.
        .integer(
            "commandlog-execution-slower-than", \.commandLog.slowMicroseconds, -1...1 << 40,
            .atRunTime),
        .integer(
            "commandlog-slow-execution-max-len", \.commandLog.slowCount, 0...1 << 20, .atRunTime),
        .integer(
            "commandlog-request-larger-than", \.commandLog.requestBytes, -1...1 << 40, .atRunTime),
        .integer(
            "commandlog-large-request-max-len", \.commandLog.requestCount, 0...1 << 20, .atRunTime),
        .integer("commandlog-reply-larger-than", \.commandLog.replyBytes, -1...1 << 40, .atRunTime),
        .integer(
            "commandlog-large-reply-max-len", \.commandLog.replyCount, 0...1 << 20, .atRunTime),
        .integer(
            "latency-monitor-threshold", \.commandLog.latencyMilliseconds, 0...Int(Int32.max),
            .atRunTime),
    ]

    private static let fixed: [Directive] =
        [
            .fixed("appendonly", "yes", "every write is in the log before it is acknowledged"),
            .fixed("save", "", "the log is the durable state; there are no dumps to schedule"),
            .fixed("databases", "16", "the number of databases is part of the replicated state"),
            .fixed(
                "cluster-enabled", "no",
                "a node speaks as one of Redis Cluster on its redirect-port"),
            .fixed("daemonize", "no", "a service manager or scripts/cluster does this better"),
            .fixed("unixsocket", "", "clients connect over TCP"),
            .fixed(
                "replicaof", "",
                "replicas are members of the cluster, and skein import follows a Redis"),
        ]

    /// The highest limit for compact collections: each command on one iterates over it.
    private static let compactMax = 1 << 16

    /// Most directives have two names; the older one is from before Redis 7.
    private static let encodings: [Directive] = [
        limit("hash-max-listpack-entries", \.encodings.hashEntries),
        limit("hash-max-ziplist-entries", \.encodings.hashEntries),
        limit("hash-max-listpack-value", \.encodings.hashValueBytes),
        limit("hash-max-ziplist-value", \.encodings.hashValueBytes),
        limit("set-max-intset-entries", \.encodings.intsetEntries),
        limit("zset-max-listpack-entries", \.encodings.sortedSetEntries),
        limit("zset-max-ziplist-entries", \.encodings.sortedSetEntries),
        limit("zset-max-listpack-value", \.encodings.sortedSetValueBytes),
        limit("zset-max-ziplist-value", \.encodings.sortedSetValueBytes),
        .integer(
            "list-max-listpack-size", \.encodings.listNodeSize, Int(Int32.min)...Int(Int32.max),
            .clusterWide),
        .integer(
            "list-max-ziplist-size", \.encodings.listNodeSize, Int(Int32.min)...Int(Int32.max),
            .clusterWide),
        .integer(
            "list-compress-depth", \.encodings.listCompressDepth, 0...Int(Int32.max), .clusterWide),
        .bytes("stream-node-max-bytes", \.encodings.streamNodeBytes, 0...Int.max, .clusterWide),
        .integer(
            "stream-node-max-entries", \.encodings.streamNodeEntries, 0...Int.max, .clusterWide),
        .integer("stream-idmp-duration", \.encodings.idempotenceSeconds, 1...86_400, .clusterWide),
        .integer("stream-idmp-maxsize", \.encodings.idempotenceSize, 1...10_000, .clusterWide),
        .bytes(
            "hll-sparse-max-bytes", \.encodings.hyperLogLogSparseBytes, 0...Int.max, .clusterWide),
    ]

    private static func limit(
        _ name: String, _ field: any WritableKeyPath<Configuration, Int> & Sendable
    ) -> Directive {
        .integer(name, field, 0...compactMax, .clusterWide)
    }
}
