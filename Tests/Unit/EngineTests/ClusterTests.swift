import Engine
import NodeCore
import Settings
import Testing

/// Three real engines, seen through clients of each node.
@Suite struct ClusterTests {
    @Test func `three empty nodes form a cluster and serve through each of them`() throws {
        let cluster = try EngineCluster.formed()
        for node in 0..<3 {
            let client = try cluster.open(node)
            #expect(cluster.expect("+OK\r\n", to: "SET k\(node) v\(node)\r\n", client) == nil)
        }
        for node in 0..<3 {
            let client = try cluster.open(node)
            #expect(
                cluster.expect(
                    "$2\r\nv0\r\n$2\r\nv1\r\n$2\r\nv2\r\n",
                    to: "GET k0\r\nGET k1\r\nGET k2\r\n", client) == nil)
        }
        #expect(cluster.run(until: cluster.isConverged))
    }

    /// Regression test: the node admitted its peers at once, and sent them frames before its hello.
    @Test func `a node whose start is slow to reach the disk breaks no link`() throws {
        let cluster = try EngineCluster.formed()
        let slow = cluster.follower()
        cluster.stop(slow)
        cluster.nodes[slow].isDiskFast = false
        try cluster.start(slow)
        cluster.run(milliseconds: 2000)
        let links = cluster.wires.map(\.link)
        #expect(links.count == 3)
        cluster.nodes[slow].isDiskFast = true
        #expect(cluster.expect("+OK\r\n", to: "SET k v\r\n", try cluster.open(slow)) == nil)
        // Each of its two links may be replaced once, by the dial that verifies an address.
        #expect(cluster.wires.count == 3)
        #expect(cluster.wires.map(\.link.raw).max()! <= links.map(\.raw).max()! + 2)
        #expect(!cluster.lines.contains { $0.contains("peer-protocol-error") })
    }

    @Test(arguments: [true, false]) func `a pipeline of reads and writes takes effect in order`(
        lease: Bool
    ) throws {
        let cluster = try EngineCluster.formed { $0.readLease = lease ? .yes : .no }
        for node in 0..<3 {
            let client = try cluster.open(node)
            var sent = ""
            var expected = ""
            for number in 1...40 {
                sent += "INCR c\(node)\r\nGET c\(node)\r\n"
                expected += ":\(number)\r\n$\("\(number)".count)\r\n\(number)\r\n"
                if number % 7 == 0 {
                    sent += "PING\r\nTYPO\r\nEXISTS c\(node) c\(node)\r\n"
                    expected +=
                        "+PONG\r\n-ERR unknown command 'TYPO', with args beginning with: \r\n:2\r\n"
                }
            }
            #expect(cluster.expect(expected, to: sent, client, seconds: 60) == nil)
        }
    }
}
