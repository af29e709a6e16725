import Bytes
import Groups
import NodeCore
import Raft
import Replication
import Settings
import Testing

@_spi(Admin) @testable import Engine

/// A pipeline's slow commands run a few at a time, and its quick ones all at once.
@Suite struct PipelineWorkTests {
    enum Origin: CaseIterable { case leader, follower, withoutReplica }

    private let cluster: EngineCluster

    init() throws {
        let cluster = try EngineCluster(nodes: 4, hasTimers: true) { $0.replicationFactor = 3 }
        self.cluster = cluster
        try #require(cluster.run { cluster.leader() != nil })
        let reply = cluster.ask("SETRANGE large 600000 x\r\nSET small x\r\n", try cluster.open(0))
        try #require(reply == ":600001\r\n+OK\r\n")
    }

    private func open(_ origin: Origin) throws -> EngineCluster.Client {
        let node = cluster.nodes.indices.first { node in
            switch origin {
            case .leader: node == cluster.leader()
            case .follower: node != cluster.leader() && cluster.replica(node) != nil
            case .withoutReplica: cluster.replica(node) == nil
            }
        }
        return try cluster.open(try #require(node))
    }

    /// Sends a command many times, and returns how many replies arrived in each step that had any.
    private func bursts(_ command: String, times: Int, _ client: EngineCluster.Client) -> [Int] {
        cluster.send(String(repeating: command + "\r\n", count: times), client)
        return bursts(until: times, client)
    }

    private func bursts(until times: Int, _ client: EngineCluster.Client) -> [Int] {
        var counts: [Int] = []
        cluster.run {
            let output = cluster.outputBytes(client)
            #expect(!output.contains(UInt8(ascii: "-")))
            if !output.isEmpty { counts.append(output.count { $0 == UInt8(ascii: "\n") }) }
            return counts.reduce(0, +) == times
        }
        #expect(counts.reduce(0, +) == times)
        return counts
    }

    @Test(
        arguments: Origin.allCases,
        ["BITOP NOT copy large", "BITCOUNT large", "EVAL \"return redis.call('incr','n')\" 0"])
    func `slow commands run one or two per turn`(origin: Origin, command: String) throws {
        for node in cluster.nodes { node.commandTime = .milliseconds(10) }
        let counts = bursts(command, times: 12, try open(origin))
        #expect(counts.allSatisfy { $0 <= 2 } && counts.count >= 10, "\(counts)")
    }

    @Test(arguments: Origin.allCases)
    func `quick commands soon run together, also on new connections`(origin: Origin) throws {
        let command = "EVAL \"return redis.call('incr','n')\" 0"
        let first = bursts(command, times: 200, try open(origin))
        #expect(first.count <= 10, "\(first)")
        let second = bursts(command, times: 100, try open(origin))
        #expect(second.count <= 2, "\(second)")
    }

    @Test func `a kind that was quick still gets a bounded window`() throws {
        let (command, client) = ("EVAL \"return redis.call('incr','n')\" 0", try open(.follower))
        for _ in 0..<3 { _ = bursts(command, times: 2000, client) }
        #expect(bursts(command, times: 600, client).allSatisfy { $0 <= 129 })
    }

    @Test func `a batch of scripts ends once it has taken more than one turn`() throws {
        let (command, client) = (
            "EVAL \"for i=1,ARGV[1] do end return redis.call('incr','n')\" 0 ", try open(.leader)
        )
        _ = bursts(command + "1", times: 500, client)
        #expect(bursts(command + "400000", times: 12, client).allSatisfy { $0 <= 2 })
    }

    @Test func `small values neither wait nor vouch for large ones`() throws {
        let client = try open(.follower)
        #expect(bursts("BITOP NOT copy small", times: 300, client).count == 1)
        for node in cluster.nodes { node.commandTime = .milliseconds(10) }
        #expect(bursts("BITOP NOT copy large", times: 12, client).allSatisfy { $0 <= 2 })
    }

    @Test(arguments: ["SETRANGE new 600000 x", "SETBIT new 4800000 1", "COPY large new"])
    func `a value counts as large while the write that creates it is in flight`(write: String)
        throws
    {
        let client = try open(.follower)
        // A write that is known to be quick does not fill the window by itself.
        _ = bursts(write.replacing("new", with: "old"), times: 200, client)
        for node in cluster.nodes { node.commandTime = .milliseconds(10) }
        cluster.send(
            write + "\r\n" + String(repeating: "BITOP NOT copy new\r\n", count: 12), client)
        let counts = bursts(until: 13, client)
        #expect(counts.allSatisfy { $0 <= 3 }, "\(counts)")
    }

    @Test func `SORT does not count as quick for its small list`() throws {
        let client = try open(.follower)
        _ = cluster.ask("RPUSH list 1\r\n", client)
        for node in cluster.nodes { node.commandTime = .milliseconds(10) }
        #expect(bursts("SORT list GET large* STORE copy", times: 12, client).allSatisfy { $0 <= 2 })
    }

    @Test func `a client that closes its side gets all replies`() throws {
        let client = try open(.leader)
        for node in cluster.nodes { node.commandTime = .milliseconds(10) }
        cluster.send(String(repeating: "STRLEN small\r\nBITCOUNT small\r\n", count: 5), client)
        cluster.nodes[client.node].process?.engine.inputEnded(client.session, now: cluster.now)
        #expect(cluster.run { cluster.isClosed(client) })
        #expect(cluster.output(client) == String(repeating: ":1\r\n:4\r\n", count: 5))
    }

    @Test(arguments: [Origin.leader, .follower])
    func `followers learn of a commit later unless one waits for it`(origin: Origin) throws {
        let (leader, follower) = (try open(.leader).node, try open(.follower).node)
        cluster.nodes[leader].process?.engine.groups.replicas[GroupID(1)].proposer
            .commitNoticeDelay = .milliseconds(50)
        cluster.run(milliseconds: 200)
        _ = cluster.steps("SET a 1\r\n", try open(origin), until: "+OK\r\n")
        cluster.run(milliseconds: 20)
        let isKnown = { [cluster] in
            cluster.replica(follower)?.commit == cluster.replica(leader)?.commit
        }
        #expect(isKnown() == (origin == .follower))
        cluster.run(milliseconds: 50)
        #expect(isKnown())
    }

    @Test func `a follower's read does not wait for a late commit notice`() throws {
        let (writer, reader) = (try open(.leader), try open(.follower))
        cluster.nodes[writer.node].process?.engine.groups.replicas[GroupID(1)].proposer
            .commitNoticeDelay = .milliseconds(200)
        _ = cluster.ask("READONLY\r\n", reader)
        _ = cluster.steps("SET a 1\r\n", writer, until: "+OK\r\n")
        #expect(cluster.steps("GET a\r\n", reader, until: "$1\r\n1\r\n") < 8)
    }

    @Test func `a node without peers forgets its replies to them`() throws {
        let node = try SingleNode()
        let limit = node.engine.context.replyLimit
        node.engine.context.clientMemory.addPeerReply(1 << 20)
        node.endTurn()
        #expect(node.engine.context.replyLimit == limit)
    }
}
