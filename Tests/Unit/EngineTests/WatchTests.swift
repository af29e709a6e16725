import Testing

@_spi(Admin) @testable import Engine

@Suite struct WatchTests {
    private static let broken = "+OK\r\n+QUEUED\r\n*-1\r\n"

    /// What a client sends between WATCH and MULTI, and whether EXEC then runs. As in Redis.
    @Test(arguments: [
        ("GET a\r\n", true), ("SET b 1\r\n", true), ("SET a 2\r\n", false), ("DEL a\r\n", false),
        ("EXPIRE a 100\r\n", false), ("FLUSHALL\r\n", false), ("RENAME b a\r\n", false),
        ("MSET x 1 a 1\r\n", false), ("UNWATCH\r\nSET a 2\r\n", true),
        ("MULTI\r\nDISCARD\r\nSET a 2\r\n", true), ("MULTI\r\nEXEC\r\nSET a 2\r\n", true),
        ("MULTI\r\nSET a 2\r\nEXEC\r\n", true), ("RESET\r\nSET a 2\r\n", true),
        ("MULTI\r\nSET a 2\r\nEXEC\r\nWATCH b\r\n", true), ("WATCH b\r\nSET b 2\r\n", false),
        ("FUNCTION FLUSH\r\n", true), ("SET a 1\r\n", false), ("SET a 2\r\nSET a 1\r\n", false),
        ("SET a 2 NX\r\n", true), ("PERSIST a\r\n", true), ("LPUSH a 1\r\n", true),
        ("COPY a c\r\n", true), ("SETBIT a 0 0\r\n", true), ("MSETNX a 2 c 2\r\n", true),
        ("SADD s 1\r\nWATCH s\r\nSADD s 1\r\nSREM s 2\r\n", true), ("WATCH c\r\nDEL c\r\n", true),
        ("SELECT 1\r\nSET a 2\r\nFLUSHDB\r\nSWAPDB 1 2\r\nSELECT 0\r\n", true),
        ("SELECT 1\r\nWATCH a\r\nSET a 2\r\nSELECT 0\r\n", false), ("SWAPDB 0 1\r\n", false),
        ("UNWATCH\r\nWATCH c\r\nFLUSHALL\r\n", true), ("FLUSHDB\r\n", false),
        ("EVAL \"redis.call('SET', 'a', 2, 'NX')\" 1 a\r\n", true),
        ("EVAL \"redis.call('INCR', 'a')\" 0\r\n", false),
    ])
    func `EXEC runs unless a watched key was changed`(between: String, runs: Bool) throws {
        let node = try SingleNode()
        let client = try node.open()
        _ = node.ask("MSET a 1 b 1\r\n", client)
        #expect(node.ask("WATCH a\r\n", client) == "+OK\r\n")
        _ = node.ask(between, client)
        let reply = node.ask("MULTI\r\nINCR n\r\nEXEC\r\n", client)
        #expect(reply == (runs ? "+OK\r\n+QUEUED\r\n*1\r\n:1\r\n" : Self.broken))
        #expect(node.ask("GET n\r\n", client) == (runs ? "$1\r\n1\r\n" : "$-1\r\n"))
        // EXEC has ended the watch.
        #expect(node.ask("MULTI\r\nECHO x\r\nEXEC\r\n", client).hasSuffix("*1\r\n$1\r\nx\r\n"))
    }

    /// The write is sent 0 to 5 steps before the EXEC, so it is in the same entry, in flight, or applied. It
    /// reaches the leader first, because both clients have the same node.
    @Test(arguments: [
        ("SET a 2 NX", true), ("SET a 2", false), ("MULTI|DEL b|SETNX a 2|EXEC", true),
        ("SET b 1|RENAMENX b a", true), ("DEL b|COPY b a REPLACE", true),
        ("SET b 1|COPY b a REPLACE", false), ("SELECT 1|FLUSHDB|SELECT 0", true),
        ("FLUSHALL", false),
        ("EVAL \"redis.call('SETNX', 'a', 2)\" 0", true),
        ("EVAL \"redis.call('DEL', 'a')\" 0", false),
    ])
    func `an unapplied write counts if it changes the key`(writes: String, runs: Bool) throws {
        let cluster = try EngineCluster.formed()
        let node = cluster.follower()
        let (client, other) = (try cluster.open(node), try cluster.open(node))
        for steps in 0..<6 {
            #expect(
                cluster.expect(
                    "+OK\r\n+OK\r\n+OK\r\n+QUEUED\r\n",
                    to: "SET a 1\r\nWATCH a\r\nMULTI\r\nSET n 1\r\n", client) == nil)
            cluster.send(writes.replacing("|", with: "\r\n") + "\r\n", other)
            for _ in 0..<steps { cluster.step() }
            #expect(
                cluster.expect(runs ? "*1\r\n+OK\r\n" : "*-1\r\n", to: "EXEC\r\n", client) == nil,
                "\(steps)")
            cluster.run(milliseconds: 50)
        }
        #expect(cluster.run(until: cluster.isConverged))
    }

    /// With four groups, `a` and `b` are in different ones.
    @Test(arguments: [1, 4])
    func `the holder of a lock extends it while others poll for it`(groups: Int) throws {
        let cluster = try EngineCluster.formed(groups: groups)
        let holder = try cluster.open(cluster.follower())
        let pollers = try (0..<4).map { try cluster.open($0 % 3) }
        #expect(cluster.expect("+OK\r\n", to: "SET lock mine\r\n", holder) == nil)
        for poller in pollers { cluster.send("SET lock other NX\r\n", poller) }
        let expected =
            "+OK\r\n$4\r\nmine\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n:1\r\n+OK\r\n+OK\r\n"
        var polls = 0
        for round in 0..<100 {
            cluster.send(
                "WATCH lock\r\nGET lock\r\nMULTI\r\nPEXPIRE lock 9000\r\nSET a 1\r\nSET b 1\r\nEXEC\r\n",
                holder)
            var output = ""
            cluster.run {
                for poller in pollers where !cluster.output(poller).isEmpty {
                    cluster.send("SET lock other NX\r\n", poller)
                    polls += 1
                }
                output += cluster.output(holder)
                return output.contains("*")
            }
            try #require(output == expected, "round \(round)")
        }
        #expect(polls > 400)
    }

    @Test func `writes to other keys never count`() throws {
        let node = try SingleNode()
        let (client, other) = (try node.open(), try node.open())
        let watched = (0..<500).map { "w\($0)" }.joined(separator: " ")
        #expect(node.ask("WATCH \(watched)\r\n", client) == "+OK\r\n")
        for part in 0..<4 {
            let pairs = (0..<1000).map { "k\(part):\($0) 1" }.joined(separator: " ")
            #expect(node.ask("MSET \(pairs)\r\n", other) == "+OK\r\n")
        }
        #expect(node.ask("MULTI\r\nINCR n\r\nEXEC\r\n", client).hasSuffix("*1\r\n:1\r\n"))
    }

    @Test func `a watched transaction serves a waiter, whose move no other one misses`() throws {
        let cluster = try EngineCluster.formed()
        let node = cluster.follower()
        let (waiter, first, second) = (
            try cluster.open(0), try cluster.open(node), try cluster.open(node)
        )
        #expect(cluster.ask("BLMOVE q taken LEFT LEFT 0\r\n", waiter, milliseconds: 50) == "")
        let queued = "+OK\r\n+OK\r\n+QUEUED\r\n"
        #expect(cluster.expect(queued, to: "WATCH q\r\nMULTI\r\nRPUSH q x\r\n", first) == nil)
        #expect(cluster.expect(queued, to: "WATCH taken\r\nMULTI\r\nLLEN taken\r\n", second) == nil)
        for client in [first, second] { cluster.send("EXEC\r\n", client) }
        #expect(cluster.expect("*1\r\n:1\r\n", to: "", first) == nil)
        #expect(cluster.expect("$1\r\nx\r\n", to: "", waiter) == nil)
        // It ran before the pop, or not at all.
        #expect(["*-1\r\n", "*1\r\n:0\r\n"].contains(cluster.ask("", second)))
    }

    /// A client that pipelines may not look at the reply to WATCH.
    @Test func `EXEC does not run after a WATCH that was refused`() throws {
        let node = try SingleNode()
        let client = try node.open()
        #expect(
            node.ask(command("WATCH", String(repeating: "a", count: 40_000)), client).hasPrefix(
                "-ERR"))
        #expect(node.ask("MULTI\r\nINCR n\r\nEXEC\r\n", client) == Self.broken)
    }

    @Test func `transactions that only the node answers, and empty ones, obey WATCH, too`() throws {
        let node = try SingleNode()
        let client = try node.open()
        let other = try node.open()
        for (queued, replies) in [("", "*0\r\n"), ("CLIENT GETNAME\r\n", "*1\r\n$-1\r\n")] {
            let transaction = "MULTI\r\n\(queued)EXEC\r\n"
            _ = node.ask("WATCH a\r\n", client)
            #expect(node.ask(transaction, client).hasSuffix(replies))
            _ = node.ask("WATCH a\r\n", client)
            _ = node.ask("SET a 1\r\n", other)
            #expect(node.ask(transaction, client).hasSuffix("*-1\r\n"))
            #expect(node.ask("PING\r\n", client) == "+PONG\r\n")
        }
        _ = node.ask("HELLO 3\r\nWATCH a\r\nSET a 1\r\n", client)
        #expect(node.ask("MULTI\r\nINCR n\r\nEXEC\r\n", client).hasSuffix("+QUEUED\r\n_\r\n"))
    }

    @Test func `misuse is refused, and does not spoil the transaction`() throws {
        let node = try SingleNode()
        let client = try node.open()
        #expect(
            node.ask("MULTI\r\nWATCH a\r\nUNWATCH\r\nEXEC\r\n", client)
                == "+OK\r\n-ERR WATCH inside MULTI is not allowed\r\n+QUEUED\r\n*1\r\n+OK\r\n")
        #expect(
            node.ask("WATCH\r\n", client)
                == "-ERR wrong number of arguments for 'watch' command\r\n")
        var replies = ""
        for _ in 0..<20 {
            replies += node.ask("WATCH \(String(repeating: "k", count: 20_000))\r\n", client)
        }
        #expect(replies.hasSuffix("-ERR too many watched keys\r\n"))
        #expect(node.ask("UNWATCH\r\nWATCH a\r\n", client) == "+OK\r\n+OK\r\n")
    }

    @Test func `a watched key that expires breaks the transaction`() throws {
        let node = try SingleNode()
        let client = try node.open()
        _ = node.ask("SET a 1 PX 50\r\nWATCH a\r\n", client)
        node.advance(milliseconds: 100)
        #expect(node.ask("MULTI\r\nINCR n\r\nEXEC\r\n", client) == Self.broken)
        // It was gone before this one.
        _ = node.ask("WATCH a\r\n", client)
        #expect(node.ask("MULTI\r\nINCR n\r\nEXEC\r\n", client).hasSuffix(":1\r\n"))
    }

    @Test func `a large transaction obeys WATCH, and breaks others`() throws {
        let cluster = try EngineCluster.formed()
        let client = try cluster.open(cluster.follower())
        let other = try cluster.open(cluster.leader()!)
        let value = String(repeating: "v", count: 60_000)
        let transaction = "MULTI\r\nSET a \(value)\r\nEXEC\r\n"
        for client in [client, other] {
            #expect(cluster.expect("+OK\r\n", to: "WATCH a\r\n", client) == nil)
        }
        #expect(cluster.expect("+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n", to: transaction, client) == nil)
        #expect(cluster.expect("+OK\r\n+QUEUED\r\n*-1\r\n", to: transaction, other) == nil)
        #expect(cluster.run(until: cluster.isConverged))
    }

    @Test(arguments: [1, 4]) func `thousands of keys are watched at once`(groups: Int) throws {
        let cluster = try EngineCluster.formed(groups: groups)
        let (client, other) = (try cluster.open(cluster.follower()), try cluster.open(0))
        let keys = (1000..<2500).map { "123e4567-e89b-12d3-a456-42661417\($0)" }
        let watch = "WATCH \(keys.joined(separator: " "))\r\n"
        let transaction = "MULTI\r\nINCR n\r\nEXEC\r\n"
        #expect(
            cluster.expect("+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n:1\r\n", to: watch + transaction, client)
                == nil)
        for key in [keys[0], keys[800], keys[1499]] {
            #expect(cluster.expect("+OK\r\n", to: watch, client) == nil)
            #expect(cluster.expect("+OK\r\n", to: "SET \(key) 1\r\n", other) == nil)
            #expect(cluster.expect(Self.broken, to: transaction, client) == nil)
        }
    }

    /// The new leader does not know what was written before.
    @Test func `a new leader runs no transaction that began to watch before`() throws {
        let cluster = try EngineCluster.formed()
        let old = cluster.leader()!
        let client = try cluster.open(cluster.follower())
        #expect(cluster.expect("+OK\r\n", to: "WATCH a\r\n", client) == nil)
        cluster.stop(old)
        #expect(cluster.run { cluster.leader().map { $0 != old } ?? false })
        #expect(cluster.expect(Self.broken, to: "MULTI\r\nINCR n\r\nEXEC\r\n", client) == nil)
        #expect(
            cluster.expect(
                "+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n:1\r\n",
                to: "WATCH a\r\nMULTI\r\nINCR n\r\nEXEC\r\n",
                client) == nil)
    }

    /// The client lost the first reply, and repeats everything on a new connection.
    @Test func `a repeated SKEIN.ONCE EXEC gets its first reply, whatever was watched`() throws {
        let cluster = try EngineCluster.formed()
        let client = try cluster.open(0)
        #expect(cluster.run { !cluster.ask("SKEIN.SESSION OPEN\r\n", client).hasPrefix("-") })
        let response = cluster.ask("SKEIN.SESSION OPEN\r\n", client)
        let session = response.split(separator: "\r\n")[1]
        let transaction = "MULTI\r\nINCR a\r\nSKEIN.ONCE \(session) 1 EXEC\r\n"
        let reply = "+OK\r\n+QUEUED\r\n*1\r\n:1\r\n"
        #expect(cluster.expect("+OK\r\n" + reply, to: "WATCH a\r\n" + transaction, client) == nil)
        let other = try cluster.open(1)
        #expect(cluster.expect("+OK\r\n" + reply, to: "WATCH a\r\n" + transaction, other) == nil)
        #expect(cluster.expect(reply, to: transaction, other) == nil)
    }

    /// Each client reads the counter, and writes it back increased by one if nobody else has. Their
    /// requests meet each other at every stage.
    @Test(arguments: [1, 2]) func `no increment is lost`(groups: Int) throws {
        let cluster = try EngineCluster.formed(groups: groups)
        let clients = try (0..<9).map { try cluster.open($0 % 3) }
        /// 0: WATCH and GET are sent, 1: EXEC is sent.
        var stages = Array(repeating: 0, count: clients.count)
        var replies = Array(repeating: "", count: clients.count)
        var successes = 0
        var conflicts = 0
        for client in clients { cluster.send("WATCH c\r\nGET c\r\n", client) }
        for _ in 0..<30_000 where successes < 300 {
            cluster.step()
            for (at, client) in clients.enumerated() {
                replies[at] += cluster.output(client)
                let lines = replies[at].split(separator: "\r\n")
                if stages[at] == 0, lines.count == 2 && lines[1] == "$-1" || lines.count == 3 {
                    let next = (lines.count == 3 ? Int(lines[2])! : 0) + 1
                    cluster.send("MULTI\r\nSET c \(next)\r\nEXEC\r\n", client)
                } else if stages[at] == 1, lines.last == "*-1" || lines.count == 4 {
                    if lines.last == "*-1" { conflicts += 1 } else { successes += 1 }
                    cluster.send("WATCH c\r\nGET c\r\n", client)
                } else {
                    continue
                }
                stages[at] = 1 - stages[at]
                replies[at] = ""
            }
        }
        #expect(successes >= 300 && conflicts > 100)
        // Those that are still in progress.
        cluster.run(milliseconds: 500)
        for (at, client) in clients.enumerated() where stages[at] == 1 {
            if (replies[at] + cluster.output(client)).contains("*1\r\n") { successes += 1 }
        }
        let reader = try cluster.open(0)
        let count = "\(successes)"
        #expect(cluster.expect("$\(count.count)\r\n\(count)\r\n", to: "GET c\r\n", reader) == nil)
    }
}
