import Foundation
import Testing

extension ProcessTests {
    /// One node has a wrong wall clock, thanks to libfaketime.
    @Suite(
        .enabled(
            if: FileManager.default.fileExists(atPath: libfaketime), "faketime is not installed"))
    struct WrongClock {
        /// Pauses other leaders until `node` leads.
        private func lead(
            _ node: NodeProcess, in cluster: TestCluster, _ environment: [String: String]
        ) throws {
            for _ in 0..<10 {
                guard eventually(within: .seconds(10), { cluster.leader() != nil }),
                    let leader = cluster.leader(), leader !== node
                else { return }
                leader.stop()
                _ = eventually(within: .seconds(10)) { cluster.leader() != nil }
                try leader.start(environment: leader === cluster.nodes[0] ? environment : [:])
                _ = eventually(within: .seconds(10)) { try cluster.acceptsWrites(leader) }
            }
        }

        private func checkLives(through node: NodeProcess, _ offset: String) throws {
            let client = try node.client()
            let begun = ContinuousClock.now
            #expect(try client.call("SET", "lock", "me", "PX", "2000", "NX") == .simple("OK"))
            let later = "\(Int(Date().timeIntervalSince1970) + 600)"
            #expect(try client.call("SET", "a", "1", "EXAT", later) == .simple("OK"))
            #expect(try client.call("EXPIREAT", "a", later) == .integer(1))
            #expect(try client.call("EXPIRETIME", "a") == .integer(Int(later)!))
            guard case .integer(let left) = try client.call("TTL", "a") else {
                Issue.record("no TTL")
                return
            }
            #expect((590...601).contains(left))
            let isGone = eventually(within: .seconds(20)) {
                try client.call("EXISTS", "lock") == .integer(0)
            }
            let life = ContinuousClock.now - begun
            record("life of a lock of 2 s, one clock at \(offset)", "\(Int(milliseconds(life))) ms")
            #expect(isGone && life > .milliseconds(1700))
            #expect(life < .milliseconds(2500) * Binary.slowdown)
        }

        @Test(arguments: ["+1h", "-30s"])
        func `a leader with a wrong clock does not change when keys expire`(
            offset: String
        ) throws {
            let cluster = try TestCluster(nodes: 3)
            let (odd, other) = (cluster.nodes[0], cluster.nodes[1])
            let environment = [
                "LD_PRELOAD": libfaketime, "FAKETIME": offset, "FAKETIME_DONT_FAKE_MONOTONIC": "1",
            ]
            try odd.start(environment: environment)
            try cluster.start()
            guard case .array(let parts) = try odd.client().call("TIME"),
                let there = parts.first?.string.flatMap(Double.init)
            else {
                Issue.record("no TIME")
                return
            }
            #expect(abs(there - Date().timeIntervalSince1970) > 20, "the clock is not off")

            for leader in [odd, other] {
                try lead(leader, in: cluster, environment)
                #expect(cluster.isLeader(leader))
                try checkLives(through: cluster.nodes[2], offset)
            }
            let info = try cluster.nodes[2].client().call("INFO", "raft").string ?? ""
            #expect(info.contains("clock=wall"))
            #expect(cluster.nodes[2].log.contains("wall-clock-off node=n1"))
        }
    }
}
