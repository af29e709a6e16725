internal import Bytes
internal import Cluster
internal import Slots

/// Merges groups as an operator would, on the nodes' own consoles. No client is used.
extension Stage {
    /// Asks once for a merge. If the groups are on different nodes, one of them moves first.
    func requestMerge(_ first: UInt32, _ second: UInt32) {
        simulation.operations.merged.formUnion([first, second])
        simulation.operate("SKEIN.MERGE \(first) \(second)")
    }

    /// Repeats the request for a merge until `condition` holds.
    func requestMerge(
        _ first: UInt32, _ second: UInt32, until what: String, _ condition: () -> Bool
    )
        throws(ScenarioError)
    {
        try insist(until: what, condition) { requestMerge(first, second) }
    }

    /// Merges two adjacent groups, or lets their merge go on. Returns the child once it has a leader.
    @discardableResult
    func merge(_ first: UInt32, _ second: UInt32) throws(ScenarioError) -> UInt32 {
        try requestMerge(first, second, until: "the merge of g\(first) and g\(second)") {
            simulation.isMerged(first)
        }
        guard let child = simulation.map?.successor(of: first)?.id else {
            throw .precondition("the merge of g\(first) has ended already")
        }
        try awaitService(of: child)
        return child
    }

    /// Splits a group in the middle. Returns the upper half once it has a leader.
    func halve(_ group: UInt32) throws(ScenarioError) -> UInt32 {
        guard let middle = simulation.map?.middle(of: group) else {
            throw .precondition("g\(group) cannot be split")
        }
        func owner() -> UInt32 {
            simulation.map?.groups.first { $0.slots.contains(middle) }?.id ?? group
        }
        try insist(until: "the split of g\(group)", { owner() != group }) {
            simulation.operate("SKEIN.SPLIT \(group) \(middle.raw)")
        }
        try awaitService(of: owner())
        return owner()
    }

    /// Waits until a new group has a leader, and the map knows that it works.
    func awaitService(of group: UInt32) throws(ScenarioError) {
        try wait("g\(group) to work", within: .seconds(20)) {
            simulation.map?.group(group).map { $0.parent == nil } == true
                && leader(of: group) != nil
        }
    }

    /// Waits until no merge is in progress, and no running node has anything left of a parent.
    func awaitMergesEnd(within bound: Interval = .seconds(40)) throws(ScenarioError) {
        let hasEnded = simulation.advance(inSteps: .milliseconds(50), within: bound) {
            simulation.unfinishedMerges.isEmpty
        }
        try expect(hasEnded, "a merge does not end: \(simulation.unfinishedMerges)")
    }

    /// How often a node has logged an event since the run began; without a node, all of them.
    func count(_ event: String, on node: Int? = nil) -> Int {
        (node.map { $0...$0 } ?? nodes).reduce(0) {
            $0 + (simulation.nodes[$1].eventCounts[event] ?? 0)
        }
    }

    /// Makes sure that groups 1 and 2 have different leaders. The planner gives a replica set's groups one leader again within seconds.
    func separateLeaders() throws(ScenarioError) {
        try insist(until: "groups 1 and 2 to have different leaders") {
            let leaders = (1...simulation.options.groups).compactMap { leader(of: UInt32($0)) }
            return leaders.count == simulation.options.groups && leaders[0] != leaders[1]
        } request: {
            guard let first = leader(of: 1) else { return }
            simulation.operate("SKEIN.TRANSFER 2 \(others(than: first)[0])", at: first)
        }
    }

    /// A request may be refused for now, or be lost with a leader.
    private func insist(until what: String, _ condition: () -> Bool, request: () -> Void)
        throws(ScenarioError)
    {
        for _ in 0..<60 where !condition() && simulation.foundSoFar.isEmpty {
            request()
            _ = simulation.advance(within: .milliseconds(500), until: condition)
        }
        try wait(what, until: condition)
    }
}
