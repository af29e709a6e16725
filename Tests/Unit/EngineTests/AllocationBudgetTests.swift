import Bytes
import Raft
import Replication
import Settings
import Testing

@_spi(Admin) @testable import Engine
@testable import Groups
@testable import NodeCore
@testable import Routing

/// Short commands that allocate much.
@Suite struct AllocationBudgetTests {
    private static let refusal = "-OOM command not allowed when used memory > 'maxmemory'."
    private static let discarded = "-EXECABORT Transaction discarded because of: OOM"

    /// Three nodes, of which only one follower is small: it has 6 MB for keys.
    private static func clusterWithSmallNode(groups: Int = 1) throws -> EngineCluster {
        let cluster = try EngineCluster.formed(groups: groups)
        let small = cluster.follower()
        for node in 0..<3 {
            cluster.nodes[node].process!.engine.setProcessMemory(node == small ? 24 << 20 : 1 << 34)
        }
        cluster.run(milliseconds: 50)
        return cluster
    }

    private func replies(_ text: String, on cluster: EngineCluster) throws -> [String] {
        let client = try cluster.open(cluster.leader()!)
        cluster.send(text, client)
        cluster.run(milliseconds: 2500)
        return cluster.output(client).split(separator: "\r\n").map(String.init)
    }

    @Test func `one pipeline cannot run past maxmemory`() throws {
        let cluster = try EngineCluster.formed { $0.maxMemory = 320_000 }
        let all = try replies((0..<60).map { "SETRANGE k\($0) 200000 x\r\n" }.joined(), on: cluster)
        #expect(all == [":200001", ":200001"] + Array(repeating: Self.refusal, count: 58))
        #expect(try replies("DBSIZE\r\nDEL k0 k1\r\n", on: cluster) == [":2", ":2"])
        #expect(try replies("SETRANGE k0 200000 x\r\n", on: cluster) == [":200001"])
        #expect(cluster.run(until: cluster.isConverged))
    }

    @Test func `a pipeline of scripts or transactions cannot either`() throws {
        for wrap: (Int) -> String in [
            {
                command(
                    "EVAL", "return redis.call('setrange', KEYS[1], 200000, 'x')", "1", "k\($0)")
            },
            { "MULTI\r\nSETRANGE k\($0) 200000 x\r\nEXEC\r\n" },
        ] {
            let cluster = try EngineCluster.formed { $0.maxMemory = 320_000 }
            let all = try replies((0..<20).map(wrap).joined(), on: cluster)
            // The tables take memory, too, so there may be no space for a second one.
            let admitted = 20 - all.count { $0.contains("OOM") }
            #expect((1...2).contains(admitted))
            #expect(try replies("DBSIZE\r\n", on: cluster) == [":\(admitted)"])
            #expect(cluster.run(until: cluster.isConverged))
        }
    }

    @Test func `overwritten values are freed within a batch, and are not charged`() throws {
        var configuration = Configuration()
        configuration.maxMemory = 8 << 20
        let node = try SingleNode(configuration)
        let client = try node.open()
        #expect(node.ask("SETRANGE a 2000000 x\r\n", client) == ":2000001\r\n")
        node.isDiskFast = false
        node.send(String(repeating: "COPY a b REPLACE\r\n", count: 50), client)
        node.turn()
        // This applies them. The end of the turn would free the garbage.
        node.makeDurable()
        let held = node.engine.groups.keyBytes()
        #expect((4_000_000..<9_000_000).contains(held))
        node.isDiskFast = true
        #expect(node.ask("", client) == String(repeating: ":1\r\n", count: 50))
    }

    @Test(arguments: [1, 4])
    func `the smallest node's memory is the limit, without maxmemory`(groups: Int) throws {
        let cluster = try Self.clusterWithSmallNode(groups: groups)
        for text in [
            "SETBIT a 4294967295 1", "SETRANGE a 500000000 x", "BITFIELD a SET u8 4000000000 1",
        ] {
            #expect(try replies(text + "\r\n", on: cluster) == [Self.refusal], "\(text)")
        }
        let script = "redis.call('set', 'b', 1) redis.pcall('setbit', 'a', 4e9, 1) return 1"
        #expect(try replies(command("EVAL", script, "2", "a", "b"), on: cluster) == [Self.refusal])
        let many = (0..<9).map { "SETRANGE {a}\($0) 400000 x\r\n" }.joined()
        let whole = try replies("MULTI\r\nSET b 1\r\n" + many + "EXEC\r\n", on: cluster)
        #expect(whole.last?.hasPrefix(Self.discarded) == true, "\(whole)")
        #expect(try replies("DBSIZE\r\nSETBIT a 800000 1\r\n", on: cluster) == [":0", ":0"])
        #expect(cluster.run(until: cluster.isConverged))
    }

    @Test(arguments: [
        "COPY set #", "COPY text #", "BITOP NOT # text", "SUNIONSTORE # set", "ZUNIONSTORE # 1 set",
        "ZRANGESTORE # sorted 0 -1", "SORT set ALPHA STORE #",
    ])
    func `every command that copies a value is charged`(pattern: String) throws {
        let cluster = try Self.clusterWithSmallNode()
        let filling = """
            for i = 1, 20 do
                redis.call('sadd', 'set', i .. ('x'):rep(1e4)) redis.call('zadd', 'sorted', i, i .. ('x'):rep(1e4))
            end
            return redis.call('setrange', 'text', 2e5, 'x')
            """
        #expect(try replies(command("EVAL", filling, "0"), on: cluster) == [":200001"])
        let copies = (0..<100).map { number in
            pattern.split(separator: " ").map { $0 == "#" ? "k\(number)" : $0 }.joined(
                separator: " ") + "\r\n"
        }
        let all = try replies(copies.joined(), on: cluster)
        #expect((3...30).contains(all.count { $0 != Self.refusal }) && all.count == 100)
        _ = try replies("DEL" + (0..<100).map { " k\($0)" }.joined() + "\r\n", on: cluster)
        let script = command("EVAL", "return redis.call('set', 'first', 1)", "0")
        for first in ["SET first 1\r\n", script] {
            let whole = try replies("MULTI\r\n" + first + copies.joined() + "EXEC\r\n", on: cluster)
            #expect(whole.last?.hasPrefix(Self.discarded) == true, "\(whole.suffix(2))")
            #expect(try replies("EXISTS first k0\r\n", on: cluster) == [":0"])
        }
        let fitting = try replies(
            "MULTI\r\nINCR n\r\n" + copies[0] + "EXEC\r\nEXISTS k0\r\n", on: cluster)
        #expect(fitting.dropFirst(3).prefix(2) == ["*2", ":1"] && fitting.last == ":1")
        #expect(cluster.run(until: cluster.isConverged))
    }

    @Test func `a script behind a refused transaction does not see its writes`() throws {
        let cluster = try Self.clusterWithSmallNode()
        let clients = try (0..<2).map { _ in try cluster.open(cluster.leader()!) }
        _ = cluster.ask("MULTI\r\nSET seen 1\r\nSETRANGE a 500000000 x\r\n", clients[0])
        cluster.send("EXEC\r\n", clients[0])
        cluster.send(command("EVAL", "return redis.call('incr', 'seen')", "0"), clients[1])
        cluster.run(milliseconds: 300)
        #expect(cluster.output(clients[0]).hasPrefix(Self.discarded))
        #expect(cluster.output(clients[1]) == ":1\r\n")
    }

    @Test(arguments: ["SUNION a b", "ZUNION 2 a b", "ZINTER 1 a"])
    func `a logged read cannot build a result beyond the limit`(read: String) throws {
        let cluster = try Self.clusterWithSmallNode()
        let filling =
            "for i = 1, 6 do redis.call('sadd', KEYS[1], ARGV[1] .. i .. ('x'):rep(1e5)) end"
        // In steps, because one script may take only half of the free memory.
        for step in 0..<7 {
            let call = command("EVAL", filling, "1", step < 4 ? "a" : "b", "\(step)")
            #expect(try replies(call, on: cluster) == ["$-1"])
        }
        let all = try replies("MULTI\r\n\(read)\r\nEXEC\r\n", on: cluster)
        #expect(all.count == 4 && all.last == Self.refusal, "\(all.count) lines")
    }

    @Test(arguments: [
        "redis.call('del', KEYS[1]) return redis.call('set', KEYS[1], ('x'):rep(200000))",
        "#!lua flags=allow-oom\nreturn redis.call('set', KEYS[1], ('x'):rep(200000))",
    ])
    func `a script that maxmemory does not stop still has to fit the node`(script: String) throws {
        let cluster = try Self.clusterWithSmallNode()
        let calls = (0..<60).map { command("EVAL", script, "1", "k\($0)") }.joined()
        let all = try replies(calls, on: cluster)
        #expect((20..<60).contains(all.count { $0.contains("OOM") }), "\(all)")
        #expect(cluster.run(until: cluster.isConverged))
    }

    @Test func `the names of consumers are charged`() throws {
        let cluster = try Self.clusterWithSmallNode()
        let name = String(repeating: "c", count: 30_000)
        let reads = (0..<300).map { "XREADGROUP GROUP g \($0)\(name) STREAMS s 0\r\n" }.joined()
        let all = try replies("XGROUP CREATE s g 0 MKSTREAM\r\n" + reads, on: cluster)
        #expect(all.last == Self.refusal)
    }

    @Test func `speculative execution does not copy a collection that fills the node`() throws {
        let node = try SingleNode()
        let client = try node.open()
        let filling = "for i = 1, 10000 do redis.call('rpush', 'l', 'm', ('x'):rep(1000)) end"
        for _ in 0..<2 {
            _ = node.ask(command("EVAL", filling, "0"), client)
            for _ in 0..<200 { _ = node.ask("", client) }
        }
        var facts = HostFacts()
        facts.memoryBytes = 96 << 20
        node.engine.update(facts, now: node.now)
        node.turn()
        #expect(
            node.ask("MULTI\r\nSETBIT b 0 1\r\nLREM l 0 m\r\nEXEC\r\n", client).contains(
                Self.discarded))
        #expect(
            node.ask(command("EVAL", "return redis.call('lrem', 'l', 0, 'm')", "0"), client)
                .contains("OOM"))
        // A few elements are cheap, and without speculation nothing is copied.
        #expect(
            node.ask("MULTI\r\nSETBIT b 0 1\r\nLREM l 0 none\r\nLREM l 2 m\r\nEXEC\r\n", client)
                .hasSuffix(":2\r\n"))
        #expect(node.ask("LREM l 0 m\r\n", client) == ":19998\r\n")
    }

    @Test func `large scripts of EVAL are evicted early`() throws {
        let node = try SingleNode()
        let client = try node.open()
        for number in 0..<12 {
            _ = node.ask(
                command(
                    "EVAL", "return \(number) --" + String(repeating: "x", count: 1 << 20), "0"),
                client)
            for _ in 0..<20 { _ = node.ask("", client) }
        }
        #expect(node.ask("INFO memory\r\n", client).contains("number_of_cached_scripts:4\r\n"))
    }

    @Test func `the pending entries of consumer groups are charged`() throws {
        let cluster = try Self.clusterWithSmallNode()
        let filling = "for i = 1, 4000 do redis.call('xadd', 's', '*', 'f', 1) end"
        let groups = (0..<20).map { "XGROUP CREATE s g\($0) 0\r\n" }.joined()
        _ = try replies(command("EVAL", filling, "0") + groups, on: cluster)
        let reads = (0..<20).map { "XREADGROUP GROUP g\($0) c STREAMS s >\r\n" }.joined()
        #expect((5..<20).contains(try replies(reads, on: cluster).count { $0 == Self.refusal }))
        #expect(
            try replies("XREADGROUP GROUP g19 c COUNT 10 STREAMS s >\r\n", on: cluster).first
                == "*1")
    }

    @Test(arguments: [
        "ZRANGESTORE copy z 0 -1", "LMOVE l l LEFT RIGHT", "ZSCAN z 0 MATCH none COUNT 100",
        "SCAN 0",
    ])
    func `commands whose work depends on the data count towards its bound`(text: String) throws {
        let node = try SingleNode()
        let client = try node.open()
        _ = node.ask("ZADD z 1 a 2 b\r\nRPUSH l x\r\nSETRANGE s 4194303 x\r\n", client)
        // Each counts 65,537 elements, so the bound is reached, without the work: the range is empty.
        let spending = String(repeating: "BITCOUNT s 1 0\r\n", count: 1024)
        _ = node.ask("MULTI\r\n" + spending + text + "\r\n", client)
        let last = node.ask("EXEC\r\n", client).split(separator: "\r\n").suffix(3)
        #expect(
            last.first == ":0" && last.dropFirst().allSatisfy { $0.hasSuffix("67108864 elements") })
    }

    @Test(arguments: [1, 4])
    func `a command that the replicas cannot reassemble is refused at its origin`(groups: Int)
        throws
    {
        let cluster = try Self.clusterWithSmallNode(groups: groups)
        let value = String(repeating: "v", count: 5 << 20)
        let set = command("SET", "a", value)
        let all = try replies(
            set + command("MSET", "a", value, "b", "1") + "MULTI\r\n" + set + "EXEC\r\n",
            on: cluster)
        #expect(
            all.prefix(2) == [Self.refusal, Self.refusal]
                && all.last?.hasPrefix(Self.discarded) == true)
        #expect(cluster.replica(cluster.leader()!)!.lastIndex < 20)
    }

    @Test func `large commands that do not fit together wait for each other`() throws {
        let cluster = try Self.clusterWithSmallNode()
        let leader = cluster.leader()!
        let clients = try (0..<3).map { _ in try cluster.open(leader) }
        for client in clients {
            cluster.send(
                command("EXISTS", String(repeating: "k", count: 3 << 20))
                    + command("DEL", String(repeating: "k", count: 3 << 20)), client)
        }
        var (output, most) = ("", 0)
        let isDone = cluster.run {
            most = max(
                most,
                cluster.nodes[leader].process!.engine.router.routes[GroupID(1)].largeCommands
                    .byteCount)
            for client in clients { output += cluster.output(client) }
            return output == String(repeating: ":0\r\n", count: 6)
        }
        #expect(isDone && (3 << 20..<4 << 20).contains(most))
    }

    @Test func `the shares of all consumers fit the process, however full it is`() {
        let process = 540 << 20
        for keyBytes in stride(
            from: 0, through: MemoryLimits.capacity(ofProcess: process), by: 10 << 20)
        {
            var memory = MemoryLimits(
                keyBytes: keyBytes, on: .init(processBytes: process, maxMemory: 0))
            memory.divide(among: 1)
            let elastic = memory.imageBytes + (memory.scriptBytes(besides: memory.imageBytes) ?? 0)
            let others = elastic + memory.clientBytes(besides: elastic) + memory.logCacheBytes
            #expect(keyBytes + (memory.share?.hard ?? 0) + others < process, "\(keyBytes)")
        }
    }

    @Test
    func
        `a snapshot without memory for old values is abandoned, and the next one holds writes back`()
        throws
    {
        let cluster = try EngineCluster.formed(nodes: 1)
        #expect(try replies("SETRANGE a 5000000 x\r\n", on: cluster) == [":5000001"])
        var facts = HostFacts()
        facts.memoryBytes = 40 << 20
        cluster.nodes[0].process!.engine.context.diagnostics.update(
            facts, now: Instant(nanoseconds: 0))
        let client = try cluster.open(0)
        func count(_ event: String) -> Int { cluster.lines.count { $0.contains("\(event) id=g1") } }
        // The node repeats the snapshot by itself.
        cluster.send("BGSAVE\r\n", client)
        for bit in 0..<2 {
            #expect(cluster.run { count("snapshot-begin") > bit })
            #expect(count("snapshot-abandoned") == bit && count("snapshot-durable") == 0)
            cluster.send("SETBIT a \(bit) 1\r\n", client)
        }
        cluster.run(milliseconds: 2000)
        #expect(count("snapshot-abandoned") == 1 && count("snapshot-durable") == 1)
        #expect(cluster.output(client).hasSuffix(":0\r\n:0\r\n"))
    }

    @Test func `the count of allocated bytes survives a snapshot`() throws {
        let cluster = try EngineCluster.formed { $0.maxMemory = 1 << 20 }
        #expect(try replies("SETRANGE a 5000 x\r\n", on: cluster) == [":5001"])
        let follower = cluster.follower()
        #expect(cluster.ask("BGSAVE\r\n", try cluster.open(follower)).hasPrefix("+"))
        cluster.run(milliseconds: 1000)
        cluster.stop(follower)
        try cluster.start(follower)
        #expect(cluster.run(until: cluster.isConverged))
    }

    @Test func `beyond maxmemory, cross-group commands that Redis allows still work`()
        throws
    {
        let cluster = try EngineCluster.formed(nodes: 1, groups: 4)
        let setUp = "RPUSH a 1 2 3\r\nSADD {a}s m\r\nSET {a}t v\r\nCONFIG SET maxmemory 1\r\n"
        #expect(try replies(setUp, on: cluster) == [":3", ":1", "+OK", "+OK"])
        for (text, reply) in [
            (
                command(
                    "EVAL", "return redis.call('rpush', 'b', redis.call('lpop', 'a'))", "2", "a",
                    "b"), ":1"
            ),
            (
                command(
                    "EVAL", "#!lua flags=allow-oom\nreturn redis.call('rpush', 'b', 1)", "2", "a",
                    "b"), ":2"
            ),
            ("RENAME {a}t c\r\n", "+OK"), ("SMOVE {a}s d m\r\n", ":1"),
            (command("EVAL", "return redis.call('rpush', 'b', 1)", "2", "a", "b"), Self.refusal),
            ("MSET a 1 b 2\r\n", Self.refusal),
        ] {
            #expect(try replies(text, on: cluster) == [reply], "\(text)")
        }
    }

    @Test func `a search that ends at the head of a long list is charged little`() throws {
        let node = try SingleNode()
        let client = try node.open()
        let push = "RPUSH l" + String(repeating: " x", count: 10_000) + "\r\n"
        for _ in 0..<7 { _ = node.ask(push, client) }
        // Together they would examine 70 million elements if each searched the whole list.
        let removals = String(repeating: "LREM l 1 x\r\n", count: 1000)
        _ = node.ask("MULTI\r\n" + removals, client)
        #expect(
            node.ask("EXEC\r\n", client) == "*1000\r\n" + String(repeating: ":1\r\n", count: 1000))
    }
}
