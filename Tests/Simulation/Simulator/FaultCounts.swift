/// The faults that the simulator injects, and rare events that a run should reach.
public enum Fault: Int, CaseIterable, Sendable, Comparable {
    case linkBroken, halfOpen, dialRefused, framesHeld
    case frameDropped, frameDuplicated, frameReordered
    case delayed, livenessDropped, livenessDuplicated
    case partition, oneWayPartition, clog
    /// One pair of nodes, one direction, or a random graph of links was cut; see `LinkGraph`.
    case pairCut, oneWayCut, graphCut
    /// A leader was isolated, paused or killed. The same fault on another node counts as
    /// `partition`, `pause`, `processKilled` or `powerCut`; nothing is counted twice.
    case leaderIsolated, leaderPaused, leaderKilled
    case clientCut
    case pause, loopStall
    /// A machine was paused together with its clocks.
    case machinePaused
    case clockRate, wallJump
    /// All wall clocks jumped together.
    case wallJumpEverywhere
    case diskStall, slowDisk, diskFull, reserveUsed, waitedForCapacity, syncFailed, readFailed
    case processKilled, powerCut, powerCutEverywhere, tornSectors, restart, wipe
    case cloned, waiterFrozen
    case shutdown
    /// `unsyncedCut`: a machine lost power with unsynced writes. `majorityLoss`: so many did at
    /// once that acknowledged writes may be lost. `contradicted`: a node had applied entries that
    /// were lost, and discarded its state.
    case unsyncedCut, majorityLoss, contradicted
    /// `bitFlipped`: a bit of a node's files was flipped. `logCut`: a start truncated a damaged
    /// log. `repairCut`: the machine lost power during that repair. `repaired`: the node has
    /// recovered everything that it lost.
    case bitFlipped, logCut, repairCut, repaired
    /// `damagePassed`: only log records that snapshots cover were damaged. `damageMet`: a running
    /// process read a damaged old entry. `snapshotDamaged`: a snapshot was found damaged.
    /// `stateLost`: a group lost its state and got it back from a peer.
    case damagePassed, damageMet, snapshotDamaged, stateLost
    /// A node joined; a member was removed; a member that had lost its directory joined again.
    case joined, forgotten, takenIn
    /// The operator changed how many nodes hold each group.
    case replicated
    /// The operator asked to drain a node; a node was gone for longer than `node-replace-after`.
    case drained, givenUp
    /// A tracking client was told to drop keys.
    case invalidated
    /// A cut for the archive was taken and checked.
    case consistentCut
    /// A group was split in two.
    case groupSplit
    /// Etcd tenants got a group of their own.
    case tenantsSplit
    /// `groupsMerged`: two groups became one. `mergedUnasked`: they did so without an operator's request.
    /// `parentDropped`: a node deleted its replica of one of the two.
    case groupsMerged, mergedUnasked, parentDropped
    /// A node dropped a replica that others hold now.
    case replicaDropped
    /// At first only a majority was healed, with the other
    /// nodes isolated or down, and it elected leaders.
    case healedCore
    /// `upgraded`: a node restarted with a newer program. `versionsMixed`: two nodes of different
    /// versions were connected. `versionRaised`: the cluster switched to the newer version.
    case upgraded, versionsMixed, versionRaised
    /// A command was refused for `maxmemory`.
    case memoryRefused
    /// `coldLoad`: values were read from a value store. `storeDamaged`: a node found one damaged, and stopped.
    case coldLoad, storeDamaged
    /// A read went to its node's own follower or to a partner; it was taken back from either, for the leader.
    case followerRead, partnerRead, readRecalled
    /// A write between regions was lost, and stalled its connection.
    case retransmitted
    /// A region was cut off from all others, or from one; it lost power; a round trip changed.
    case regionIsolated, regionsCut, regionCrashed, distanceChanged
    /// The cluster took another placement policy; it met its policy at the end of a run.
    case policyChanged, policyMet
    /// A read replica has caught up.
    case readerAdded
    /// A replica still led after its successor's election, so its lease was checked.
    case leadersOverlapped

    public static func < (left: Fault, right: Fault) -> Bool { left.rawValue < right.rawValue }
}

/// How often each fault took effect in a run. A fault that was drawn but hit nothing, such as a
/// partition across which nobody sent anything, does not count.
public struct FaultCounts: Equatable, Sendable {
    private var counts = [Int](repeating: 0, count: Fault.allCases.count)

    public init() {}

    public subscript(_ fault: Fault) -> Int { counts[fault.rawValue] }

    public mutating func add(_ fault: Fault, _ times: Int = 1) { counts[fault.rawValue] += times }

    /// Adds the counts of another run.
    public mutating func add(_ other: FaultCounts) {
        for fault in Fault.allCases { add(fault, other[fault]) }
    }

    /// `name=count` for every fault that occurred, in declaration order.
    public var summary: String {
        let occurred = Fault.allCases.filter { self[$0] > 0 }.map { "\($0)=\(self[$0])" }
        return occurred.isEmpty ? "none" : occurred.joined(separator: " ")
    }
}
