internal import Bytes
internal import CSkein
internal import DataFiles
internal import Engine
internal import NodeCore
internal import Raft
internal import UV

/// The end of a turn, just before the loop sleeps: everything gathered during the turn is sent at
/// once. (Flushing in the read callbacks instead cost 30 % of unpipelined throughput.)
///
/// The order matters: the log comes first, because its disk is slowest and works in parallel with
/// the rest; then the peers, whose disks also work in parallel; the clients last.
extension NodeHost {
    /// - Parameter maySyncInline: the caller calls `LogLink.syncHeldBatch` next.
    func endTurn(maySyncInline: Bool = false) {
        var now = SystemClock.reading()
        loop.resumeReads()
        liveness.stampLoop(now: now.boot, servesTenants: engine.hasFrontEnd)
        // Do the rest of the last turn's work here, where reads may still be served.
        if engine.hasMoreWork || now.boot >= engine.nextDeadline {
            engine.tick(now: now)
            // The leases that those reads relied on must still hold after the last of them.
            now = SystemClock.reading()
        }
        engine.endTurn(now: now)
        let isRoutine = engine.outbox.isRoutine
        if !isRoutine { tellLines() }
        logLink.policy.noteTurn(
            hasOutput: !engine.outbox.sessionsToFlush.isEmpty, hasMoreWork: engine.hasMoreWork,
            now: now.boot)
        if let batch = engine.outbox.batch.take() {
            logLink.write(batch, mayHold: maySyncInline, now: now.boot)
        }
        if isRoutine {
            flushLinks()
            flushSessions()
            clients.endTurn()
        } else {
            carryOut()
        }
        // Flushing may create work: output fell below a limit, or a session can continue.
        let isWorkLeft = engine.hasMoreWork || !engine.outbox.sessionsToClose.isEmpty
        let end = bootInstant()
        engine.turnEnded(at: end, used: cpuClock.takeUsed(now: end))
        turn.sleep(until: engine.nextDeadline, now: end, hasMoreWork: isWorkLeft)
        if isWorkLeft, engine.hasYieldedSession, exitReason == nil {
            engine.tick(now: SystemClock.reading())
        }
    }

    private func carryOut() {
        readLog()
        if !engine.outbox.storeCommands.isEmpty {
            for command in engine.outbox.storeCommands { storeThreads?.carryOut(command) }
            engine.outbox.storeCommands.clear()
        }
        carryOutSnapshots()
        carryOutLinks()
        if let pause = engine.outbox.sleep.take() { SystemClock.sleep(pause) }
        flushSessions()
        changeSessions()
        clients.endTurn()
        if !engine.outbox.hostRequests.isEmpty {
            for (session, request) in exchange(&engine.outbox.hostRequests, with: []) {
                if let reply = serve(request, for: session) {
                    engine.hostReplied(reply, to: session)
                }
            }
        }
        if engine.outbox.releasesMemory { skein_release_memory() }
        // Later, a page fault that compacts memory would delay clients, and the kernel would refill memory that was returned.
        skein_use_huge_pages(engine.isLoading ? 1 : 0)
        if engine.wantsToExpand { prepareExpansion() }
        switch engine.outbox.exit {
        case .shutdown: clients.closeGracefully { [unowned self] in stop(.shutdown) }
        case let reason?: stop(reason)
        case nil: break
        }
    }

    private func tellLines() {
        if !engine.outbox.auditLines.isEmpty {
            auditLog?.append(exchange(&engine.outbox.auditLines, with: []))
        }
        guard !engine.outbox.lines.isEmpty else { return }
        for line in exchange(&engine.outbox.lines, with: []) { writeLine(line.level, line.text) }
        // At once: an event may be the last thing that this process does.
        history.append(engine.takeHistory())
    }

    private func readLog() {
        guard !engine.outbox.logReads.isEmpty else { return }
        for request in exchange(&engine.outbox.logReads, with: []) { logLink.read(request) }
    }

    private func carryOutSnapshots() {
        if !engine.outbox.segmentsReleased.isEmpty {
            logLink.release(exchange(&engine.outbox.segmentsReleased, with: []))
        }
        guard !engine.outbox.snapshotCommands.isEmpty else { return }
        for command in exchange(&engine.outbox.snapshotCommands, with: []) {
            snapshotLink.carryOut(command)
        }
    }

    private func carryOutLinks() {
        if engine.outbox.arePeersNew {
            engine.outbox.arePeersNew = false
            tellPeers()
            recordJoinIfDue()
            recordFoundingIfDue()
        }
        for dial in exchange(&engine.outbox.dials, with: []) { links.dial(dial) }
        flushLinks()
        swap(&engine.outbox.linksToClose, &spare.links)
        for link in spare.links { links.close(link) }
        spare.links.clear()
    }

    /// Swap the lists instead of copying them, because carrying one out may add to the next turn's.
    private func flushLinks() {
        guard !engine.outbox.linksToFlush.isEmpty else { return }
        swap(&engine.outbox.linksToFlush, &spare.links)
        for link in spare.links { links.flush(link) }
        spare.links.clear()
    }

    private func flushSessions() {
        guard !engine.outbox.sessionsToFlush.isEmpty else { return }
        swap(&engine.outbox.sessionsToFlush, &spare.sessions)
        for session in spare.sessions { clients.flush(session) }
        spare.sessions.clear()
    }

    private func changeSessions() {
        swap(&engine.outbox.sessionsToPause, &spare.sessions)
        for session in spare.sessions { clients.setPaused(session, true) }
        spare.sessions.clear()
        swap(&engine.outbox.sessionsToResume, &spare.sessions)
        for session in spare.sessions { clients.setPaused(session, false) }
        spare.sessions.clear()
        swap(&engine.outbox.sessionsToDrop, &spare.sessions)
        for session in spare.sessions { clients.lost(session) }
        spare.sessions.clear()
        swap(&engine.outbox.sessionsToClose, &spare.sessions)
        for session in spare.sessions { clients.close(session) }
        spare.sessions.clear()
    }

    /// Arrays that are swapped with the outbox's, so that a turn allocates none.
    struct SpareLists {
        var links: [LinkID] = []
        var sessions: [SessionID] = []
    }
}

/// Measures the CPU time of the loop's thread. That takes a system call, so it is done at most once in `resolution`.
struct LoopCPUClock {
    private static let resolution = Interval.milliseconds(1)

    private var used = threadTime()
    private var readAt = bootInstant()

    /// An upper bound of the CPU time since the last call, too high by less than `resolution`.
    mutating func takeUsed(now: Instant) -> Interval {
        guard now - readAt >= Self.resolution else { return now - readAt }
        let before = exchange(&used, with: threadTime())
        readAt = now
        return used - before
    }
}
