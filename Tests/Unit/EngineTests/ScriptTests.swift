import Bytes
import Engine
import Settings
import Testing

/// Scripts in small clusters. `Tests/Unit/ScriptingTests` has those about Lua.
@Suite struct ScriptTests {
    private static let double = "return redis.call('INCRBY', KEYS[1], redis.call('GET', KEYS[1]))"
    private static let take = """
        local value = redis.call('LPOP', KEYS[1])
        if not value then return false end
        redis.call('RPUSH', KEYS[2], value)
        return redis.call('LLEN', KEYS[2])
        """

    private static func digest(_ script: String) -> String {
        let digest = SHA1(of: Array(script.utf8).span).hex
        return digest.span.indices.map { String(UnicodeScalar(digest[$0])) }.joined()
    }

    @Test func `a script's effects are the same on all replicas`() throws {
        let cluster = try EngineCluster.formed()
        for node in 0..<3 {
            let client = try cluster.open(node)
            let script = command("EVAL", Self.double, "1", "n")
            #expect(cluster.expect("+OK\r\n:14\r\n", to: "SET n 7\r\n" + script, client) == nil)
            let random =
                "return {redis.call('SADD', KEYS[1], 'a', 'b', 'c', 'd'), redis.call('SPOP', KEYS[1], 2)}"
            #expect(
                cluster.ask(command("EVAL", random, "1", "s\(node)"), client).hasPrefix(
                    "*2\r\n:4\r\n*2"))
            #expect(cluster.expect(":2\r\n", to: "SCARD s\(node)\r\n", client) == nil)
        }
        #expect(cluster.run(until: cluster.isConverged))
    }

    @Test func `scripts and other commands of a pipeline see each other`() throws {
        let cluster = try EngineCluster.formed()
        for node in [cluster.leader()!, cluster.follower()] {
            let client = try cluster.open(node)
            let double = command("EVAL", Self.double, "1", "n")
            let sent =
                "SET n 1\r\n" + double + "INCR n\r\n" + double + double + "DEL n\r\n" + double
            #expect(
                cluster.expect(
                    "+OK\r\n:2\r\n:3\r\n:6\r\n:12\r\n:1\r\n", to: sent + "SET n 1\r\n", client)
                    != nil)
            #expect(cluster.expect("$1\r\n1\r\n", to: "GET n\r\n", client) == nil)
        }
        #expect(cluster.run(until: cluster.isConverged))
    }

    @Test func `all nodes know a script, also after a restart`() throws {
        let cluster = try EngineCluster.formed()
        let client = try cluster.open(cluster.follower())
        let script = "return ARGV[1]"
        let digest = Self.digest(script)
        let call = command("EVALSHA", digest, "0", "x")
        let unknown = "-NOSCRIPT No matching script. Please use EVAL.\r\n"
        #expect(cluster.expect(unknown, to: call, client) == nil)
        #expect(
            cluster.expect("$40\r\n\(digest)\r\n", to: command("SCRIPT", "LOAD", script), client)
                == nil)
        for node in 0..<3 { cluster.stop(node) }
        for node in 0..<3 { try cluster.start(node) }
        #expect(cluster.run { cluster.isServing() })
        for node in 0..<3 {
            let client = try cluster.open(node)
            #expect(cluster.expect("$1\r\nx\r\n", to: call, client) == nil)
            let exists = command("SCRIPT", "EXISTS", digest.uppercased(), "0")
            #expect(cluster.expect("*2\r\n:1\r\n:0\r\n", to: exists, client) == nil)
        }
        let again = try cluster.open(0)
        #expect(cluster.expect("+OK\r\n" + unknown, to: "SCRIPT FLUSH\r\n" + call, again) == nil)
        #expect(cluster.run(until: cluster.isConverged))
    }

    @Test func `a transaction with a script takes effect as a whole`() throws {
        let cluster = try EngineCluster.formed()
        let client = try cluster.open(cluster.follower())
        let sent =
            "MULTI\r\nSET n 5\r\n" + command("EVAL", Self.double, "1", "n")
            + "SELECT 3\r\nSET other 1\r\nPING\r\nEXEC\r\nGET other\r\nSELECT 0\r\nGET n\r\n"
        #expect(
            cluster.expect(
                "+OK\r\n" + String(repeating: "+QUEUED\r\n", count: 5)
                    + "*5\r\n+OK\r\n:10\r\n+OK\r\n+OK\r\n+PONG\r\n$1\r\n1\r\n+OK\r\n$2\r\n10\r\n",
                to: sent, client) == nil)
        let watching = "WATCH n\r\nGET n\r\n"
        #expect(cluster.expect("+OK\r\n$2\r\n10\r\n", to: watching, client) == nil)
        let other = try cluster.open(cluster.leader()!)
        #expect(cluster.expect(":20\r\n", to: command("EVAL", Self.double, "1", "n"), other) == nil)
        let refused = "MULTI\r\n" + command("EVAL", Self.double, "1", "n") + "EXEC\r\n"
        #expect(cluster.expect("+OK\r\n+QUEUED\r\n*-1\r\n", to: refused, client) == nil)
        #expect(cluster.expect("$2\r\n20\r\n", to: "GET n\r\n", client) == nil)
        #expect(cluster.run(until: cluster.isConverged))
    }

    @Test func `a client's number executes a script once`() throws {
        let cluster = try EngineCluster.formed()
        let client = try cluster.open(cluster.follower())
        let opened = cluster.ask("SKEIN.SESSION OPEN\r\n", client).split(separator: "\r\n")
        let session = String(opened[1])
        let call = command("SKEIN.ONCE", session, "1", "EVAL", Self.double, "1", "n")
        let next = command("SKEIN.ONCE", session, "2", "EVAL", Self.double, "1", "n")
        #expect(
            cluster.expect(
                "+OK\r\n:2\r\n:2\r\n:4\r\n", to: "SET n 1\r\n" + call + call + next, client)
                == nil)
        #expect(cluster.run(until: cluster.isConverged))
    }

    @Test func `long effects, arguments and answers go through the log in fragments`() throws {
        let cluster = try EngineCluster.formed()
        for node in [cluster.leader()!, cluster.follower()] {
            let client = try cluster.open(node)
            let value = String(repeating: "v", count: 300_000)
            let script = "redis.call('SET', KEYS[1], ARGV[1] .. ARGV[1]) return ARGV[1]"
            #expect(
                cluster.expect(
                    "$300000\r\n\(value)\r\n:600000\r\n",
                    to: command("EVAL", script, "1", "k", value) + "STRLEN k\r\n", client,
                    seconds: 20) == nil)
        }
        #expect(cluster.run(until: cluster.isConverged))
    }

    @Test func `a snapshot that is wanted during a script is written after it`() throws {
        let cluster = try EngineCluster.formed()
        let leader = cluster.leader()!
        let (client, other) = (try cluster.open(leader), try cluster.open(leader))
        cluster.send(command("EVAL", "while true do end", "0"), client)
        cluster.run(milliseconds: 50)
        _ = cluster.ask("BGSAVE\r\n", other)
        cluster.run(milliseconds: 500)
        _ = cluster.ask("SCRIPT KILL\r\n", other)
        let isWritten = cluster.run(seconds: 3) {
            cluster.replica(leader)?.snapshots.isEmpty == false
        }
        #expect(isWritten)
    }

    @Test func `a script that never ends can be killed, and has changed nothing`() throws {
        let cluster = try EngineCluster.formed()
        let leader = cluster.leader()!
        for node in [leader, cluster.follower()] {
            let client = try cluster.open(node)
            let other = try cluster.open(leader)
            #expect(
                cluster.expect(
                    "-NOTBUSY No scripts in execution right now.\r\n", to: "SCRIPT KILL\r\n", other)
                    == nil)
            cluster.send(
                command("EVAL", "redis.call('SET', KEYS[1], 1) while true do end", "1", "k"), client
            )
            cluster.run(milliseconds: 300)
            #expect(cluster.output(client) == "")
            #expect(cluster.expect("+OK\r\n", to: "SCRIPT KILL\r\n", other) == nil)
            cluster.run(milliseconds: 300)
            #expect(cluster.output(client).contains("Script killed by user with SCRIPT KILL"))
            #expect(cluster.expect("$-1\r\n", to: "GET k\r\n", client) == nil)
        }
        #expect(cluster.run(until: cluster.isConverged))
    }

    /// Through all nodes, with the replies of redis-server 7.0.
    @Test(arguments: [false, true])
    func `other clients are refused while a script runs for long`(isFunction: Bool) throws {
        let cluster = try EngineCluster.formed()
        let client = try cluster.open(cluster.follower())
        let others = try (0..<3).map(cluster.open)
        let library =
            "#!lua name=l\nredis.register_function('spin', function() while true do end end)"
        #expect(
            cluster.expect("$1\r\nl\r\n", to: command("FUNCTION", "LOAD", library), client) == nil)
        for other in others {
            let set = "CONFIG SET busy-reply-threshold 200\r\nSET a 1\r\n"
            #expect(cluster.expect("+OK\r\n+OK\r\n", to: set, other) == nil)
        }
        let (own, wrong) = isFunction ? ("FUNCTION", "SCRIPT") : ("SCRIPT", "FUNCTION")
        let busy =
            "BUSY Redis is busy running a script. You can only call \(own) KILL or SHUTDOWN NOSAVE.\r\n"
        for killer in others {
            cluster.send(
                isFunction ? "FCALL spin 1 a x\r\n" : command("EVAL", "while true do end", "0"),
                client)
            cluster.run(milliseconds: 300)
            for other in others {
                for sent in ["SET a 1", "GET a", "DBSIZE", "BLPOP l 0", "WATCH a", "\(wrong) KILL"]
                {
                    #expect(cluster.expect("-" + busy, to: sent + "\r\n", other) == nil, "\(sent)")
                }
                // The refused WATCH ends the next transaction.
                #expect(cluster.expect("+OK\r\n*-1\r\n", to: "MULTI\r\nEXEC\r\n", other) == nil)
                #expect(
                    cluster.expect(
                        "+OK\r\n-\(busy)-EXECABORT Transaction discarded because of previous errors.\r\n-\(busy)",
                        to: "MULTI\r\nGET a\r\nEXEC\r\nPING\r\n", other) == nil)
                let stats = cluster.ask("FUNCTION STATS\r\n", other, milliseconds: 50)
                let running =
                    "*4\r\n$14\r\nrunning_script\r\n*6\r\n$4\r\nname\r\n$4\r\nspin\r\n$7\r\ncommand\r\n"
                    + "*5\r\n$5\r\nFCALL\r\n$4\r\nspin\r\n$1\r\n1\r\n$1\r\na\r\n$1\r\nx\r\n$11\r\nduration_ms\r\n:"
                #expect(stats.hasPrefix(isFunction ? running : "-" + busy), "\(stats)")
            }
            #expect(cluster.expect("+OK\r\n", to: "\(own) KILL\r\n", killer) == nil)
            #expect(cluster.run { cluster.output(client).contains("Script killed by user") })
            for other in others {
                #expect(cluster.expect("$1\r\n1\r\n", to: "GET a\r\n", other) == nil)
                let idle = cluster.ask("FUNCTION STATS\r\n", other, milliseconds: 50)
                #expect(idle.hasPrefix("*4\r\n$14\r\nrunning_script\r\n$-1\r\n"))
            }
        }
    }

    @Test func `a node is not busy any more when its leader has changed`() throws {
        let cluster = try EngineCluster.formed()
        let leader = cluster.leader()!
        let (client, other) = (try cluster.open(leader), try cluster.open(cluster.follower()))
        #expect(
            cluster.expect(
                "+OK\r\n", to: "CONFIG SET busy-reply-threshold 200\r\n", try cluster.open(leader))
                == nil)
        cluster.send(command("EVAL", "while true do end", "0"), client)
        cluster.run(milliseconds: 300)
        #expect(cluster.ask("GET a\r\n", other, milliseconds: 50).hasPrefix("-BUSY"))
        cluster.stop(leader)
        #expect(cluster.run { cluster.ask("GET a\r\n", other, milliseconds: 50) == "$-1\r\n" })
    }

    /// Each of them takes several turns to load.
    @Test func `slow libraries are restored as a whole or not at all`() throws {
        let cluster = try EngineCluster.formed()
        let client = try cluster.open(cluster.leader()!)
        func restore(_ dump: [UInt8], _ policy: String = "FLUSH") -> String {
            let head = "*4\r\n$8\r\nFUNCTION\r\n$7\r\nRESTORE\r\n$\(dump.count)\r\n"
            cluster.send(
                Array(head.utf8) + dump + Array("\r\n$\(policy.count)\r\n\(policy)\r\n".utf8),
                client)
            return cluster.ask("", client, milliseconds: 2000)
        }
        func dump() -> [UInt8] {
            cluster.send("FUNCTION DUMP\r\n", client)
            cluster.run(milliseconds: 50)
            let reply = cluster.outputBytes(client)
            return Array(reply[(reply.firstIndex(of: 10)! + 1)...].dropLast(2))
        }
        var dumps: [[UInt8]] = []
        for name in 0..<8 {
            let code = """
                #!lua name=l\(name)
                for i = 1, 2000000 do end redis.register_function('f\(name)', function() return \(name) end)
                """
            #expect(
                cluster.expect("$2\r\nl\(name)\r\n", to: command("FUNCTION", "LOAD", code), client)
                    == nil)
            dumps.append(dump())
        }
        #expect(cluster.expect("+OK\r\n", to: "FUNCTION DELETE l0\r\n", client) == nil)
        let before = dump()
        #expect(restore(dumps[7], "APPEND") == "-ERR Library 'l1' already exists\r\n")
        #expect(dump() == before)
        #expect(restore(dumps[7]) == "+OK\r\n")
        #expect(dump() == dumps[7])
        #expect(cluster.expect(":7\r\n", to: "FCALL f7 0\r\n", client) == nil)
        #expect(restore(dumps[1]) == "+OK\r\n")
        #expect(dump() == dumps[1])
        #expect(
            cluster.expect(
                ":1\r\n-ERR Function not found\r\n", to: "FCALL f1 0\r\nFCALL f7 0\r\n", client)
                == nil)
        #expect(cluster.run(until: cluster.isConverged))
    }

    @Test func `what scripts log reaches the leader's log, but not all of it`() throws {
        let cluster = try EngineCluster.formed()
        let leader = cluster.leader()!
        let client = try cluster.open(cluster.follower())
        let script = "redis.log(tonumber(ARGV[1]), ARGV[2])"
        let lines = ["0", "1", "2", "3"].map { command("EVAL", script, "0", $0, "a\n\"\($0)") }
        #expect(
            cluster.expect(String(repeating: "$-1\r\n", count: 4), to: lines.joined(), client)
                == nil)
        func logged() -> [String] { cluster.lines.filter { $0.contains(" script-log") } }
        let start = "n\(leader + 1) script-log"
        #expect(
            logged() == ["2", "3"].map { #"\#(start) group=g1 text="a\n\"\#($0)""# })
        let loud = "for i = 1, 90 do redis.log(redis.LOG_WARNING, 'x') end"
        _ = cluster.ask(command("EVAL", loud, "0") + command("EVAL", loud, "0"), client)
        #expect(logged().count == 101)
        #expect(logged().last == "\(start)-limit lines=100 per=second")
    }

    /// The leader has run the script, and nobody else has heard of it.
    @Test func `a leader that is lost has changed nothing`() throws {
        let cluster = try EngineCluster.formed()
        let leader = cluster.leader()!
        let client = try cluster.open(cluster.follower())
        #expect(cluster.expect(":3\r\n", to: "RPUSH from a b c\r\n", client) == nil)
        let take = command("EVAL", Self.take, "2", "from", "to")
        cluster.isolate(leader)
        let lost = try cluster.open(leader)
        cluster.send(take, lost)
        cluster.run(milliseconds: 100)
        #expect(cluster.run { (0..<3).contains { $0 != leader && cluster.leader() == $0 } })
        #expect(cluster.expect(":1\r\n:2\r\n", to: take + take, client, seconds: 10) == nil)
        cluster.heal()
        #expect(cluster.run(until: cluster.isConverged))
        let whole = "LRANGE from 0 -1\r\nLLEN to\r\n"
        // The lost client's command may be sent again and take effect, but once.
        let reply = cluster.ask(whole, client)
        #expect(
            reply == "*1\r\n$1\r\nc\r\n:2\r\n" || reply == "*0\r\n:3\r\n", "\(reply)")
    }
}
