import Bytes
import Engine
import PeerProtocol
import Testing

/// Follower reads: READONLY and `follower-reads`.
@Suite struct FollowerReadTests {
    /// A number from a node's INFO.
    private func fact(_ name: String, _ cluster: EngineCluster, _ node: Int) throws -> Int {
        let text = cluster.ask("INFO everything\r\n", try cluster.open(node))
        let line = text.split(separator: "\r\n").first { $0.hasPrefix(name + ":") }
        return line.flatMap { Int($0.dropFirst(name.utf8.count + 1)) } ?? -1
    }

    @Test func `a follower answers a READONLY client itself, with current data`() throws {
        let cluster = try EngineCluster.formed()
        let (leader, node) = (cluster.leader()!, cluster.follower())
        let writer = try cluster.open(leader)
        let reader = try cluster.open(node)
        #expect(cluster.ask("READONLY\r\n", reader) == "+OK\r\n")
        for number in 1...20 {
            #expect(cluster.ask("SET k \(number)\r\n", writer) == "+OK\r\n")
            #expect(
                cluster.expect("$\(number < 10 ? 1 : 2)\r\n\(number)\r\n", to: "GET k\r\n", reader)
                    == nil)
        }
        #expect(try fact("follower_reads", cluster, node) == 20)
        #expect(cluster.ask("READWRITE\r\n", reader) == "+OK\r\n")
        #expect(cluster.expect("$2\r\n20\r\n", to: "GET k\r\n", reader) == nil)
        #expect(try fact("follower_reads", cluster, node) == 20)
    }

    @Test func `the requests of all groups share one frame for each leader`() throws {
        let cluster = try EngineCluster.formed(nodes: 3, groups: 8)
        let node = try #require(
            (0..<3).first { node in (1...8).count { cluster.leader($0) != node } > 2 })
        let reader = try cluster.open(node)
        #expect(cluster.ask("READONLY\r\n", reader) == "+OK\r\n")
        #expect(cluster.ask("SKEIN.PIPELINE GROUP\r\n", reader) == "+OK\r\n")
        var receivers: [Int] = []
        cluster.replace = { frame, _, to in
            if frame[8] == PeerFrameKind.readIndex.rawValue { receivers.append(to) }
            return frame
        }
        let reads = (0..<64).map { "EXISTS k\($0)\r\n" }.joined()
        #expect(cluster.ask(reads, reader) == String(repeating: ":0\r\n", count: 64))
        #expect(!receivers.isEmpty && Set(receivers).count == receivers.count)
    }

    @Test func `a pipeline of writes and follower reads keeps its order`() throws {
        let cluster = try EngineCluster.formed()
        let reader = try cluster.open(cluster.follower())
        #expect(cluster.ask("READONLY\r\n", reader) == "+OK\r\n")
        for round in 1...10 {
            #expect(
                cluster.expect(
                    "+OK\r\n$\("\(round)".utf8.count)\r\n\(round)\r\n:1\r\n$-1\r\n:0\r\n",
                    to: "SET k \(round)\r\nGET k\r\nDEL k\r\nGET k\r\nEXISTS k\r\n", reader) == nil)
        }
    }

    @Test func `an expired key is gone for readers of a follower, and stays gone`() throws {
        let cluster = try EngineCluster.formed()
        let (leader, node) = (cluster.leader()!, cluster.follower())
        let writer = try cluster.open(leader)
        let reader = try cluster.open(node)
        #expect(cluster.ask("READONLY\r\n", reader) == "+OK\r\n")
        for round in 0..<20 {
            #expect(cluster.ask("SET e\(round) v PX 40\r\n", writer) == "+OK\r\n")
            cluster.run(milliseconds: 37 + round / 2)
            let first = cluster.ask("GET e\(round)\r\n", reader)
            cluster.run(milliseconds: 5)
            let second = cluster.ask("GET e\(round)\r\n", reader)
            #expect(first == "$1\r\nv\r\n" || first == "$-1\r\n")
            #expect(second == first || second == "$-1\r\n", "it came back")
            cluster.run(milliseconds: 30)
            #expect(cluster.expect("$-1\r\n", to: "GET e\(round)\r\n", reader) == nil)
        }
    }

    @Test func `a follower of a deposed leader returns no stale data`() throws {
        let cluster = try EngineCluster.formed()
        let (old, node) = (cluster.leader()!, cluster.follower())
        let reader = try cluster.open(node)
        #expect(cluster.ask("READONLY\r\n", reader) == "+OK\r\n")
        #expect(cluster.ask("SET k 1\r\n", reader) == "+OK\r\n")
        // The old leader and this follower are together, and the third node is alone. Then the
        // follower changes sides while its request to the leader is in progress.
        cluster.isolate(old)
        cluster.send("GET k\r\n", reader)
        cluster.run { cluster.leader().map { $0 != old } ?? false }
        let third = [1, 2, 3].first { $0 != old && $0 != node }!
        let writer = try cluster.open(third)
        #expect(cluster.ask("SET k 2\r\n", writer, milliseconds: 3000) == "+OK\r\n")
        var reply = ""
        cluster.run(seconds: 10) {
            reply += cluster.output(reader)
            return !reply.isEmpty
        }
        #expect(reply == "$1\r\n1\r\n" || reply == "$1\r\n2\r\n")
        #expect(cluster.expect("$1\r\n2\r\n", to: "GET k\r\n", reader) == nil)
        cluster.heal()
        #expect(cluster.expect("$1\r\n2\r\n", to: "GET k\r\n", reader) == nil)
    }
}
