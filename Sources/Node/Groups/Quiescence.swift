internal import Bytes
internal import Commands
internal import NodeCore
internal import Peers
internal import Raft
internal import Replication
internal import Store

/// What the node watches for the groups that sleep.
struct Quiescence {
    /// All that an idle replica acts on, besides the calls that it gets.
    private struct Surroundings: Equatable {
        let peers: [PeerHealth]
        let settings: LoggedSettings
        let ahead: Int64
    }

    /// Figures of all sleeping replicas together, as of a `sleepVersion`.
    private struct Summary {
        var version = -1
        var keyBytes = 0
        var nextExpiry = Int64.max
    }

    private var surroundings: Surroundings?
    private var summary = Summary()
    /// When the surroundings are compared next.
    private(set) var checkAt = Instant(nanoseconds: .min)
    /// They were compared in this turn, so idle groups may fall asleep at its end.
    var isBedtime = false
}

/// Idle groups sleep: turns leave them out, their timers stand still, and they send nothing. So the cost of a turn
/// depends on the groups that are in use, and not on all.
///
/// A group wakes when anything changes its replica, its route or its snapshots (`GroupTable`), before one of its keys
/// expires, and when a peer's health or a logged setting changes. The system group never sleeps.
extension Quiescence {
    private static let sleepCheckInterval = Interval.milliseconds(100)

    /// A group is awake for so many milliseconds before a key expires. More than the interval, so it is never late.
    private static let expiryLead: Int64 = 300

    /// Wakes the groups that have something to do although nobody has called them.
    mutating func watchSleepers(
        _ replicas: inout LocalReplicas, _ peers: borrowing Peers, _ context: borrowing NodeContext
    ) {
        guard context.now.boot >= self.checkAt else { return }
        var next = context.now.boot + Self.sleepCheckInterval
        var health: [PeerHealth] = []
        for at in peers.indices {
            health.append(
                PeerHealth(
                    of: peers[at].id, context.liveness, now: context.now.boot, validUntil: &next))
        }
        self.checkAt = next
        self.isBedtime = true
        let surroundings = Surroundings(
            peers: health, settings: context.loggedSettings, ahead: context.cluster.ahead)
        if surroundings != self.surroundings {
            self.surroundings = surroundings
            for group in replicas.ids { replicas.wake(group) }
        }
        summarizeSleepers(replicas)
        guard isNear(self.summary.nextExpiry, context) else { return }
        for group in replicas.ids where isNear(replicas[group].nextExpiry, context) {
            replicas.wake(group)
        }
    }

    func isNear(_ expiry: Int64?, _ context: borrowing NodeContext) -> Bool {
        guard let expiry, let time = context.clusterTime else { return false }
        return expiry <= time + Self.expiryLead
    }

    /// Bytes that the keys of all groups take on this node.
    func keyBytes(_ replicas: borrowing LocalReplicas) -> Int {
        let isSummed = self.summary.version == replicas.sleepVersion
        var bytes = isSummed ? self.summary.keyBytes : 0
        for group in isSummed ? replicas.awake : replicas.ids {
            bytes += replicas[group].state.context.keyspace.memoryBytes
        }
        return bytes
    }

    /// Adds up the sleeping replicas' figures, unless the same ones sleep as last time.
    mutating func summarizeSleepers(_ replicas: borrowing LocalReplicas) {
        guard self.summary.version != replicas.sleepVersion else { return }
        var summary = Summary(version: replicas.sleepVersion)
        for group in replicas.ids where !replicas.isAwake(group) {
            summary.keyBytes += replicas[group].state.context.keyspace.memoryBytes
            summary.nextExpiry = min(summary.nextExpiry, replicas[group].nextExpiry ?? .max)
        }
        self.summary = summary
    }
}
