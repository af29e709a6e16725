internal import Bytes
internal import Commands
internal import NodeCore
internal import PeerProtocol
internal import Peers
internal import Raft
internal import Replication
internal import Settings
internal import Store

/// Keeps this node's keys below `maxmemory` by asking the leaders of its groups to evict.
///
/// Eviction begins at 95 % of the limit, so that writes rarely have to wait for it. Each group gives up a share of the excess
/// in proportion to its size. Keys then live about equally long in all groups, which approximates one global LRU.
///
/// Only replicas that have proven to be fresh count. One that replays its log, loads a snapshot or is partitioned may hold keys
/// that were deleted long ago, and no key of the present must go for those.
struct MemoryPressure {
    private static let reportInterval = Interval.milliseconds(5)
    /// Without an eviction for this long there are no victims. Writes get -OOM then, and reports become rare.
    private static let stallTime = Interval.seconds(1)
    private static let stalledReportInterval = Interval.milliseconds(250)
    /// How long the same groups are asked for an excess that is smaller than a key of each.
    private static let focusTime = Interval.milliseconds(250)
    /// Leaves most of a proof's lifetime for a follower's lag.
    private static let proofRenewalAge = Interval.milliseconds(200)

    /// When the excess is next reported; `.distantFuture` while there is none.
    private(set) var reportAt = Instant.distantFuture
    /// When the excess began, or a key was last evicted.
    private var progressAt = Instant(nanoseconds: 0) {
        didSet { isStalled = false }
    }
    /// Nothing has been evicted for `stallTime`. Only progress ends that, also for a check that repeats an earlier time.
    private var isStalled = false
    private var evicted: UInt64 = 0
    /// The size of the replicas that were not fresh at the last report.
    private var staleBytes = 0
    /// Whether eviction can be expected to free memory.
    private(set) var mayEvict = false
    /// The keys exceed the limit, and writes must wait for eviction.
    private(set) var holdsWrites = false

    /// Call in the phase `memory`, before the leaders propose.
    ///
    /// - Parameter usedBytes: the size of this node's keys, without garbage, read replicas and tenant groups.
    mutating func update(
        usedBytes: Int, _ replicas: inout LocalReplicas, _ peers: inout Peers,
        _ context: borrowing NodeContext
    ) {
        let now = context.now.boot
        let process = context.diagnostics.host.memoryBytes
        let reserve =
            context.cluster.tenantGroups.isEmpty
            ? 0 : MemoryLimits.tenantReserve(ofProcess: process)
        let limit = min(
            context.keyBytesMax,
            process > 0 ? MemoryLimits.capacity(ofProcess: process) - reserve : .max)
        let target = limit / 20 * 19
        mayEvict =
            limit > 0 && context.configuration.eviction.policy != .noEviction
            && !context.configuration.acceptsOnlyImporter && !context.configuration.holdsEviction
        guard mayEvict, usedBytes > target else {
            reportAt = .distantFuture
            holdsWrites = false
            staleBytes = 0
            return
        }
        if reportAt == .distantFuture { (reportAt, progressAt) = (now, now) }
        if now >= reportAt {
            var total: UInt64 = 0
            for group in replicas.ids.data {
                total += replicas[group].state.context.keyspace.evicted
            }
            if total != evicted {
                evicted = total
                progressAt = now
            }
            let fresh = findFreshReplicas(&replicas, context)
            let freshBytes = usedBytes - staleBytes
            if freshBytes > target {
                report(excess: freshBytes - target, of: fresh, &replicas, &peers, context)
            } else {
                progressAt = now
            }
            reportAt =
                now
                + (now - progressAt < Self.stallTime
                    ? Self.reportInterval : Self.stalledReportInterval)
        }
        if now - progressAt >= Self.stallTime { isStalled = true }
        mayEvict = !isStalled
        holdsWrites = mayEvict && usedBytes - staleBytes > limit
    }

    /// Returns the groups whose replicas here are fresh, and adds up the others in `staleBytes`.
    private mutating func findFreshReplicas(
        _ replicas: inout LocalReplicas, _ context: borrowing NodeContext
    ) -> [GroupID] {
        let moment = context.moment
        let oldest = context.now.boot - ExcessReport.lifetime
        var fresh: [GroupID] = []
        staleBytes = 0
        for group in replicas.ids.data
        where !replicas[group].isWitness && !replicas[group].isReader
            && !replicas[group].state.holdsTenants
        {
            if replicas[group].isFresh(
                after: oldest, renewal: moment.now - Self.proofRenewalAge, moment)
            {
                fresh.append(group)
            } else {
                staleBytes += replicas[group].state.liveKeyBytes
            }
        }
        return fresh
    }

    /// Divides the excess among the groups, and tells their leaders.
    ///
    /// A group cannot give up less than a key, so with large values even one byte would cost a key in every group. Hence a
    /// group counts for at least its average key, and groups are asked only until the excess is covered. The first one is
    /// drawn in proportion to its size and from the cluster clock, so that repeated reports and other nodes agree on it.
    private func report(
        excess: Int, of groups: [GroupID], _ replicas: inout LocalReplicas, _ peers: inout Peers,
        _ context: borrowing NodeContext
    ) {
        guard context.access.isCurrent, let time = context.clusterTime else { return }
        let groups = groups.filter { !replicas[$0].state.context.keyspace.isEmpty }
        // Without what cannot be evicted, or the few keys beside a large etcd tenant would all go first.
        let sizes = groups.map {
            replicas[$0].state.liveKeyBytes - replicas[$0].state.context.keyspace.partsBytes
        }
        let total = sizes.reduce(0, +)
        guard total > 0 else { return }
        let waited = context.now.boot - progressAt
        let period = (time - waited.milliseconds) / Self.focusTime.milliseconds
        var random = SeededGenerator(seed: UInt64(clamping: period))
        // A fraction, because the nodes' totals differ a little.
        var offset = Int(Double(random.below(1 << 20)) / Double(1 << 20) * Double(total))
        var first = 0
        while offset >= sizes[first] {
            offset -= sizes[first]
            first += 1
        }
        // The chosen groups may have no victims.
        var uncovered = waited < Self.focusTime ? excess : .max
        for at in Array(first..<groups.count) + (0..<first) where uncovered > 0 {
            let group = groups[at]
            let size = sizes[at]
            let keys = (0..<Keyspace.databaseCount).reduce(0) {
                $0 + replicas[group].state.context.keyspace.keyCount($1)
            }
            let share = Int(Double(size) / Double(total) * Double(excess)) + 1
            let bytes = min(max(share, size / keys), excess, uncovered)
            uncovered -= bytes
            let report = ExcessReport(bytes: bytes, asOf: replicas[group].state.applied, at: time)
            if replicas[group].isLeader {
                replicas[group].requestEviction(report, context.moment)
            } else if let leader = replicas.leader(of: group, context), leader != context.id {
                peers.send(.excessMemory, of: group, to: leader) { report.encode(into: &$0) }
            }
        }
    }
}
