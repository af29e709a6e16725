import Bytes
import Raft
import Settings
import Testing

@_spi(Admin) @testable import Engine
@testable import Groups

/// What scripts call, as clients see it: on a leader with one group, and on a coordinator with four.
@Suite struct ScriptCallTests {
    /// Of four groups, `a` and `b` are in different ones.
    private static func eval(_ script: String) -> String { command("EVAL", script, "2", "a", "b") }

    @Test(arguments: [1, 4])
    func `the client's node shows and counts a script's calls`(groups: Int) throws {
        let cluster = try EngineCluster.formed(groups: groups)
        let node = cluster.follower()
        let (monitor, client) = (try cluster.open(node), try cluster.open(node))
        let script = Self.eval(
            """
            redis.call('set', 'a', 'x\\n') redis.pcall('incr', 'a') redis.pcall('get')
            redis.call('select', 1) redis.call('object', 'encoding', 'b') return 1
            """)
        #expect(cluster.expect(":1\r\n", to: script, client) == nil)
        #expect(cluster.expect("+OK\r\n", to: "MONITOR\r\n", monitor) == nil)
        let transaction = "MULTI\r\n" + script + "EXEC\r\n"
        #expect(
            cluster.expect(":1\r\n+OK\r\n+QUEUED\r\n*1\r\n:1\r\n", to: script + transaction, client)
                == nil)
        let lines = cluster.output(monitor).split(separator: "\r\n").map { $0.drop { $0 != "[" } }
        let calls: [Substring] = [
            #"[0 lua] "set" "a" "x\n""#, #"[0 lua] "incr" "a""#, #"[0 lua] "select" "1""#,
            #"[1 lua] "object" "encoding" "b""#,
        ]
        #expect(lines.filter { $0.contains(" lua]") } == calls + calls)
        #expect(lines.first?.contains("\"EVAL\"") == true)

        let rows = cluster.ask("INFO commandstats\r\n", client).split(separator: "\r\n")
        for (start, end) in [
            ("set:calls=3,", "failed_calls=0"), ("incr:calls=3,", "failed_calls=3"),
            ("get:calls=0,", "rejected_calls=3,failed_calls=0"), ("object|encoding:calls=3,", "=0"),
        ] {
            #expect(
                rows.contains { $0.hasPrefix("cmdstat_" + start) && $0.hasSuffix(end) }, "\(start)")
        }
        let elsewhere = cluster.ask("INFO commandstats\r\n", try cluster.open(cluster.leader()!))
        #expect(!elsewhere.contains("cmdstat_set"))
        #expect(cluster.run(until: cluster.isConverged))
    }

    @Test(arguments: [1, 4]) func `a script gets a set in byte order`(groups: Int) throws {
        let cluster = try EngineCluster.formed(groups: groups)
        let client = try cluster.open(cluster.follower())
        let (numeric, bytewise) = ("*2\r\n$1\r\n9\r\n$2\r\n10\r\n", "*2\r\n$2\r\n10\r\n$1\r\n9\r\n")
        #expect(
            cluster.expect(":2\r\n+OK\r\n", to: "SADD a 10 9\r\nMSET w9 9 w10 10\r\n", client)
                == nil)
        for call in ["'sort', 'a', 'by', 'nosort'", "'sort_ro', 'a', 'by', 'x', 'get', 'w*'"] {
            #expect(
                cluster.expect(bytewise, to: Self.eval("return redis.call(\(call))"), client) == nil
            )
        }
        #expect(cluster.expect(numeric, to: "SORT a BY nosort\r\n", client) == nil)
        #expect(cluster.run(until: cluster.isConverged))
    }

    @Test(arguments: [1, 4]) func `function names ignore case`(groups: Int) throws {
        let cluster = try EngineCluster.formed(groups: groups)
        let client = try cluster.open(cluster.follower())
        func load(_ library: String, _ function: String) -> String {
            let code = "server.register_function('\(function)', function() return 5 end)"
            return command("FUNCTION", "LOAD", "#!lua name=\(library)\n\(code)")
        }
        #expect(cluster.expect("$1\r\nl\r\n", to: load("l", "myF"), client) == nil)
        #expect(
            cluster.expect(":5\r\n:5\r\n", to: "FCALL MYf 0\r\nFCALL myf 2 a b\r\n", client) == nil)
        #expect(
            cluster.expect("-ERR Function MYF already exists\r\n", to: load("m", "MYF"), client)
                == nil)
        #expect(cluster.ask("FUNCTION LIST\r\n", client).contains("myF"))
    }

    @Test(arguments: [1, 4]) func `a script that exceeds a limit changes nothing`(groups: Int)
        throws
    {
        let cluster = try EngineCluster.formed(groups: groups)
        let client = try cluster.open(cluster.follower())
        for (ending, error) in [
            ("return ('x'):rep(1e9)", "Error running script, not enough memory"),
            ("local t = {} t.map = {[t] = t} return t", "reached lua stack limit"),
        ] {
            let script = Self.eval("redis.call('mset', 'a', 1, 'b', 1) " + ending)
            #expect(
                cluster.expect("-ERR \(error)\r\n:0\r\n", to: script + "EXISTS a b\r\n", client)
                    == nil)
        }
        #expect(cluster.run(until: cluster.isConverged))
    }

    @Test func `SCRIPT FLUSH frees the leader's compiled code`() throws {
        let node = try SingleNode()
        let client = try node.open()
        #expect(node.ask(command("EVAL", "return 1", "0"), client) == ":1\r\n")
        #expect(!node.ask("INFO memory\r\n", client).contains("used_memory_lua:0\r\n"))
        #expect(node.ask("SCRIPT FLUSH\r\n", client) == "+OK\r\n")
        #expect(node.ask("INFO memory\r\n", client).contains("used_memory_lua:0\r\n"))
    }

    @Test func `groups take turns when a turn's budget does not reach all`() {
        var scheduler = ScriptScheduler()
        let turns = (0..<4).map { _ in
            scheduler.beginTurn()
            return (UInt32(1)...10).filter { scheduler.grant(to: GroupID($0)) > 0 }
        }
        #expect(turns == [[1, 2, 3, 4], [5, 6, 7, 8], [9, 10], [1, 2, 3, 4]])
    }

    @Test func `a kill behind a read that has timed out is not held up by it`() throws {
        let cluster = try EngineCluster.formed {
            ($0.busyReplyThreshold, $0.requestTimeout) = (.seconds(0), .milliseconds(300))
        }
        let (runner, admin) = (
            try cluster.open(cluster.leader()!), try cluster.open(cluster.follower())
        )
        let code = "#!lua name=l\nredis.register_function('f', function() while true do end end)"
        #expect(cluster.expect("$1\r\nl\r\n", to: command("FUNCTION", "LOAD", code), runner) == nil)
        cluster.send("FCALL f 0\r\n", runner)
        cluster.run(milliseconds: 20)
        cluster.send("GET a\r\n", admin)
        #expect(cluster.run { cluster.output(admin).hasPrefix("-CLUSTERDOWN") })
        #expect(cluster.ask("FUNCTION STATS\r\n", admin).contains("duration_ms"))
        #expect(cluster.expect("+OK\r\n", to: "FUNCTION KILL\r\n", admin) == nil)
    }

    @Test func `endless scripts on a coordinator do not starve another one`() throws {
        let cluster = try EngineCluster.formed(nodes: 1, groups: 4) {
            $0.requestTimeout = .seconds(60)
        }
        for number in 0..<12 {
            let keys = ("{a}\(number)", "{b}\(number)")
            cluster.send(
                command("EVAL", "while true do end", "2", keys.0, keys.1), try cluster.open(0))
        }
        cluster.run(milliseconds: 30)
        #expect(
            cluster.expect(":1\r\n", to: Self.eval("return 1"), try cluster.open(0), seconds: 1)
                == nil)
    }
}
