public import Bytes
public import Cluster
public import Commands
public import PeerProtocol
public import RESP
public import Raft
public import Replication
public import Scripting
public import Settings
public import Store
public import Tiering

/// State shared by all components of a node: configuration, time, the cluster view and diagnostics. It holds no
/// component's private state and never calls into a component.
public struct NodeContext: ~Copyable {
    /// Includes changes by CONFIG SET.
    public var configuration: Configuration
    public let limits: NodeLimits
    public let liveness: PairLiveness
    public var random: SeededGenerator
    public var diagnostics: Diagnostics
    /// The host's clock reading for the current event.
    public var now: ClockReading
    public var cluster: ClusterView
    public var access: AccessState
    public var capacity = Capacity()
    public var clientMemory = ClientMemory()
    /// Shared by the interpreters of all groups and of the coordinator.
    public let scriptMemory = ScriptMemory()
    /// Shared by the keyspaces of all data groups; nil with `storage-engine memory`.
    public let tier: ColdTier?
    /// Shared by all replicas. Without it, every command counts as quick.
    public let timer: CommandTimer?
    /// Replicas are loading their snapshots after the start. Clients get -LOADING.
    public var isLoading = false
    /// Replicas are replaying their logs after the start, so `isLoading` may still become true. The node is not ready yet.
    public var isStarting = false
    public var isShuttingDown = false
    /// The host should start the next turn without waiting for events.
    public var hasMoreWork = false
    /// Something has happened that may concern any part of the node: see `TurnPhase`.
    public var needsFullTurn = true
    /// When the node last resumed after a long stall: the process or the machine may have been suspended.
    public var resumedAt = Instant(nanoseconds: .min)
    /// When the cluster's actual state is next reconciled with the map.
    public private(set) var reconcileAt = Instant.distantFuture
    private let addressOnly = AddressOnly()

    public init(
        configuration: Configuration, limits: NodeLimits, versions: ClosedRange<UInt32>,
        liveness: PairLiveness, tier: ColdTier? = nil, timer: CommandTimer? = nil,
        seed: UInt64, now: ClockReading
    ) {
        limits.check()
        self.configuration = configuration
        self.limits = limits
        self.liveness = liveness
        self.tier = tier
        self.timer = timer
        self.now = now
        random = SeededGenerator(seed: seed)
        diagnostics = Diagnostics(startedAt: now.boot)
        cluster = ClusterView(versions: versions)
        access = AccessState(confirmedAt: now.boot)
    }

    /// 0 until this node belongs to a cluster, unless it is one of the founders.
    public var id: NodeID { NodeID(cluster.origin.node) }
    public var origin: Origin { cluster.origin }
    /// The newest map of the cluster that this node has seen; nil before genesis.
    public var map: ClusterMap? { cluster.map }

    /// The cluster clock, in milliseconds; nil while there is none.
    @inlinable
    public var clusterTime: Int64? { cluster.clockOffset.map { now.boot.milliseconds + $0 } }

    /// Milliseconds since 1970 as a majority of the nodes has them. This node's wall clock counts only while it agrees with
    /// the cluster clock, which is up to 100 ms less precise, or while there is no cluster clock.
    public var date: Int64 {
        guard let agreed = clusterTime.map({ $0 - cluster.ahead }), abs(agreed - now.wall) > 100
        else { return now.wall }
        return agreed
    }

    /// The current event's time, for the replicas. It is inlined, so that a read builds only the fields that it uses.
    @inlinable @inline(__always)
    public var moment: Moment {
        Moment(
            now: now.boot, clock: clusterTime, ahead: cluster.ahead, liveness: liveness,
            memory: capacity.memory.share,
            clientBytes: cluster.keepsLongReplies ? clientMemory.bytesMax : nil)
    }

    public mutating func reconcile(at time: Instant) { reconcileAt = time }

    // MARK: Diagnostics

    public mutating func log(_ level: LogLine.Level, _ text: String) {
        diagnostics.log(level, text)
        // Whatever is worth a line is rare, and the engine may have to react to it.
        needsFullTurn = true
    }

    /// Stops the node, because continuing would break a guarantee.
    public mutating func fail(_ reason: String) { diagnostics.fail(reason) }

    public func name(of node: NodeID) -> String { cluster.names[node] ?? node.description }

    // MARK: Members

    /// Why this node is not a member of a cluster; nil if it is.
    public var whyNoMember: String? {
        if let reason = cluster.muteReason { return reason }
        return cluster.hasMap ? nil : "the cluster is not founded yet"
    }

    /// Whether a node is this one, or is linked and sends heartbeats. The link to a frozen process can stay open for a
    /// long time.
    public func reaches(_ node: NodeID) -> Bool {
        node == id || cluster.isLinked(node) && liveness.isUp(node, now: now.boot)
    }

    /// Whether a long stall has ended so recently that links and sockets may still show its effects.
    public func hasJustResumed(now: Instant) -> Bool { now - EngineLimits.standstill < resumedAt }

    public func reachedNodes() -> Set<NodeID> {
        Set((cluster.peers.map(\.id) + [id]).filter { reaches($0) })
    }

    /// Whether this node and the peers that it reaches are a majority of the system group's voters.
    public var reachesMajority: Bool {
        var isMajority = true
        cluster.quorum.forEachSet { voters in
            if 2 * voters.count(where: { reaches($0) }) <= voters.count { isMajority = false }
        }
        return isMajority
    }

    /// Whether this node has the cluster's users, and would be told at once if they changed.
    public var hasCurrentUsers: Bool {
        access.isCurrent && now.boot < cluster.quorum.trustedUntil && reachesMajority
    }

    /// Whether this node would know of a change of the users that was made longer ago than `age`.
    public func hasConfirmedUsers(within age: Interval) -> Bool {
        now.boot < access.expiry(after: age) || hasCurrentUsers
    }

    /// A member's port for clients; its `tls-port` if `secure` and it has one.
    public func clientPort(of member: ClusterMap.Member, secure: Bool) -> Int {
        if member.id == id.raw {
            return secure && configuration.tls.port != 0
                ? configuration.tls.port : configuration.clientPort
        }
        guard let hello = cluster.hello(of: NodeID(member.id)) else {
            return Int(member.clientPort)
        }
        return Int(secure && hello.tlsPort != 0 ? hello.tlsPort : hello.clientPort)
    }

    /// Whether a member is this node, or has a link to it.
    public func isLinked(to member: ClusterMap.Member) -> Bool {
        member.id == id.raw || cluster.isLinked(NodeID(member.id))
    }

    // MARK: Derived from the configuration

    /// Gives a replica the settings that it keeps. Call it for a new replica, and whenever the cluster's settings change.
    public func configure(_ replica: inout Replica) {
        replica.timer = timer
        replica.scripts.users = access.users
        // Long enough for a busy client's next write to carry the notice: 3 ms by default.
        replica.proposer.commitNoticeDelay = Interval(
            nanoseconds: configuration.heartbeatInterval.nanoseconds / 25)
    }

    /// This node's settings that affect applied state.
    public var loggedSettings: LoggedSettings {
        var encodings = EncodingLimits()
        encodings.hashMaxListpackEntries = configuration.encodings.hashEntries
        encodings.hashMaxListpackValue = configuration.encodings.hashValueBytes
        encodings.setMaxIntsetEntries = configuration.encodings.intsetEntries
        encodings.zsetMaxListpackEntries = configuration.encodings.sortedSetEntries
        encodings.zsetMaxListpackValue = configuration.encodings.sortedSetValueBytes
        // XADD copies a block, so Redis's "no limit" is not possible.
        let bytes = configuration.encodings.streamNodeBytes
        let entries = configuration.encodings.streamNodeEntries
        encodings.streamNodeMaxBytes = bytes == 0 ? 1 << 16 : min(bytes, 1 << 16)
        encodings.streamNodeMaxEntries = entries == 0 ? 1 << 16 : min(entries, 1 << 16)
        encodings.idempotenceWindow.seconds = configuration.encodings.idempotenceSeconds
        encodings.idempotenceWindow.size = configuration.encodings.idempotenceSize
        encodings.hllSparseMaxBytes = min(configuration.encodings.hyperLogLogSparseBytes, 1 << 16)
        encodings.expiry =
            configuration.acceptsOnlyImporter
            ? .suspended : configuration.activeExpire ? .active : .lazy
        encodings.importID = access.importID
        if cluster.clusterVersion >= EncodingLimits.firstLoggedVersion {
            encodings.clusterVersion = cluster.clusterVersion
        }
        return LoggedSettings(
            once: ClientSessions.Limits(
                bytes: configuration.onceMaxSize,
                idleMilliseconds: configuration.onceTimeout.milliseconds),
            encodings: encodings)
    }

    /// `queue-wait-limit`, extended so that the two round trips of a forwarded write are not taken for queueing; 0 for no
    /// limit.
    public var queueWaitLimit: Interval {
        let (limit, slack) = (configuration.queueWaitLimit, liveness.slack)
        return limit > .seconds(0) ? limit + slack + slack : limit
    }

    /// With tiering, the bytes of keys that may stay in memory; otherwise nil.
    ///
    /// It is well below the process's capacity, because commands need free memory to grow into before anything is spilled.
    public var hotBytesMax: Int? {
        guard tier != nil else { return nil }
        let process = diagnostics.host.memoryBytes
        let capacity = process > 0 ? MemoryLimits.capacity(ofProcess: process) : 1 << 50
        return configuration.maxMemory > 0
            ? min(configuration.maxMemory, capacity / 4 * 3) : capacity / 2
    }

    /// The bytes of keys in memory beyond which they are evicted, or new data is refused; 0 for no limit.
    public var keyBytesMax: Int { hotBytesMax ?? configuration.maxMemory }

    /// The most data that this node holds, in memory and in the cold tier together; 0 for no limit.
    public var dataBytesMax: Int {
        guard let hot = hotBytesMax else { return configuration.maxMemory }
        return configuration.storage.maxBytes > 0 ? hot + configuration.storage.maxBytes : 0
    }

    /// `wal-max-size` as far as the disk allows, or the size of the cold data if that is more. Snapshots are written whole, so
    /// the log must grow with the data to keep the write amplification constant.
    public var walBytesMax: Int {
        max(min(configuration.walMaxSize, capacity.walBytesMax), tier?.storedBytes ?? 0)
    }

    /// Nil if no key may be evicted.
    public var evictionPolicy: EvictionPolicy? {
        let directives = configuration.eviction
        let (order, onlyVolatile): (EvictionPolicy.Order, Bool)
        switch directives.policy {
        case .noEviction: return nil
        case .allKeysLRU, .allKeysLFU: (order, onlyVolatile) = (.usage, false)
        case .volatileLRU, .volatileLFU: (order, onlyVolatile) = (.usage, true)
        case .allKeysRandom: (order, onlyVolatile) = (.random, false)
        case .volatileRandom: (order, onlyVolatile) = (.random, true)
        case .volatileTTL: (order, onlyVolatile) = (.expiry, true)
        }
        // Outdated settings may lack the limit that protects a queue.
        guard !configuration.acceptsOnlyImporter, access.isCurrent, !configuration.holdsEviction
        else {
            return nil
        }
        return EvictionPolicy(
            order, onlyVolatile: onlyVolatile, samples: directives.samples,
            databases: directives.databases,
            prefixes: directives.prefixes.map { Array($0.utf8) })
    }

    /// What `evictionPolicy` needs to know about the use of keys.
    public var usageTracking: UsageTracking {
        switch configuration.eviction.policy {
        case .allKeysLRU, .volatileLRU: .recency
        case .allKeysLFU, .volatileLFU:
            .frequency(
                logFactor: UInt32(configuration.eviction.logFactor),
                decayMinutes: UInt32(configuration.eviction.decayMinutes))
        case .noEviction, .allKeysRandom, .volatileRandom, .volatileTTL: .seconds
        }
    }

    /// Whether the eviction policy is LRU or LFU.
    public var evictsByUsage: Bool { usageTracking != .seconds }

    // MARK: Addresses

    /// The address that this node announces for redirects; empty if it has no redirect port.
    public var ownRedirects: RedirectAddress {
        let announced = configuration.announced
        let port =
            configuration.redirectPort == 0
            ? configuration.tls.redirectPort : configuration.redirectPort
        guard port != 0 else { return RedirectAddress() }
        var address = RedirectAddress(
            port: UInt16(announced.port == 0 ? port : announced.port),
            ip: announced.ip, hostname: announced.hostname, busPort: UInt16(announced.busPort))
        if configuration.redirectPort != 0 {
            address.tlsPort = UInt16(configuration.tls.redirectPort)
        }
        return address
    }

    /// The size limit of the next reply, in bytes.
    public var replyLimit: Int {
        let hard = configuration.clientOutputBufferLimit.normal.hardBytes
        return hard > 0 ? min(clientMemory.replyLimit, hard) : clientMemory.replyLimit
    }

    /// The size limit of the next reply from a group, in bytes. The replies of a tenant group must fit however much
    /// memory other clients hold.
    public func replyLimit(in group: GroupID) -> Int {
        cluster.holdsTenants(group) ? max(replyLimit, EngineLimits.tenantReplyBytes) : replyLimit
    }

    /// The memory for the replies that a group's replica produces next.
    public func replyBudget(in group: GroupID) -> ReplyBudget {
        guard cluster.holdsTenants(group) else {
            return clientMemory.budget(replyLimit: replyLimit)
        }
        let limit = replyLimit(in: group)
        return clientMemory.budget(replyLimit: limit, atLeast: limit)
    }

    /// The limits for the sessions' parsers.
    public var respLimits: RESPLimits {
        var limits = RESPLimits()
        limits.bulkBytesMax = configuration.protoMaxBulkLen
        return limits
    }
}
