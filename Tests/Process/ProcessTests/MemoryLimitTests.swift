import Foundation
import TestSupport
import Testing

extension ProcessTests {
    /// Short commands that once ended a cluster for good, and what a node says when it does crash.
    @Suite struct MemoryLimits {
        @Test(
            .enabled(if: runsSlowTests, "slow"),
            arguments: [["maxmemory 32mb"], [], ["initial-groups 16"]])
        func `commands that allocate much kill no node, not even at the next start`(
            directives: [String]
        ) throws {
            let cluster = try TestCluster(directives: directives + ["request-timeout 60000"])
            for node in cluster.nodes { node.launcher = ["/usr/bin/prlimit", "--as=640000000"] }
            try cluster.start()
            let client = try cluster.nodes[0].client(timeout: .seconds(60))
            func errors(in commands: [String]) throws -> Int {
                let encoded = commands.map {
                    client.encoded($0.split(separator: " ").map { Array($0.utf8) })
                }
                try client.send(Array(encoded.joined()))
                return try commands.count { _ in try client.reply().isError }
            }
            #expect(try errors(in: ["SETRANGE {t}a 2000000 x"]) == 0)
            #expect(try errors(in: Array(repeating: "COPY {t}a {t}b REPLACE", count: 400)) == 0)
            #expect(try errors(in: ["SETBIT k 4294967295 1"]) == 1)
            #expect(try errors(in: (0..<60).map { "SETRANGE k\($0) 20000000 x" }) >= 40)
            let keys = try client.call("DBSIZE")
            for node in cluster.nodes {
                #expect(node.isRunning)
                node.kill()
            }
            try cluster.start()
            let again = try cluster.nodes[1].client(timeout: .seconds(60))
            let replies = try [again.call("DBSIZE"), again.call("FLUSHALL")]
            #expect(replies == [keys, .simple("OK")], "\(cluster.nodes[1].log.suffix(3000))")
        }

        @Test func `a cluster that a command crashes at every start comes back without it`() throws
        {
            let cluster = try TestCluster.running(directives: ["request-timeout 60000"])
            let client = try cluster.nodes[0].client(timeout: .seconds(60))
            let commands = ["INCR n", "SETRANGE large 500000000 x", "INCR n"]
            try client.send(Array(commands.map { $0 + "\r\n" }.joined().utf8))
            for _ in commands { #expect(try !client.reply().isError) }
            // The third node has the memory, and a snapshot with the command's effect.
            let survivor = cluster.nodes[2]
            try #require(eventually(within: .seconds(30)) { survivor.residentBytes > 500_000_000 })
            #expect(try !survivor.client(timeout: .seconds(60)).call("BGSAVE").isError)
            try #require(
                eventually(within: .seconds(60)) { survivor.log.contains("snapshot-durable id=g1") }
            )
            for node in cluster.nodes { node.kill() }
            for node in cluster.nodes.prefix(2) {
                node.launcher = [
                    "/usr/bin/env", "SWIFT_BACKTRACE=enable=no", "/usr/bin/prlimit",
                    "--as=450000000",
                ]
            }
            for node in cluster.nodes { try node.start() }
            try #require(
                eventually(within: .seconds(30)) {
                    !cluster.nodes.prefix(2).contains(where: \.isRunning)
                })
            let crash = try #require(
                cluster.nodes[0].log.firstMatch(
                    of: /crashed .* group=(\d+) entry=(\d+) position=(\d+) command=setrange/))
            let position = "\(crash.1):\(crash.2):\(crash.3)"
            for node in cluster.nodes.prefix(2) { try node.forgetLog() }

            func recover(_ node: NodeProcess, _ options: String) throws -> (
                code: Int32, output: String
            ) {
                try shell(
                    "'\(Binary.tool)' recover '\(node.dataFolder.path)' --skip-command \(options) 2>&1"
                )
            }
            #expect(try recover(cluster.nodes[0], "\(crash.1):\(crash.2):99 --force").code == 1)
            let preview = try recover(cluster.nodes[0], position).output
            #expect(
                preview.contains("SETRANGE large 500000000 x")
                    && preview.contains("nothing was changed"), "\(preview)")
            for node in cluster.nodes.prefix(2) {
                #expect(try recover(node, position + " --force").code == 0)
                try node.start()
            }
            // A node that was forgotten must not take part with other data.
            let advice = "stop n3, and run 'skein recover --skip-command \(position)'"
            #expect(eventually(within: .seconds(20)) { survivor.log.contains(advice) })
            survivor.stop()
            #expect(try recover(survivor, position + " --force").output.contains("is removed"))
            try cluster.start()
            let added = try cluster.addNode(through: cluster.nodes[0])
            try #require(
                eventually(within: .seconds(30)) {
                    try added.client().call("SKEIN.READY") == .simple("OK")
                })
            for node in cluster.nodes {
                let isEqual = eventually(within: .seconds(30)) {
                    try node.client().call("INFO", "keyspace").string?.contains("db0:keys=1,")
                        == true
                }
                #expect(isEqual, "\(node.name)")
                #expect(try node.client().call("GET", "n").string == "2")
                #expect(node.residentBytes < 200_000_000)
            }
        }

        @Test func `a soft output limit may last for centuries`() throws {
            let cluster = try TestCluster.running(nodes: 1)
            let client = try cluster.nodes[0].client()
            let limit = "normal 0 1 9223372037"
            #expect(
                try client.call("CONFIG", "SET", "client-output-buffer-limit", limit)
                    == .simple("OK"))
            #expect(try client.call("SETRANGE", "k", "30000000", "x") == .integer(30_000_001))
            #expect(try client.call("GET", "k").isError == false)
        }

        @Test func `a node that dies by a signal names the entry and the command`() throws {
            let cluster = try TestCluster(nodes: 1, directives: ["request-timeout 60000"])
            let node = cluster.nodes[0]
            // A backtrace would count as a failure of the test.
            node.launcher = ["/usr/bin/env", "SWIFT_BACKTRACE=enable=no"]
            try cluster.start()
            let client = try node.client(timeout: .seconds(60))
            for key in ["a", "b"] { _ = try client.call("SETRANGE", key, "10000", "x") }
            // A transaction that takes a second or more to apply.
            let search = ["LCS", "a", "b", "LEN"]
            for words in [["MULTI"], ["SET", "c", "1"]] + Array(repeating: search, count: 10) {
                _ = try client.call(bytes: words.map { Array($0.utf8) })
            }
            try client.send(client.encoded([Array("EXEC".utf8)]))
            let isApplying = eventually(within: .seconds(20)) {
                (try? node.client(timeout: .milliseconds(100)).call("PING")) == nil
            }
            try #require(isApplying)
            // The kernel prefers the main thread, which runs the loop.
            node.signal(SIGFPE)
            _ = node.exitCode(within: .seconds(20))
            let line =
                node.log.split(separator: "\n").first { $0.contains("crashed signal=SIGFPE") } ?? ""
            #expect(
                line.contains(" group=1 entry=") && line.hasSuffix(" position=1 command=lcs"),
                "\(line)")
        }
    }
}
