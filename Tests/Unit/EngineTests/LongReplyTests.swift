import Bytes
import PeerProtocol
import Raft
import Settings
import Testing

@_spi(Admin) @testable import Engine
@testable import Groups
@testable import NodeCore
@testable import Replication

/// What replicas keep of the replies to writes, and for how long.
@Suite struct LongReplyTests {
    private static let job = String(repeating: "j", count: 1_200_000)

    /// The bytes of overflowing replies on each running node.
    private func keptBytes(_ cluster: EngineCluster) -> [Int] {
        cluster.nodes.compactMap(\.process).map {
            $0.engine.groups.replicas[GroupID(1)].state.deduplication.overflowBytes
        }
    }

    /// Sends commands through a follower that hears nothing from the leader meanwhile.
    private func sendUnheard(_ text: String, in cluster: EngineCluster) throws
        -> EngineCluster.Client
    {
        let (leader, node) = (try #require(cluster.leader()), cluster.follower())
        let client = try cluster.open(node)
        cluster.replace = { frame, from, to in from == leader && to == node ? nil : frame }
        cluster.send(text, client)
        cluster.run(milliseconds: 50)
        return client
    }

    private func fill(_ cluster: EngineCluster) throws {
        let client = try cluster.open(0)
        #expect(cluster.expect(":1\r\n", to: command("RPUSH", "jobs", Self.job), client) == nil)
    }

    @Test(arguments: ["LPOP jobs\r\n", "BLPOP jobs 0\r\n"])
    func `a long reply is kept until its node has it, even if that node then stays idle`(
        pop: String
    )
        throws
    {
        let cluster = try EngineCluster.formed()
        try fill(cluster)
        let client = try sendUnheard(pop, in: cluster)
        #expect(keptBytes(cluster).count { $0 > Self.job.utf8.count } == 2)
        cluster.replace = nil
        cluster.breakWires(try #require(cluster.leader()), cluster.follower())
        var reply = ""
        let isDelivered = cluster.run {
            reply += cluster.output(client)
            return reply.hasSuffix(Self.job + "\r\n")
        }
        #expect(isDelivered)
        #expect(cluster.run(until: { keptBytes(cluster) == [0, 0, 0] && cluster.isConverged() }))
    }

    @Test func `the long reply to a client that was blocked is freed too`() throws {
        let cluster = try EngineCluster.formed()
        let client = try cluster.open(cluster.follower())
        cluster.send("BLPOP jobs 0\r\n", client)
        cluster.run(milliseconds: 50)
        _ = try sendUnheard("", in: cluster)
        let pusher = try cluster.open(try #require(cluster.leader()))
        #expect(cluster.expect(":1\r\n", to: command("RPUSH", "jobs", Self.job), pusher) == nil)
        cluster.replace = nil
        cluster.breakWires(try #require(cluster.leader()), cluster.follower())
        var (reply, mostKept) = ("", 0)
        let isDelivered = cluster.run {
            mostKept = max(mostKept, keptBytes(cluster).max() ?? 0)
            reply += cluster.output(client)
            return reply.hasSuffix(Self.job + "\r\n")
        }
        #expect(isDelivered && mostKept > Self.job.utf8.count)
        #expect(cluster.run(until: { keptBytes(cluster) == [0, 0, 0] && cluster.isConverged() }))
    }

    @Test func `a long reply that only repeats stored data is not kept`() throws {
        let cluster = try EngineCluster.formed()
        try fill(cluster)
        _ = try sendUnheard("MULTI\r\nLRANGE jobs 0 -1\r\nEXEC\r\n", in: cluster)
        #expect(keptBytes(cluster) == [0, 0, 0])
    }

    @Test func `short replies beyond an origin's share are kept`() throws {
        let cluster = try EngineCluster.formed()
        let value = String(repeating: "v", count: 50_000)
        #expect(
            cluster.expect("+OK\r\n", to: command("SET", "k", value), try cluster.open(0)) == nil)
        _ = try sendUnheard(String(repeating: "GETEX k PERSIST\r\n", count: 100), in: cluster)
        let beyond = 100 * 50_000 - ReplicationLimits.keptBytesPerOriginMax
        #expect(keptBytes(cluster).count { $0 >= beyond } == 2)
    }

    @Test func `kept replies stay within the allowance`() throws {
        let cluster = try EngineCluster.formed { $0.maxMemoryClients = .bytes(4 << 20) }
        let set = command("SET", "k", Self.job)
        #expect(cluster.expect("+OK\r\n", to: set, try cluster.open(0)) == nil)
        let client = try sendUnheard("", in: cluster)
        for _ in 0..<5 {
            cluster.send(String(repeating: "GETEX k PERSIST\r\n", count: 4), client)
            cluster.run(milliseconds: 10)
        }
        let allowance = ReplicationLimits.overflowReplyBytes.lowerBound
        #expect(
            ((allowance - 2 * Self.job.utf8.count)...allowance).contains(keptBytes(cluster).max()!))
    }

    @Test func `nothing overflows while a node of the previous release may be a member`() throws {
        let cluster = try EngineCluster(versions: [7...7, 7...8, 7...8])
        #expect(cluster.run(until: { cluster.isServing() }))
        try fill(cluster)
        _ = try sendUnheard("LPOP jobs\r\n", in: cluster)
        #expect(keptBytes(cluster) == [0, 0, 0])
    }
}
