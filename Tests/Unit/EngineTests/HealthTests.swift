import Bytes
import Cluster
import Raft
import Settings
import Testing

@_spi(Admin) @testable import Engine
@testable import NodeCore

extension EngineCluster {
    /// Five nodes with three replicas of each group, and the nodes that hold the first group.
    static func spread(groups: Int) throws -> (cluster: EngineCluster, holders: [Int]) {
        let cluster = try EngineCluster(nodes: 5, groups: groups, seed: 1) {
            $0.replicationFactor = 3
        }
        func isHealthy(_ node: ClusterNode) -> Bool {
            node.process!.engine.health == .healthy
        }
        try #require(cluster.run { cluster.nodes.allSatisfy(isHealthy) })
        cluster.run(milliseconds: 1000)
        let voters = cluster.nodes[0].process!.engine.context.map?.placement(of: 1)?.voters
        return (cluster, try #require(voters).map { Int($0) - 1 })
    }
}

/// SKEIN.READY is about a node, SKEIN.HEALTH about the cluster.
@Suite struct HealthTests {
    private func ask(_ command: String, _ node: Int, _ cluster: EngineCluster) throws -> String {
        cluster.ask(command + "\r\n", try cluster.open(node), milliseconds: 20)
    }

    @Test(arguments: [1, 4])
    func `nodes stay ready when the first group loses its majority`(groups: Int) throws {
        let (cluster, holders) = try EngineCluster.spread(groups: groups)
        let others = cluster.nodes.indices.filter { !holders[..<2].contains($0) }
        for (stopped, verdict) in zip(holders, ["degraded", "unavailable"]) {
            cluster.stop(stopped)
            cluster.run(milliseconds: 2500)
            for node in others {
                #expect(try ask("SKEIN.READY", node, cluster) == "+OK\r\n")
                #expect(try ask("SKEIN.HEALTH", node, cluster).contains(verdict))
                #expect(try ask("INFO raft", node, cluster).contains("raft_health:\(verdict)"))
            }
        }
        for node in holders[..<2] { try cluster.start(node) }
        cluster.run(milliseconds: 4000)
        #expect(try ask("SKEIN.HEALTH", others[0], cluster).contains("healthy"))
    }

    @Test func `a node without a replica does not list a leader that has died`() throws {
        let (cluster, holders) = try EngineCluster.spread(groups: 1)
        let asked = try #require(cluster.nodes.indices.first { !holders.contains($0) })
        let leader = try #require(cluster.leader())
        // Their links stay open.
        for node in [leader, try #require(holders.first { $0 != leader })] {
            cluster.nodes[node].isPaused = true
        }
        cluster.run(milliseconds: 2500)
        let group = try #require(try cluster.table("SKEIN.GROUPS", asked).first)
        #expect(group["health"] == "no-majority" && group["leader"] == "0")
        let node = try cluster.table("SKEIN.NODES", asked)[leader]
        #expect(node["link"] == "down" && node["leads"] == "")
    }

    @Test func `a node that is cut off is not ready`() throws {
        let cluster = try EngineCluster.formed()
        let node = try #require(cluster.leader())
        cluster.isolate(node)
        cluster.run(milliseconds: 2500)
        #expect(try ask("SKEIN.READY", node, cluster).hasPrefix("-CLUSTERDOWN this node reaches"))
        #expect(try ask("SKEIN.HEALTH", node, cluster).contains("unavailable"))
        #expect(try ask("SKEIN.READY", (node + 1) % 3, cluster) == "+OK\r\n")
        cluster.heal()
        cluster.run(milliseconds: 2500)
        #expect(try ask("SKEIN.READY", node, cluster) == "+OK\r\n")
    }

    @Test func `a node that loads or waits to join is not ready`() throws {
        let cluster = try EngineCluster.formed { $0.replicationFactor = 3 }
        let (node, new) = (cluster.follower(), try cluster.addNode())
        try cluster.restartLoading(node)
        #expect(try ask("SKEIN.READY", node, cluster).hasPrefix("-LOADING"))
        #expect(try ask("SKEIN.HEALTH", (node + 1) % 3, cluster).contains("degraded"))
        #expect(try ask("SKEIN.READY", new, cluster).hasPrefix("-CLUSTERDOWN"))
        #expect(try ask("SKEIN.HEALTH", new, cluster).contains("unavailable"))
    }
}
