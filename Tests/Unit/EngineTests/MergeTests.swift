import Bytes
import Cluster
import Raft
import Settings
import Testing

@_spi(Admin) @testable import Engine
@testable import NodeCore

/// SKEIN.MERGE. The simulator merges groups under load and while nodes fail.
@Suite struct MergeTests {
    /// Runs until every running node has replicas of exactly these groups.
    private func reach(_ groups: [UInt32], _ cluster: EngineCluster) -> Bool {
        cluster.run {
            cluster.nodes.compactMap(\.process).allSatisfy {
                $0.engine.replicas.map(\.group.raw) == [0] + groups
            }
        }
    }

    @Test func `joins keys and expiries, also within a block of slots`() throws {
        let cluster = try EngineCluster.formed(groups: 3)
        let client = try cluster.open(0)
        let sets = (0..<1000).map { "SET key:\($0) v EX \($0 % 2 == 0 ? 6 : 600)\r\n" }.joined()
        #expect(cluster.expect(String(repeating: "+OK\r\n", count: 1000), to: sets, client) == nil)
        #expect(
            cluster.expect(
                ":5461\r\n:5461\r\n", to: "SKEIN.MERGE 3 2\r\nSKEIN.MERGE 2 3\r\n", client) == nil)
        try #require(reach([1, 4], cluster))
        #expect(cluster.expect(":0\r\n", to: "SKEIN.MERGE 1 4\r\n", client) == nil)
        try #require(reach([5], cluster))
        cluster.run(milliseconds: 6000)
        #expect(cluster.expect(":500\r\n", to: "DBSIZE\r\n", try cluster.open(2)) == nil)
    }

    @Test func `a session that one parent has forgotten goes on for the keys of the other`() throws
    {
        let cluster = try EngineCluster.formed(groups: 2)
        let client = try cluster.open(0)
        #expect(cluster.expect("+OK\r\n", to: "CONFIG SET once-timeout 10000\r\n", client) == nil)
        let id = try #require(
            cluster.ask("SKEIN.SESSION OPEN\r\n", client).split(separator: "\r\n").last)
        // The slot of foo is 12182, and that of bar 5061.
        let old =
            "SKEIN.ONCE \(id) 1 INCR foo\r\nSKEIN.ONCE \(id) 2 EVAL \"return redis.call('incr', KEYS[1])\" 1 foo\r\n"
        #expect(cluster.expect(":1\r\n:2\r\n", to: old, client) == nil)
        for count in 1...2 {
            cluster.run(milliseconds: 5500)
            #expect(
                cluster.expect(
                    ":\(count)\r\n", to: "SKEIN.ONCE \(id) \(count + 2) INCR bar\r\n", client)
                    == nil)
        }
        #expect(cluster.expect(":0\r\n", to: "SKEIN.MERGE 1 2\r\n", client) == nil)
        try #require(reach([3], cluster))
        // The rest runs on the snapshots.
        for node in 0..<3 { cluster.stop(node) }
        for node in 0..<3 { try cluster.start(node) }
        cluster.run(milliseconds: 2000)
        let next = try cluster.open(0)
        let again = "SKEIN.ONCE \(id) 4 INCR bar\r\nSKEIN.ONCE \(id) 5 INCR bar\r\n"
        #expect(cluster.expect(":2\r\n:3\r\n", to: again, next) == nil)
        let replies = cluster.ask(old, next).split(separator: "\r\n")
        #expect(
            replies.count == 2 && replies.allSatisfy { $0.hasPrefix("-ONCEEXPIRED") }, "\(replies)")
    }

    @Test func `the connection of a killed waiter may outlive its group`() throws {
        let cluster = try EngineCluster.formed(groups: 2)
        let process = try #require(cluster.nodes[0].process)
        let (worker, client) = (try cluster.open(0), try cluster.open(0))
        #expect(cluster.ask("BLPOP jobs 0\r\n", worker) == "")
        // This defers the close. A node that lags can remove the group in the very turn of the kill.
        process.closed.insert(worker.session)
        // A client that is behind in reading is not drained.
        process.engine.outputQueued(1, for: worker.session, now: cluster.now)
        #expect(cluster.ask("CLIENT KILL TYPE normal\r\n", client) == ":1\r\n")
        #expect(cluster.expect(":0\r\n", to: "SKEIN.MERGE 1 2\r\n", client) == nil)
        try #require(reach([3], cluster))
        process.engine.close(worker.session)
        #expect(cluster.ask("RPUSH jobs job\r\n", client) == ":1\r\n")
        #expect(cluster.ask("LLEN jobs\r\n", client) == ":1\r\n")
    }

    @Test func `says why it is impossible`() throws {
        let cluster = try EngineCluster.formed(groups: 3)
        let client = try cluster.open(0)
        for (command, start) in [
            ("SKEIN.MERGE 1 4", "-ERR Unknown group 4"),
            ("SKEIN.MERGE 0 1", "-ERR Unknown group 0"),
            (
                "SKEIN.MERGE 1 1",
                "-ERR The groups cannot be merged: the slots of groups 1 and 1 are not"
            ),
            (
                "SKEIN.MERGE 1 3",
                "-ERR The groups cannot be merged: the slots of groups 1 and 3 are not"
            ),
        ] {
            let reply = cluster.ask(command + "\r\n", client)
            #expect(reply.hasPrefix(start), "\(command): \(reply)")
        }
    }
}
