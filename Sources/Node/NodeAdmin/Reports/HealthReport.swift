internal import Bytes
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
internal import Snapshotting

/// The definition of health: every cause for which a cluster is not healthy, as far as one node can see it.
///
/// SKEIN.HEALTH, INFO, the metrics and the alerts show one node's report. `skein status`, the console and the operator show
/// `ClusterStatus`, which has the refusals and warnings of all nodes, and each replica's own word for the state of the groups.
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
    enum Warning: String, CaseIterable {
        case policyUnmet = "policy-unmet"
        case regionAtRisk = "region-at-risk"
        case readReplicasDegraded = "read-replicas-degraded"
        case witnessLogFilling = "witness-log-filling"
        case diskLow = "disk-low"
        case diskSlow = "disk-slow"
        case diskStalled = "disk-stalled"
        case filesDeleted = "files-deleted"
        case snapshotOverdue = "snapshot-overdue"
        case linksRelayed = "links-relayed"
        case replicasLagging = "replicas-lagging"
        case archiveFailing = "archive-failing"
        case archiveLagging = "archive-lagging"
        case standbyFailing = "standby-failing"
        case standbyLagging = "standby-lagging"
    }

    /// A standby learns only every few seconds that it is current.
    private static let standbyLagMillisecondsMax = 20_000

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
        if hasLaggingFollower(engine) { found.append(.replicasLagging) }
        return found + ownWarnings(engine)
    }

    /// The warnings that a node knows first-hand, and that `ClusterStatus` cannot derive from the state of the groups.
    static func ownWarnings(_ engine: borrowing Engine) -> [Warning] {
        var found: [Warning] = []
        // The leader usually notices first. The witness also knows its own limit, and what happened under earlier leaders.
        let isFilling = engine.groups.replicas.ids.data.contains {
            engine.groups.witnessLag(of: $0, engine.context)?.isCritical == true
                || engine.groups.snapshots.groups[$0].isLogFilling == true
        }
        if isFilling { found.append(.witnessLogFilling) }
        if engine.context.map?.member(engine.context.id.raw)?.isDrained != true {
            if engine.context.capacity.onDisk != .ample
                || engine.context.diagnostics.host.isDiskNearlyFull
            {
                found.append(.diskLow)
            }
            if engine.context.diagnostics.host.isLogDeleted { found.append(.filesDeleted) }
            if engine.context.capacity.disk.condition == .slow { found.append(.diskSlow) }
            if engine.context.capacity.disk.condition == .stalled { found.append(.diskStalled) }
            if engine.groups.isSnapshotOverdue(engine.context) { found.append(.snapshotOverdue) }
            if !engine.context.diagnostics.host.relayedPeers.isEmpty { found.append(.linksRelayed) }
        }
        if let archive = InfoReport.archiveFields(engine)?.numbers {
            if archive.contains(where: { $0 == ("failing", 1) }) { found.append(.archiveFailing) }
            if archive.contains(where: { $0 == ("lagging", 1) }) { found.append(.archiveLagging) }
        }
        if let standby = InfoReport.standbyFields(engine)?.numbers {
            let record = engine.standbyRecord
            if !record.error.isEmpty || record.phase == .superseded {
                found.append(.standbyFailing)
            }
            if standby.contains(where: { $0 == "lag_ms" && $1 >= standbyLagMillisecondsMax }) {
                found.append(.standbyLagging)
            }
        }
        return found
    }

    /// Whether a voter is up, but could not take over a group that this node leads.
    private static func hasLaggingFollower(_ engine: borrowing Engine) -> Bool {
        for group in engine.groups.replicas.ids {
            // A new leader has not heard yet how far its followers have replicated.
            guard let since = engine.groups.replicas[group].core.leadsSince,
                engine.context.now.boot - since > .seconds(1)
            else { continue }
            for follower in engine.groups.replicas[group].core.followers
            where follower.isVoter && engine.context.reaches(follower.id) {
                if StatusReport.lag(of: follower, in: group, engine) > EngineLimits.transferLagMax {
                    return true
                }
            }
        }
        return false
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

    /// For INFO: `policy-unmet=0,region-at-risk=1,...`.
    var warningFlags: String {
        Warning.allCases.map { "\($0.rawValue)=\(warnings.contains($0) ? 1 : 0)" }.joined(
            separator: ",")
    }

    /// For INFO: `import-mode=0,memory-full=1,...`.
    var refusalFlags: String {
        Refusal.allCases.map { "\($0.rawValue)=\(refusals.contains($0) ? 1 : 0)" }
            .joined(separator: ",")
    }
}
