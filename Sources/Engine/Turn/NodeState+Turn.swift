internal import Bytes
internal import Commands
internal import Configuration
internal import PeerProtocol
internal import Raft
internal import Replication
internal import Scripting
internal import Store
internal import WAL

/// The node's part of a turn's end: what its groups want done, and what leaves.
extension NodeState {
    /// The moment of an event, for the replicas.
    func moment(_ now: ClockReading) -> Moment {
        Moment(
            now: now.boot, clock: clusterClock.time(at: now.boot), ahead: ahead, liveness: liveness,
            memory: room.memory.share)
    }

    mutating func endTurn(now: ClockReading) {
        watchClocks(now: now)
        considerGenesis(now: now)
        considerTrust(now: now)
        considerRepaired()
        considerSpace(now: now)
        measureLoads(now: now)
        considerNodes(now: now)
        let keyBytes = keyBytes
        checkGrowth(keyBytes: keyBytes, now: now)
        for group in snapshots.groups.awake { replicas.wake(group) }
        for group in routes.awake {
            if replicas.contains(group) {
                replicas.wake(group)
            } else {
                route(group, now: now)
                if sleepers.isBedtime { considerSleep(group, now: now) }
            }
        }
        let moment = moment(now)
        scripts.scheduler.beginTurn()
        for group in replicas.awake {
            route(group, now: now)
            if replicas[group].isLeader {
                lead(group, now: now)
            } else {
                requestReadIndex(group)
                replicas[group].follow()
                if replicas[group].isWitness { handOverAsWitness(group, now: now) }
            }
            if replicas[group].isRunningScript || !busyGroups.told.isEmpty {
                tellWhetherBusy(group, now: now)
            }
            replicas[group].endTurn(moment)
            carryOut(group, now: now)
            if sleepers.isBedtime { considerSleep(group, now: now) }
        }
        sleepers.isBedtime = false
        summarizeSleepers()
        reclaim(keyBytes: keyBytes, now: now)
        watchPeers(now: now)
        proceedSnapshots(now: now)
        limitImages()
        if liveness.isLoading != snapshots.isLoading { liveness.isLoading = snapshots.isLoading }
        if shutdown.hasBegun, standing.membership != .empty {
            considerExit(now: now)
        }
    }

    private mutating func lead(_ group: GroupID, now: ClockReading) {
        if replicas[group].hasTransactions {
            watchTransactions(now: now)
            replicas[group].retryQueued(
                refusing: growthRefusal(in: group), entryBytes: limits.batchBytes, moment(now))
        }
        let holdsBack = mayHoldBack(bytes: replicas[group].proposedRunBytes, now: now)
        let runsScripts = replicas[group].isHeldByScripts
        if runsScripts {
            replicas[group].scriptInstructions = scripts.scheduler.grant(to: group)
            let pubsub = pubsub
            replicas[group].countReceivers = { pubsub.countReceivers(of: $0, $1) }
        }
        replicas[group].lead(
            loggedSettings, holdsBack: holdsBack, isAlone: peers.isEmpty,
            groups: replicas.awake.count, moment(now))
        if runsScripts {
            replicas[group].countReceivers = nil
            scripts.scheduler.refund(replicas[group].scriptInstructions)
            log(replicas[group].takeLogLines(), ofScriptsIn: group, now: now)
        }
        if replicas[group].takeRefusal() { tellRefusal(group, now: now) }
        sendIndexAnswers(group)
    }

    /// Moves a group's operations into the log batch, and its messages into the links' output.
    private mutating func carryOut(_ group: GroupID, now: ClockReading) {
        var ticket: IOTicket?
        for at in replicas[group].effects.io.indices {
            let operation = replicas[group].effects.io[at]
            ticket = operation.ticket
            if case .start(let index, _, _) = operation.io {
                snapshots.logStarts(group, after: index)
            }
            replicas[group].write(operation.io, to: &wal, scratch: &scratch)
        }
        if let ticket { wal.add(ticket, of: group) }
        for at in replicas[group].effects.messages.indices {
            send(replicas[group].effects.messages[at], of: group)
        }
        for fetch in replicas[group].effects.fetches { begin(fetch, of: group, now: now) }
        for peer in replicas[group].effects.snapshotsWanted {
            beginSending(group, to: peer, now: now)
        }
        replicas[group].clearEffects()
    }

    private mutating func send(_ outbound: RaftOutbound, of group: GroupID) {
        guard let link = peers.links.index(to: outbound.to) else { return }
        peers.links[link].output.open(.raft, group: group)
        outbound.message.encode(into: &peers.links[link].output.bytes)
        if outbound.entries != nil {
            var bytes = peers.links[link].output.bytes.take()
            replicas[group].copyRecords(of: outbound, into: &bytes)
            peers.links[link].output.bytes = bytes
        }
        peers.links[link].output.close()
        peers.links.markFlushing(link)
    }

    private mutating func begin(_ fetch: LogFetch, of group: GroupID, now: ClockReading) {
        if case .follower(let peer) = fetch.purpose {
            // If the log was cut in the meantime, the core will ask for a snapshot instead.
            if replaces(fetch, of: group, for: peer, now: now) || !wal.fetch(fetch, of: group) {
                _ = replicas[group].fetched(nil, of: fetch, now: now.boot)
            }
            return
        }
        guard !wal.fetch(fetch, of: group) else { return }
        fail("entries \(fetch.from)...\(fetch.upTo) of \(group) are not in the log")
    }

    // MARK: Memory

    /// Frees a slice of what FLUSHALL, UNLINK and the like left behind.
    ///
    /// - Parameter before: the bytes of the keys earlier in this turn.
    private mutating func reclaim(keyBytes before: Int, now: ClockReading) {
        var (hasGarbage, hasFreed) = (false, false)
        for group in replicas.awake where replicas[group].state.context.keyspace.hasChores {
            hasFreed = true
            if replicas[group].reclaim(budget: EngineLimits.reclaimPerTurn) { hasGarbage = true }
        }
        let keyBytes = hasFreed ? keyBytes : before
        freedMemory.note(usedBytes: keyBytes + scripts.memory.usedBytes, hasGarbage: hasGarbage)
        defragment(keyBytes: keyBytes, now: now)
    }

    // MARK: What leaves

    /// Fills the outbox.
    mutating func flush(into outbox: inout Outbox, now: ClockReading) {
        outbox.batch = wal.seal(now: now.boot)
        if let bytes = outbox.batch?.bytes.count {
            diagnostics.count(.logBatches)
            diagnostics.count(.logBytes, bytes)
        }
        wal.takeRequests(into: &outbox)
        snapshots.takeCommands(into: &outbox)
        if !shutdown.hasBegun {
            peers.dial(into: &outbox, now: now.boot)
            meetings.dial(into: &outbox, now: now.boot)
        }
        if peers.takeNews() { outbox.arePeersNew = true }
        tellPeersOfTopics()
        peers.links.flush(into: &outbox)
        for group in replicas.awake where replicas[group].timesReplies {
            replicas[group].flushed(now: now.boot)
        }
        diagnostics.takeLines(into: &outbox.lines)
        if let fatal = diagnostics.fatal {
            outbox.exit = .fatal(fatal)
        } else if shutdown.hasBegun, shutdown.mayExit || standing.membership == .empty {
            outbox.exit = .shutdown
        }
    }
}
