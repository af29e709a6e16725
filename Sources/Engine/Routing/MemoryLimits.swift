internal import Replication

/// How much more the keys may grow, as the leader of a group sees it.
struct MemoryLimits {
    /// The memory of one node.
    struct Node {
        /// What the process can have; 0 if it is not known, or if the node holds no keys.
        var processBytes: Int
        /// `maxmemory`; 0 for no limit.
        var maxMemory: Int
    }

    /// Whether commands that add data must be refused.
    private(set) var isExceeded = false
    /// For each group; nil if nothing limits memory.
    private(set) var share: MemoryShare?

    /// The bytes that are free on the fullest node so far; nil if none has a known size.
    private var freeBytes: Int?
    private var keyBytes = 0
    private var maxMemory = 0

    /// The part of a process's memory that keys may fill. The rest is for clients, the log, scripts and snapshots.
    static func capacity(ofProcess bytes: Int) -> Int { max(bytes / 4, bytes / 4 * 3 - (32 << 20)) }

    init() {}

    /// - Parameter keyBytes: of this node's keys, without garbage.
    init(keyBytes: Int, on node: Node) {
        (self.keyBytes, maxMemory) = (keyBytes, node.maxMemory)
        add(Node(processBytes: node.processBytes, maxMemory: 0))
    }

    /// Considers a peer. Placement gives all nodes about the same bytes, but none more than its `maxmemory`. So this
    /// node's own keys tell how full the peer is, or will be once it has caught up.
    mutating func add(_ node: Node) {
        guard node.processBytes > 0 else { return }
        let held = node.maxMemory > 0 ? min(keyBytes, node.maxMemory) : keyBytes
        freeBytes = min(freeBytes ?? .max, Self.capacity(ofProcess: node.processBytes) - held)
    }

    /// Divides the free memory among this node's groups, whose leaders all may use their shares at once.
    mutating func divide(among groups: Int) {
        let belowMaxMemory = maxMemory > 0 ? maxMemory - keyBytes : nil
        isExceeded = belowMaxMemory ?? 0 < 0 || freeBytes ?? 0 < 0
        guard freeBytes != nil || belowMaxMemory != nil else { return }
        let groups = max(1, groups)
        // Half of it, because a value may exist twice for a moment: as a result and in its key, or in a script's trial.
        share = MemoryShare(
            soft: belowMaxMemory.map { $0 / groups } ?? MemoryShare.unlimited,
            hard: freeBytes.map { $0 / 2 / groups } ?? MemoryShare.unlimited)
    }
}
