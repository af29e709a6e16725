import Bytes
import Engine
import Testing

@testable import NodeCore

/// The behaviour of a cluster when hosts report that disk space is low.
@Suite struct FullDiskTests {
    private static let full = "-MISCONF Errors writing to the AOF file: No space left on device\r\n"

    private func space(_ cluster: EngineCluster, _ node: Int, _ space: LogSpace) {
        cluster.nodes[node].process?.engine.logSpaceChanged(to: space, now: cluster.now)
        cluster.run(milliseconds: 200)
    }

    @Test func `a leader with little disk space transfers leadership unnoticed`() throws {
        let cluster = try EngineCluster.formed()
        let leader = try #require(cluster.leader())
        let client = try cluster.open(cluster.follower())
        #expect(cluster.expect("+OK\r\n", to: "SET a 1\r\n", client) == nil)
        space(cluster, leader, .low)
        #expect(cluster.expect("+OK\r\n", to: "SET a 2\r\n", client) == nil)
        #expect(cluster.run { cluster.leader() != leader })
        // For the other nodes, a full disk is no worse than a low one.
        space(cluster, leader, .full)
        let there = try cluster.open(leader)
        #expect(cluster.expect("+OK\r\n$1\r\n3\r\n", to: "SET a 3\r\nGET a\r\n", there) == nil)
    }

    @Test func `with little space on a majority, writes may only remove data`() throws {
        let cluster = try EngineCluster.formed()
        let leader = try #require(cluster.leader())
        let client = try cluster.open(cluster.follower())
        #expect(cluster.expect("+OK\r\n", to: "SET a 1\r\n", client) == nil)
        for node in 0..<3 where node != leader { space(cluster, node, .low) }
        #expect(
            cluster.expect(
                Self.full + "$1\r\n1\r\n:1\r\n", to: "SET a 2\r\nGET a\r\nDEL a\r\n", client)
                == nil)
        #expect(
            cluster.expect(
                "+OK\r\n+QUEUED\r\n-EXECABORT Transaction discarded because of: "
                    + Self.full.dropFirst(),
                to: "MULTI\r\nSET a 2\r\nEXEC\r\n", client) == nil)
        for node in 0..<3 where node != leader { space(cluster, node, .ample) }
        #expect(cluster.expect("+OK\r\n", to: "SET a 3\r\n", client) == nil)
    }

    /// The refusals are logged as commands without arguments, several in one entry.
    @Test func `commands that were queued before the disk got short are refused together`() throws {
        let node = try SingleNode()
        let client = try node.open()
        node.send("SET a 1\r\nSET b 1\r\nSET c 1\r\n", client)
        node.engine.logSpaceChanged(to: .low, now: node.now)
        #expect(node.ask("", client) == String(repeating: Self.full, count: 3))
        node.engine.logSpaceChanged(to: .ample, now: node.now)
        #expect(node.ask("SET a 1\r\nGET b\r\n", client) == "+OK\r\n$-1\r\n")
    }

    @Test func `refusals use no space in the log`() throws {
        let cluster = try EngineCluster.formed()
        let client = try cluster.open(0)
        #expect(cluster.expect("+OK\r\n", to: "SET a 1\r\n", client) == nil)
        for node in 0..<3 { space(cluster, node, .low) }
        cluster.run(milliseconds: 3000)
        func batches() -> Int? {
            cluster.ask("INFO persistence\r\n", client).split(separator: "\r\n")
                .first { $0.hasPrefix("wal_last_batch:") }.flatMap { Int($0.dropFirst(15)) }
        }
        let before = try #require(batches())
        for _ in 0..<100 {
            #expect(cluster.expect(Self.full, to: "SET a 2\r\n", client) == nil)
        }
        #expect(try #require(batches()) < before + 10)
    }

    @Test func `a majority that cannot write refuses all writes and serves reads`() throws {
        let cluster = try EngineCluster.formed()
        let client = try cluster.open(0)
        #expect(cluster.expect("+OK\r\n", to: "SET a 1\r\n", client) == nil)
        for node in 0..<3 { space(cluster, node, .full) }
        #expect(
            cluster.expect(
                Self.full + Self.full + Self.full + "$1\r\n1\r\n",
                to: "SET a 2\r\nDEL a\r\nFLUSHALL\r\nGET a\r\n", client) == nil)
        for node in 0..<3 { space(cluster, node, .ample) }
        #expect(cluster.expect(":1\r\n", to: "DEL a\r\n", client) == nil)
    }
}
