import Settings
import Testing

@_spi(Admin) @testable import Engine

/// How Sentinel and cluster mode list the nodes of several regions.
@Suite struct NearListingTests {
    @Test func `a read replica is listed, first in its region, and serves READONLY`() throws {
        let cluster = try EngineCluster(nodes: 4) {
            $0.redirectPort = 7101
            $0.replicationFactor = 3
            $0.region = $0.nodeName == "n4" ? "c" : "a"
            $0.placement.leaderRegions = "a"
            $0.placement.readRegions = "c"
        }
        _ = cluster.run(seconds: 10) { false }
        #expect(cluster.expect("+OK\r\n", to: "SET k v\r\n", try cluster.open(0)) == nil)
        func listed(_ command: String, at node: Int) throws -> [String] {
            let client = try cluster.open(node, isInClusterMode: command.hasPrefix("CLUSTER"))
            var found: [String] = []
            for rest in cluster.ask(command + "\r\n", client).split(separator: "10.0.0.")
                .dropFirst()
            {
                let number = String(rest.prefix(1))
                if !found.contains(number) { found.append(number) }
            }
            return found
        }
        for (command, position) in [
            ("CLUSTER SLOTS", 1), ("CLUSTER SHARDS", 1), ("CLUSTER NODES", 0),
            ("SENTINEL REPLICAS mymaster", 0),
        ] {
            #expect(try listed(command, at: 3).firstIndex(of: "4") == position, "\(command)")
            #expect(try listed(command, at: 0).last == "4", "\(command)")
        }
        let reader = try cluster.open(3, isInClusterMode: true)
        #expect(cluster.expect("+OK\r\n$1\r\nv\r\n", to: "READONLY\r\nGET k\r\n", reader) == nil)
    }
}
