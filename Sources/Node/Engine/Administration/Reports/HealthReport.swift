internal import Clients
internal import Configuration
internal import Groups
internal import NodeCore
internal import PeerProtocol
internal import Replication
internal import Routing

/// What SKEIN.HEALTH and INFO say about the cluster: the state of its groups, and whether it accepts writes.
struct HealthReport {
    /// Why clients cannot write although their groups have leaders.
    enum Refusal: String, CaseIterable {
        case importMode = "import-mode"
        case memoryFull = "memory-full"
        case diskFull = "disk-full"
        case busyScript = "busy-script"
        case clientPause = "client-pause"
    }

    let cluster: ClusterHealth
    /// This node's own, and those that the leaders of groups have announced.
    let refusals: [Refusal]

    init(_ engine: borrowing Engine) {
        cluster = ClusterHealth(engine.groups.replicas, engine.context)
        var found = Self.ownRefusals(engine)
        for node in engine.context.reachedNodes() {
            guard let hello = engine.context.cluster.hello(of: node) else { continue }
            if hello.refusesForMemory { found.append(.memoryFull) }
            if hello.refusesForDisk { found.append(.diskFull) }
        }
        refusals = Refusal.allCases.filter(found.contains)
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
        return found
    }

    var verdict: HealthVerdict {
        cluster.verdict == .healthy && !refusals.isEmpty ? .degraded : cluster.verdict
    }

    /// Why the verdict is not `healthy`.
    var reasons: [String] {
        (cluster.verdict == .unavailable ? ["groups-unavailable"] : [])
            + (cluster.degradedCount > 0 ? ["groups-degraded"] : []) + refusals.map(\.rawValue)
    }

    /// For INFO: `import-mode=0,memory-full=1,...`.
    var refusalFlags: String {
        Refusal.allCases.map { "\($0.rawValue)=\(refusals.contains($0) ? 1 : 0)" }
            .joined(separator: ",")
    }
}
