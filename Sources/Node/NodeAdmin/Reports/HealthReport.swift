internal import Cluster
@_spi(Admin) internal import Engine
internal import Groups
internal import NodeCore
internal import PeerProtocol
internal import Raft
internal import Replication
internal import Routing
internal import Sessions
internal import Settings

/// What SKEIN.HEALTH and INFO say about the cluster: the state of its groups, and whether it accepts writes.
struct HealthReport {
    /// Why clients cannot write although their groups have leaders.
    enum Refusal: String, CaseIterable {
        case importMode = "import-mode"
        case memoryFull = "memory-full"
        case diskFull = "disk-full"
        case busyScript = "busy-script"
        case clientPause = "client-pause"
        /// A leader proposes nothing until it has the cluster clock.
        case noClock = "no-clock"
    }

    /// Why a cluster is degraded even if all voters are up and writes are accepted.
    enum Warning: String {
        case policyUnmet = "policy-unmet"
        case regionAtRisk = "region-at-risk"
        case readReplicasDegraded = "read-replicas-degraded"
        case witnessLogFilling = "witness-log-filling"
    }

    let cluster: ClusterHealth
    /// This node's own, and those that the leaders of groups have announced.
    let refusals: [Refusal]
    let warnings: [Warning]

    init(_ engine: borrowing Engine) {
        cluster = ClusterHealth(engine.groups.replicas, engine.context)
        var found = Self.ownRefusals(engine)
        for node in engine.context.reachedNodes() {
            guard let hello = engine.context.cluster.hello(of: node) else { continue }
            if hello.refusesForMemory { found.append(.memoryFull) }
            if hello.refusesForDisk { found.append(.diskFull) }
        }
        // A node adopts any peer's clock, so the leaders have none either.
        if cluster.verdict != .unavailable, engine.context.clusterTime == nil {
            found.append(.noClock)
        }
        warnings = Self.warnings(engine, cluster)
        refusals = Refusal.allCases.filter(found.contains)
    }

    private static func warnings(_ engine: borrowing Engine, _ cluster: ClusterHealth) -> [Warning]
    {
        let regions = RegionReport(engine, cluster)
        var found: [Warning] = []
        if !regions.isPolicyMet { found.append(.policyUnmet) }
        if !regions.atRisk.isEmpty { found.append(.regionAtRisk) }
        if lacksReadReplica(engine) { found.append(.readReplicasDegraded) }
        let isFilling = engine.groups.replicas.ids.data.contains {
            engine.groups.witnessLag(of: $0, engine.context)?.isCritical == true
        }
        return isFilling ? found + [.witnessLogFilling] : found
    }

    /// Whether a read replica is down or loading, or one of this node's is suspended.
    private static func lacksReadReplica(_ engine: borrowing Engine) -> Bool {
        for group in engine.context.map?.groups ?? [] where !group.placement.readers.isEmpty {
            let own = engine.groups.readerStatus(of: GroupID(group.id), engine.context) ?? .serving
            guard own == .serving, group.placement.arrivingReaders.isEmpty else { return true }
            for reader in group.placement.readers {
                guard engine.context.reaches(NodeID(reader)),
                    !engine.context.liveness.isLoading(NodeID(reader))
                else { return true }
            }
        }
        return false
    }

    /// The refusals that a node knows first-hand.
    static func ownRefusals(_ engine: borrowing Engine) -> [Refusal] {
        var found: [Refusal] = []
        if engine.context.configuration.importMode { found.append(.importMode) }
        if let refusal = engine.context.growthRefusal(asLeaderOf: engine.groups.replicas) {
            found.append(refusal == .disk ? .diskFull : .memoryFull)
        }
        if engine.router.busyGroup(engine.groups.replicas, engine.context) != nil {
            found.append(.busyScript)
        }
        if engine.clients.isPaused { found.append(.clientPause) }
        if engine.context.clusterTime == nil,
            engine.groups.replicas.ids.data.contains(where: { engine.groups.replicas[$0].isLeader })
        {
            found.append(.noClock)
        }
        return found
    }

    var verdict: HealthVerdict {
        cluster.verdict == .healthy && !reasons.isEmpty ? .degraded : cluster.verdict
    }

    /// Why the verdict is not `healthy`.
    var reasons: [String] {
        var words = cluster.verdict == .unavailable ? ["groups-unavailable"] : []
        if cluster.degradedCount > 0 { words.append("groups-degraded") }
        return words + refusals.map(\.rawValue) + warnings.map(\.rawValue)
    }

    /// For INFO: `import-mode=0,memory-full=1,...`.
    var refusalFlags: String {
        Refusal.allCases.map { "\($0.rawValue)=\(refusals.contains($0) ? 1 : 0)" }
            .joined(separator: ",")
    }
}
