import Raft
import Settings
import Testing

@_spi(Admin) @testable import Engine
@testable import NodeCore
@testable import Recovery

/// Three voters, and read replicas on all other nodes.
@Suite struct ReadReplicaTests {
    private let recovery = DirectoryMergeTests()

    private func status(_ cluster: EngineCluster, _ node: Int) -> String? {
        cluster.nodes[node].process?.engine.readerStatus(of: GroupID(1))
    }

    private func formed(readers count: Int) throws -> (
        cluster: EngineCluster, readers: [Int], voters: [Int]
    ) {
        let cluster = try EngineCluster(nodes: 3 + count) {
            $0.replicationFactor = 3
            $0.placement.readReplicas = count
        }
        func readers() -> [Int] {
            cluster.nodes.indices.filter { status(cluster, $0) == "serving" }
        }
        try #require(cluster.run(seconds: 60) { readers().count == count })
        try recovery.write(1, cluster)
        try #require(cluster.run(until: cluster.isConverged))
        return (cluster, readers(), cluster.nodes.indices.filter { status(cluster, $0) == nil })
    }

    @Test func `read replicas that differ are rebuilt, even if they outnumber the voters`() throws {
        let (cluster, readers, voters) = try formed(readers: 4)
        for reader in readers { ConsistencyCheckTests.corrupt(cluster, reader) }
        #expect(cluster.expect("+OK\r\n", to: "SET other 1\r\n", try cluster.open(0)) == nil)
        #expect(cluster.run(seconds: 60) { cluster.isConverged() && cluster.isServing() })
        for voter in voters {
            #expect(!cluster.nodes[voter].lines.contains { $0.hasPrefix("state-lost") })
        }
        try recovery.expectKeys(1, others: 1, cluster, on: readers[0])
    }

    @Test func `voters are compared, and know their users, while the read replicas are stopped`()
        throws
    {
        let (cluster, readers, voters) = try formed(readers: 3)
        for reader in readers { cluster.stop(reader) }
        ConsistencyCheckTests.corrupt(cluster, voters[0])
        #expect(
            cluster.expect("+OK\r\n", to: "SET other 1\r\n", try cluster.open(voters[1])) == nil)
        #expect(cluster.run(seconds: 60) { cluster.isConverged() && cluster.isServing() })
        let reachesMajority = cluster.nodes[voters[1]].process?.engine.context.reachesMajority
        #expect(reachesMajority == true)
    }

    @Test(arguments: [false, true])
    func `a cluster is recovered from a read replica`(isInPlace: Bool) throws {
        let (cluster, readers, _) = try formed(readers: 1)
        #expect(cluster.expect(":8192\r\n", to: "SKEIN.SPLIT 1\r\n", try cluster.open(0)) == nil)
        try recovery.write(2, cluster)
        cluster.run(milliseconds: 500)
        if isInPlace {
            try recovery.recoverInPlace(cluster.nodes[readers[0]], of: cluster)
        } else {
            try recovery.recover(cluster, from: readers)
        }
        try recovery.expectKeys(2, cluster, on: readers[0])
        try recovery.write(3, cluster, through: readers[0])
    }

    @Test func `a missing read replica is no possible loss`() throws {
        let (cluster, _, voters) = try formed(readers: 1)
        let account = try recovery.recover(cluster, from: voters).account
        let heading = try #require(account.firstIndex(of: "possible data loss:"))
        #expect(account[heading + 1] == "kept:")
    }

    @Test func `a suspended read replica does not pass for an empty group`() throws {
        let (cluster, readers, _) = try formed(readers: 1)
        _ = cluster.ask("CONFIG SET maxmemory 1000\r\n", try cluster.open(readers[0]))
        try #require(status(cluster, readers[0]) == "suspended")
        #expect(throws: ClusterRecoveryError.self) {
            try recovery.recoverInPlace(cluster.nodes[readers[0]], of: cluster)
        }
    }
}
