import Bytes
import Engine
import Testing

/// Reads of many keys while these expire one after the other.
@Suite struct PastDueTests {
    private static let keys = 4000

    /// A cluster whose keys expire a millisecond apart. The first ones have expired already. A
    /// commit takes 10 ms.
    private func expiring(_ client: (EngineCluster) throws -> EngineCluster.Client) throws -> (
        EngineCluster, EngineCluster.Client
    ) {
        let cluster = try EngineCluster.formed()
        let client = try client(cluster)
        let due = cluster.now.wall + 2000
        for start in stride(from: 0, to: Self.keys, by: 500) {
            let sent = (start..<start + 500).map { "SET k\($0) v PXAT \(due + Int64($0))\r\n" }
            #expect(
                cluster.expect(
                    String(repeating: "+OK\r\n", count: 500), to: sent.joined(), client) == nil)
        }
        cluster.run(milliseconds: Int(due - cluster.now.wall) + 200)
        return (cluster, client)
    }

    /// How many keys a node's reads have looked up so far.
    private func lookups(_ cluster: EngineCluster, _ node: Int) throws -> Int {
        let text = cluster.ask("INFO stats\r\n", try cluster.open(node), milliseconds: 20)
        return ["keyspace_hits:", "keyspace_misses:"].reduce(0) { sum, name in
            let line = text.split(separator: "\r\n").first { $0.hasPrefix(name) }
            return sum + (line.flatMap { Int($0.dropFirst(name.utf8.count)) } ?? -1_000_000)
        }
    }

    private var exists: String {
        "EXISTS " + (0..<Self.keys).map { "k\($0)" }.joined(separator: " ") + "\r\n"
    }

    /// Milliseconds until a client gets output; nil if there is none within a second.
    private func delay(_ cluster: EngineCluster, _ client: EngineCluster.Client) -> Int? {
        let start = cluster.now.wall
        var reply = ""
        let isThere = cluster.run(seconds: 1) {
            reply += cluster.output(client)
            return !reply.isEmpty
        }
        return isThere && !reply.hasPrefix("-") ? Int(cluster.now.wall - start) : nil
    }

    @Test func `KEYS finishes while keys expire, and delays no other client`() throws {
        let (cluster, client) = try expiring { try $0.open($0.leader()!) }
        let other = try cluster.open(cluster.follower())
        cluster.send("KEYS *\r\n", client)
        cluster.step()
        cluster.send("GET k203\r\nGET none\r\n", other)
        let keys = try #require(delay(cluster, client))
        #expect(keys <= 100)
        let forwarded = try #require(delay(cluster, other))
        #expect(forwarded <= 100)
    }

    @Test(arguments: [false, true])
    func `a read is tried with the lease, with the clock, and once the log reaches its time`(
        isForwarded: Bool
    ) throws {
        let (cluster, client) = try expiring {
            try $0.open(isForwarded ? $0.follower() : $0.leader()!)
        }
        let leader = cluster.leader()!
        for _ in 0..<5 {
            let before = try lookups(cluster, leader)
            cluster.send(exists, client)
            let waited = try #require(delay(cluster, client))
            #expect(waited <= 100)
            let runs = (try lookups(cluster, leader) - before) / Self.keys
            #expect((2...3).contains(runs), "executed \(runs) times")
            cluster.run(milliseconds: 50)
        }
    }

    @Test func `queued reads wait for a single time entry`() throws {
        let (cluster, client) = try expiring { try $0.open($0.follower()) }
        let leader = cluster.leader()!
        let clients = try (0..<20).map { _ in try cluster.open(cluster.follower()) }
        let before = try lookups(cluster, leader)
        let logged = cluster.replica(leader)!.lastIndex
        for reader in clients { cluster.send(exists, reader) }
        for reader in clients { _ = try #require(delay(cluster, reader)) }
        let runs = (try lookups(cluster, leader) - before) / Self.keys
        // One attempt with the lease, one with the clock, and then each read once.
        #expect(runs <= clients.count + 2, "executed \(runs) times")
        #expect(cluster.replica(leader)!.lastIndex - logged < 60)
        #expect(cluster.ask("GET k0\r\n", client) == "$-1\r\n")
    }

    @Test func `follower reads finish too`() throws {
        let (cluster, client) = try expiring { try $0.open($0.follower()) }
        let busy = try cluster.open(client.node)
        #expect(cluster.ask("READONLY\r\n", client) == "+OK\r\n")
        #expect(cluster.ask("READONLY\r\n", busy) == "+OK\r\n")
        for _ in 0..<5 {
            let before = try lookups(cluster, client.node)
            cluster.send(exists, client)
            let start = cluster.now.wall
            var (reply, others) = ("", 0)
            // Other clients keep reading, and each reply brings a later time.
            while reply.isEmpty, cluster.now.wall < start + 1000 {
                cluster.send("GET none\r\n", busy)
                others += 1
                cluster.step()
                reply += cluster.output(client)
            }
            #expect(reply.hasPrefix(":"), "after \(cluster.now.wall - start) ms")
            #expect(cluster.now.wall - start <= 100)
            #expect(
                cluster.expect(String(repeating: "$-1\r\n", count: others), to: "", busy) == nil)
            let runs = (try lookups(cluster, client.node) - before) / Self.keys
            #expect(runs == 2, "executed \(runs) times")
        }
    }

    @Test func `a deposed leader delays no read for a time that it cannot log`() throws {
        let (cluster, client) = try expiring { try $0.open($0.follower()) }
        let old = cluster.leader()!
        cluster.send(exists, client)
        // The leader has the request, but cannot commit its time entry.
        cluster.step()
        cluster.isolate(old)
        var reply = ""
        cluster.run(seconds: 4) {
            reply += cluster.output(client)
            return !reply.isEmpty
        }
        #expect(reply.hasPrefix(":"))
        #expect(cluster.leader() != old)
        cluster.heal()
        #expect(cluster.run(until: cluster.isConverged))
    }
}
