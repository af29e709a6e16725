import Bytes
import Groups
import PeerProtocol
import Raft
import Replication
import Settings
import Testing

@_spi(Admin) @testable import Engine
@testable import NodeCore
@testable import Routing

/// Reads between the writes of a pipeline. Each sees the writes before it and none after it, and
/// needs no round trip of its own.
@Suite struct PlacedReadTests {
    private static func pipeline(_ pairs: Int) -> (commands: String, replies: String) {
        var (commands, replies) = ("GET k\r\n", "$-1\r\n")
        for number in 1...pairs {
            commands += "SET k \(number)\r\nGET k\r\nSTRLEN k\r\n"
            let digits = "\(number)".utf8.count
            replies += "+OK\r\n$\(digits)\r\n\(number)\r\n:\(digits)\r\n"
        }
        return (commands, replies)
    }

    @Test(arguments: [0, 1, 2]) func `a mixed pipeline becomes one entry`(node: Int) throws {
        let cluster = try EngineCluster.formed { $0.initialGroups = 1 }
        let client = try cluster.open(node)
        let before = try #require(cluster.replica(cluster.leader()!)).lastIndex
        let (commands, replies) = Self.pipeline(200)
        #expect(cluster.expect(replies, to: commands, client) == nil)
        let entries = try #require(cluster.replica(cluster.leader()!)).lastIndex - before
        #expect(entries <= 2, "\(entries) entries")
        #expect(cluster.run(until: cluster.isConverged))
    }

    @Test func `reads keep their positions while other clients write the same key`() throws {
        let cluster = try EngineCluster.formed()
        let clients = try (0..<6).map { try cluster.open($0 % 3) }
        for round in 1...20 {
            for (number, client) in clients.enumerated() {
                let mine = "\(number)-\(round)"
                cluster.send(
                    "SET own:\(number) \(mine)\r\nGET own:\(number)\r\nINCR all\r\nGET all\r\nGET own:\(number)\r\nINCR all\r\n",
                    client)
            }
            var seen: [Int] = []
            for (number, client) in clients.enumerated() {
                var reply = ""
                cluster.run {
                    reply += cluster.output(client)
                    return reply.split(separator: "\r\n").count >= 9
                }
                let lines = reply.split(separator: "\r\n").map(String.init)
                try #require(lines.count == 9, "\(reply)")
                let mine = "\(number)-\(round)"
                #expect(lines[2] == mine && lines[7] == mine)
                let counts = [lines[3].dropFirst(), lines[5][...], lines[8].dropFirst()]
                    .compactMap { Int($0) }
                try #require(counts.count == 3)
                #expect(counts[0] <= counts[1] && counts[1] < counts[2], "\(counts)")
                seen += [counts[0], counts[2]]
            }
            #expect(seen.sorted() == Array((round - 1) * 12 + 1...round * 12))
        }
    }

    @Test func `a read is answered even if the write next to it is refused`() throws {
        let cluster = try EngineCluster.formed()
        let node = cluster.follower()
        let client = try cluster.open(node)
        #expect(cluster.expect("+OK\r\n", to: "SET k 1\r\n", client) == nil)
        for number in cluster.nodes.indices {
            cluster.nodes[number].process?.engine.logSpaceChanged(to: .full, now: cluster.now)
        }
        cluster.run(milliseconds: 200)
        let reply = cluster.ask("GET k\r\nSET k 2\r\nGET k\r\n", client)
        #expect(reply.hasPrefix("$1\r\n1\r\n-MISCONF "))
        #expect(reply.hasSuffix("\r\n$1\r\n1\r\n"))
    }

    @Test func `a later write waits for a read whose place was never used`() throws {
        let cluster = try EngineCluster.formed()
        let client = try cluster.open(cluster.follower())
        #expect(cluster.expect("+OK\r\n", to: "SET k 1\r\n", client) == nil)
        for number in cluster.nodes.indices {
            cluster.nodes[number].process?.engine.logSpaceChanged(to: .low, now: cluster.now)
        }
        cluster.run(milliseconds: 200)
        // Only DEL finds space, and the read reaches the leader late.
        cluster.replace = { bytes, _, _ in
            (try? PeerFrame(in: bytes.span))?.kind == .confirmedRead ? nil : bytes
        }
        cluster.send("GET k\r\nSET k 2\r\nDEL k\r\n", client)
        cluster.run(milliseconds: 300)
        cluster.replace = nil
        var reply = ""
        cluster.run {
            reply += cluster.output(client)
            return reply.hasSuffix("\r\n:1\r\n")
        }
        #expect(reply.hasPrefix("$1\r\n1\r\n-MISCONF "))
    }

    @Test func `a read whose place was never used waits for no other client`() throws {
        let cluster = try EngineCluster.formed()
        #expect(cluster.expect("+OK\r\n", to: "SET k 1\r\n", try cluster.open(0)) == nil)
        for number in cluster.nodes.indices {
            cluster.nodes[number].process?.engine.logSpaceChanged(to: .low, now: cluster.now)
        }
        cluster.run(milliseconds: 200)
        let (leader, node) = (cluster.leader()!, cluster.follower())
        let (held, client) = (try cluster.open(node), try cluster.open(node))
        // Only DEL finds space, and nothing tells the node that it was executed.
        cluster.replace = { bytes, from, to in
            guard from == leader, to == node, let frame = try? PeerFrame(in: bytes.span) else {
                return bytes
            }
            return frame.kind == .raft || frame.kind == .reply ? nil : bytes
        }
        cluster.send("DEL other\r\nGET k\r\nSET k 2\r\n", held)
        cluster.run(milliseconds: 50)
        cluster.send("GET k\r\nSET k 2\r\n", client)
        var reply = ""
        cluster.run(seconds: 1) {
            reply += cluster.output(client)
            return reply.hasPrefix("$1\r\n1\r\n-MISCONF ")
        }
        #expect(reply.hasPrefix("$1\r\n1\r\n-MISCONF "))
        #expect(cluster.output(held) == "")
        cluster.replace = nil
        reply = ""
        cluster.run {
            reply += cluster.output(held)
            return reply.hasPrefix(":0\r\n$1\r\n1\r\n-MISCONF ")
        }
        #expect(reply.hasPrefix(":0\r\n$1\r\n1\r\n-MISCONF "))
    }

    @Test func `a read is refused if a snapshot skips its position in the log`() throws {
        let cluster = try EngineCluster.formed {
            ($0.walMaxSize, $0.walGrowthPercentage) = (96 << 10, 0)
            $0.requestTimeout = .seconds(600)
        }
        let (leader, node) = (cluster.leader()!, cluster.follower())
        let client = try cluster.open(node)
        #expect(cluster.expect("+OK\r\n", to: "SET k 1\r\n", client) == nil)
        for other in 0..<3 where other != node { cluster.hold(from: other, to: node) }
        cluster.send("GET k\r\nSET k 2\r\nGET k\r\n", client)
        cluster.run(milliseconds: 50)
        try SnapshotTests.fill(cluster, leader, 0..<500)
        let applied = try #require(cluster.replica(node)).applied
        #expect(cluster.run { (cluster.replica(leader)?.firstIndex ?? 0) > applied + 1 })
        #expect(cluster.output(client) == "")
        // Lose everything that is still in transit.
        for other in 0..<3 where other != node { cluster.breakWires(other, node) }
        cluster.heal()
        var reply = ""
        cluster.run {
            reply += cluster.output(client)
            return reply.hasSuffix("+OK\r\n")
        }
        #expect(reply.hasPrefix("-TRYAGAIN The node's data was replaced meanwhile"))
        // The node was isolated, so it has drained the connection before the last command.
        #expect(reply.hasSuffix("\r\n+OK\r\n"))
        #expect(cluster.expect("$1\r\n2\r\n", to: "GET k\r\n", try cluster.open(node)) == nil)
    }

    @Test func `placed reads and writes share one limit`() throws {
        let cluster = try EngineCluster.formed { $0.requestTimeout = .seconds(600) }
        let node = cluster.follower()
        let process = try #require(cluster.nodes[node].process)
        let limit = process.engine.context.limits.queueBytes
        for other in 0..<3 where other != node { cluster.hold(from: node, to: other) }
        let key = String(repeating: "k", count: 8 << 10)
        let pipeline =
            "SET k 1\r\n" + String(repeating: "GET \(key)\r\n", count: 16) + "SET \(key) 2\r\n"
        for _ in 0..<2 * limit / pipeline.utf8.count {
            cluster.send(pipeline, try cluster.open(node))
        }
        cluster.run(milliseconds: 50)
        let placed = process.engine.groups.replicas[GroupID(1)].placedReadBytes
        let queued = process.engine.router.routes[GroupID(1)].byteCount
        #expect(placed > limit / 2)
        #expect(placed + queued <= limit)
    }

    @Test func `commands that time out are refused in order`() throws {
        let cluster = try EngineCluster.formed { $0.requestTimeout = .seconds(2) }
        let node = cluster.follower()
        let client = try cluster.open(node)
        #expect(cluster.expect("+OK\r\n", to: "SET k 1\r\n", client) == nil)
        cluster.isolate(node)
        cluster.send("SET k 2\r\nGET k\r\nSET k 3\r\nGET k\r\n", client)
        var reply = ""
        cluster.run {
            reply += cluster.output(client)
            return reply.split(separator: "\r\n").count >= 4
        }
        let errors = reply.split(separator: "\r\n").map { $0.prefix { $0 != " " } }
        #expect(errors == ["-UNCERTAIN", "-CLUSTERDOWN", "-UNCERTAIN", "-CLUSTERDOWN"])
        cluster.heal()
        #expect(cluster.run { cluster.isServing() && cluster.isConverged() })
    }
}
