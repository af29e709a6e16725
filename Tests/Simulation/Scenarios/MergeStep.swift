internal import Bytes
internal import Cluster
internal import RESP

@testable import Simulator

/// The moments of a merge at which a scenario can step in, in their usual order.
enum MergeStep: CaseIterable {
    case planned, lowerClosed, upperClosed, decided, retireProposed, oneRetired
    case built, saving, working, saved, ending, dropped

    /// Whether the merge of `lower` has come this far.
    ///
    /// - Parameters:
    ///   - node: the one whose own progress counts; nil for whichever is first.
    ///   - before: each node's `eventCounts` when the merge was requested.
    fileprivate func isReached(
        by lower: UInt32, on node: Int?, since before: [[String: Int]], _ stage: Stage
    ) -> Bool {
        let nodes = stage.simulation.nodes
        let watched = node.map { $0...$0 } ?? stage.nodes
        func count(_ event: String, on numbers: ClosedRange<Int>) -> Int {
            numbers.reduce(0) {
                $0 + (nodes[$1].eventCounts[event] ?? 0) - (before[$1][event] ?? 0)
            }
        }
        return switch self {
        case .planned: stage.simulation.map?.group(lower)?.partner != nil
        case .lowerClosed: count("merge-closing", on: stage.nodes) > 0
        case .upperClosed: count("merge-closing", on: stage.nodes) > 1
        case .decided: stage.simulation.isMerged(lower)
        case .retireProposed: count("group-retire", on: stage.nodes) > 0
        case .oneRetired: count("group-retired", on: watched) > 0
        case .built: count("group-merged", on: watched) > 0
        case .saving:
            watched.contains {
                count("group-merged", on: $0...$0) > 0 && nodes[$0].snapshots.hasPart
            }
        case .working: stage.simulation.map?.successor(of: lower).map { $0.parent == nil } == true
        case .saved: count("merge-saved", on: watched) > 0
        case .ending: count("merge-ended", on: stage.nodes) > 0
        case .dropped:
            stage.simulation.map?.isDropped(lower) == true
                && watched.contains { nodes[$0].process?.groups.contains(lower) == false }
        }
    }
}

extension Stage {
    /// Requests a merge, and stops right after the event that reaches `step`.
    func merge(_ lower: UInt32, _ upper: UInt32, upTo step: MergeStep, on node: Int? = nil)
        throws(ScenarioError)
    {
        let before = simulation.nodes.map(\.eventCounts)
        try requestMerge(lower, upper, until: "the step \(step) of g\(lower) and g\(upper)") {
            step.isReached(by: lower, on: node, since: before, self)
        }
    }

    /// Waits until a merge that was interrupted has left nothing behind on the running nodes.
    func finishMerge(_ lower: UInt32, _ upper: UInt32) throws(ScenarioError) {
        try requestMerge(lower, upper, until: "the merge of g\(lower) and g\(upper)") {
            simulation.isMerged(lower)
        }
        try awaitMergesEnd()
    }

    /// Waits until all members run, and have the state of each group that belongs to them.
    func awaitRecovery() throws(ScenarioError) {
        let hasRecovered = simulation.advance(inSteps: .milliseconds(50), within: .seconds(40)) {
            simulation.isReady(simulation.presentNodes)
                && simulation.presentNodes.allSatisfy { node in
                    guard let process = simulation.nodes[node].process else { return false }
                    return process.map == simulation.map && process.isPlacementSettled
                        && process.readings().allSatisfy { $0.applied > 0 }
                }
        }
        if !hasRecovered { simulation.complainAboutLiveness("some node lacks a group") }
        try expect(hasRecovered, "the nodes do not recover")
    }

    /// A node that leads no group. If all do, the last one restarts.
    func bystander() throws(ScenarioError) -> Int {
        let groups = [0] + simulation.liveGroups
        if let node = nodes.first(where: { node in groups.allSatisfy { leader(of: $0) != node } }) {
            return node
        }
        kill(nodes.upperBound)
        try wait("new leaders") { groups.allSatisfy { leader(of: $0) != nil } }
        start(nodes.upperBound)
        try awaitRecovery()
        return nodes.upperBound
    }

    /// Holds back the Raft messages of these groups between all nodes, until `Scenario.releaseStashes`.
    func stall(_ groups: UInt32...) {
        for node in nodes { Scenario.stash(.groups(Set(groups)), to: node, self) }
    }

    /// Whether these nodes can write snapshots.
    func allowSnapshots(_ isAllowed: Bool, on nodes: some Sequence<Int>) {
        for node in nodes { simulation.nodes[node].snapshots.changesLeft = isAllowed ? .max : 0 }
    }

    /// Increments a counter in each eighth of the slots, and expects each to reach `value`. Uses client 1.
    func countEverywhere(to value: Int, through node: Int = 1) throws(ScenarioError) {
        try connect(1, to: node)
        send(1, (0..<8).map { ClientCommand("INCR", Scenario.key("everywhere", in: $0)) })
        let replies = try awaitReplies(1)
        try expect(
            replies == Array(repeating: .integer(Int64(value)), count: 8),
            "the counters are \(replies.map(\.summary)) instead of \(value)")
    }
}
