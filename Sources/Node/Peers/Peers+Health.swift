public import Bytes
public import NodeCore
internal import PeerProtocol
public import Raft
internal import Settings

/// What a node records about a peer once a second.
public struct PeerWatch {
    /// Since when the peer has been healthy, over one link to one process; nil when it is not.
    public internal(set) var wellSince: Instant?
    /// Since when its disk has been stalled; nil when it is not.
    public internal(set) var stalledSince: Instant?
    /// The link over which it has been healthy.
    var link: LinkID?
    /// How long it must have been healthy before leadership is transferred to it.
    var calm = EngineLimits.calmTime
    /// When `calm` was last doubled.
    var preferredAt = Instant(nanoseconds: .min)
    /// Whether its clock was found to run at a different speed.
    var clockDisagrees = false
}

extension Peers {
    /// Once a second, checks whether the peers' clocks are reliable and whether the peers are fit to lead. Returns
    /// whether the check ran.
    public mutating func watch(_ context: inout NodeContext) -> Bool {
        guard beginWatch(now: context.now.boot) else { return false }
        context.liveness.priority = context.configuration.leaderPriority
        for at in indices {
            watchClock(at, &context)
            watchHealth(at, now: context.now.boot, context)
            if noteStall(at, now: context.now.boot) { context.reconcile(at: context.now.boot) }
        }
        return true
    }

    private mutating func watchClock(_ at: Int, _ context: inout NodeContext) {
        let disagrees = context.liveness.clockDisagrees(with: all[at].id)
        guard self.noteClock(at, disagrees: disagrees) else { return }
        if disagrees {
            context.log(
                .warning,
                "clock-disagrees peer=\(all[at].name) limit=\(context.configuration.clockDriftLimit)% effect=\"leases do not rely on it\""
            )
        } else {
            context.log(.notice, "clock-agrees peer=\(all[at].name)")
        }
    }

    /// A peer is healthy if it responds over the same link as before, has a healthy disk, lacks no entry that it
    /// acknowledged, has a clock that agrees with this node's, and has loaded its data.
    private mutating func watchHealth(_ at: Int, now: Instant, _ context: borrowing NodeContext) {
        let peer = all[at]
        let isWell =
            self.isLinked(peer.id) && context.liveness.isUp(peer.id, now: now)
            && peer.isDiskHealthy && peer.hello?.mayLackEntries == false
            && !peer.watch.clockDisagrees && !context.liveness.isLoading(peer.id)
        self.noteHealth(at, isWell: isWell, now: now)
    }

    /// Whether `node` has had no link for at least `time`. False for this node; true for an unknown node.
    public func isUnlinked(_ node: NodeID, for time: Interval, _ context: borrowing NodeContext)
        -> Bool
    {
        guard node != context.id, !self.isLinked(node) else { return false }
        guard let at = self.index(of: node) else { return true }
        return all[at].unlinkedSince + time <= context.now.boot
    }

    /// Since when a peer has been of no use as a replica, because it has no link or its disk is stalled; otherwise nil.
    /// If half of the disks stall, the cause is shared, and moving replicas would only add to the load.
    public func absentSince(_ at: Int) -> Instant? {
        let isMinority = 2 * all.count { $0.disk == .stalled } <= all.count
        let stalled = isMinority ? all[at].watch.stalledSince : nil
        return isLinked(all[at].id)
            ? stalled : min(all[at].unlinkedSince, stalled ?? .distantFuture)
    }

    /// Whether `node` has been absent for at least `time`. False for this node; true for an unknown node.
    public func isAbsent(_ node: NodeID, for time: Interval, _ context: borrowing NodeContext)
        -> Bool
    {
        guard let at = self.index(of: node) else { return node != context.id }
        return absentSince(at).map { $0 + time <= context.now.boot } ?? false
    }

    /// Whether a peer moves cold values to disk, as of its last hello.
    public func isTiered(_ at: Int) -> Bool { all[at].hello?.hotBytes ?? 0 > 0 }

    /// A peer's memory, as of its last hello.
    public func memory(of at: Int) -> MemoryLimits.Node {
        let hotBytes = all[at].hello?.hotBytes ?? 0
        return MemoryLimits.Node(
            processBytes: all[at].hello?.processBytes ?? 0,
            maxMemory: hotBytes > 0 ? hotBytes : all[at].hello?.maxMemory ?? 0)
    }
}
