import Commands
import Raft
import Replication
import Settings
import Store
import Testing

@_spi(Admin) @testable import Engine
@testable import Groups
@testable import NodeCore

/// SKEIN.RANGE over all groups of a cluster.
@Suite struct `Listings of names` {
    /// The reply that lists these names.
    private func respond(_ names: [String]) -> String {
        "*\(names.count)\r\n" + names.map { "$\($0.utf8.count)\r\n\($0)\r\n" }.joined()
    }

    @Test(arguments: [1, 4])
    func `are in order and complete, through any node`(groups: Int) throws {
        let cluster = try EngineCluster.formed(groups: groups)
        let writer = try cluster.open(0)
        // More than a group is asked for at a time.
        let names = (10_000..<12_500).map { "n:\($0)" }
        for name in names { cluster.send(command("SET", name, "v"), writer) }
        #expect(cluster.expect("+OK\r\n", to: command("SET", "o", "v"), try cluster.open(0)) == nil)
        let isWritten = cluster.run { cluster.isConverged() && keyCount(cluster) == 2501 }
        try #require(isWritten)
        // Keys that have expired do not shorten the reply.
        for name in names[1..<700] {
            cluster.send(command("PEXPIRE", name, "1"), writer)
        }
        cluster.run(milliseconds: 1000)
        _ = cluster.output(writer)
        let left = [names[0]] + names[700...]
        for node in 0..<3 {
            let client = try cluster.open(node)
            func expect(_ names: some Sequence<String>, _ words: String...) throws {
                let request =
                    "*\(words.count + 1)\r\n$11\r\nSKEIN.RANGE\r\n"
                    + words.map { "$\($0.utf8.count)\r\n\($0)\r\n" }.joined()
                let wrong = cluster.expect(respond(Array(names)), to: request, client)
                #expect(wrong == nil, "\(words): \(wrong?.prefix(200) ?? "")")
            }
            try expect(left, "n:", "n;", "LIMIT", "5000")
            try expect(left.prefix(1000), "n:", "n;")
            try expect(left.reversed() as [String], "n:", "n;", "LIMIT", "1801", "REV")
            try expect(left.suffix(3).reversed() as [String], "n:", "n;", "REV", "LIMIT", "3")
            try expect(["o"], "n;", "")
            try expect(left.dropFirst(2).prefix(2), left[1] + "\0", "", "LIMIT", "2")
            try expect([], "p", "")
            #expect(cluster.ask("SELECT 1\r\nSKEIN.RANGE '' ''\r\n", client) == "+OK\r\n*0\r\n")
        }
    }

    private func keyCount(_ cluster: EngineCluster) -> Int {
        guard let process = cluster.nodes[0].process else { return 0 }
        var sum = 0
        for group in process.engine.groups.replicas.ids {
            sum += process.engine.groups.replicas[group].state.context.keyspace.keyCount(0)
        }
        return sum
    }

    @Test func `names that are too long together are refused`() throws {
        let cluster = try EngineCluster.formed(nodes: 1, groups: 2)
        let client = try cluster.open(0)
        for number in 100..<950 {
            let name = "\(number)" + String(repeating: "n", count: 20_000)
            #expect(cluster.expect("+OK\r\n", to: command("SET", name, "v"), client) == nil)
        }
        #expect(
            cluster.expect(
                "-ERR The names take more than 16 MB, ask for fewer with LIMIT\r\n",
                to: "SKEIN.RANGE '' ''\r\n", client) == nil)
        let two = cluster.ask("SKEIN.RANGE '' '' LIMIT 2\r\n", client)
        #expect(two.hasPrefix("*2\r\n$20003\r\n100n") && two.utf8.count > 40_000)
        // The name itself can be listed, but is too long to ask for those behind it.
        let name = "0" + String(repeating: "n", count: 100_000)
        #expect(cluster.expect("+OK\r\n", to: command("SET", name, "v"), client) == nil)
        #expect(cluster.ask("SKEIN.RANGE '' '' LIMIT 1\r\n", client).hasPrefix("*1\r\n$100001\r\n"))
    }

    @Test func `are refused by a leader without an index, and in transactions`() throws {
        let cluster = try EngineCluster.formed { $0.orderedIndex = false }
        let client = try cluster.open(cluster.follower())
        #expect(cluster.ask("SKEIN.RANGE '' ''\r\n", client).hasPrefix("-NOINDEX "))
        #expect(
            cluster.ask("MULTI\r\nSKEIN.RANGE '' ''\r\nDISCARD\r\n", client)
                == "+OK\r\n-ERR Command not allowed inside a transaction\r\n+OK\r\n")
    }
}
