import Bytes
import Coordination
import Settings
import TestSupport
import Testing

@_spi(Admin) @testable import Engine
@testable import Routing

/// Commands whose keys are in several groups. Of four groups, `a`, `b`, `c` and `d` are each in another one. The scenarios
/// `cross-*` of the simulator play conflicts and faults.
@Suite struct CrossGroupTests {
    private static func node(groups: Int) throws -> SingleNode {
        var configuration = Configuration()
        configuration.initialGroups = groups
        configuration.requestTimeout = .seconds(60)
        return try SingleNode(configuration)
    }

    private static let commands = """
        MSET a 1 b 2 c 3; MSET a 1 b; MSETNX d 1 a 2; MGET c d a c; EXISTS a b a d; INCR a; APPEND a x; GET a; INCR a; LCS a b;\
        BITOP OR d a b; EXPIRE a 5000; RENAME a b; PERSIST b; RENAME a b; RENAMENX b c; COPY b a DB 1; DBSIZE; DEL a b c d;\
        RPUSH a 1 2 3; LMOVE a b RIGHT LEFT; RPOPLPUSH c a; LMOVE a b UP DOWN; LMPOP 2 c a LEFT; BLPOP c b a 1; SORT a STORE d;\
        LRANGE d 0 -1; SADD b 1 2; LMOVE a b LEFT LEFT; SMOVE b a 1; SMOVE b c 1; SUNION b c; SUNIONSTORE a b c; SCARD a;\
        MSET w1 9 w2 8; HSET h2 f x; SORT a BY w* GET h*->f GET # GET h*; SORT a BY w* GET w* LIMIT 1 1 STORE d; LRANGE d 0 -1;\
        SORT none GET w* STORE d; SORT w1 BY w*; SORT a BY h*->f; SORT_RO a GET w* STORE d;\
        ZUNIONSTORE d 2 a b; ZRANGE d 0 -1 WITHSCORES; GEOADD g 0 0 m; GEORADIUS g 0 0 1 km STORE store ASC;\
        ZCARD store; GEORADIUS g 0 0 1 km STORE store DESC; ZCARD store; FLUSHDB; EXISTS a d; XADD a 1-1 f v; XADD b 2-1 g w;\
        XREAD STREAMS a c b 0 0 0; XGROUP CREATE a g 0; XREADGROUP GROUP g me STREAMS a b > >; XGROUP CREATE b g 0;\
        XREADGROUP GROUP g me STREAMS a b > >; XREADGROUP STREAMS a b c 0 0 0; XREADGROUP NOACK STREAMS x STREAMS a b > >;\
        MSET c 5 d 6; INCR c; INCR c; KEYS c*
        """.split(separator: ";").map { $0.split(separator: " ").map(String.init) }

    enum Form: CaseIterable { case alone, transaction, script, function }

    private static func input(_ form: Form) -> String {
        let lines = commands.map { $0.joined(separator: " ") + "\r\n" }.joined()
        let calls = commands.map { "redis.pcall('\($0.joined(separator: "','"))')" }.joined(
            separator: ",")
        let body = "redis.call('PUBLISH', 'news', 'once') return {\(calls)}"
        switch form {
        case .alone: return lines
        case .transaction: return "MULTI\r\nSELECT 2\r\n\(lines)PING\r\nEXEC\r\n"
        case .script: return command("EVAL", body, "0")
        case .function:
            return command(
                "FUNCTION", "LOAD",
                "#!lua name=l\nredis.register_function('f', function() \(body) end)")
                + "FCALL f 2 a b\r\n"
        }
    }

    /// The reply to EXEC, or nothing, after so many turns.
    private func execute(_ commands: [String], on node: SingleNode, turns: Int) throws -> String {
        let client = try node.open()
        _ = node.ask((["MULTI"] + commands).map { $0 + "\r\n" }.joined(), client)
        node.send("EXEC\r\n", client)
        for _ in 0..<turns { node.turn() }
        return node.output(client)
    }

    @Test(arguments: [
        "COPY a b", "RENAME a b",
        "EVAL \"redis.call('RESTORE', KEYS[2], 0, redis.call('DUMP', KEYS[1]))\" 2 a b",
    ])
    func `a consumer that has never read stays inactive in another group`(command: String) throws {
        let node = try Self.node(groups: 4)
        let commands = [
            "XGROUP CREATE a g 0 MKSTREAM", "XGROUP CREATECONSUMER a g c", command,
            "XINFO CONSUMERS b g",
        ]
        #expect(try execute(commands, on: node, turns: 40).hasSuffix("inactive\r\n:-1\r\n"))
    }

    @Test func `a script that EVAL has left in one group is known for the keys of all`() throws {
        let node = try Self.node(groups: 4)
        let client = try node.open()
        func ask(_ text: String) -> String {
            var output = node.ask(text, client)
            for _ in 0..<100 {
                node.turn()
                output += node.output(client)
            }
            return output
        }
        let script = "return redis.call('incr', KEYS[1])"
        let digest = String(ask(command("SCRIPT", "LOAD", script)).split(separator: "\r\n")[1])
        let (send, unknown) = (
            command("EVAL", script, "1", "a"), "-NOSCRIPT No matching script. Please use EVAL.\r\n"
        )
        #expect(ask("SCRIPT FLUSH\r\nEVALSHA \(digest) 1 b\r\n") == "+OK\r\n" + unknown)
        // ioredis sends the text once per connection, in transactions and in pipelines.
        #expect(
            ask("MULTI\r\n\(send)EVALSHA \(digest) 1 b\r\nEXEC\r\n").hasSuffix("*2\r\n:1\r\n:1\r\n")
        )
        #expect(
            ask("SCRIPT FLUSH\r\n\(send)SCRIPT EXISTS \(digest)\r\n") == "+OK\r\n:2\r\n*1\r\n:1\r\n"
        )
        #expect(
            ask("EVALSHA \(digest) 1 c\r\nINCR c\r\nEVALSHA \(digest) 1 d\r\n")
                == ":1\r\n:2\r\n:1\r\n")
        // The group keeps it.
        let fetched = node.engine.router.coordinated.coordinator?.counts.commands
        #expect(ask("EVALSHA \(digest) 1 c\r\n") == ":3\r\n")
        #expect(node.engine.router.coordinated.coordinator?.counts.commands == fetched)
        #expect(ask("SCRIPT FLUSH\r\nEVALSHA \(digest) 1 c\r\n") == "+OK\r\n" + unknown)
    }

    @Test func `commands of a transaction that share no key share their rounds`() throws {
        let node = try Self.node(groups: 4)
        let client = try node.open()
        _ = node.ask((0..<200).map { "SET k\($0) \($0)\r\n" }.joined(), client)
        let renames = (0..<200).map { "RENAME k\($0) r\($0)" } + ["RENAME r7 a", "GET a", "GET k7"]
        #expect(
            try execute(renames, on: node, turns: 40)
                == "*203\r\n" + String(repeating: "+OK\r\n", count: 201) + "$1\r\n7\r\n$-1\r\n")
    }

    @Test func `a long chain of commands on the same keys takes few rounds`() throws {
        let node = try Self.node(groups: 4)
        let client = try node.open()
        _ = node.ask("RPUSH a " + (0..<3000).map { "\($0) " }.joined() + "\r\n", client)
        let moves = Array(repeating: "RPOPLPUSH a b", count: 2990)
        #expect(try execute(moves, on: node, turns: 90).hasSuffix("$2\r\n11\r\n$2\r\n10\r\n"))
        #expect(
            node.ask("LLEN a\r\nLLEN b\r\nLINDEX b 0\r\n", client) == ":10\r\n:2990\r\n$2\r\n10\r\n"
        )
    }

    @Test func `a script that deletes what KEYS has found takes few rounds`() throws {
        let node = try Self.node(groups: 4)
        let client = try node.open()
        _ = node.ask((0..<2000).map { "SET k\($0) 1\r\n" }.joined(), client)
        let script =
            "local n = 0 for _, key in ipairs(redis.call('KEYS', 'k*')) do n = n + redis.call('DEL', key) end return n"
        let sweeper = try node.open()
        for _ in 0..<20 { node.turn() }
        node.send(command("EVAL", script, "0") + "DBSIZE\r\n", sweeper)
        for _ in 0..<60 { node.turn() }
        #expect(node.output(sweeper) == ":2000\r\n:0\r\n")
    }

    @Test func `a script that empties an index of keys takes few rounds`() throws {
        let node = try Self.node(groups: 4)
        let client = try node.open()
        _ = node.ask("SADD a " + (0..<2000).map { "k\($0) " }.joined() + "\r\n", client)
        let script = """
            for _, key in ipairs(redis.call('SMEMBERS', 'a')) do redis.call('DEL', key) redis.call('SREM', 'a', key) end
            return redis.call('EXISTS', 'a')
            """
        node.send(command("EVAL", script, "2", "a", "b"), client)
        for _ in 0..<120 { node.turn() }
        #expect(node.output(client) == ":0\r\n")
    }

    @Test func `a script may write no more than in one group`() throws {
        let node = try Self.node(groups: 4)
        let client = try node.open()
        let script = """
            for at = 1, 70 do redis.call('GET', 'b') end redis.call('GET', 'a')
            local value = string.rep('x', 1000000) for at = 1, 255 do redis.call('RPUSH', 'a', value) end
            """
        node.send(command("EVAL", script, "2", "a", "b") + "EXISTS a\r\n", client)
        for _ in 0..<200 { node.turn() }
        #expect(node.output(client) == "-ERR The script has written too much\r\n:0\r\n")
    }

    @Test func `a long transaction on copies is spread over turns`() throws {
        let node = try Self.node(groups: 4)
        let client = try node.open()
        _ = node.ask("RPUSH a 1 2 3\r\n", client)
        let moves = (0..<4000).map { $0 % 2 == 0 ? "RPOPLPUSH a b" : "RPOPLPUSH b a" }
        #expect(try execute(moves, on: node, turns: 30).isEmpty)
        for _ in 0..<60 { node.turn() }
        #expect(node.ask("LLEN a\r\n", client) == ":3\r\n")
    }

    @Test func `a transaction with too many rounds is not told to try again`() throws {
        var configuration = Configuration()
        (configuration.initialGroups, configuration.requestTimeout) = (4, .seconds(10))
        let node = try SingleNode(configuration)
        let client = try node.open()
        // A key with an expiry is never copied.
        _ = node.ask(
            "RPUSH a " + String(repeating: "x ", count: 1200) + "\r\nEXPIRE a 1000\r\n", client)
        let moves = Array(repeating: "RPOPLPUSH a b", count: 1200)
        #expect(
            try execute(moves, on: node, turns: 600).hasPrefix(
                "-ERR The transaction or script has too many"))
        #expect(node.ask("LLEN a\r\n", client) == ":1200\r\n")
    }

    @Test(arguments: Form.allCases) func `replies and events are those of one group`(form: Form)
        throws
    {
        let results = try [1, 4].map { groups in
            let node = try Self.node(groups: groups)
            let (client, listener) = (try node.open(), try node.open())
            _ = node.ask("CONFIG SET notify-keyspace-events KA\r\nPSUBSCRIBE *\r\n", listener)
            var replies = node.ask(Self.input(form) + "MGET c d\r\nDBSIZE\r\nECHO end\r\n", client)
            for _ in 0..<1000 where !replies.hasSuffix("end\r\n") {
                replies += node.ask("", client)
            }
            return (
                replies: replies, events: node.output(listener).split(separator: "*4\r\n").sorted()
            )
        }
        #expect(results[0].replies.hasSuffix("$1\r\n7\r\n$1\r\n6\r\n:4\r\n$3\r\nend\r\n"))
        #expect(results[0].replies == results[1].replies)
        #expect(results[0].events == results[1].events)
    }

    @Test func `the search for a script does not wait for a group that is down`() throws {
        let cluster = try EngineCluster(nodes: 3, groups: 3) { $0.replicationFactor = 1 }
        cluster.run(milliseconds: 3000)
        let node = 0
        cluster.stop(1)
        cluster.run(milliseconds: 2000)
        // The slots of these keys are in three groups.
        let replies = try ["b", "c", "a"].map { key in
            let client = try cluster.open(node)
            return cluster.ask("EVALSHA \(String(repeating: "a", count: 40)) 1 \(key)\r\n", client)
        }
        #expect(replies.count { $0.hasPrefix("-NOSCRIPT") } == 2, "\(replies)")
    }

    @Test func `a transaction can load a script and run it`() throws {
        let digest = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db"
        let input =
            "MULTI\r\nSCRIPT EXISTS \(digest)\r\nSCRIPT LOAD 'return 1'\r\nSCRIPT LOAD 'not lua'\r\nEVALSHA \(digest) 1 a\r\n"
            + "SCRIPT EXISTS \(digest)\r\nFUNCTION LIST\r\nEXEC\r\nEVALSHA \(digest) 1 b\r\n"
        let replies = try [1, 4].map { groups in
            let node = try Self.node(groups: groups)
            let client = try node.open()
            return (0..<20).reduce(node.ask(input, client)) { text, _ in text + node.ask("", client)
            }
        }
        #expect(replies[0].hasSuffix(":1\r\n*1\r\n:1\r\n*0\r\n:1\r\n"))
        #expect(replies[0] == replies[1])
    }

    @Test(arguments: [(100, 1), (1, 20_000)])
    func `a SORT that would lock too much changes nothing`(patterns: Int, length: Int) throws {
        let node = try Self.node(groups: 4)
        let client = try node.open()
        let filling =
            "RPUSH a \((0...1000).map(String.init).joined(separator: " "))\r\nSET d kept\r\n"
        let prefix = String(repeating: "w", count: length)
        let patterns = (0..<patterns).map { "GET \(prefix)\($0):*" }.joined(separator: " ")
        var replies = node.ask(filling + "SORT a \(patterns) STORE d\r\nGET d\r\n", client)
        for _ in 0..<100 { replies += node.ask("", client) }
        #expect(
            replies
                == ":1001\r\n+OK\r\n-ERR SORT would read too many keys of several groups\r\n$4\r\nkept\r\n"
        )
    }

    @Test func `a SORT looks up a repeated pattern once`() throws {
        let node = try Self.node(groups: 4)
        let client = try node.open()
        _ = node.ask("RPUSH a \((0..<100).map(String.init).joined(separator: " "))\r\n", client)
        var replies = ""
        let time = processorTime {
            replies = node.ask("SORT a\(String(repeating: " GET w*", count: 1000))\r\n", client)
            for _ in 0..<100 { replies += node.ask("", client) }
        }
        #expect(replies.hasPrefix("*100000\r\n$-1\r\n"))
        #expect(time < .seconds(10))
    }

    @Test func `a long pipeline over groups gets deeper while its replies are short`() throws {
        let cluster = try EngineCluster.formed(groups: 4)
        let client = try cluster.open(0)
        func steps(_ count: Int) -> Int {
            cluster.steps(
                (0..<count).map { "SET k\($0) v\r\n" }.joined(), client,
                until: String(repeating: "+OK\r\n", count: count))
        }
        let (short, long) = (steps(100), steps(5000))
        #expect(long < 15 * short)
    }

    @Test func `values may be longer than an entry, and than a kept reply`() throws {
        let cluster = try EngineCluster.formed(groups: 4)
        let value = String(repeating: "v", count: 100_000)
        let commands = command("MSET", "a", value, "b", "1") + "RENAME a c\r\nMGET a c\r\n"
        #expect(
            cluster.expect(
                "+OK\r\n+OK\r\n*2\r\n$-1\r\n$100000\r\n\(value)\r\n", to: commands,
                try cluster.open(0)) == nil)
    }

    @Test func `a script longer than an entry is loaded into every group`() throws {
        let node = try Self.node(groups: 4)
        let client = try node.open()
        let script = "return #KEYS --" + String(repeating: "x", count: 100_000)
        let digest = node.ask(command("SCRIPT", "LOAD", script), client).dropFirst(4).dropLast()
        #expect(
            node.ask("EVALSHA \(digest) 1 c\r\nEVALSHA \(digest) 2 a b\r\n", client)
                == ":1\r\n:2\r\n")
    }

    @Test func `without memory nothing is added to any group, and keys can be removed`() throws {
        let node = try Self.node(groups: 4)
        let client = try node.open()
        #expect(node.ask("MSET a 1 b 2\r\nCONFIG SET maxmemory 1\r\n", client) == "+OK\r\n+OK\r\n")
        #expect(node.ask("MSET c 1 d 2\r\n", client).hasPrefix("-OOM "))
        #expect(node.ask("MULTI\r\nDEL a\r\nSET c 1\r\nEXEC\r\n", client).contains("-EXECABORT "))
        #expect(node.ask("DEL a b c d\r\n", client) == ":2\r\n")
    }

    @Test func `an endless script is given up, and leaves neither writes nor locks`() throws {
        let cluster = try EngineCluster.formed(groups: 4) { $0.requestTimeout = .milliseconds(300) }
        let script = command(
            "EVAL", "redis.call('SETEX', 'a', 100, 1) while true do end", "2", "a", "b")
        #expect(
            cluster.expect(
                "-\(Router.downError)\r\n:1\r\n", to: script + "INCR a\r\n", try cluster.open(0))
                == nil)
    }

    @Test func `a read that times out behind a lock is not uncertain`() throws {
        let cluster = try EngineCluster.formed(groups: 4)
        // The leaders of the keys' groups would end the transaction after their own `request-timeout`.
        let node = try #require(
            (0..<3).first { $0 != cluster.leader(1) && $0 != cluster.leader(4) })
        let (holder, client) = (try cluster.open((node + 1) % 3), try cluster.open(node))
        #expect(cluster.expect("+OK\r\n", to: "CONFIG SET request-timeout 300\r\n", client) == nil)
        let script = "redis.call('SETEX', 'a', 100, 1) redis.call('TTL', 'a') while true do end"
        cluster.send(command("EVAL", script, "2", "a", "b"), holder)
        // It takes its locks once its speculative run has used a quarter of the timeout.
        cluster.run(milliseconds: Int(Configuration().requestTimeout.milliseconds) / 4 + 200)
        #expect(cluster.ask("GET a\r\n", client).hasPrefix("-TRYAGAIN The read timed out"))
        #expect(cluster.ask("SET a 2\r\n", client).hasPrefix("-UNCERTAIN "))
    }

    @Test func `CLIENT UNBLOCK ends a wait, and the client takes nothing afterwards`() throws {
        let node = try Self.node(groups: 4)
        let (waiter, other) = (try node.open(), try node.open())
        #expect(node.ask("CLIENT ID\r\nBLPOP a b 0\r\n", waiter) == ":1\r\n")
        #expect(node.ask("CLIENT UNBLOCK 1 ERROR\r\nRPUSH b x\r\n", other) == ":1\r\n:1\r\n")
        #expect(node.output(waiter).hasPrefix("-UNBLOCKED "))
        #expect(node.ask("LLEN b\r\n", other) == ":1\r\n")
    }

    @Test func `clients in cluster mode need cross-slot, also for their scripts`() throws {
        let node = try Self.node(groups: 4)
        let client = try node.open(isInClusterMode: true)
        let script = command("EVAL", "return redis.call('INCR', 'b')", "1", "a")
        #expect(node.ask("MSET a 1 b 2\r\n", client).hasPrefix("-CROSSSLOT "))
        #expect(node.ask(script, client).contains("non local key"))
        #expect(
            node.ask("CONFIG SET cross-slot yes\r\nMSET a 1 b 2\r\n", client) == "+OK\r\n+OK\r\n")
        #expect(node.ask(script, client) == ":3\r\n")
    }
}
