internal import Bytes
internal import Commands
internal import Configuration
internal import Raft
internal import Replication
internal import Store

/// What the node watches for the groups that sleep.
struct Sleepers {
    /// All that an idle replica acts on, besides the calls that it gets.
    fileprivate struct Surroundings: Equatable {
        let peers: [PeerHealth]
        let settings: LoggedSettings
        let ahead: Int64
    }

    /// Figures of all sleeping replicas together, as of a `sleepVersion`.
    fileprivate struct Summary {
        var version = -1
        var keyBytes = 0
        var nextExpiry = Int64.max
    }

    fileprivate var surroundings: Surroundings?
    fileprivate var summary = Summary()
    /// When the surroundings are compared next.
    fileprivate(set) var checkAt = Instant(nanoseconds: .min)
    /// They were compared in this turn, so idle groups may fall asleep at its end.
    var isBedtime = false
}

/// Idle groups sleep: turns leave them out, their timers stand still, and they send nothing. So the cost of a turn
/// depends on the groups that are in use, and not on all.
///
/// A group wakes when anything changes its replica, its route or its snapshots (`GroupTable`), before one of its keys
/// expires, and when a peer's health or a logged setting changes. The system group never sleeps.
extension NodeState {
    private static let sleepCheckInterval = Interval.milliseconds(100)
    /// A group is awake for so many milliseconds before a key expires. More than the interval, so it is never late.
    private static let expiryLead: Int64 = 300

    /// Wakes the groups that have something to do although nobody has called them.
    mutating func watchSleepers(now: ClockReading) {
        guard now.boot >= sleepers.checkAt else { return }
        var next = now.boot + Self.sleepCheckInterval
        var health: [PeerHealth] = []
        for at in peers.indices {
            health.append(PeerHealth(of: peers[at].id, liveness, now: now.boot, validUntil: &next))
        }
        sleepers.checkAt = next
        sleepers.isBedtime = true
        let surroundings = Sleepers.Surroundings(
            peers: health, settings: loggedSettings, ahead: ahead)
        if surroundings != sleepers.surroundings {
            sleepers.surroundings = surroundings
            for group in replicas.ids { replicas.wake(group) }
        }
        summarizeSleepers()
        guard isNear(sleepers.summary.nextExpiry, now: now) else { return }
        for group in replicas.ids where isNear(replicas[group].nextExpiry, now: now) {
            replicas.wake(group)
        }
    }

    private func isNear(_ expiry: Int64?, now: ClockReading) -> Bool {
        guard let expiry, let time = clusterClock.time(at: now.boot) else { return false }
        return expiry <= time + Self.expiryLead
    }

    /// Puts a group to sleep if it is idle. Its turn must just have ended.
    mutating func considerSleep(_ group: GroupID, now: ClockReading) {
        guard group != .system, routes[group].maySleep else { return }
        if replicas.contains(group) {
            guard replicas[group].maySleep(isAlone: peers.isEmpty, moment(now)),
                !isNear(replicas[group].nextExpiry, now: now), !hasSnapshotWork(group),
                // Its probes tell it when it is removed.
                !leaving.contains(group)
            else { return }
            replicas.putToSleep(group)
            snapshots.putToSleep(group)
        }
        routes.putToSleep(group)
    }

    /// Bytes that the keys of all groups take on this node.
    var keyBytes: Int {
        let isSummed = sleepers.summary.version == replicas.sleepVersion
        var bytes = isSummed ? sleepers.summary.keyBytes : 0
        for group in isSummed ? replicas.awake : replicas.ids {
            bytes += replicas[group].state.context.keyspace.memoryBytes
        }
        return bytes
    }

    /// Adds up the sleeping replicas' figures, unless the same ones sleep as last time.
    mutating func summarizeSleepers() {
        guard sleepers.summary.version != replicas.sleepVersion else { return }
        var summary = Sleepers.Summary(version: replicas.sleepVersion)
        for group in replicas.ids where !replicas.isAwake(group) {
            summary.keyBytes += replicas[group].state.context.keyspace.memoryBytes
            summary.nextExpiry = min(summary.nextExpiry, replicas[group].nextExpiry ?? .max)
        }
        sleepers.summary = summary
    }
}
