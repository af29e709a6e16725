import Bytes
import Commands
import RESP
import Raft
import Settings
import Store
import Testing

@_spi(Admin) @testable import Engine
@testable import Groups
@testable import NodeCore
@testable import Replication

/// Replicas are compared while they serve. One that differs is rebuilt.
@Suite struct ConsistencyCheckTests {
    /// Simulates a bit flip in a node's memory: changes one of its keys without a log entry.
    static func corrupt(_ cluster: EngineCluster, _ node: Int) {
        guard let process = cluster.nodes[node].process else { return }
        let reply = SingleReply()
        reply.execute(
            "SET key:7 flipped", on: &process.engine.groups.replicas[GroupID(1)].state.context)
    }

    static func cluster() throws -> EngineCluster {
        let cluster = try EngineCluster.formed()
        try SnapshotTests.fill(cluster, 0, 0..<50)
        #expect(cluster.run(until: cluster.isConverged))
        return cluster
    }

    @Test
    func `replicas that agree are unaffected, and consistency checks of an idle cluster stop`()
        throws
    {
        let cluster = try Self.cluster()
        cluster.run(milliseconds: 30_000)
        let quiet = try #require(cluster.replica(0)).lastIndex
        cluster.run(milliseconds: 30_000)
        #expect(cluster.replica(0)?.lastIndex == quiet)
        #expect(quiet > 55)
        for node in cluster.nodes {
            #expect(!node.lines.contains { $0.hasPrefix("state-diverged") })
        }
    }

    @Test func `a check covers fewer keys if they are large`() throws {
        let cluster = try EngineCluster.formed()
        let client = try cluster.open(try #require(cluster.leader()))
        for number in 0..<64 {
            let command = "SETRANGE key:\(number) 299999 x\r\n"
            try #require(cluster.expect(":300000\r\n", to: command, client) == nil)
        }
        let written = try #require(cluster.replica(0)).lastIndex
        cluster.run(milliseconds: 40_000)
        let checked = try #require(cluster.replica(0)).lastIndex
        // Counted by keys alone, two passes would have ended after sixteen checks.
        #expect(checked > written + 30)
    }

    @Test(arguments: [true, false]) func `a replica that differs is found and rebuilt`(
        isLeader: Bool
    ) throws {
        let cluster = try Self.cluster()
        let leader = try #require(cluster.leader())
        let odd = isLeader ? leader : cluster.follower()
        Self.corrupt(cluster, odd)
        #expect(!cluster.isConverged())
        // Only new entries cause another consistency check.
        try SnapshotTests.fill(cluster, cluster.follower(), 50..<52)
        #expect(
            cluster.run(seconds: 60) {
                cluster.nodes[odd].lines.contains { $0.hasPrefix("snapshot-loaded") }
            })
        #expect(cluster.run { cluster.isConverged() && cluster.isServing() })
        #expect(cluster.nodes[odd].lines.contains { $0.hasPrefix("state-lost") })
        try SnapshotTests.read(cluster, odd, 0..<52)
        for node in 0..<3 where node != odd {
            #expect(!cluster.nodes[node].lines.contains { $0.hasPrefix("state-lost") })
        }
    }
}

/// Executes a command on a replica's state, bypassing the log.
struct SingleReply {
    func execute(_ text: String, on context: inout CommandContext) {
        var bytes = ByteBuffer()
        bytes.append(Array((text + "\r\n").utf8).span)
        var parser = RequestParser()
        guard parser.parse(bytes.readable) == .request else { return }
        let request = parser.request(over: bytes.readable)
        guard case .found(let spec) = CommandTable.resolve(request) else { return }
        let before = context.reply.bytes.count
        context.mode = .apply
        context.database = 0
        _ = spec.run(&context, request)
        context.reply.bytes.truncate(to: before)
    }
}
