import Foundation
import TestSupport
import Testing

extension ProcessTests {
    /// `skein status`, and the other commands that must not say that all is well when it is not.
    @Suite struct Status {
        private func tool(_ arguments: String, _ node: NodeProcess) throws -> (
            code: Int32, output: String
        ) {
            try shell("'\(Binary.tool)' \(arguments) --port \(node.port)")
        }

        private func json(_ node: NodeProcess) throws -> [String: Any] {
            let text = try tool("status -o json", node).output
            return try #require(
                try JSONSerialization.jsonObject(with: Data(text.utf8)) as? [String: Any])
        }

        @Test(.enabled(if: runsSlowTests, "slow"))
        func `the verdict follows five nodes through failures and back`() throws {
            let cluster = try TestCluster.running(
                nodes: 5, directives: ["initial-groups 16", "replication-factor 3"])
            let member = cluster.nodes[4]
            let healthy = try tool("status --wait --timeout 60", member)
            #expect(healthy.code == 0 && healthy.output.contains("HEALTHY: "), "\(healthy.output)")
            #expect(!healthy.output.contains("GROUP"))
            #expect(healthy.output.contains("1 copyset. The next node completes another one"))

            cluster.nodes[0].kill()
            #expect(try tool("status", member).code != 0)
            #expect(eventually(within: .seconds(15)) { try tool("status", member).code == 1 })
            #expect(try tool("status --wait --timeout 1", member).code != 0)

            // Its sockets stay open.
            cluster.nodes[1].signal(SIGSTOP)
            var down = (code: Int32(0), output: "")
            let isTold = eventually(within: .seconds(20)) {
                down = try tool("status", member)
                return down.code == 2 && down.output.contains("no majority, n1 down, n2 down")
            }
            #expect(isTold, "\(down.output)")
            let report = try json(member)
            #expect(report["verdict"] as? String == "unavailable")
            #expect(
                (report["nodes"] as? [[String: Any]])?.count { $0["state"] as? String == "down" }
                    == 2)
            let rows = try tool("group list", member).output.split(separator: "\n").map {
                $0.split(separator: " ")
            }
            let lost = rows.filter { $0[4].hasPrefix("n1,n2,") }
            #expect(
                !lost.isEmpty && lost.allSatisfy { $0[2] == "no-majority" && $0[3] == "-" },
                "\(rows)")
            #expect(rows.allSatisfy { $0[3] != "1" && $0[3] != "2" }, "\(rows)")
            let balance = try tool("balance", member).output
            #expect(
                balance.contains("is unavailable") && !balance.contains("where it belongs"),
                "\(balance)")
            #expect(try member.client().call("SKEIN.READY") == .simple("OK"))

            // The system group goes, too.
            for node in cluster.nodes[1...2] { node.kill() }
            let worse = try tool("status", member)
            #expect(
                worse.code == 2 && worse.output.contains("system group unavailable"),
                "\(worse.output)")
            #expect(try tool("status", cluster.nodes[0]).code == 2)
            #expect(try json(cluster.nodes[0])["verdict"] as? String == "unknown")

            for node in cluster.nodes { try node.start() }
            let again = try tool("status --wait --timeout 60", cluster.nodes[0])
            #expect(again.code == 0 && again.output.contains("safe to stop"), "\(again.output)")
        }

        @Test func `removing a node warns of fewer copies, and says what it waits for`() throws {
            let cluster = try TestCluster.running(directives: ["replication-factor 3"])
            let member = cluster.nodes[0]
            cluster.nodes[1].kill()
            #expect(eventually(within: .seconds(15)) { try tool("status", member).code == 1 })
            // Those that stay have no majority without n2.
            let stuck = try tool("node remove n3 --yes --wait 2", member)
            #expect(
                stuck.code == 1 && stuck.output.contains("each key has 2 copies"), "\(stuck.output)"
            )
            #expect(
                stuck.output.contains("waiting: n3 is still in 1 group; down: n2"),
                "\(stuck.output)")
            try cluster.nodes[1].start()
            #expect(
                eventually(within: .seconds(60)) {
                    try tool("status", member).output.contains("2 of 2 nodes up")
                })
            // Through the node that goes.
            let last = try tool("node remove n2 --yes", cluster.nodes[1])
            #expect(last.code == 0 && last.output.contains("each key has 1 copy"), "\(last.output)")
        }

        @Test func `a wrong password is not waited for`() throws {
            let cluster = try TestCluster.running(nodes: 1)
            let node = cluster.nodes[0]
            #expect(
                try node.client().call("CONFIG", "SET", "requirepass", "secret") == .simple("OK"))
            let refused = try tool("status --wait --timeout 5", node)
            #expect(refused.code == 2 && !refused.output.contains("waiting"), "\(refused.output)")
            let alone = try tool("status --wait --timeout 60 -a secret", node)
            #expect(alone.code == 1 && alone.output.contains("fewer than three"), "\(alone.output)")
        }
    }
}
