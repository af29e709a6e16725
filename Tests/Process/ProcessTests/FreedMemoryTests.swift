import Foundation
import TestSupport
import Testing

extension ProcessTests {
    @Suite struct FreedMemory {
        /// Commands that make a key of each kind, with some kilobytes.
        private static let fill = """
            for n = ARGV[1], ARGV[1] + 49 do
              local text = string.rep('v', 100)
              for k = 1, 20 do redis.call('SET', n .. ':s' .. k, text, 'EX', 3600) end
              redis.call('SET', n .. ':long', string.rep('v', 2000))
              for f = 1, 10 do
                redis.call('HSET', n .. ':small', f, string.rep('v', 50))
                redis.call('HSET', n .. ':large', f, text)
                redis.call('ZADD', n .. ':sorted', f, f .. text)
                redis.call('RPUSH', n .. ':list', text)
                redis.call('XADD', n .. ':stream', '*', 'f', text)
              end
            end
            """
        private static let remove = """
            for n = ARGV[1], ARGV[1] + 49, 2 do
              for k = 1, 20 do redis.call('DEL', n .. ':s' .. k) end
              redis.call('DEL', n .. ':long', n .. ':small', n .. ':large', n .. ':sorted', n .. ':list', n .. ':stream')
            end
            """

        @Test(.enabled(if: runsSlowTests, "slow"))
        func `half of the keys go, and the node returns their memory`() throws {
            let cluster = try TestCluster.running(nodes: 1, directives: ["raft-log-cache 1mb"])
            let node = cluster.nodes[0]
            let (client, empty) = (try node.client(), node.residentBytes)
            func run(_ script: String) throws {
                for first in stride(from: 0, to: 6000, by: 50) {
                    try #require(try client.call("EVAL", script, "0", "\(first)") == .null)
                }
            }
            try run(Self.fill)
            let full = node.residentBytes - empty
            try run(Self.remove)
            let hasFallen = eventually(within: .seconds(20), every: .milliseconds(200)) {
                node.residentBytes - empty < full * 2 / 3
            }
            record(
                "resident MB with all keys, and with half of them",
                "\(full >> 20), \((node.residentBytes - empty) >> 20)")
            #expect(hasFallen)
            #expect(try client.call("DBSIZE") == .integer(3000 * 26))
            #expect(try client.call("HGET", "1:large", "7").string?.count == 100)
        }
    }
}
