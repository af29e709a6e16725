internal import Snapshot

/// What the simulation demands of witnesses, and what it must not.
extension Simulation {
    /// Whether the node's replica of a group, if it has one, has the whole state.
    func hasKeys(_ number: Int, of group: UInt32 = 1) -> Bool {
        group == 0 || !options.witnesses.contains(number)
    }

    /// A witness's snapshots have no keys, whoever wrote them.
    func checkOutline(_ summary: SnapshotSummary, on number: Int) {
        // The slots, and four bytes for each range of tenants that has left the group.
        guard summary.rawBytes > 32 else { return }
        fail("witness", "node \(number) has \(summary.rawBytes) bytes in \(summary.id)")
    }

    /// Whether every node could catch up from the log of any witness. One that could not counts as failed, so that no other
    /// node can be spared.
    var witnessesReachAll: Bool {
        let all = presentNodes.flatMap { nodes[$0].process?.readings() ?? [] }
        let logs = options.witnesses.flatMap { nodes[$0].process?.readings() ?? [] }
        for log in logs where log.group != 0 {
            let start = log.firstIndex - 1
            if all.contains(where: { $0.group == log.group && $0.commit < start }) { return false }
        }
        return true
    }
}
