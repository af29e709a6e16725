import Bytes
import Cluster
import PeerProtocol
import Raft
import Settings
import Slots
import Testing

@_spi(Admin) @testable import Engine
@testable import NodeCore
@testable import Routing
@testable import Sessions

/// Pipelines with commands for several groups.
@Suite struct SeveralGroupsTests {
    /// Two keys, one in each of the first two data groups.
    private func keys(_ cluster: EngineCluster) throws -> (String, String) {
        let process = try #require(cluster.nodes[0].process)
        func key(in group: GroupID) throws -> String {
            try #require(
                (0..<100).lazy.map { "k\($0)" }.first {
                    process.engine.context.cluster.group(of: HashSlot.of(key: Array($0.utf8).span))
                        == group
                })
        }
        return (try key(in: GroupID(1)), try key(in: GroupID(2)))
    }

    /// No command reaches the first group's leader from another node.
    private func silenceFirstGroup(_ cluster: EngineCluster) {
        cluster.replace = { bytes, _, _ in
            guard let frame = try? PeerFrame(in: bytes.span), frame.kind == .forward else {
                return bytes
            }
            return frame.body[0] == 1 ? nil : bytes
        }
    }

    @Test(arguments: [PipelineOrder.group, .strict])
    func `a pipeline over several groups takes as long as one command, or three if it is strict`(
        order: PipelineOrder
    ) throws {
        let cluster = try EngineCluster.formed(groups: 4) { $0.pipelineOrder = order }
        for node in 0..<3 {
            let client = try cluster.open(node)
            func steps(_ keys: Range<Int>) -> Int {
                cluster.steps(
                    keys.map { "INCRBY \(node):\($0) \($0)\r\n" }.joined(), client,
                    until: keys.map { ":\($0)\r\n" }.joined())
            }
            let one = (100..<110).map { steps($0..<$0 + 1) }.max()!
            let all = steps(200..<300)
            #expect(all <= (order == .group ? 1 : 3) * (one + 1), "\(all) steps, one takes \(one)")
        }
        #expect(cluster.run(until: cluster.isConverged))
    }

    @Test func `commands for a silent group hold back replies, but not what others do`() throws {
        let cluster = try EngineCluster.formed(groups: 2) {
            $0.requestTimeout = .seconds(2)
            $0.pipelineOrder = .group
        }
        let (a, b) = try keys(cluster)
        let node = cluster.follower(1)
        let (client, other) = (try cluster.open(node), try cluster.open(node))
        silenceFirstGroup(cluster)
        // A transaction waits for everything before it, and a read for its session's own write.
        cluster.send(
            "INCR \(a)\r\nINCR \(b)\r\nINCR \(a)\r\nINCR \(b)\r\nMULTI\r\nINCR \(b)\r\nEXEC\r\nGET \(b)\r\n",
            client)
        cluster.run(milliseconds: 300)
        #expect(cluster.ask("GET \(b)\r\n", other) == "$1\r\n2\r\n")
        #expect(cluster.output(client) == "")
        var reply = ""
        cluster.run {
            reply += cluster.output(client)
            return reply.hasSuffix("$1\r\n3\r\n")
        }
        let lost = ForwardingTests.uncertain
        #expect(
            reply
                == "\(lost):1\r\n\(lost):2\r\n+OK\r\n+QUEUED\r\n*1\r\n:3\r\n$1\r\n3\r\n")
    }

    @Test func `a cross-group command does not overtake a write that has timed out`() throws {
        let cluster = try EngineCluster.formed(groups: 2) { $0.requestTimeout = .milliseconds(300) }
        let (first, second) = try keys(cluster)
        let client = try cluster.open(cluster.follower(1))
        silenceFirstGroup(cluster)
        #expect(
            cluster.expect("-\(Router.uncertainError)\r\n", to: "SET \(first) 1\r\n", client) == nil
        )
        #expect(
            cluster.expect(
                "-\(Router.downError)\r\n", to: "MSET \(first) 2 \(second) 2\r\n", client) == nil)
        #expect(cluster.ask("INFO everything\r\n", client).contains("cross_group_commands:0"))
    }

    @Test func `replies that wait for a silent group take a limited amount of memory`() throws {
        let cluster = try EngineCluster.formed(groups: 2) { $0.pipelineOrder = .group }
        let (a, b) = try keys(cluster)
        let client = try cluster.open(cluster.follower(1))
        let value = String(repeating: "v", count: 500_000)
        #expect(cluster.expect("+OK\r\n", to: command("SET", b, value), client) == nil)
        silenceFirstGroup(cluster)
        cluster.send("INCR \(a)\r\n", client)
        for _ in 0..<10 {
            cluster.send("GET \(b)\r\n", client)
            cluster.run(milliseconds: 100)
        }
        let process = try #require(cluster.nodes[client.node].process)
        let index = process.engine.clients.sessions.index(of: client.session)!
        let waiting = process.engine.clients.sessions[index].pipeline.order.earlyBytes
        #expect(waiting > 0 && waiting < 2_000_000)
        cluster.replace = nil
        let reply = "$500000\r\n\(value)\r\n"
        let expected = ":1\r\n" + String(repeating: reply, count: 10)
        var response = ""
        cluster.run {
            response += cluster.output(client)
            return response.utf8.count >= expected.utf8.count
        }
        #expect(response == expected)
    }

    @Test func `one silent group holds back only a few replies of others`() throws {
        let cluster = try EngineCluster.formed(groups: 2) { $0.pipelineOrder = .group }
        let (a, b) = try keys(cluster)
        let client = try cluster.open(cluster.follower(1))
        let value = String(repeating: "v", count: 10_000)
        #expect(cluster.expect("+OK\r\n", to: command("SET", b, value), client) == nil)
        silenceFirstGroup(cluster)
        cluster.send("INCR \(a)\r\n" + String(repeating: "GET \(b)\r\n", count: 1000), client)
        cluster.run(milliseconds: 500)
        let process = try #require(cluster.nodes[client.node].process)
        let index = process.engine.clients.sessions.index(of: client.session)!
        let waiting = process.engine.clients.sessions[index].pipeline.order.earlyBytes
        #expect(1_000_000..<1_500_000 ~= waiting)
        process.engine.close(client.session)
        let left = process.engine.clients.sessions[index].pipeline.order.earlyBytes
        #expect(left == 0)
    }

    @Test func `a client that leaves ends nothing that it has sent`() throws {
        let cluster = try EngineCluster.formed(groups: 2) { $0.pipelineOrder = .group }
        let (a, b) = try keys(cluster)
        let node = cluster.follower(1)
        let (hasty, polite) = (try cluster.open(node), try cluster.open(node))
        silenceFirstGroup(cluster)
        for client in [hasty, polite] {
            cluster.send("INCR \(a)\r\nINCR \(b)\r\n", client)
            cluster.run(milliseconds: 50)
        }
        let process = try #require(cluster.nodes[node].process)
        process.engine.close(hasty.session)
        process.engine.inputEnded(polite.session, now: cluster.now)
        cluster.run(milliseconds: 300)
        #expect(cluster.output(polite) == "" && !cluster.isClosed(polite))
        cluster.replace = nil
        #expect(cluster.run { cluster.isClosed(polite) })
        #expect(cluster.output(polite) == ":2\r\n:2\r\n")
        let last = try cluster.open(node)
        #expect(cluster.ask("GET \(a)\r\nGET \(b)\r\n", last) == "$1\r\n2\r\n$1\r\n2\r\n")
    }

    @Test func `a transaction is counted by its own reply, although another is there first`()
        throws
    {
        let cluster = try EngineCluster.formed(groups: 2) { $0.pipelineOrder = .group }
        let (a, b) = try keys(cluster)
        let client = try cluster.open(cluster.follower(1))
        silenceFirstGroup(cluster)
        cluster.send("MULTI\r\nDECR \(a)\r\nEXEC\r\nINCR \(b)\r\n", client)
        cluster.run(milliseconds: 300)
        cluster.replace = nil
        let expected = "+OK\r\n+QUEUED\r\n*1\r\n:-1\r\n:1\r\n"
        #expect(cluster.expect(expected, to: "", client) == nil)
        let counts = cluster.ask("INFO commandstats\r\n", client)
        #expect(counts.contains("cmdstat_decr:calls=1,"), "\(counts)")
    }

    /// One client uses all keys, so each reply is known in advance.
    @Test(arguments: 0..<6) func `within a group each command sees those before it`(seed: Int)
        throws
    {
        let cluster = try EngineCluster.formed(groups: 4, seed: UInt64(seed)) {
            $0.followerReads = seed % 2 == 1 ? .yes : .auto
        }
        let node = seed % 3
        let client = try cluster.open(node)
        var random = SeededGenerator(seed: UInt64(seed))
        var counts = Array(repeating: 0, count: 8)
        var (reply, expected) = ("", "")
        for step in 0..<300 {
            var sent = ""
            for _ in 0..<random.below(20) {
                let key = Int(random.below(8))
                switch random.below(40) {
                case 0:
                    sent += "MULTI\r\nINCR k\(key)\r\nEXEC\r\n"
                    counts[key] += 1
                    expected += "+OK\r\n+QUEUED\r\n*1\r\n:\(counts[key])\r\n"
                case 1:
                    sent += "DBSIZE\r\n"
                    expected += ":\(counts.count { $0 > 0 })\r\n"
                case 2..<22:
                    sent += "INCR k\(key)\r\n"
                    counts[key] += 1
                    expected += ":\(counts[key])\r\n"
                default:
                    sent += "STRLEN k\(key)\r\n"
                    expected += ":\(counts[key] == 0 ? 0 : "\(counts[key])".utf8.count)\r\n"
                }
            }
            cluster.send(sent, client)
            if step % 50 == 20 { cluster.breakWires(node, (node + 1) % 3) }
            cluster.step()
            reply += cluster.output(client)
        }
        cluster.run {
            reply += cluster.output(client)
            return reply.utf8.count >= expected.utf8.count
        }
        #expect(reply == expected)
        #expect(cluster.run(until: cluster.isConverged))
    }
}
