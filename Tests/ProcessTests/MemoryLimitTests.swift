import Foundation
import Testing

extension ProcessTests {
    /// Short commands that once ended a cluster for good, and what a node says when it does crash.
    @Suite struct MemoryLimits {
        @Test(arguments: [["maxmemory 32mb"], [], ["initial-groups 16"]])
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
            #expect(try again.call("DBSIZE") == keys)
            #expect(try again.call("FLUSHALL") == .simple("OK"))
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
