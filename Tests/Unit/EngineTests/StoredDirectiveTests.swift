import Engine
import Settings
import Testing

/// Run-time directives that the cluster stores for all nodes.
@Suite struct StoredDirectiveTests {
    private static func store(_ name: String, _ value: String, in cluster: EngineCluster) throws {
        let requests = "CONFIG SET \(name) \(value)\r\nCONFIG SET STORE \(name)\r\n"
        let client = try cluster.open(0)
        #expect(cluster.expect("+OK\r\n+OK\r\n", to: requests, client) == nil)
    }

    private static func timeouts(of cluster: EngineCluster) -> [Int?] {
        cluster.nodes.map { $0.process?.engine.configuration.timeoutSeconds }
    }

    @Test func `a stored value overrides the file until it is unset`() throws {
        let cluster = try EngineCluster.formed { $0.timeoutSeconds = 100 }
        try Self.store("timeout", "200", in: cluster)
        cluster.run(milliseconds: 500)
        for node in 0..<3 { cluster.stop(node) }
        for node in 0..<3 { try cluster.start(node) }
        #expect(Self.timeouts(of: cluster) == [200, 200, 200])
        #expect(cluster.run(until: { cluster.isServing() }))
        let client = try cluster.open(1)
        #expect(cluster.expect("+OK\r\n", to: "CONFIG SET UNSET timeout\r\n", client) == nil)
        #expect(cluster.run(until: { Self.timeouts(of: cluster) == [100, 100, 100] }))
    }

    @Test func `a change of another setting leaves a node its own value`() throws {
        let cluster = try EngineCluster.formed()
        try Self.store("timeout", "200", in: cluster)
        let client = try cluster.open(1)
        #expect(cluster.expect("+OK\r\n", to: "CONFIG SET timeout 300\r\n", client) == nil)
        try Self.store("maxclients", "50", in: cluster)
        #expect(Self.timeouts(of: cluster) == [200, 300, 200])
    }

    @Test func `a stored release does not cancel the version hold of a file`() throws {
        let cluster = try EngineCluster.formed()
        try Self.store("cluster-version-hold", "no", in: cluster)
        cluster.run(milliseconds: 500)
        cluster.stop(1)
        cluster.nodes[1].configuration.clusterVersionHold = true
        try cluster.start(1)
        cluster.run(milliseconds: 1000)
        #expect(cluster.nodes[1].process?.engine.configuration.clusterVersionHold == true)
    }
}
