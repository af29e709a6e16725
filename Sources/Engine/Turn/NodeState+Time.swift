internal import Bytes
internal import Configuration
internal import Raft
internal import Replication
internal import WAL

/// Timers, and the end of the process.
extension NodeState {
    mutating func tick(now: ClockReading) {
        closePendingConnections(now: now)
        receiveHeldBack()
        listenAgain(now: now)
        endOrphans(now: now)
        watchSleepers(now: now)
        let moment = moment(now)
        for group in replicas.awake { replicas[group].tick(moment) }
    }

    /// When the next timer is due.
    func nextDeadline(now: ClockReading) -> Instant {
        var deadline = Instant.distantFuture
        let moment = moment(now)
        for group in routes.awake {
            if let retryAt = routes[group].retryAt { deadline = min(deadline, retryAt) }
            if !routes[group].isIdle {
                deadline = min(deadline, now.boot + configuration.electionTimeout)
            }
            if let oldest = routes[group].oldestAwaited {
                deadline = min(deadline, oldest + configuration.requestTimeout)
            }
            deadline = min(
                deadline,
                routes[group].blocked.nextDeadline(
                    patience: answerPatience, longest: configuration.requestTimeout))
        }
        if !moved.isEmpty { deadline = min(deadline, now.boot + configuration.electionTimeout) }
        for group in replicas.awake {
            // That of a group which has just woken is long past, which would look as if the process had been suspended.
            deadline = min(deadline, max(now.boot, replicas[group].core.nextDeadline))
            if holdsBack(group) {
                deadline = min(deadline, wal.holdBackEnd)
            }
            if let wait = replicas[group].timeToExpiry(at: moment) {
                deadline = min(deadline, now.boot + .milliseconds(min(wait, 60_000)))
            }
        }
        if !shutdown.hasBegun { deadline = min(deadline, peers.nextDialAt) }
        if prefersPeer || leadsTooMany && !peers.isEmpty {
            deadline = min(deadline, peers.watchAt)
        }
        if let idleMarkAt = wal.idleMarkAt { deadline = min(deadline, idleMarkAt) }
        if let openedAt = peers.links.oldestPendingConnection {
            deadline = min(deadline, openedAt + EngineLimits.helloTime)
        }
        if replicas.contains(.system), map != nil {
            deadline = min(deadline, snapshots.checkAt, clusterClock.checkAt)
            deadline = min(deadline, loads.measureAt, max(now.boot, sleepers.checkAt))
        }
        if identity.isStarted { deadline = min(deadline, roster.checkAt) }
        deadline = min(deadline, waiting.deadline, coordinated.deadline, pubSubDeadline(now: now))
        if let end = shutdown.deadline { deadline = min(deadline, end) }
        return deadline
    }

    mutating func beginShutdown(now: ClockReading) {
        guard !shutdown.hasBegun else { return }
        shutdown.begin(now: now.boot)
        log(.notice, "shutdown")
        let moment = moment(now)
        for group in replicas.ids where replicas[group].isLeader {
            replicas[group].transferLeadership(moment)
        }
    }

    mutating func considerExit(now: ClockReading) {
        let leads = replicas.ids.contains { replicas[$0].isLeader }
        guard !leads || peers.isEmpty || shutdown.isLate(now: now.boot) else { return }
        if !shutdown.isRecorded {
            let record = logTrust.mayLackEntries ? bootRecord : identity.stopRecord
            wal.write(record)
            shutdown.recorded(in: wal.openBatch)
        }
        // A loss of entries that are acknowledged after this record would go unnoticed, so they are
        // synced.
        wal.requireSync()
        shutdown.synced(upTo: wal.durableBatch, now: now.boot)
    }
}
