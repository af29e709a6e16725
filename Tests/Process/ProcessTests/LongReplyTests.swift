import Foundation
import Testing

extension ProcessTests {
    /// Small requests with replies that no node could hold
    /// in memory: 400 MB each, where a process may use 700.
    @Suite struct LongReplies {
        private static let limited = ["/usr/bin/prlimit", "--as=700000000"]

        private func clusterWithList() throws -> TestCluster {
            let cluster = try TestCluster()
            for node in cluster.nodes { node.launcher = Self.limited }
            try cluster.start()
            let client = try #require(cluster.leader()).client()
            let element = [UInt8](repeating: 0x65, count: 1000)
            let push = [Array("RPUSH".utf8), Array("jobs".utf8)]
            for count in 1...20 {
                let reply = try client.call(bytes: push + Array(repeating: element, count: 1000))
                #expect(reply == .integer(count * 1000))
            }
            #expect(
                try client.call("SADD", "t", String(repeating: "m", count: 1000)) == .integer(1))
            return cluster
        }

        @Test func `a huge read through any node kills no node, not even at the next start`()
            throws
        {
            let cluster = try clusterWithList()
            let read = ["LRANGE", "jobs", "0", "-1"]
            let many = Array(repeating: read, count: 20)
            let requests = [
                [["MULTI"]] + many + [["INCR", "n"], ["EXEC"]],
                [["SRANDMEMBER", "t", "-4000000"]],
                [["MULTI"], ["SRANDMEMBER", "t", "-4000000"], ["INCR", "n"], ["EXEC"]],
            ]
            for node in cluster.nodes {
                for request in requests {
                    let client = try node.client(timeout: .seconds(60))
                    for command in request {
                        try client.send(client.encoded(command.map { Array($0.utf8) }))
                    }
                    // The client gets the output that was already
                    // queued, and then the connection ends.
                    let said = try client.untilClosed()
                    #expect(said.count < 1000)
                }
                let other = try node.client()
                #expect(try other.call("STRLEN", "none") == .integer(0))
            }
            for node in cluster.nodes { #expect(node.isRunning) }
            // The log still has the transactions, so the next start executes them again.
            for node in cluster.nodes { node.kill() }
            try cluster.start()
            let client = try #require(cluster.nodes.last).client()
            #expect(try client.call("GET", "n") == .text("6"))
            #expect(try client.call("LLEN", "jobs") == .integer(20_000))
        }

        /// Regression test: threads reserved addresses after the node had counted them, so that
        /// a reply could take more than there was until the next count, a second later.
        @Test func `under an address limit, clients get no more at the start than later`() throws {
            let cluster = try TestCluster(nodes: 1)
            let node = cluster.nodes[0]
            node.launcher = Self.limited
            func share() throws -> Int? {
                let lines = try node.client().call("INFO", "memory").string?.split(
                    separator: "\r\n")
                return lines?.first { $0.hasPrefix("maxmemory_clients:") }
                    .flatMap { Int($0.split(separator: ":")[1]) }
            }
            try node.start()
            var first: Int?
            #expect(
                eventually(within: .seconds(10)) {
                    first = try share()
                    return true
                })
            usleep(1_500_000)
            let (early, late) = (try #require(first), try #require(try share()))
            #expect(early <= late + late / 20)
        }
    }
}
