import Administration
import Bytes
import PeerProtocol
import Raft
import Settings
import Testing

@_spi(Admin) @testable import Engine
@testable import Groups
@testable import NodeCore
@testable import Snapshotting

/// Nodes that are impaired but not dead, and what the status says about them.
@Suite struct DiskHealthTests {
    /// As docs/operating/operations.md states it.
    private static let detectionSeconds = 15

    private func setSyncTime(of node: ClusterNode, milliseconds: Int64) {
        (node.isDiskFast, node.syncTime) = (false, .milliseconds(milliseconds))
    }

    /// The host wakes its node once a second.
    private func pass(seconds: Int, _ cluster: EngineCluster) {
        for _ in 0..<seconds {
            for node in cluster.nodes { cluster.turn(node) }
            cluster.run(milliseconds: 1000)
        }
    }

    private func status(_ cluster: EngineCluster) throws -> ClusterStatus {
        let asked = cluster.nodes.filter { $0.process != nil && !$0.isPaused }
        let replies = try asked.compactMap {
            NodeStatus(try cluster.table("SKEIN.STATUS", $0.index))
        }
        return try #require(ClusterStatus(replies))
    }

    @Test func `an idle leader with a slow disk steps down, and no other node may be stopped`()
        throws
    {
        let cluster = try EngineCluster.formed { $0.replicationFactor = 3 }
        pass(seconds: 2, cluster)
        let slow = try #require(cluster.leader())
        setSyncTime(of: cluster.nodes[slow], milliseconds: 2500)
        pass(seconds: Self.detectionSeconds, cluster)
        let found = try status(cluster)
        #expect(cluster.leader() != slow && cluster.leader(0) != slow)
        #expect(found.nodes[slow].state == "disk-slow" && !found.isSafeToStopNode)
        #expect(found.remedies.contains { $0.contains("skein node drain") })
        for node in cluster.nodes {
            #expect(
                cluster.ask("SKEIN.HEALTH\r\n", try cluster.open(node.index)).contains(
                    "degraded"))
        }
        setSyncTime(of: cluster.nodes[slow], milliseconds: 0)
        pass(seconds: Self.detectionSeconds, cluster)
        #expect(try status(cluster).verdict == .healthy)
    }

    @Test(arguments: [1, 2]) func `a disk is slow if more than a third of its samples are`(
        badOfFive: Int
    ) {
        var watch = DiskWatch()
        for second in 0..<30 {
            watch.add(wait: .seconds(second % 5 < badOfFive ? 1 : 0), stallLimit: .seconds(3))
        }
        #expect(watch.condition == (badOfFive == 2 ? .slow : .ok))
    }

    @Test
    func `an election succeeds although each vote takes longer to sync than the election timeout`()
        throws
    {
        let cluster = try EngineCluster.formed { $0.replicationFactor = 3 }
        let old = try #require(cluster.leader())
        for node in cluster.nodes { setSyncTime(of: node, milliseconds: 450) }
        cluster.stop(old)
        pass(seconds: 10, cluster)
        #expect(cluster.leader() ?? old != old)
    }

    @Test func `a node whose snapshot hangs holds up no other snapshots, and is replaced`() throws {
        let cluster = try EngineCluster(nodes: 4) {
            $0.replicationFactor = 3
            $0.nodeReplaceAfterSeconds = 20
        }
        pass(seconds: 5, cluster)
        let hung = try #require(cluster.leader())
        cluster.nodes[hung].isSnapshotThreadStalled = true
        // The data group's snapshot must be the one that hangs.
        cluster.nodes[hung].process?.engine.groups.snapshots.want(GroupID(1))
        pass(seconds: Self.detectionSeconds, cluster)
        #expect(try status(cluster).nodes[hung].state == "disk-stalled")
        let other = try #require(cluster.leader())
        _ = cluster.ask("BGSAVE\r\n", try cluster.open(other))
        pass(seconds: 3, cluster)
        #expect(cluster.nodes[other].lines.count { $0.hasPrefix("snapshot-durable") } == 2)
        pass(seconds: 30, cluster)
        let found = try status(cluster)
        #expect(
            found.nodes[hung].replicas == 0 && found.groups[1].inSync == 3)
    }

    /// Mild faults are included, since only they leave a status that could be wrong.
    @Test func `whenever the status lets a node stop, the cluster serves without it`() throws {
        var outcomes: [String: Int] = [:]
        for seed in UInt64(1)...100 {
            var random = SeededGenerator(seed: seed)
            let count = [3, 3, 4, 5].randomElement(using: &random)!
            let cluster = try EngineCluster(nodes: count, groups: 2, seed: seed) {
                $0.replicationFactor = 3
            }
            pass(seconds: 3, cluster)
            let faults = try (0..<[0, 1, 1, 1, 2, 2][Int(seed % 6)]).map { _ in
                try impair(cluster, &random)
            }
            pass(seconds: Self.detectionSeconds, cluster)
            let found = try status(cluster)
            let about: Comment = "seed \(seed): \(faults): \(found.summary)"
            outcomes[
                "\(faults.isEmpty ? "no fault" : "faults"), \(found.isSafeToStopNode ? "safe" : "unsafe")",
                default: 0] += 1
            #expect(found.isSafeToStopNode || !faults.isEmpty, about)
            #expect(found.verdict == .healthy || !found.remedies.isEmpty, about)
            let opinions = try cluster.nodes.filter { !$0.isPaused }.map {
                cluster.ask("SKEIN.HEALTH\r\n", try cluster.open($0.index), milliseconds: 5)
            }
            #expect(
                opinions.allSatisfy { $0 == "$7\r\nhealthy\r\n" } == (found.verdict == .healthy),
                about)
            guard found.isSafeToStopNode else { continue }

            // The worst node to lose is one without a fault.
            let victims = cluster.nodes.filter { $0.syncTime == nil }
            cluster.stop(victims.randomElement(using: &random)!.index)
            for node in cluster.nodes where node.process != nil {
                for key in ["a", "b"] {
                    #expect(
                        cluster.expect(
                            "+OK\r\n", to: "SET \(key) 1\r\n", try cluster.open(node.index)) == nil,
                        about)
                }
            }
        }
        print("measured: status in 100 states: \(outcomes.map { "\($0) \($1)" }.sorted())")
        #expect(
            outcomes["faults, safe", default: 0] >= 5
                && outcomes["faults, unsafe", default: 0] >= 30)
    }

    private func impair(_ cluster: EngineCluster, _ random: inout SeededGenerator) throws -> String
    {
        let pair = cluster.nodes.filter { !$0.isPaused }.shuffled(using: &random)
        let node = pair[0]
        let fault = [
            "mild", "mild", "mild", "slow", "slow", "hung", "snapshot", "full", "frozen",
            "partition",
        ].randomElement(using: &random)!
        switch fault {
        case "mild": setSyncTime(of: node, milliseconds: .random(in: 20...550, using: &random))
        case "slow": setSyncTime(of: node, milliseconds: .random(in: 550...4000, using: &random))
        case "hung": setSyncTime(of: node, milliseconds: 1_000_000)
        case "snapshot":
            node.isSnapshotThreadStalled = true
            cluster.send("BGSAVE\r\n", try cluster.open(node.index))
        case "full":
            node.isDiskFast = false
            node.process?.engine.logSpaceChanged(to: .full, now: cluster.now)
        case "frozen": node.isPaused = true
        default: cluster.hold(from: node.index, to: pair[1].index)
        }
        return "\(node.name) \(fault) \(node.syncTime?.milliseconds ?? 0)"
    }
}
