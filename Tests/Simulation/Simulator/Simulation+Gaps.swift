internal import Cluster

/// Set when a machine lost power in a relaxed `appendfsync` mode: the node's log may lack entries
/// that the node has acknowledged.
struct LogGap {
    /// The commit index of each group when the machine went down.
    var committed: [UInt32: UInt64]
    /// A majority of the machines, or of some group's voters, had such a gap at once, so acknowledged writes may be lost.
    var isOfMajority = false
}

/// Checks the rules of the relaxed `appendfsync` modes from outside:
///
/// 1. At its start a node knows that its machine went down with unsynced writes. The exception is a
///    node that was shutting down: its record of a clean stop may have reached the disk, and
///    everything that it had acknowledged was written or synced before that record.
/// 2. Until it trusts its log again, the node leads no group.
/// 3. It trusts its log only when it has everything that was committed when it went down, or when a
///    majority is in the same state. Its read replicas do not count, since no quorum includes them.
/// 4. Only in the latter case may writes be lost, and only those acknowledged before. The workloads
///    then start over with new objects.
extension Simulation {
    private var isRelaxed: Bool { options.disk.mode != .always }

    /// Called when a machine goes down, or when a node reports at its start that its machine had.
    func noteGap(_ number: Int) {
        let node = nodes[number]
        var committed = checker.committed
        if let before = node.gap {
            committed.merge(before.committed) { max($0, $1) }
        }
        node.gap = LogGap(committed: committed, isOfMajority: node.gap?.isOfMajority ?? false)
        counts.add(.unsyncedCut)
        let gaps = nodeNumbers.filter { nodes[$0].gap != nil }
        let ids = gaps.map { nodes[$0].raftID }
        // With more nodes than replicas, a minority of the machines can be a majority of one group.
        let isOfGroupMajority = node.electorates.contains { voters in
            2 * voters.count(where: { !ids.contains($0) }) <= voters.count
        }
        guard isOfGroupMajority || 2 * gaps.count >= options.nodes else { return }
        counts.add(.majorityLoss)
        trace.record(
            .fault, at: now, who: number, UInt64(gaps.count), text: "a majority lost power")
        for gap in gaps { nodes[gap].gap?.isOfMajority = true }
        checker.mayLose()
        for workload in workloads { workload.beginAnew() }
    }

    /// Called when a machine loses power, whether or not a process runs on it.
    func notePowerCut(_ number: Int) {
        nodes[number].machine += 1
        if isRelaxed, nodes[number].isUnclean { noteGap(number) }
    }

    /// Called when a process has started.
    func noteStart(_ process: SimulatedProcess, on number: Int) {
        let node = nodes[number]
        if node.gap != nil, !process.mayLackEntries {
            if !node.wasEnding {
                fail("gap", "node \(number) does not know that its machine went down")
            }
            node.gap = nil
        }
        // The node had caught up, but died before it recorded that.
        if node.gap == nil, process.mayLackEntries { noteGap(number) }
    }

    /// Called after every turn.
    func watchGap(_ process: SimulatedProcess, of number: Int, _ readings: [ReplicaReading]) {
        if isRelaxed { nodes[number].electorates = process.electorates() }
        guard let gap = nodes[number].gap else { return }
        if process.mayLackEntries {
            for reading in readings where reading.isLeader {
                fail("gap", "node \(number) leads group \(reading.group) before it has caught up")
            }
            return
        }
        nodes[number].gap = nil
        guard !gap.isOfMajority, !checker.hasLost else { return }
        for group in gap.committed.keys.sorted()
        where !isMerged(group) && !isReader(number, of: group) {
            let reading = readings.first { $0.group == group }
            let (reached, wanted) = (reading?.commit ?? 0, gap.committed[group] ?? 0)
            // With more nodes than replicas, a node has nothing to catch up with in some groups.
            let isElsewhere =
                reading == nil
                && map?.placement(of: group)?.names(UInt16(nodes[number].raftID)) == false
            guard reached < wanted, !isElsewhere else { continue }
            fail(
                "gap",
                "node \(number) trusts its log of group \(group) up to \(reached), but \(wanted) was committed when its machine went down"
            )
        }
    }

    /// Called when a node logs, in `line`, that it discards a
    /// replica's state because the cluster's history differs.
    func noteOvertaken(_ number: Int, _ line: String) {
        counts.add(.contradicted)
        guard checker.hasLost,
            let group = line.split(separator: " ").first(where: { $0.hasPrefix("group=g") }),
            let group = UInt32(group.dropFirst("group=g".count)), group > 0
        else {
            fail("gap", "node \(number) gives up a state that nothing was lost of: \(line)")
            return
        }
        checker.overtaken(node: number, life: nodes[number].life, group: group)
    }
}
