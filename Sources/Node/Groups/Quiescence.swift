internal import Bytes
internal import Commands
internal import NodeCore
internal import Peers
internal import Raft
internal import Replication
internal import Store

/// Tracks the conditions that wake quiescent groups.
///
/// Each replica quiesces on its own. Heartbeats belong to pairs of nodes and not to groups, so replicas have nothing to agree on.
struct Quiescence {
    /// Everything an idle replica reacts to, other than direct calls.
    private struct Environment: Equatable {
        let peers: [PeerHealth]
        let settings: LoggedSettings
        let usage: UsageTracking
        let ahead: Int64
        let isCurrent: Bool
    }

    /// Metrics of all quiescent replicas together, as of a `quiescenceVersion`.
    private struct Summary {
        var version = -1
        var keyBytes = 0
        var nextExpiry = Int64.max
    }

    private var environment: Environment?
    private var summary = Summary()
    /// When the environment is next checked for changes.
    private(set) var checkAt = Instant(nanoseconds: .min)
    /// The environment was checked in this turn, so idle groups may quiesce when the turn ends.
    var isQuiescenceDue = false
}

/// Idle groups quiesce: turns skip them, their timers stop, and they send nothing. The cost of a turn therefore depends
/// only on the number of active groups.
///
/// A group wakes when anything changes its replica, its route or its snapshots (`GroupTable`), before one of its keys
/// expires, and when a peer's health or a logged setting changes. The system group never quiesces.
extension Quiescence {
    private static let quiescenceCheckInterval = Interval.milliseconds(100)

    /// A group wakes this many milliseconds before a key expires. Longer than the check interval, so it never wakes
    /// late.
    private static let expiryLead: Int64 = 300

    /// Wakes all groups if the environment has changed, and any group with a key that is about to expire.
    mutating func watchQuiescent(
        _ replicas: inout LocalReplicas, _ peers: borrowing Peers, _ context: borrowing NodeContext
    ) {
        guard context.now.boot >= self.checkAt else { return }
        var next = context.now.boot + Self.quiescenceCheckInterval
        var health: [PeerHealth] = []
        for at in peers.indices {
            health.append(
                PeerHealth(
                    of: peers[at].id, context.liveness, now: context.now.boot, validUntil: &next))
        }
        self.checkAt = next
        self.isQuiescenceDue = true
        let environment = Environment(
            peers: health, settings: context.loggedSettings, usage: context.usageTracking,
            ahead: context.cluster.ahead,
            isCurrent: context.access.isCurrent)
        if environment != self.environment {
            self.environment = environment
            for group in replicas.ids { replicas.wake(group) }
        }
        summarizeQuiescent(replicas)
        guard isNear(self.summary.nextExpiry, context) else { return }
        for group in replicas.ids where isNear(replicas[group].nextExpiry, context) {
            replicas.wake(group)
        }
    }

    func isNear(_ expiry: Int64?, _ context: borrowing NodeContext) -> Bool {
        guard let expiry, let time = context.clusterTime else { return false }
        return expiry <= time + Self.expiryLead
    }

    /// Memory used by the keys of all groups on this node, in bytes.
    func keyBytes(_ replicas: borrowing LocalReplicas) -> Int {
        let isSummed = self.summary.version == replicas.quiescenceVersion
        var bytes = isSummed ? self.summary.keyBytes : 0
        for group in isSummed ? replicas.active : replicas.ids {
            bytes += replicas[group].state.context.keyspace.memoryBytes
        }
        return bytes
    }

    /// Adds up the quiescent replicas' metrics, unless the set of quiescent replicas is unchanged.
    mutating func summarizeQuiescent(_ replicas: borrowing LocalReplicas) {
        guard self.summary.version != replicas.quiescenceVersion else { return }
        var summary = Summary(version: replicas.quiescenceVersion)
        for group in replicas.ids where !replicas.isActive(group) {
            summary.keyBytes += replicas[group].state.context.keyspace.memoryBytes
            summary.nextExpiry = min(summary.nextExpiry, replicas[group].nextExpiry ?? .max)
        }
        self.summary = summary
    }
}
