import Bytes
import Cluster
import NodeCore
import Settings
import Testing

@_spi(Admin) @testable import Engine

/// Users and cluster-wide directives, while nodes and links fail.
@Suite struct SettingsTests {
    @Test(arguments: 1...6 as ClosedRange<UInt64>)
    func `concurrent changes of one user are all kept if acknowledged, and none if refused`(
        seed: UInt64
    ) throws {
        let cluster = try EngineCluster.formed(seed: seed)
        var random = SeededGenerator(seed: seed)
        var (acknowledged, refused) = ([String](), [String]())
        for round in 0..<12 {
            let clients = try (0..<3).map(cluster.open)
            for client in clients {
                cluster.send("ACL SETUSER app ~r\(round)n\(client.node);\r\n", client)
                cluster.run(milliseconds: Int(random.below(3)) * 5)
            }
            let victim = Int(random.below(3))
            let fault = random.below(4)
            if fault == 0 { cluster.stop(victim) }
            if fault == 1 { cluster.isolate(victim) }
            if fault == 2 { cluster.breakWires(victim, (victim + 1) % 3) }
            cluster.run(milliseconds: fault == 1 ? 5000 : 2000)
            for client in clients where fault != 0 || client.node != victim {
                let reply = cluster.output(client)
                if reply == "+OK\r\n" { acknowledged.append("~r\(round)n\(client.node);") }
                if reply.hasPrefix("-CLUSTERDOWN") { refused.append("~r\(round)n\(client.node);") }
            }
            cluster.heal()
            if fault == 0 { try cluster.start(victim) }
            cluster.run(milliseconds: 1500)
        }
        let lists = try (0..<3).map { cluster.ask("ACL LIST\r\n", try cluster.open($0)) }
        #expect(Set(lists).count == 1)
        #expect(acknowledged.count > 20)
        #expect(acknowledged.filter { !lists[0].contains($0) } == [])
        #expect(refused.filter { lists[0].contains($0) } == [])
    }

    /// Sends a change that needs three log entries, and returns when the client's node has applied the first.
    private func beginLargeChange(_ client: EngineCluster.Client, _ cluster: EngineCluster) throws {
        let patterns = ["a", "b", "c"].map { "~" + String(repeating: $0, count: 20_000) }
        cluster.send(
            command("ACL", "SETUSER", "app", patterns[0], patterns[1], patterns[2]), client)
        try #require(
            cluster.run {
                let map = cluster.nodes[client.node].process?.engine.context.map
                return map?.settings.values[ClusterSettings.usersDraftKey] != nil
            })
    }

    /// The lengths of the patterns that `beginLargeChange` sets, on each node.
    private func patternLengths(_ cluster: EngineCluster) throws -> [[Int]] {
        try (0..<3).map { node in
            let words = cluster.ask("ACL LIST\r\n", try cluster.open(node)).split(separator: " ")
            return words.filter { $0.count > 100 }.map(\.count)
        }
    }

    @Test(arguments: [false, true], 0..<3)
    func `a large change of the users is atomic if a node fails halfway`(
        isPartition: Bool, victim: Int
    ) throws {
        let cluster = try EngineCluster.formed()
        cluster.run(milliseconds: 1000)
        let client = try cluster.open(cluster.follower(0))
        try beginLargeChange(client, cluster)
        if isPartition { cluster.isolate(victim) } else { cluster.stop(victim) }
        cluster.run(milliseconds: 8000)
        #expect((cluster.output(client) == "+OK\r\n") == (victim != client.node))
        if isPartition { cluster.heal() } else { try cluster.start(victim) }
        cluster.run(milliseconds: 3000)

        let expected = victim == client.node ? [] : [20_001, 20_001, 20_001]
        #expect(try patternLengths(cluster) == [expected, expected, expected])
        #expect(cluster.expect("+OK\r\n", to: "ACL SETUSER b\r\n", try cluster.open(victim)) == nil)
    }

    @Test func `a user who is revoked halfway cannot complete a large change`() throws {
        let cluster = try EngineCluster.formed { $0.requestTimeout = .seconds(30) }
        cluster.run(milliseconds: 1000)
        let admin = try cluster.open(try #require(cluster.leader(0)))
        let client = try cluster.open(cluster.follower(0))
        let login = "ACL SETUSER ann on >pw +acl\r\nAUTH ann pw\r\n"
        try #require(cluster.expect("+OK\r\n+OK\r\n", to: login, client) == nil)
        try beginLargeChange(client, cluster)
        cluster.isolate(client.node)
        try #require(cluster.expect("+OK\r\n", to: "ACL SETUSER ann -acl\r\n", admin) == nil)
        cluster.heal()
        cluster.run(milliseconds: 3000)
        #expect(cluster.output(client).hasPrefix("-NOPERM"))
        #expect(try patternLengths(cluster) == [[], [], []])
    }

    @Test func `a node that restarts alone keeps its users`() throws {
        let cluster = try EngineCluster.formed()
        #expect(
            cluster.expect("+OK\r\n", to: "CONFIG SET requirepass secret\r\n", try cluster.open(0))
                == nil)
        for node in 0..<3 { cluster.stop(node) }
        for node in 0..<3 {
            try cluster.start(node)
            cluster.run(milliseconds: 100)
            #expect(cluster.ask("PING\r\n", try cluster.open(node)).hasPrefix("-NOAUTH"))
            cluster.stop(node)
        }
    }

    /// Its nodes would exit at such a rule, and again at every start.
    @Test func `no rule names a command that the previous release lacks`() throws {
        let cluster = try EngineCluster(versions: Array(repeating: 6...6, count: 3))
        #expect(cluster.run(until: { cluster.isServing() }))
        let client = try cluster.open(1)
        for rule in [
            "+skein.pipeline", "-skein.pipeline", "(+skein.pipeline)", "+skein.pipeline|strict",
        ] {
            let reply = cluster.ask(command("ACL", "SETUSER", "u", rule), client)
            #expect(reply.contains("needs cluster version 7"), "\(rule)")
        }
        #expect(
            cluster.ask("ACL SETUSER u +@search +skein.etcd -ft.search\r\n", client) == "+OK\r\n")
    }

    @Test(arguments: [(6, 1), (7, 13)] as [(UInt32, Int)])
    func `a change that would exceed the limit is refused, and the cluster can still be changed`(
        version: UInt32, fitting: Int
    ) throws {
        let cluster = try EngineCluster(versions: Array(repeating: 6...version, count: 3))
        #expect(cluster.run(until: { cluster.isServing() }))
        let client = try cluster.open(1)
        let pattern = "~" + String(repeating: "x", count: 20_000)
        for number in 0..<fitting {
            #expect(
                cluster.ask(command("ACL", "SETUSER", "u\(number)", pattern), client) == "+OK\r\n")
        }
        #expect(
            cluster.ask(command("ACL", "SETUSER", "b", pattern), client).contains("must not exceed")
        )
        #expect(cluster.ask("ACL DELUSER u0 b\r\n", client) == ":1\r\n")
    }
}
