import Bytes
import NodeCore
import Settings
import Testing

@_spi(Admin) @testable import Engine

/// SKEIN.ETCD WAIT. `scripts/test etcd -k test_waiting` adds splits, moves and revocations.
@Suite struct DeferredReadTests {
    private let put = "SKEIN.ETCD WRITE t 0 1 0 PUT k written 0 \"\"\r\n"

    @Test func `a write wakes the client without a timer`() throws {
        let node = try SingleNode(Configuration())
        let waiter = try node.open()
        #expect(node.ask("SKEIN.ETCD WAIT t 2 0 \"\" 60000\r\nPING\r\n", waiter) == "")
        _ = node.ask(put, try node.open())
        let replies = node.output(waiter)
        #expect(replies.contains("written") && replies.hasSuffix("+PONG\r\n"))
    }

    @Test func `a wait outlasts the request timeout and its leader`() throws {
        let cluster = try EngineCluster.formed()
        let waiter = try cluster.open(cluster.follower())
        let writer = try cluster.open(cluster.follower())
        cluster.send("SKEIN.ETCD WAIT t 2 0 \"\" 600000\r\n", waiter)
        cluster.stop(try #require(cluster.leader()))
        cluster.run(
            milliseconds: 1000 + Int(cluster.nodes[0].configuration.requestTimeout.milliseconds))
        #expect(cluster.output(waiter) == "")
        cluster.send(put, writer)
        cluster.run(milliseconds: 100)
        #expect(cluster.output(waiter).contains("written"))
    }

    /// `Engine.checkSkippedPhases` stops the process if the replica wakes the client in the turn of its first reply.
    @Test func `a wait that is over is not woken again while backpressure delays its read`() throws
    {
        var limits = NodeLimits()
        limits.queueBytes = 1024
        let cluster = try EngineCluster(limits: limits)
        try #require(cluster.run(until: { cluster.isServing() }))
        cluster.run(milliseconds: 1000)
        let (follower, leader) = (cluster.follower(), try #require(cluster.leader()))
        let (waiter, writer) = (try cluster.open(follower), try cluster.open(follower))
        #expect(cluster.expect("+OK\r\n", to: "SKEIN.CONSISTENCY EVENTUAL\r\n", waiter) == nil)
        cluster.hold(from: follower, to: leader)
        cluster.send("SET filler \(String(repeating: "x", count: 4096))\r\n", writer)
        cluster.run(milliseconds: 5)
        cluster.send("GET other\r\nSKEIN.ETCD WAIT t 1 0 \"\" 60000\r\nPING\r\n", waiter)
        cluster.run(milliseconds: 20)
        #expect(cluster.output(waiter) == "$-1\r\n")
        cluster.heal()
        cluster.run(milliseconds: 1000)
        #expect(cluster.output(waiter).hasSuffix("+PONG\r\n"))
    }

    @Test func `a node that is cut off reports no progress, even to a client of stale reads`()
        throws
    {
        let cluster = try EngineCluster.formed()
        let waiter = try cluster.open(cluster.follower())
        #expect(cluster.expect("+OK\r\n", to: "SKEIN.CONSISTENCY EVENTUAL\r\n", waiter) == nil)
        cluster.isolate(cluster.follower())
        cluster.send("SKEIN.ETCD WAIT t 2 0 \"\" 100\r\n", waiter)
        cluster.run(
            milliseconds: 1000 + Int(cluster.nodes[0].configuration.requestTimeout.milliseconds))
        #expect(cluster.output(waiter).hasPrefix("-CLUSTERDOWN"))
    }
}
