import Bytes
import Cluster
import PeerProtocol
import Raft
import Replication
import Settings
import Testing

@_spi(Admin) @testable import Engine
@testable import Membership
@testable import NodeCore

/// Programs of different versions in one cluster.
@Suite struct `Versions` {
    private static func versions(_ cluster: EngineCluster) -> [UInt32?] {
        cluster.nodes.map { $0.process?.engine.clusterVersion }
    }

    private static func formed(_ versions: [ClosedRange<UInt32>]) throws -> EngineCluster {
        let cluster = try EngineCluster(nodes: versions.count, versions: versions)
        #expect(cluster.run(until: { cluster.isServing() }), "\(cluster.lines.suffix(20))")
        return cluster
    }

    private static func restart(
        _ cluster: EngineCluster, _ node: Int, speaking versions: ClosedRange<UInt32>
    ) throws {
        cluster.stop(node)
        cluster.nodes[node].versions = versions
        try cluster.start(node)
        #expect(cluster.run(until: { cluster.isServing() }))
    }

    @Test func `a rolling upgrade raises the version after the last node`() throws {
        let cluster = try Self.formed([1...1, 1...1, 1...1])
        for node in 0..<3 {
            #expect(Self.versions(cluster) == [1, 1, 1])
            let client = try cluster.open((node + 1) % 3)
            #expect(cluster.expect("+OK\r\n", to: "SET k \(node)\r\n", client) == nil)
            try Self.restart(cluster, node, speaking: 1...2)
            cluster.run(milliseconds: 500)
        }
        #expect(cluster.run(until: { Self.versions(cluster) == [2, 2, 2] }))
        let client = try cluster.open(0)
        #expect(cluster.expect("$1\r\n2\r\n", to: "GET k\r\n", client) == nil)
        #expect(cluster.lines.contains { $0.contains("cluster-version version=2") })
        // The version is in the log, so it survives a restart of all nodes.
        for node in 0..<3 { cluster.stop(node) }
        for node in 0..<3 { try cluster.start(node) }
        #expect(cluster.run(until: { cluster.isServing() }))
        #expect(Self.versions(cluster) == [2, 2, 2])
    }

    @Test func `a cluster that is stored at version 6 serves, and rises once all members are up`()
        throws
    {
        let cluster = try Self.formed([6...6, 6...6, 6...6])
        #expect(cluster.expect("+OK\r\n", to: "SET k old\r\n", try cluster.open(0)) == nil)
        for node in 0..<3 { cluster.stop(node) }
        for node in 0..<2 {
            cluster.nodes[node].versions = Hello.versions
            try cluster.start(node)
        }
        try cluster.start(2)
        cluster.run(milliseconds: 3000)
        let refusal = "it speaks version 6 of the peer protocol, this node versions 7 to 8"
        #expect(cluster.lines.contains { $0.contains(refusal) })
        let client = try cluster.open(1)
        #expect(cluster.expect("$3\r\nold\r\n", to: "SET k new GET\r\n", client) == nil)
        #expect(Self.versions(cluster) == [6, 6, 6])

        try Self.restart(cluster, 2, speaking: Hello.versions)
        #expect(cluster.run(until: { Self.versions(cluster) == [8, 8, 8] }))
        #expect(cluster.expect("$3\r\nnew\r\n", to: "GET k\r\n", try cluster.open(2)) == nil)
    }

    @Test func `a program can be downgraded until the last node is upgraded`() throws {
        let cluster = try Self.formed([1...2, 1...1, 1...1])
        try Self.restart(cluster, 0, speaking: 1...1)
        for node in 0..<3 { try Self.restart(cluster, node, speaking: 1...2) }
        #expect(cluster.run(until: { Self.versions(cluster) == [2, 2, 2] }))
        cluster.stop(1)
        cluster.nodes[1].versions = 1...1
        let error = #expect(throws: StartError.version(cluster: 2, spoken: 1...1)) {
            try cluster.start(1)
        }
        #expect(error?.description.contains("version 2") == true)
        cluster.nodes[1].versions = 2...3
        try cluster.start(1)
        #expect(cluster.run(until: { cluster.isServing() }))
    }

    @Test func `the version does not rise while it is held, and the old program can return`() throws
    {
        let cluster = try EngineCluster(nodes: 3, versions: [1...1, 1...1, 1...1]) {
            $0.clusterVersionHold = true
        }
        #expect(cluster.run(until: { cluster.isServing() }))
        for node in 0..<3 { try Self.restart(cluster, node, speaking: 1...2) }
        cluster.run(milliseconds: 3000)
        #expect(Self.versions(cluster) == [1, 1, 1])
        try Self.restart(cluster, 1, speaking: 1...1)
        try Self.restart(cluster, 1, speaking: 1...2)
        for node in 0..<3 {
            let client = try cluster.open(node)
            #expect(
                cluster.ask("CONFIG SET cluster-version-hold no\r\n", client) == "+OK\r\n")
        }
        #expect(cluster.run(until: { Self.versions(cluster) == [2, 2, 2] }))
    }

    @Test func `a founder without a common version is refused and told why`() throws {
        let cluster = try EngineCluster(nodes: 3, versions: [3...4, 1...2, 1...2])
        cluster.run(milliseconds: 3000)
        #expect(!cluster.isServing())
        for text in [
            "it speaks versions 1 to 2 of the peer protocol, this node versions 3 to 4",
            "it speaks versions 3 to 4 of the peer protocol, this node versions 1 to 2",
        ] {
            #expect(cluster.lines.contains { $0.contains(text) }, "\(cluster.lines)")
        }
        try Self.restart(cluster, 0, speaking: 2...3)
        #expect(Self.versions(cluster) == [2, 2, 2])
    }

    @Test func `a node that joins must support the cluster's current version`() throws {
        let cluster = try Self.formed([1...2, 1...3, 2...3])
        #expect(Self.versions(cluster) == [2, 2, 2])
        let old = try cluster.addNode(versions: 1...1)
        let client = try cluster.open(0)
        #expect(
            cluster.expect("+OK\r\n", to: "SKEIN.MEET 10.0.0.4 7000 17000\r\n", client) == nil)
        #expect(
            cluster.run(until: {
                cluster.lines.contains {
                    $0.contains("meet-failed")
                        && $0.contains("the cluster is at version 2")
                        || $0.contains("meet-failed") && $0.contains("it speaks version 1 of")
                }
            }), "\(cluster.lines.suffix(10))")
        cluster.stop(old)
        cluster.nodes[old].versions = 2...2
        try cluster.start(old)
        _ = cluster.expect("+OK\r\n", to: "SKEIN.MEET 10.0.0.4 7000 17000\r\n", client)
        #expect(cluster.run(until: { cluster.nodes[old].process?.engine.muteReason == nil }))
        #expect(cluster.run(until: { Self.versions(cluster) == [2, 2, 2, 2] }))
    }

    /// All commands exist since version 1. So a node alone in a cluster of version 0 shows what happens
    /// to those that the cluster's version does not have yet.
    @Test func `a command is unknown until the cluster has reached its version`() throws {
        let cluster = try Self.formed([0...0])
        let unknown = "-ERR unknown command 'SET', with args beginning with: 'k' '1' \r\n"
        var client = try cluster.open(0)
        #expect(cluster.expect(unknown, to: "SET k 1\r\n", client) == nil)
        try Self.restart(cluster, 0, speaking: 0...1)
        #expect(cluster.run(until: { Self.versions(cluster) == [1] }))
        client = try cluster.open(0)
        #expect(cluster.expect("$-1\r\n+OK\r\n", to: "GET k\r\nSET k 1\r\n", client) == nil)
    }

    @Test func `a leader that has not heard of the new version makes newer commands wait`() throws {
        let cluster = try Self.formed([1...1, 1...1, 1...1])
        let leader = cluster.nodes[cluster.leader()!].process!
        let roster = leader.engine.membership.roster
        guard let map = roster.map else { throw TestError.neverHappened("a map") }
        let older = try ClusterMap(
            clusterID: map.clusterID, hashSeed: map.hashSeed, clusterVersion: 0,
            members: map.members, groups: map.groups)
        let behind = Roster(
            versions: roster.versions, map: older, members: roster.members, seen: roster.seen)

        leader.engine.membership.roster = behind
        let client = try cluster.open(cluster.follower())
        #expect(cluster.ask("SET k 1\r\n", client, milliseconds: 200) == "")
        leader.engine.membership.roster = roster
        #expect(cluster.expect("+OK\r\n$1\r\n1\r\n", to: "GET k\r\n", client) == nil)
    }

    @Test func `a directory of an older build is refused with the reason`() {
        let error = #expect(throws: StartError.self) {
            try InitialNodeState(
                Configuration(), versions: Hello.versions,
                [NodeRecord.bound([3]).encode().copyBytes()])
        }
        #expect(error?.description.contains("an older build made it") == true)
    }

    // MARK: Processors

    @Test func `nodes on processors of different architectures refuse each other and say why`()
        throws
    {
        let cluster = try Self.formed([1...1, 1...1, 1...1])
        cluster.stop(2)
        for node in cluster.nodes { node.lines = [] }
        try cluster.start(2)
        cluster.nodes[2].process!.engine.membership.identity.floatBits = 1
        cluster.run(milliseconds: 3000)
        for node in cluster.nodes {
            #expect(
                node.lines.contains { $0.contains("has a different CPU architecture") },
                "\(node.name): \(node.lines)")
        }
        #expect(cluster.replica(2)?.leader == nil)
    }

    @Test func `a directory from a processor of another architecture is not used`() {
        let record = NodeRecord.identity(name: "n1", storeID: StoreID(1), floatBits: 1)
        var configuration = Configuration()
        configuration.nodeName = "n1"
        #expect(throws: StartError.otherProcessor) {
            try InitialNodeState(configuration, versions: 1...1, [record.encode().copyBytes()])
        }
    }
}
