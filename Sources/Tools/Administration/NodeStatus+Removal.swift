extension NodeStatus {
    /// The replicas that each group can have on some nodes.
    private struct Redundancy {
        /// Replicas with keys, and all replicas, including witnesses.
        let copies, voters: Int
        /// How many more voters may fail before the majority is lost.
        let spare: Int

        init(_ members: [Member], factor: Int) {
            /// Nodes with the same `host` label hold one replica together.
            func hosts(_ members: [Member]) -> Int {
                Set(members.map { $0.machine.isEmpty ? " \($0.number)" : $0.machine }).count
            }
            copies = min(factor, hosts(members.filter(\.flags.isEmpty)))
            // Witnesses are fewer than half of a group.
            voters = min(factor, hosts(members), max(1, 2 * copies - 1))
            spare = min(voters, hosts(members.filter(\.isHeard))) - (voters / 2 + 1)
        }
    }

    /// A data group that has no majority, and in which the node votes but is down; nil if there is none. Such a group cannot
    /// replace the node, however many other nodes are up.
    func groupWithoutMajority(awaiting node: NodeLine) -> Int? {
        let up = Set(members.filter(\.isHeard).map(\.number))
        guard !up.contains(node.number) else { return nil }
        return groups.first { group in
            group.number > 0 && group.voters.contains(node.number)
                && 2 * group.voters.count(where: up.contains) <= group.voters.count
        }?.number
    }

    /// What the cluster would lose with a node: copies of its keys, or fault tolerance. Nil if other nodes take its place.
    func risk(ofRemoving node: NodeLine) -> String? {
        if node.reading > 0, node.groups == 0 { return nil }
        let holders = members.filter { $0.flags.allSatisfy { $0 == "witness" } }
        let rest = holders.filter { $0.number != node.number }
        let before = Redundancy(holders, factor: replicationFactor)
        let after = Redundancy(rest, factor: replicationFactor)
        // The cluster refuses to remove its last node with keys.
        guard after.copies > 0 else { return nil }
        var losses: [String] = []
        // If a witness takes the place of a dead node, the keys keep the copies that they have.
        let isUp = holders.contains { $0.number == node.number && $0.isHeard }
        if after.copies < before.copies && isUp || after.voters < before.voters {
            losses.append(
                "each key has \(plural(after.copies, "copy", "copies")), "
                    + "though replication-factor is \(replicationFactor)")
        }
        if after.spare < before.spare {
            losses.append(
                after.spare < 0
                    ? "too few nodes are up for a majority"
                    : after.spare == 0
                        ? "the next failure of a node can make keys unavailable"
                        : "only \(plural(after.spare, "more node")) may fail"
            )
        }
        guard !losses.isEmpty else { return nil }
        let down = rest.filter { !$0.isHeard }.map(\.name)
        return "without \(node.name), " + losses.joined(separator: ", and ")
            + (down.isEmpty ? "" : " (down: \(down.joined(separator: ", ")))")
    }
}
