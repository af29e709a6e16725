internal import Bytes
internal import Cluster
internal import WAL

/// Damage to a node's disk that is not repaired yet.
struct NodeDamage {
    struct Flipped {
        var flip: BitFlip
        /// The byte's value after the flip.
        var byte: UInt8?
        /// The node's latest process at the time of the flip.
        var life: Int
    }

    var flips: [Flipped] = []
    /// The commit index of each group when its log was truncated, until that log is complete again.
    var cut: [UInt32: UInt64] = [:]
}

/// Injects disk damage and checks from outside that:
///
/// 1. at most a minority of each group is damaged, or lacks data because of damage, at a time;
/// 2. a node with a damaged log starts, unless it is
///    alone, and an undamaged node reports no damage;
/// 3. a node does not lead a group whose log was truncated until the log is complete again;
/// 4. when it reports the log as complete, it has everything
///    that was committed when the log was truncated;
/// 5. in the end all nodes are repaired.
extension Simulation {
    /// Flips a bit on one node, after killing its process or while it runs.
    func rot(_ wanted: Int, _ downtime: Interval) {
        for number in nodeNumbers { considerWhole(number) }
        let damaged = nodeNumbers.filter { nodes[$0].damage != nil }
        // The system group may have fewer voters than the data groups.
        let voters = min(options.nodes, ClusterMap.systemVotersMax)
        let isFree = damaged.count < (voters - 1) / 2 && !absent.contains(wanted)
        guard isFree || !damaged.isEmpty else { return }
        let number = isFree || damaged.contains(wanted) ? wanted : faultRandom.pick(damaged)
        let node = nodes[number]
        let place = faultRandom.pick(DamagePlace.allCases)
        // Flip only one bit per process life: recovery needs
        // the files beside the log to recognise damage in it.
        let isWaiting = node.damage?.flips.contains { $0.life == node.life } ?? false
        guard options.nodes > 1, !isWaiting else { return }
        let keepsRunning = faultRandom.happens(0.25)
        if node.isUp, !keepsRunning { kill(number, powerCut: false, downtime) }
        _ = flip(number, at: place)
    }

    /// Flips a random bit of a node in the given place.
    /// - Returns: false if there is no such place, or it must not be damaged now.
    @discardableResult
    func flip(_ number: Int, at place: DamagePlace) -> Bool {
        let node = nodes[number]
        guard let flip = node.aim(at: place, &faultRandom) else { return false }
        return apply(flip, to: number, place)
    }

    func apply(_ flip: BitFlip, to number: Int, _ place: DamagePlace) -> Bool {
        let node = nodes[number]
        // A log cannot be repaired without its state copies,
        // so damaging both would be two faults at once.
        let copies = node.disk.stateCopies
        if flip.isOfLog, options.nodes > 1, !copies.areTrusted { return false }
        if case .stateCopy = flip.file, copies.holdUnloggedVotes { return false }
        node.disk.syncStateFiles()
        node.flip(flip)
        counts.add(.bitFlipped)
        flips[place, default: 0] += 1
        var damage = node.damage ?? NodeDamage()
        damage.flips.append(
            NodeDamage.Flipped(flip: flip, byte: node.byte(at: flip), life: node.life))
        node.damage = damage
        node.note("\(now) flipped \(flip) (\(place))")
        trace.record(.fault, at: now, who: number, UInt64(flip.offset), text: "flips \(flip)")
        return true
    }

    /// A start was interrupted during its repair, so the next start must find the damage.
    func noteUnmet(_ node: SimulatedNode) {
        guard let flips = node.damage?.flips else { return }
        for index in flips.indices where flips[index].life == node.life - 1 {
            node.damage?.flips[index].life = node.life
        }
    }

    /// Called when a process has started.
    func noteFindings(of process: SimulatedProcess, on number: Int) {
        let node = nodes[number]
        counts.add(.snapshotDamaged, process.findings.damagedSnapshots.count)
        if node.damage == nil {
            // What it got back after it had dropped it has yet to come from a peer.
            let lacking = process.groupsWithoutState.filter { !node.dropped.contains($0) }
            if !lacking.isEmpty {
                fail("damage", "node \(number) has no state of groups \(lacking), and no damage")
            }
        }
        guard let found = process.findings.damage else { return }
        guard node.damage != nil else {
            fail("damage", "node \(number) finds damage where there is none: \(found)")
            return
        }
        node.note(
            "\(now) \(process.findings.cutsLog ? "cuts its log" : "passes by damage"): \(found)")
        guard process.findings.cutsLog else {
            counts.add(.damagePassed)
            return
        }
        counts.add(.logCut)
        // The node also marks the groups in which it has never acknowledged anything.
        for group in process.groupsUnderRepair where node.everHeld.contains(group) {
            node.damage?.cut[group] = checker.committed[group] ?? 0
        }
    }

    /// Called after every turn.
    func watchRepair(
        _ process: SimulatedProcess, of number: Int, _ readings: [ReplicaReading]
    ) {
        guard let cut = nodes[number].damage?.cut, !cut.isEmpty else { return }
        let underRepair = process.groupsUnderRepair
        for group in cut.keys.sorted() {
            let reading = readings.first { $0.group == group }
            if underRepair.contains(group) {
                if reading?.isLeader == true {
                    fail("repair", "node \(number) leads group \(group) before its log is whole")
                }
                continue
            }
            nodes[number].damage?.cut[group] = nil
            let wanted = cut[group] ?? 0
            let reached = reading?.lastIndex ?? 0
            let hasMovedAway =
                reading == nil
                && map?.placement(of: group)?.names(UInt16(nodes[number].raftID)) == false
            guard reached < wanted, map?.isDropped(group) != true, !hasMovedAway else { continue }
            fail(
                "repair",
                "node \(number) trusts its log of group \(group) up to \(reached), but \(wanted) was committed when it was cut"
            )
        }
        if underRepair.isEmpty { counts.add(.repaired) }
    }

    /// Clears a node's damage record if no damage is left.
    func considerWhole(_ number: Int) {
        let node = nodes[number]
        guard var damage = node.damage, let process = node.process, process.hasStates,
            !process.isUnderRepair
        else { return }
        damage.flips.removeAll { !isLatent($0, on: node) }
        node.damage = damage.flips.isEmpty && damage.cut.isEmpty ? nil : damage
    }

    /// Whether the node may still run into the damage. A start reads the whole log and the headers
    /// and footers of all snapshots; whatever it does not use then is never used again.
    private func isLatent(_ flipped: NodeDamage.Flipped, on node: SimulatedNode) -> Bool {
        let isMet = node.life > flipped.life
        switch flipped.flip.file {
        case .segment, .mark: return !isMet
        case .stateCopy(let slot):
            return node.disk.stateCopies.files[slot] == .damaged || !isMet
        case .snapshot(let id):
            let isListed = !isMet || (node.process?.snapshotIDs.contains(id) ?? true)
            return isListed && node.byte(at: flipped.flip) == flipped.byte
        }
    }

    /// Whether a process may exit for this reason: it read damage that no start had found.
    func isDamageMet(_ reason: String, on node: SimulatedNode) -> Bool {
        guard let damage = node.damage else { return false }
        return reason.hasPrefix("the log cannot be read back: wal-")
            && damage.flips.contains { $0.flip.isOfLog && $0.life == node.life }
    }

    /// At the end, all nodes must have repaired themselves.
    func demandRepair() {
        let areWhole = advance(within: options.healing) {
            presentNodes.allSatisfy {
                guard let process = nodes[$0].process else { return false }
                return !process.isUnderRepair && process.hasStates
            }
        }
        if !areWhole, foundSoFar.isEmpty {
            complainAboutLiveness("damage was not repaired")
        }
    }
}
