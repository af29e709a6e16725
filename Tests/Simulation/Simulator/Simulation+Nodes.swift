internal import Bytes
internal import NodeCore
internal import Raft
internal import Settings
internal import Slots
internal import Snapshot
internal import Tiering

/// Processes on nodes: turns, snapshots, pair liveness, and the checks after each turn.
extension Simulation {
    /// The process that runs on a node, or nil if it is not the one that the event was meant for.
    func process(_ number: Int, life: Int) -> SimulatedProcess? {
        guard let process = nodes[number].process, process.life == life else { return nil }
        return process
    }

    // Start and end

    /// Starts a process on the node from the contents of its disk.
    func restart(_ number: Int) {
        let node = nodes[number]
        guard node.process == nil else { return }
        considerUpgrade(number)
        node.life += 1
        if node.life > 1 { counts.add(.restart) }
        let reading = node.clock.reading(at: now)
        do {
            node.process = try SimulatedProcess.start(
                on: node, options: options,
                repairCut: phase == .safety ? repairCut : 0, now: reading)
        } catch is SimulatedProcess.RepairCut {
            counts.add(.repairCut)
            noteUnmet(node)
            scheduleRestart(number)
            return
        } catch {
            node.refusal = "\(error)"
            if expectsRefusal == number { return }
            fail("recovery", "node \(number) does not start: \(error)")
            return
        }
        trace.record(.phase, at: now, who: number, UInt64(node.life), text: "process starts")
        if let process = node.process {
            noteStart(process, on: number)
            noteFindings(of: process, on: number)
        }
        wake(number, at: now)
        if options.disk.mode == .everysec {
            schedule(.backgroundSyncBegins(node: number, life: node.life), after: .seconds(1))
        }
        schedule(.livenessTimer(node: number, life: node.life), after: .milliseconds(0))
    }

    /// Ends the process at once. With `powerCut` the
    /// machine goes down too and loses unsynced writes.
    func crash(_ number: Int, powerCut: Bool) {
        let node = nodes[number]
        if let process = node.process {
            node.wasEnding = process.isEnding
            node.process = nil
            network.processDied(.node(number), silently: powerCut, now: now)
        }
        if powerCut {
            // Recovery tells a damaged log from a torn one by the small files beside the log.
            // Losing those together with the damage is one fault more than a node must survive.
            if node.damage != nil { node.disk.syncStateFiles() }
            let dirty = node.disk.dirtyOffsets.count
            let lost =
                node.disk.powerCut(
                    survival: options.disk.survival, keepsMark: node.damage != nil,
                    random: &node.random)
                + node.snapshots.powerCut()
            if lost > 0 { counts.add(.tornSectors, lost) }
            trace.record(
                .fault, at: now, who: number, UInt64(lost), UInt64(dirty), text: "power cut")
            notePowerCut(number)
            node.clock.resume(at: now)
            node.clock.reboot(
                at: now, bootOffset: .milliseconds(Int64(node.random.integer(1...100_000))))
        } else {
            trace.record(.fault, at: now, who: number, text: "killed")
        }
        node.pausedUntil = .zero
        node.clock.resume(at: now)
        node.loopStalledUntil = .zero
        node.waitsForCapacity = false
        node.toldSpace = .ample
        node.heldLiveness = []
    }

    /// The node loses its data directory.
    func wipe(_ number: Int) {
        counts.add(.wipe)
        nodes[number].disk = VirtualDisk()
        nodes[number].snapshots = VirtualSnapshots()
        nodes[number].isUnclean = false
        nodes[number].gap = nil
        nodes[number].damage = nil
        nodes[number].dropped = []
    }

    /// A new cluster begins: the state of the old one's replicas says nothing about it.
    func forgetReplicas() {
        checker = ReplicaChecker()
        map = nil
        evictionChecker = EvictionChecker()
        cutChecker = CutChecker()
    }

    // Turns

    /// Makes sure that the node's loop runs at `moment` or earlier.
    func wake(_ number: Int, at moment: Moment) {
        guard let process = nodes[number].process, !process.isTurning else { return }
        let due = nodes[number].loopFree(at: max(moment, now))
        if let planned = process.turnAt, planned <= due { return }
        guard due < .never else { return }
        process.turnAt = due
        queue.schedule(.turnBegins(node: number, life: process.life), at: due)
    }

    /// Queues an event for the process and wakes its loop.
    func deliver(_ inbound: Inbound, to number: Int, life: Int) {
        guard let process = process(number, life: life) else { return }
        process.inbox.append(inbound)
        wake(number, at: now)
    }

    func beginTurn(of number: Int, life: Int) {
        let node = nodes[number]
        guard let process = process(number, life: life), !process.isTurning,
            process.turnAt == now
        else { return }
        process.turnAt = nil
        guard node.loopFree(at: now) == now else {
            wake(number, at: now)
            return
        }
        trace.record(.turn, at: now, who: number, UInt64(process.inbox.count), text: "begins")
        process.beginTurn(now: node.clock.reading(at: now))
        let duration = node.random.interval(options.turn)
        process.turnEndsAt = now + Interval(nanoseconds: duration.nanoseconds * node.loopSlowness)
        queue.schedule(.turnEnds(node: number, life: life), at: process.turnEndsAt)
    }

    func endTurn(of number: Int, life: Int) {
        let node = nodes[number]
        guard let process = process(number, life: life), process.isTurning,
            process.turnEndsAt == now
        else { return }
        let free = node.loopFree(at: now)
        guard free == now else {
            process.turnEndsAt = free
            queue.schedule(.turnEnds(node: number, life: life), at: free)
            return
        }
        let outbound = process.endTurn(now: node.clock.reading(at: now))
        let hasNewGroup = outbound.lines.contains {
            $0.hasPrefix("group-created") || $0.hasPrefix("group-merged")
        }
        if number != Self.cloneMachine { inspect(process, on: node, hasNewGroup: hasNewGroup) }
        process.countFollowerReads(into: &counts)
        carryOut(outbound, of: process, on: node)
    }

    private func carryOut(
        _ outbound: Outbound, of process: SimulatedProcess, on node: SimulatedNode
    ) {
        for line in outbound.lines where node.number != Self.cloneMachine {
            if line.hasPrefix("clock-started") {
                for workload in workloads { workload.clocksStarted(at: now) }
            }
            node.note("\(now) \(line)")
            node.eventCounts[String(line.prefix { $0 != " " }), default: 0] += 1
            if line.hasPrefix("node-declared-dead") { counts.add(.givenUp) }
            if line.contains("snapshot-damaged") { counts.add(.snapshotDamaged) }
            if line.contains("state-lost") {
                counts.add(.stateLost)
                if line.contains("the cluster went on without") { noteOvertaken(node.number, line) }
            }
            // Also a replica that is dropped in the turn that created it, and so never inspected.
            if let words = line.firstRange(of: "replica-removed group=g"),
                let group = UInt32(line[words.upperBound...].prefix(while: \.isNumber))
            {
                node.dropped.insert(group)
            }
            if line.contains("snapshot-receive ") { process.isInstalling = true }
            if line.contains("snapshot-loaded ") { process.isInstalling = false }
            if line.contains("log-cut"), let batch = outbound.batches.last {
                process.cutBatch = batch.number
            }
            trace.record(.log, at: now, who: node.number, text: line)
        }
        for batch in outbound.batches { process.log.add(batch) }
        process.log.release(outbound.segmentsReleased, on: node.disk)
        startSnapshotStep(on: node)
        startStoreCommands(outbound.storeCommands, on: node)
        startSync(on: node)
        logReads += outbound.reads.count
        for wish in outbound.reads {
            let delay = node.random.interval(options.disk.read)
            schedule(.logRead(node: node.number, life: process.life, wish), after: delay)
        }
        for (id, machine) in outbound.dials {
            invariant(nodeNumbers.contains(machine), "a dial to nowhere")
            let connection = network.dial(
                from: .node(node.number), life: process.life, to: .node(machine),
                isPeerLink: true, now: now)
            process.dialing[connection] = id
        }
        for (connection, bytes) in outbound.output {
            send(bytes, over: connection, from: node.number)
        }
        for connection in outbound.closes {
            network.close(connection, by: end(of: connection, at: node.number), now: now)
        }
        for connection in outbound.pauses {
            network.setReading(
                false, connection, at: end(of: connection, at: node.number), now: now)
        }
        for connection in outbound.resumes {
            network.setReading(
                true, connection, at: end(of: connection, at: node.number), now: now)
        }
        if let sleep = outbound.sleep { node.loopStalledUntil = now + sleep }
        if let exit = outbound.exit {
            ended(node, exit)
            return
        }
        if outbound.hasMoreWork || !process.inbox.isEmpty {
            wake(node.number, at: now)
        } else {
            // An idle loop wakes up now and then, as in the
            // server, to keep its liveness timestamp fresh.
            let due = node.clock.moment(of: outbound.nextDeadline, notBefore: now)
            wake(node.number, at: min(due, now + .milliseconds(500)))
        }
    }

    private func ended(_ node: SimulatedNode, _ exit: Outbound.Exit) {
        node.note("\(now) exit \(exit)")
        if node.number == Self.cloneMachine { return stopClone() }
        if exit == .orderly {
            node.process?.log.stop(on: node.disk, hasCapacity: node.diskFullUntil <= now)
        }
        let isStoreDamaged = node.process?.store?.hasDamaged ?? false
        crash(node.number, powerCut: false)
        switch exit {
        case .orderly:
            if node.gap == nil { node.isUnclean = false }
            scheduleRestart(node.number)
        case .fatal(let reason) where expectsRefusal == node.number:
            node.refusal = reason
        case .fatal(let reason) where isStoreDamaged && reason.hasPrefix(ColdTier.failurePrefix):
            counts.add(.storeDamaged)
            scheduleRestart(node.number)
        case .fatal(let reason) where isDamageMet(reason, on: node):
            counts.add(.damageMet)
            scheduleRestart(node.number)
        case .fatal(let reason):
            fail("fatal exit", "node \(node.number): \(reason)")
        }
    }

    func send(_ bytes: [UInt8], over connection: Int, from number: Int) {
        trace.mix(bytes: bytes.span)
        let towards = 1 - end(of: connection, at: number)
        trace.record(
            .flush, at: now, who: number, UInt64(connection), UInt64(bytes.count),
            text: "\(bytes.count) bytes on \(connection)")
        checkFrames(bytes, over: connection, from: number)
        network.send(bytes, over: connection, towards: towards, now: now)
        reportQueued(connection, at: number)
    }

    /// Which end of a connection a node is: 0 if it dialed,
    /// 1 if it accepted. Nodes accept client connections.
    func end(of connection: Int, at number: Int) -> ConnectionEnd {
        network.connection(connection)?.sides[0] == .node(number) ? 0 : 1
    }

    /// Tells the process how many bytes of its output are still unsent, if that has changed.
    func reportQueued(_ connection: Int, at number: Int) {
        guard let process = nodes[number].process else { return }
        let unsent = network.unsentBytes(connection, towards: 1 - end(of: connection, at: number))
        guard process.queued[connection, default: 0] != unsent else { return }
        process.queued[connection] = unsent == 0 ? nil : unsent
        deliver(
            .outputQueued(connection: connection, bytes: unsent), to: number, life: process.life)
    }

    // Old entries

    func respond(_ wish: LogReadWish, on number: Int, life: Int) {
        let node = nodes[number]
        guard process(number, life: life) != nil else { return }
        if phase == .safety, node.random.happens(options.disk.readFailure) {
            counts.add(.readFailed)
            deliver(.logRead(id: wish.id, bytes: nil), to: number, life: life)
            return
        }
        let bytes = node.disk.read(wish.segment, offset: wish.offset, count: wish.count)
        deliver(.logRead(id: wish.id, bytes: bytes), to: number, life: life)
    }

    // The snapshot thread

    func startSnapshotStep(on node: SimulatedNode) {
        guard let process = node.process, process.snapshots.begin() else { return }
        let latency = node.random.interval(options.disk.write)
        let slow = Interval(nanoseconds: latency.nanoseconds * node.diskSlowness)
        schedule(.snapshotStep(node: node.number, life: process.life), after: slow)
    }

    func snapshotStepped(on number: Int, life: Int) {
        let node = nodes[number]
        guard let process = process(number, life: life) else { return }
        let free = max(node.diskStalledUntil, node.snapshotsStalledUntil, node.pausedUntil, now)
        guard free == now else {
            queue.schedule(.snapshotStep(node: number, life: life), at: free)
            return
        }
        let (events, isReceived) = process.snapshots.finish()
        for event in events {
            switch event {
            case .durable(let summary) where number != Self.cloneMachine:
                trace.record(.wal, at: now, who: number, summary.id.index, text: "\(summary.id)")
                if hasKeys(number, of: summary.id.group.raw) {
                    checker.snapshot(summary, node: number, at: now)
                } else {
                    checkOutline(summary, on: number)
                }
                snapshotsDurable += 1
                if isReceived { snapshotsInstalled += 1 }
            case .loaded(let id, _, isLast: true):
                trace.record(.wal, at: now, who: number, id.index, text: "\(id) loaded")
                snapshotsLoaded += 1
            default: break
            }
            deliver(.snapshot(event), to: number, life: life)
        }
        startSnapshotStep(on: node)
    }

    // Pair liveness

    /// The liveness thread of a node: sends a ping to every peer once per heartbeat interval.
    func sendPings(from number: Int, life: Int) {
        let node = nodes[number]
        guard let process = process(number, life: life), process.pingAt <= now else { return }
        guard node.pausedUntil <= now else {
            process.pingAt = node.pausedUntil
            queue.schedule(.livenessTimer(node: number, life: life), at: node.pausedUntil)
            return
        }
        for peer in nodeNumbers where peer != number && nodes[peer].raftID != 0 {
            if let ping = process.ping(
                to: nodes[peer].raftID, now: node.clock.reading(at: now).boot)
            {
                network.sendLiveness(from: number, to: peer, bytes: ping, now: now)
            }
        }
        process.pingAt = now + options.heartbeat
        schedule(.livenessTimer(node: number, life: life), after: options.heartbeat)
    }

    func receiveLiveness(_ bytes: [UInt8], from source: Int, to number: Int) {
        let node = nodes[number]
        guard let process = node.process else { return }
        guard node.pausedUntil <= now else {
            // The socket buffers the message until the process resumes.
            if node.heldLiveness.isEmpty {
                queue.schedule(.resume(node: number), at: node.pausedUntil)
            }
            node.heldLiveness.append((source, bytes))
            return
        }
        let reply = process.receiveLiveness(bytes, now: node.clock.reading(at: now))
        trace.record(.live, at: now, who: number, UInt64(source), UInt64(bytes.count))
        if let reply {
            network.sendLiveness(from: number, to: source, bytes: reply, now: now)
        }
    }

    /// The process resumes after a pause and reads what its sockets have buffered.
    func resume(_ number: Int) {
        let node = nodes[number]
        guard !node.heldLiveness.isEmpty else { return }
        guard node.pausedUntil <= now else {
            queue.schedule(.resume(node: number), at: node.pausedUntil)
            return
        }
        let held = node.heldLiveness
        node.heldLiveness = []
        for (source, bytes) in held { receiveLiveness(bytes, from: source, to: number) }
    }

    // Checks after a turn

    private func inspect(_ process: SimulatedProcess, on node: SimulatedNode, hasNewGroup: Bool) {
        process.turns += 1
        if process.isMember { node.raftID = process.nodeID }
        let epochs = process.mapEpochs
        if epochs.nodes < process.seenEpochs.nodes || epochs.rest < process.seenEpochs.rest {
            fail("map", "node \(node.number) went from \(process.seenEpochs) back to \(epochs)")
        }
        if epochs != process.seenEpochs || map == nil, let known = process.map { noteMap(known) }
        process.seenEpochs = epochs
        // After a loss of entries, the commit index may have gone back.
        if options.eviction != .noEviction, !checker.hasLost,
            let problem = evictionChecker.note(
                process.readings(), limit: process.keyBytesMax, now: now)
        {
            fail("eviction", problem)
        }
        if options.cutInterval != nil, !checker.hasLost { checkCuts(of: process, on: node.number) }
        // With hundreds of groups, checking all of them costs more than the turn itself.
        guard process.turns % (1 + groupCount / 16) == 0 || hasNewGroup else { return }
        // All replicas of a new group must begin with the same state.
        let hashesNow = process.turns % hashEvery == 0 || phase == .settling || hasNewGroup
        let readings = process.readings()
        checkHomes(readings)
        // Walking all entries in memory is slow when logs are long or large, so do it less often then.
        let walkCost = readings.reduce(0) {
            $0 + Int($1.lastIndex - min($1.firstIndex, $1.lastIndex)) + $1.logBytes / 512
        }
        process.checkInvariants(
            walksLogs: process.turns % (1 + walkCost / 256) == 0,
            // Each group has a table for every slot to walk through.
            walksKeys: process.turns % (hashEvery * groupCount) == 0)
        watchGap(process, of: node.number, readings)
        watchRepair(process, of: node.number, readings)
        watchVersions(process, of: node.number)
        let held = readings.map(\.group)
        if held != process.groups { node.everHeld.formUnion(held) }
        for group in held == process.groups ? [] : process.groups where !held.contains(group) {
            counts.add(isMerged(group) ? .parentDropped : .replicaDropped)
            checker.dropped(node: node.number, life: node.life, group: group)
            process.hashedUpTo[group] = nil
        }
        process.groups = held
        for reading in readings {
            if reading.isLeader {
                checkLeases(leader: node.number, reading)
                checker.leads(
                    node: node.number, group: reading.group, term: reading.term, at: now)
            }
            checker.progress(
                node: node.number, life: node.life, group: reading.group, term: reading.term,
                commit: reading.commit, at: now)
            trace.record(
                .role, at: now, who: node.number, reading.term << 20 ^ reading.applied,
                reading.commit << 20 ^ reading.lastIndex,
                text:
                    "g\(reading.group) \(reading.isLeader ? "leads" : "follows") t\(reading.term) "
                    + "commit \(reading.commit) applied \(reading.applied) last \(reading.lastIndex)"
            )
            if hashesNow { compareState(of: process, reading, node: node.number) }
        }
    }

    /// Once a leader is elected, no leader of an earlier term may hold a lease, by its own clock. This finds an overlap
    /// even if no client reads during it.
    private func checkLeases(leader: Int, _ reading: ReplicaReading) {
        let known = checker.newestLeaderTerms[reading.group] ?? 0
        guard reading.term != known else { return }
        let newest = max(known, reading.term)
        for number in reading.term > known ? nodeNumbers : leader...leader {
            let clock = nodes[number].clock.reading(at: now).boot
            guard let old = nodes[number].process?.leadership(of: reading.group, now: clock),
                old.term < newest
            else { continue }
            if reading.term > known { counts.add(.leadersOverlapped) }
            guard old.holdsLease else { continue }
            fail(
                "lease",
                "node \(number) holds a lease of group \(reading.group) in term \(old.term), but term \(newest) has a leader (\(now))"
            )
        }
    }

    private func checkCuts(of process: SimulatedProcess, on node: Int) {
        let before = cutChecker.cuts.count
        if let problem = cutChecker.note(process.readings(), newest: process.newestCut, on: node) {
            fail("cut", problem)
        }
        if cutChecker.cuts.count > before { counts.add(.consistentCut) }
    }

    private func checkHomes(_ readings: [ReplicaReading]) {
        if let overlap = checker.homes.note(readings), !checker.hasLost { fail("homes", overlap) }
    }

    func compareState(of process: SimulatedProcess, _ reading: ReplicaReading, node: Int) {
        guard process.hashedUpTo[reading.group] != reading.applied,
            let hash = process.stateHash(reading.group)
        else { return }
        process.hashedUpTo[reading.group] = reading.applied
        checker.state(
            node: node, group: reading.group, applied: reading.applied, term: reading.appliedTerm,
            hash: hash, at: now)
    }

    /// Whether all nodes are up and every group's replicas have applied the same index.
    var replicasAgree: Bool {
        var applied: [UInt32: UInt64] = [:]
        for number in presentNodes {
            guard let process = nodes[number].process, process.isPlacementSettled else {
                return false
            }
            for reading in process.readings() {
                guard reading.applied == reading.lastIndex,
                    applied[reading.group] ?? reading.applied == reading.applied
                else { return false }
                applied[reading.group] = reading.applied
            }
        }
        return Set(applied.keys) == Set([0] + liveGroups + tenantGroups)
    }

    /// The final comparison: the states of all replicas of every group at the same index.
    func compareReplicas() {
        guard replicasAgree else {
            complainAboutLiveness("the replicas did not come to the same index")
            return
        }
        for number in presentNodes {
            guard let process = nodes[number].process else { continue }
            for reading in process.readings() {
                process.hashedUpTo[reading.group] = nil
                compareState(of: process, reading, node: number)
            }
            checkHomes(process.readings())
        }
        if checker.homes.housedSlots < HashSlot.count, !checker.hasLost {
            fail("homes", "some slots are in no group")
        }
    }

    func complainAboutLiveness(_ what: String) {
        var lines = [what]
        for number in nodeNumbers {
            guard let process = nodes[number].process else {
                lines.append("  n\(number) is down")
                continue
            }
            lines.append(
                "  n\(number) is node \(process.nodeID), settled \(process.isPlacementSettled), has its groups "
                    + "\(process.hasItsGroups): \(process.placements.joined(separator: ", "))")
            for reading in process.readings() {
                lines.append(
                    "  n\(number) g\(reading.group) \(reading.isLeader ? "leads" : "follows") "
                        + "t\(reading.term) commit \(reading.commit) applied \(reading.applied) "
                        + "last \(reading.lastIndex) \(process.followers(of: reading.group))")
            }
        }
        for client in clients where client.state != .retired {
            let oldest = client.inFlight.first
            lines.append(
                "  client \(client.number) \(client.state) at n\(client.node), "
                    + "\(client.inFlight.count) in flight"
                    + (oldest.map { ", oldest \($0.summary) since \($0.sent)" } ?? ""))
        }
        fail("liveness", lines.joined(separator: "\n"))
    }
}
