public import Raft
public import Replication

/// How a node divides its memory, as of a recent turn.
///
/// Keys come first: they may fill `capacity`, and the leader of a group lets them grow only as far as the fullest node
/// has memory. The memory left after the keys and their growth allowance is *spare*. Snapshots, scripts and clients
/// share the spare memory, so their budgets shrink as the keys grow and the total fits in the process.
///
/// Tenant groups do not count towards `maxmemory`. They share `capacity` with the keys, and each side has a reserve that the other
/// cannot take: `tenantReserve` for the tenants, and `maxmemory` for the keys, or else as much as the tenants have.
///
/// Rejected: fixed shares. If they were large enough to be useful on an empty node, they would add up to more than a full node
/// has.
public struct MemoryLimits {
    /// The memory of one node.
    public struct Node {
        /// Bytes available to the process; 0 if it is not known, or if the node holds no keys.
        public internal(set) var processBytes: Int
        /// `maxmemory`; 0 for no limit.
        public internal(set) var maxMemory: Int

        public init(processBytes: Int, maxMemory: Int) {
            self.processBytes = processBytes
            self.maxMemory = maxMemory
        }
    }

    /// Whether commands that add data must be refused.
    public private(set) var isExceeded = false
    /// Whether that is so because of this node's `maxmemory`.
    public private(set) var isBeyondMaxMemory = false
    /// Each group's memory budget; nil if nothing limits memory.
    public private(set) var share: MemoryShare?

    /// The bytes that all groups together may add before `maxmemory` is reached; nil if this node has no such limit.
    public private(set) var softBytes: Int?

    /// The bytes that this node's tenant groups may take together; nil if the cluster has none, or nothing limits them.
    public private(set) var tenantBytesMax: Int?
    /// The tenant groups that must refuse new data.
    public private(set) var fullTenantGroups: [GroupID] = []
    /// Whether the keys have no memory left beside this node's tenants.
    public var areKeysCrowdedOut: Bool { tenantBytes > 0 && freeBytes ?? 0 < 0 }

    /// The bytes that read replicas take. They reduce the spare memory, but limit no write.
    public var readerBytes = 0

    /// The bytes that are free on the fullest node so far; nil if none has a known size.
    private var freeBytes: Int?
    private var smallestProcessBytes = Int.max
    /// The lowest `maxmemory` so far; nil if no node has one.
    private var smallestMaxMemory: Int?
    private var keyBytes = 0
    /// The size of each tenant group on this node; nil if the cluster has none.
    private var tenantGroups: [GroupID: Int]?
    private var tenantBytes = 0
    /// By how much they may grow before one of them can be full.
    private var tenantHeadroom = Int.max
    private var coldBytes = 0
    private var pendingBytes = 0
    private var own = Node(processBytes: 0, maxMemory: 0)

    /// Code, stacks and buffers.
    private static let baseBytes = 32 << 20

    /// The part of a process's memory that keys may fill.
    public static func capacity(ofProcess bytes: Int) -> Int {
        max(bytes / 4, bytes / 4 * 3 - baseBytes)
    }

    /// The part of `capacity` that keys cannot take from tenant groups: an eighth, up to a tenant's default quota.
    public static func tenantReserve(ofProcess bytes: Int) -> Int {
        min(capacity(ofProcess: bytes) / 8, 2 << 30)
    }

    /// What the tenant groups of a node may take together, beside so many bytes of keys.
    public static func tenantLimit(on node: Node, keyBytes: Int) -> Int {
        let reserve = tenantReserve(ofProcess: node.processBytes)
        let keys = max(keyBytes, node.maxMemory > 0 ? node.maxMemory : reserve)
        return max(reserve, capacity(ofProcess: node.processBytes) - keys)
    }

    public init() {}

    /// - Parameters:
    ///   - keyBytes: the size of this node's keys, without garbage.
    ///   - coldBytes: the size of their values on disk, which a peer without tiering holds in memory.
    ///   - pendingBytes: the size of logged commands that its replicas have not executed yet.
    ///   - tenantGroups: the size of each on this node, which `keyBytes` does not include; nil if the cluster has none.
    ///   - leavingTenantBytes: the same for tenants that are still in a group of keys.
    public init(
        keyBytes: Int, coldBytes: Int = 0, pendingBytes: Int = 0,
        tenantGroups: [GroupID: Int]? = nil, leavingTenantBytes: Int = 0, on node: Node
    ) {
        self.tenantGroups = tenantGroups
        tenantBytes = tenantGroups?.values.reduce(leavingTenantBytes, +) ?? 0
        self.keyBytes = keyBytes
        self.pendingBytes = pendingBytes
        own = node
        if node.maxMemory > 0 { smallestMaxMemory = node.maxMemory }
        add(node, sharedBytes: keyBytes)
        self.coldBytes = coldBytes
    }

    /// Accounts for a peer's memory. Placement gives all nodes with keys about the same bytes, but none more than
    /// it has memory for. So this node's own keys tell how full the peer is, or will be once it has caught up.
    ///
    /// - Parameter sharedBytes: what the peer must hold regardless of its memory, because it replicates those groups.
    ///   Evaluated only if it can matter.
    public mutating func add(_ node: Node, sharedBytes: @autoclosure () -> Int = 0) {
        guard node.processBytes > 0 else { return }
        smallestProcessBytes = min(smallestProcessBytes, node.processBytes)
        if node.maxMemory > 0 { smallestMaxMemory = min(smallestMaxMemory ?? .max, node.maxMemory) }
        var held = keyBytes + coldBytes
        var capacity = Self.capacity(ofProcess: node.processBytes)
        let placed = node.maxMemory > 0 ? node.maxMemory : capacity / 4 * 3
        if held > placed { held = min(held, max(placed, sharedBytes())) }
        if tenantGroups != nil {
            tenantBytesMax = min(tenantBytesMax ?? .max, Self.tenantLimit(on: node, keyBytes: held))
            // Beside a tenant that has taken the whole reserve, the keys leave some more for the others.
            let reserve = Self.tenantReserve(ofProcess: node.processBytes)
            let wanted = min(tenantBytes + reserve / 2, Self.tenantLimit(on: node, keyBytes: 0))
            capacity -= max(reserve, tenantBytes, wanted)
        }
        freeBytes = min(freeBytes ?? .max, capacity - held - pendingBytes)
    }

    /// Half of `tenantBytesMax` is reserved in equal parts for the tenant groups and for one that is yet to come. They compete for the
    /// other half. Returns what each may allocate at once.
    ///
    /// Memory cannot be taken back when further groups come. Their reserves then shrink with the free memory, so that small tenants
    /// can always grow, and the total stays below the limit (Choudhury and Hahne's dynamic threshold for shared buffers).
    private mutating func divideAmongTenants() -> Int {
        guard let limit = tenantBytesMax, let groups = tenantGroups, !groups.isEmpty else {
            return MemoryShare.unlimited
        }
        let (free, reserve) = (limit - tenantBytes, limit / 2 / (groups.count + 1))
        tenantHeadroom = free - groups.values.reduce(reserve) { $0 + max(0, reserve - $1) }
        if tenantHeadroom <= 0 {
            fullTenantGroups = groups.filter { $0.value >= min(reserve, 2 * free) }.keys.sorted()
        }
        return max(reserve, free / groups.count) / 2
    }

    /// Divides the free memory among this node's groups of keys, whose leaders all may use their shares at once.
    ///
    /// - Parameter mayEvict: whether eviction or tiering will make up for what exceeds `maxmemory`.
    public mutating func divide(among groups: Int, mayEvict: Bool = false) {
        var belowMaxMemory = own.maxMemory > 0 ? own.maxMemory - keyBytes : nil
        if mayEvict { belowMaxMemory = belowMaxMemory.map { max($0, own.maxMemory / 2) } }
        isBeyondMaxMemory = belowMaxMemory ?? 0 < 0
        isExceeded = isBeyondMaxMemory || freeBytes ?? 0 < 0
        guard freeBytes != nil || belowMaxMemory != nil else { return }
        let groups = max(1, groups)
        softBytes = belowMaxMemory
        // The hard limit is half of the free memory, because a value may briefly exist twice: as a result and in its
        // key, or during a script's speculative execution.
        share = MemoryShare(
            soft: belowMaxMemory.map { $0 / groups } ?? MemoryShare.unlimited,
            hard: freeBytes.map { $0 / 2 / groups } ?? MemoryShare.unlimited,
            overshoot: overshootBytes, tenants: divideAmongTenants())
    }

    /// Divides `softBytes` again, among only the groups that have writes in flight. Otherwise a pipeline in one of many groups would
    /// get -OOM on an empty node. Groups that start one after the other can exceed `maxmemory` together, but never the hard limit.
    public mutating func divideSoftBytes(among writingGroups: Int) {
        if let softBytes { share?.soft = softBytes / max(1, writingGroups) }
    }

    /// By how much the keys may grow before a limit matters, such as that at which eviction begins.
    public var headroomBytes: Int {
        let capacity = own.processBytes > 0 ? Self.capacity(ofProcess: own.processBytes) : .max
        let limit = min(capacity, smallestMaxMemory ?? .max)
        let ofKeys = min(limit / 10 * 9 - keyBytes - pendingBytes - readerBytes, freeBytes ?? .max)
        return max(0, min(ofKeys, tenantHeadroom - pendingBytes))
    }

    /// What one command or transaction may add: the memory that is free before tiering or eviction begins, or else half
    /// of `maxmemory`, so that a full cache takes a large value and still keeps other keys.
    private var overshootBytes: Int? {
        smallestMaxMemory.map { min(max($0 / 10 * 9 - keyBytes, $0 / 2), MemoryShare.unlimited) }
    }

    /// Bytes of large commands that this node may have in flight, and of one reply to its coordinator. A sixth of the
    /// free memory: other nodes send theirs at the same time, and each exists at its origin, in reassembly, and in its
    /// key.
    public var largeCommandBytes: Int {
        guard let freeBytes else { return .max }
        return max(freeBytes / 6, smallestProcessBytes / 64, 4 << 20)
    }

    /// Whether secondary indexes may grow. They may go a little beyond what writes may, so that they can catch up with those.
    public var hasSpaceForDerivedState: Bool {
        own.processBytes == 0
            || keyBytes + tenantBytes < Self.capacity(ofProcess: own.processBytes) + own
                .processBytes / 32
    }

    /// The upper bound for `raft-log-cache`, in bytes.
    public var logCacheBytes: Int { own.processBytes > 0 ? own.processBytes / 16 : .max }

    /// Nil if the size of the process is not known.
    private var spareBytes: Int? {
        guard own.processBytes > 0 else { return nil }
        let used = keyBytes + tenantBytes + pendingBytes + readerBytes
        let growth = max(0, Self.capacity(ofProcess: own.processBytes) - used) / 2
        return max(0, own.processBytes - Self.baseBytes - logCacheBytes - used - growth)
    }

    /// Bytes of old values that snapshots in progress may retain. Beyond this, the snapshots are abandoned.
    public var imageBytes: Int { spareBytes.map { max($0 / 4 * 3, 4 << 20) } ?? .max }

    /// The memory limit of all script interpreters together: a quarter of the process, at most 1 GiB, and less when the
    /// keys need the memory. Nil if the size of the process is unknown.
    ///
    /// - Parameter taken: the bytes that snapshots hold now.
    public func scriptBytes(besides taken: Int) -> Int? {
        spareBytes.map { min(max(0, $0 - taken) / 2, own.processBytes / 4, 1 << 30) }
    }

    /// The upper bound on client memory in bytes, regardless of `maxmemory-clients`.
    ///
    /// - Parameter taken: the bytes that snapshots and scripts hold now.
    public func clientBytes(besides taken: Int) -> Int {
        spareBytes.map { max(($0 - taken) / 3 * 2, 16 << 20) } ?? .max
    }
}
