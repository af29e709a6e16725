public import Bytes

/// All settings of a node, typed. `Configuration()` has the defaults.
///
/// The table of directives (`Directive.all`) connects these fields with the configuration file, the
/// command line, CONFIG GET and CONFIG SET. `conf/skein.conf` explains each directive; a test
/// compares that file with the table.
public struct Configuration: Sendable, Equatable {
    // The node and its cluster.

    /// `node-name`: this node's name in `initialCluster`.
    public var nodeName = "n1"
    /// `initial-cluster`: the founding members; empty for a one-node cluster.
    public var initialCluster: [InitialMember] = []
    /// `join`: a node with an empty directory waits until a cluster adds it (SKEIN.MEET).
    public var join = false
    /// `join host:port`: members that the node asks for that, at their ports for clients.
    public var joinThrough: [Endpoint] = []
    /// Set by the host: a record outside the data directory says that this node has been a member of a cluster.
    public var wasMember = false
    /// Set by the host: how long founders with empty directories wait for a surviving member to connect.
    public var foundingDelay = Interval.seconds(0)
    /// `initial-groups`: the number of Raft groups that share the slots of a new cluster.
    public var initialGroups = 1
    /// `replication-factor`: on how many nodes each group of a new cluster is. CONFIG SET changes it for the cluster.
    public var replicationFactor = 3
    /// `region`: the data centre or area that this node's zone is in; empty for none.
    public var region = ""
    /// In which regions the groups are.
    public var placement = PlacementDirectives()
    /// `zone`: what may fail at once with this node. Replicas of a group are in different ones, if possible.
    public var zone = ""
    /// `host`: names this node's machine. Nodes with the same label never hold the same group; empty for none.
    public var machine = ""
    /// `witness`: this node votes and keeps logs, but holds no keys.
    public var witness = false
    /// `node-replace-after`: seconds that a node may be gone before others get its replicas; 0 for ever.
    public var nodeReplaceAfterSeconds = 900
    /// `replica-move-rate`: bytes per second that a node sends for replica moves; 0 for no limit.
    public var replicaMoveRate = 64 << 20
    /// `region-compression`: whether frames to nodes in other regions are compressed.
    public var regionCompression = true
    /// `auto-split`: groups split by themselves, by the four settings below.
    public var autoSplit = true
    /// `split-size`: a group with more bytes is split; 0 for never.
    public var splitSize = 32 << 30
    /// `split-share-size`: a cluster with more bytes spreads them over all nodes; 0 for only when that pays.
    public var splitShareSize = 0
    /// `split-load`: a busy cluster is split only above so many accesses per second; 0 for never.
    public var splitLoad = 1000
    /// `split-max-groups`: automatic splits stop at this many groups.
    public var splitMaxGroups = 128
    /// `auto-merge`: groups merge by themselves, unless `autoSplit` is off.
    public var autoMerge = true
    /// `merge-after`: for how long an operator's groups, and those that were large or busy, are not merged.
    public var mergeAfterSeconds = 300

    // The network.

    /// `bind`: where to listen; never empty. Connections to peers are made from the first address.
    public var bind = [BindAddress.loopback]
    /// `protected-mode`: refuse clients on other machines while no password is set.
    public var protectedMode = true
    /// `sentinel-master-name`: the name by which SENTINEL knows the cluster.
    public var sentinelMasterName = "mymaster"
    /// `requirepass`: the password that clients must give; empty: none.
    public var requirepass = ""
    /// `port`: for clients; 0 to accept none.
    public var port = 6379
    /// `cluster-port` as written; 0 means `port` + 10000. See `peerPort`.
    public var clusterPort = 0
    /// `redirect-port`: for clients of Redis Cluster; 0 to accept none.
    public var redirectPort = 0
    /// `redirect-to`: which nodes these are told to use.
    public var redirectTo = RedirectTargets.leaders
    /// `cross-slot`: whether these may name keys of several slots in one command.
    public var crossSlot = false
    /// `cluster-announce-...`: where clients of Redis Cluster reach this node, if not where it listens.
    public var announced = AnnouncedAddress()
    /// `cluster-preferred-endpoint-type`: how this node names the others to these clients.
    public var preferredEndpoint = EndpointType.ip
    /// `http-port`: where the HTTP gateway listens; empty for none.
    public var httpPorts: [Int] = []
    /// `io-threads`: the threads that serve clients, including the loop thread; 0 to follow the available cores.
    public var ioThreads = 0
    /// `tcp-backlog`: the number of connections that may wait to be accepted.
    public var tcpBacklog = 511
    /// `tcp-keepalive`: seconds between probes; 0 sends none.
    public var tcpKeepaliveSeconds = 300
    /// `timeout`: seconds after which an idle client is disconnected; 0 for never.
    public var timeoutSeconds = 0
    /// `maxclients`.
    public var maxclients = 10_000

    // Security.

    public var peerSecurity = PeerSecurityDirectives()
    public var tls = TLSDirectives()
    public var access = AccessDirectives()
    public var gateway = GatewayDirectives()
    public var etcd = EtcdDirectives()
    public var archive = ArchiveDirectives()
    /// `encryption-key-file`.
    public var encryptionKeyFile = ""

    // Limits of a client, in bytes.

    /// `proto-max-bulk-len`: the longest argument.
    public var protoMaxBulkLen = 512 << 20
    /// `client-query-buffer-limit`: input not yet executed.
    public var clientQueryBufferLimit = 1 << 30
    /// `maxmemory-clients`: memory limit for all clients together.
    public var maxMemoryClients = MemoryShare.percent(25)
    /// `client-output-buffer-limit`: replies not yet sent.
    public var clientOutputBufferLimit = OutputBufferLimits()

    /// `notify-keyspace-events`.
    public var notifiedEvents = NotifiedEvents()
    /// `tracking-table-max-keys`: with more tracked keys, all clients must empty their caches; 0 for no limit.
    public var trackingTableMaxKeys = 1_000_000
    /// `tracking-max-staleness`: they must do so, too, if this node has not heard from some group for this long.
    public var trackingMaxStaleness = Interval.milliseconds(1000)

    /// `watch-history-time` and `watch-history-size`: how long, and up to how many bytes, a group keeps changes for watchers.
    public var watchHistoryTime = Interval.seconds(60)
    public var watchHistoryBytes = 16 << 20

    // The log.

    /// `dir`: the data directory.
    public var dir = "./data"
    /// `appendfsync`: when log entries with data are synced.
    public var appendfsync = AppendFsync.always
    /// `allow-write-loss`: whether a cluster may be founded with a relaxed `appendfsync`.
    public var allowsWriteLoss = false
    /// `raft-log-cache`: bytes of log entries cached in memory, for all groups together.
    public var raftLogCache = 64 << 20
    /// `maxmemory`: bytes of keys beyond which values move to `storage`, `eviction` applies, or commands that add data
    /// are refused; 0 for no limit.
    public var maxMemory = 0
    public var eviction = EvictionDirectives()
    public var storage = StorageDirectives()
    /// `active-expire`: whether leaders remove expired keys that no command touches.
    public var activeExpire = true
    /// `import-mode`: nothing expires or is evicted, and only `skein import` may write.
    public var importMode = false
    /// `eviction-hold`: nothing is evicted. The cluster turns it off when its keys fit its nodes.
    public var holdsEviction = false
    /// `ordered-index`: keep an index of the keys' names.
    public var orderedIndex = true
    /// `wal-max-size`: the size of the log beyond which snapshots replace its beginning.
    public var walMaxSize = 1 << 30
    /// `wal-growth-percentage`: the WAL between two snapshots, relative to the size of the keys.
    public var walGrowthPercentage = 100

    /// `once-max-size`: memory limit for the client sessions of SKEIN.ONCE, in bytes per group.
    public var onceMaxSize = 32 << 20
    /// `once-timeout`: how long an idle client session is kept, in log time.
    public var onceTimeout = Interval.milliseconds(3_600_000)

    // Consensus.

    /// `election-timeout`: how long a follower's promise to its leader lasts, and how long a
    /// follower waits for a silent leader.
    public var electionTimeout = Interval.milliseconds(300)
    /// `heartbeat-interval`.
    public var heartbeatInterval = Interval.milliseconds(75)
    /// `leader-priority`: the eligible member with the highest priority is preferred as leader.
    public var leaderPriority = 100
    /// `clock-drift-limit`: the largest difference in speed between two nodes' clocks, in per cent.
    public var clockDriftLimit = 10
    /// `read-lease`: whether a leader may serve reads under its lease.
    public var readLease = ReadLease.auto
    /// Not a directive: the host sets it unless the CPU reports that it runs without a hypervisor.
    public var mayBeVirtualMachine = false
    /// A hypervisor can stop a guest's clocks, and a lease would then outlast the election of another leader.
    public var usesReadLease: Bool {
        readLease == .auto ? !mayBeVirtualMachine : readLease == .yes
    }
    /// `cluster-version-hold`: whether this node, as leader, keeps the cluster's version although
    /// all members support a newer one.
    public var clusterVersionHold = false
    /// `follower-reads`: when followers execute the reads of this node's clients, even without READONLY.
    public var followerReads = FollowerReads.auto
    /// `request-timeout`: how long a command waits for a leader or a majority.
    public var requestTimeout = Interval.milliseconds(4000)
    /// `queue-wait-limit`: a command is refused if it would have to wait longer than this for
    /// earlier ones; 0 for no limit.
    public var queueWaitLimit = Interval.milliseconds(0)
    /// `busy-reply-threshold`: how long a script may run before other clients get an error; 0 for ever.
    public var busyReplyThreshold = Interval.milliseconds(5000)
    /// `pipeline-order`.
    public var pipelineOrder = PipelineOrder.strict
    /// `busy-limit`: how long one turn of a node may take before its peers consider it dead.
    public var busyLimit = Interval.milliseconds(10_000)
    /// `disk-stall-limit`: how long one log sync may take before the node is considered dead.
    public var diskStallLimit = Interval.milliseconds(3000)

    // Diagnostics.

    /// The limits of compact encodings. They affect replicated state, so the leader's values apply.
    public var encodings = EncodingDirectives()
    /// `enable-debug-command`: which clients may use DEBUG.
    public var enableDebugCommand = DebugAccess.no
    public var commandLog = CommandLogDirectives()
    /// `loglevel`.
    public var loglevel = LogLevel.notice
    /// `logfile`: empty for standard output.
    public var logfile = ""
    public var logFormat = LogFormat.legacy

    /// The names of the given directives that have no effect; see `warnings`.
    public var ignoredDirectives: [String] = []

    public init() {}
}

/// When log entries with data are synced; votes and terms are always synced at once.
public enum AppendFsync: String, CaseIterable, Sendable {
    /// Before a write is acknowledged.
    case always
    /// Once a second: a crash of a majority loses up to a second of acknowledged writes.
    case everysec
    /// When the kernel decides.
    case no
}

/// The limits of compact encodings, with Redis's names and defaults.
public struct EncodingDirectives: Equatable, Sendable {
    /// `hash-max-listpack-entries` and `hash-max-listpack-value`.
    public var hashEntries = 512
    public var hashValueBytes = 64
    /// `set-max-intset-entries`.
    public var intsetEntries = 512
    /// `zset-max-listpack-entries` and `zset-max-listpack-value`.
    public var sortedSetEntries = 128
    public var sortedSetValueBytes = 64
    /// `stream-node-max-bytes` and `stream-node-max-entries`; 0 for the highest limit.
    public var streamNodeBytes = 4096
    public var streamNodeEntries = 100
    /// `stream-idmp-duration` and `stream-idmp-maxsize`.
    public var idempotenceSeconds = 100
    public var idempotenceSize = 100
    /// `hll-sparse-max-bytes`.
    public var hyperLogLogSparseBytes = 3000
    /// `list-max-listpack-size` and `list-compress-depth`. They have no effect: Skein's lists are not quicklists.
    public var listNodeSize = -2
    public var listCompressDepth = 0
}

/// What SLOWLOG, COMMANDLOG and LATENCY record. A threshold of -1 records nothing.
public struct CommandLogDirectives: Equatable, Sendable {
    /// `slowlog-log-slower-than` and `slowlog-max-len`.
    public var slowMicroseconds = 10_000
    public var slowCount = 128
    /// `commandlog-request-larger-than` and `commandlog-large-request-max-len`.
    public var requestBytes = 1 << 20
    public var requestCount = 128
    /// `commandlog-reply-larger-than` and `commandlog-large-reply-max-len`.
    public var replyBytes = 1 << 20
    public var replyCount = 128
    /// `latency-monitor-threshold`; 0 records nothing.
    public var latencyMilliseconds = 0

    public init() {}
}

/// Which clients may use DEBUG, which can stop the node: all, none, or those on the same machine.
public enum DebugAccess: String, CaseIterable, Sendable {
    case yes, no, local
}

/// Which commands of a connection take effect in the order in which they were sent, even if the client
/// does not wait for the replies: those for the same group, or all.
public enum PipelineOrder: String, CaseIterable, Sendable {
    case group, strict
}

/// The masters that clients of Redis Cluster see: each group's leader, or all its replicas near the leader.
public enum RedirectTargets: String, CaseIterable, Sendable {
    case leaders, replicas
}

/// When a leader relies on its lease: on a physical machine, always, or never.
public enum ReadLease: String, CaseIterable, Sendable {
    case auto, yes, no
}

/// When followers execute linearizable reads: while their leader is busy, always, or never.
public enum FollowerReads: String, CaseIterable, Sendable {
    case auto, yes, no
}

/// What `cluster-announce-ip` and its relatives say; empty or 0 where they say nothing.
public struct AnnouncedAddress: Equatable, Sendable {
    public var ip = ""
    public var hostname = ""
    public var port = 0
    public var busPort = 0
}

/// Which part of a node's address clients of Redis Cluster are to use.
public enum EndpointType: String, CaseIterable, Sendable {
    case ip, hostname
    /// Only the port: they use the host that they are connected to.
    case unknown = "unknown-endpoint"
}

/// The lines of the diagnostic log: as Redis writes them, or one JSON object each.
public enum LogFormat: String, CaseIterable, Sendable { case legacy, json }

/// How much the diagnostic log contains.
public enum LogLevel: String, CaseIterable, Sendable {
    case debug, verbose, notice, warning
}

extension Configuration {
    /// The part of a follower's promise that the leader does not use for its lease, because the
    /// clocks may drift apart by that much.
    public var leaseDrift: Interval {
        Interval(nanoseconds: electionTimeout.nanoseconds / 100 * Int64(clockDriftLimit))
    }

    /// The port for peers: `cluster-port`, or `port` + 10000 if that is 0.
    public var peerPort: Int { clusterPort == 0 ? clientPort + 10_000 : clusterPort }

    /// The founding members sorted by name: the member at index i has the node id i + 1. Never
    /// empty.
    public var members: [InitialMember] {
        if initialCluster.isEmpty {
            return [InitialMember(name: nodeName, host: bind[0].address, port: peerPort)]
        }
        return initialCluster.sorted { $0.name < $1.name }
    }

    /// Whether a node with an empty data directory founds a one-node cluster without contacting
    /// anybody. Never configure a member of a larger cluster this way: if it lost its directory it
    /// would serve an empty cluster under the old name. The engine refuses such a member, so
    /// the server sets `join` for it.
    public var foundsAlone: Bool { members.count == 1 && !join }

    /// The largest number of founding members.
    public static let membersMax = 64
    /// The largest number of initial groups: their slot ranges must fit into the genesis entry.
    public static let groupsMax = 1024
    /// The largest number of addresses to listen on.
    public static let bindMax = 16
    /// The largest number of ports for HTTP.
    public static let httpPortsMax = 16
}
