import Bytes
import Cluster
import Raft
import Settings
import Testing

@_spi(Admin) @testable import Engine
@testable import NodeCore
@testable import Routing

/// SKEIN.SPLIT. The simulator splits groups under load and while nodes fail (`SplitScenarios`).
@Suite struct SplitTests {
    private func hasGroups(_ cluster: EngineCluster, _ count: Int) -> Bool {
        cluster.nodes.compactMap(\.process).allSatisfy {
            $0.engine.router.routes.ids.data.count == count
                && $0.engine.context.map?.groups.allSatisfy { $0.parent == nil } == true
        }
    }

    @Test(arguments: [1, 3]) func `divides the keys, and every node knows`(nodes: Int) throws {
        let cluster =
            nodes == 1
            ? try EngineCluster(nodes: 1, groups: 1, seed: 1) : try EngineCluster.formed(groups: 1)
        try #require(cluster.run { self.hasGroups(cluster, 1) })
        let client = try cluster.open(0)
        let sets = (0..<200).map { "SET key:\($0) \($0)\r\n" }.joined()
        #expect(cluster.expect(String(repeating: "+OK\r\n", count: 200), to: sets, client) == nil)
        #expect(cluster.expect(":8192\r\n", to: "SKEIN.SPLIT 1\r\n", client) == nil)
        #expect(cluster.run { self.hasGroups(cluster, 2) })
        #expect(cluster.expect(":12288\r\n", to: "SKEIN.SPLIT 2 12288\r\n", client) == nil)
        #expect(cluster.run { self.hasGroups(cluster, 3) })

        let gets = (0..<200).map { "GET key:\($0)\r\n" }.joined()
        let values = (0..<200).map { "$\("\($0)".utf8.count)\r\n\($0)\r\n" }.joined()
        let other = try cluster.open(nodes - 1)
        #expect(cluster.expect(values, to: gets, other) == nil)
        #expect(cluster.expect(":200\r\n", to: "DBSIZE\r\n", other) == nil)
        let list = cluster.ask("SKEIN.GROUPS\r\n", other)
        #expect(
            list.contains("last-slot\r\n:8191\r\n") && list.contains("first-slot\r\n:12288\r\n"))
        #expect(!list.contains("new") && !list.contains("splitting"))
    }

    @Test func `a value too large for an entry follows its key to the new group`() throws {
        let cluster = try EngineCluster.formed(groups: 1)
        let value = String(repeating: "x", count: 300_000)
        let (writer, client) = (try cluster.open(cluster.follower()), try cluster.open(0))
        // The slot of foo is 12182, and that of bar 5061, so that each moves once.
        for (round, slot) in [8192, 4096, 2048, 1024].enumerated() {
            let sets = command("SET", "foo", value) + command("SET", "bar", value)
            cluster.send(sets, writer)
            cluster.run(milliseconds: 10 * round)
            #expect(cluster.expect(":\(slot)\r\n", to: "SKEIN.SPLIT 1 \(slot)\r\n", client) == nil)
            #expect(cluster.expect("+OK\r\n+OK\r\n", to: "", writer, seconds: 20) == nil)
            #expect(cluster.run { self.hasGroups(cluster, round + 2) })
            let lengths = "STRLEN foo\r\nSTRLEN bar\r\n"
            #expect(cluster.expect(":300000\r\n:300000\r\n", to: lengths, client) == nil)
        }
    }

    @Test func `says why it is impossible, and changes nothing`() throws {
        let cluster = try EngineCluster.formed(groups: 2)
        let client = try cluster.open(0)
        let bad: [(String, String)] = [
            ("SKEIN.SPLIT 3", "-ERR Unknown group 3"),
            ("SKEIN.SPLIT 0", "-ERR Unknown group 0"),
            ("SKEIN.SPLIT x", "-ERR Unknown group x"),
            ("SKEIN.SPLIT 1 16384", "-ERR Invalid or out of range slot"),
            (
                "SKEIN.SPLIT 1 8192",
                "-ERR The group cannot be split: group 1 has the slots 0 to 8191"
            ),
            (
                "SKEIN.SPLIT 1 100",
                "-ERR The group cannot be split: the slot must be a multiple of 128"
            ),
            ("SKEIN.SPLIT 1 2 3", "-ERR wrong number of arguments for 'skein.split' command"),
        ]
        for (command, error) in bad {
            let reply = cluster.ask(command + "\r\n", client)
            #expect(reply.hasPrefix(error), "\(command): \(reply)")
        }
        cluster.run(milliseconds: 300)
        #expect(hasGroups(cluster, 2))
    }
}
