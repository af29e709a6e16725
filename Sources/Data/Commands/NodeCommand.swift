/// The commands that a client's node serves itself. `Engine.executeOnNode` switches over them
/// without a default, so the compiler tells when one has no reply.
public enum NodeCommand: Sendable {
    case ping, echo, time, hello, auth, select, reset, quit
    case readonly, readwrite, consistency, pipelineOrder
    case multi, exec, discard, unwatch
    /// SKEIN.ONCE with EXEC. Any other command in it goes to the group of its keys.
    case once
    case openSession, sessionHelp
    case client(ClientCommand)
    case command(TableCommand)
    case config(ConfigCommand)
    case access(AccessCommand)
    /// SKEIN.STRICT and SKEIN.PROXY.
    case strictLogin, proxy
    case memory(MemoryCommand)
    case info, debug, monitor, backgroundSave, lastSave
    case nodes, meet, forget, transfer
    case groups, split, merge, drain, balance
    /// SKEIN.IMPORT
    case importing
    /// SKEIN.ARCHIVE and SKEIN.STANDBY
    case archive, standby
    case health
    case status, scopes, metrics, events, hotKeys, largestKeys
    /// SKEIN.ASK, SKEIN.TAG and SKEIN.CHANGES.
    case ask, tag, changes
    case snapshot(SnapshotRequest)
    case snapshotHelp
    case subscribe(TopicKind), unsubscribe(TopicKind)
    /// PUBLISH and SPUBLISH.
    case publish(TopicKind)
    case pubsub(PubSubCommand)
    case scriptHelp, scriptDebug, functionHelp
    case cluster(ClusterCommand)
    case asking
    case role
    case sentinel(SentinelCommand)
    /// SLOWLOG and COMMANDLOG.
    case commandLog(LogCommand)
    /// HOTKEYS.
    case keyProfile(ProfileCommand)
    case latency(LatencyCommand)
    case module(ModuleCommand)
    /// The `NodeService` of the command's feature executes it, and defines the number.
    case feature(UInt8)
    case save, rewriteLog, shutdown, failover, lolwut, migrate
    /// SYNC and PSYNC, REPLCONF, and REPLICAOF.
    case sync, configureReplica, replicaOf

    public enum LogCommand: Sendable { case get, length, reset, help }

    public enum ProfileCommand: Sendable { case start, stop, get, reset, help }

    public enum LatencyCommand: Sendable {
        case doctor, graph, help, histogram, history, latest, reset
    }

    /// `change` is LOAD, LOADEX and UNLOAD.
    public enum ModuleCommand: Sendable { case list, change, help }

    /// The subcommands of CLIENT.
    public enum ClientCommand: Sendable {
        case getName, help, id, info, kill, list, noEvict, noTouch, reply, setInfo, setName
        case unblock, pause, unpause, capabilities, importSource
        case tracking, caching, redirection, trackingInfo
    }

    /// COMMAND and its subcommands.
    public enum TableCommand: Sendable {
        /// COMMAND alone.
        case all
        case count, docs, getKeys, getKeysAndFlags, help, info, list
    }

    /// Whether it may have to wait for the cluster, the host or a timer, even within a transaction.
    public var mayWait: Bool {
        switch self {
        case .auth, .hello, .config(.set), .config(.rewrite), .debug, .cluster(.slotStatistics),
            .client(.tracking), .feature:
            true
        case .access(let command): [.setUser, .deleteUsers, .load, .save].contains(command)
        default: false
        }
    }

    /// Whether it reveals data or affects other nodes, so that it must not be permitted by users that may be outdated.
    public var needsCurrentUsers: Bool {
        switch self {
        case .snapshot, .meet, .forget, .transfer, .split, .merge, .drain, .config(.set),
            .config(.rewrite), .archive,
            .sync, .migrate, .failover, .changes, .largestKeys, .hotKeys, .keyProfile(.get),
            .feature:
            true
        default: false
        }
    }

    /// The subcommands of ACL.
    public enum AccessCommand: Sendable {
        case categories, deleteUsers, dryRun, generatePassword, getUser, help, list, load, log,
            save, setUser, users, whoAmI
    }

    /// The subcommands of CONFIG.
    public enum ConfigCommand: Sendable {
        case get, help, resetStatistics, rewrite, set
    }

    /// The subcommands of CLUSTER. Those that a node refuses for the same reason are one.
    public enum ClusterCommand: Sendable {
        case help, id, info, keySlot, links, nodes, replicas, shards, slots, failureReports
        case shardID, slotStatistics
        /// COUNTKEYSINSLOT and GETKEYSINSLOT, which the slot's group serves.
        case slotKeys
        case failover, forget, meet, replicate, reset, saveConfiguration
        case changeEpoch, changeSlots, changeSlotRanges, setSlot
    }

    /// The subcommands of MEMORY that concern no key.
    public enum MemoryCommand: Sendable {
        case doctor, help, allocatorStatistics, purge, statistics
    }

    /// The subcommands of SENTINEL.
    public enum SentinelCommand: Sendable {
        case address, master, masters, replicas, sentinels, quorum, id, help
    }

    /// The subcommands of PUBSUB.
    public enum PubSubCommand: Sendable {
        case channels(TopicKind), subscriberCounts(TopicKind)
        case patternCount, help
    }

    /// The subcommands of SKEIN.SNAPSHOT that concern a group.
    public enum SnapshotRequest: Sendable {
        case sync, take, read, expect, mark, marked, cut
    }
}

/// The commands that every group executes for its own slots. `Clients.executeOnAllGroups` switches
/// over them without a default.
public enum EveryGroupCommand: Sendable {
    case keys, scan, randomKey, size, range
    /// FLUSHALL and FLUSHDB.
    case flush
    /// Only the group of the keys executes it.
    case watch
    case swapDatabases
    /// WAIT and WAITAOF.
    case replicas
    /// Only nodes send it: see `Feed`.
    case feed
    case scripts(ScriptsCommand)

    /// The subcommands of SCRIPT and FUNCTION, by the reply that they want.
    public enum ScriptsCommand: Sendable {
        /// A change, which all groups make alike.
        case change
        /// SCRIPT EXISTS: a script exists if all groups have it.
        case exists
        /// SCRIPT KILL: one script is enough.
        case kill
        /// SCRIPT SHOW: one group that has the script is enough.
        case show
        /// All groups know the same libraries, so one replies.
        case list
    }
}

/// What a client can subscribe to. The numbers are part of the peer protocol.
public enum TopicKind: UInt8, Sendable, CaseIterable {
    case channel = 0
    case pattern = 1
    /// Only SPUBLISH reaches these. Any node accepts any name.
    case shardChannel = 2
}
