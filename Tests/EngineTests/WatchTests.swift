import Testing

@testable import Engine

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
        ("FUNCTION FLUSH\r\n", true),
    ])
    func `EXEC runs unless a watched key was written`(between: String, runs: Bool) throws {
        let node = try SingleNode()
        let client = try node.open()
        _ = node.ask("MSET a 1 b 1\r\n", client)
        #expect(node.ask("WATCH a\r\n", client) == "+OK\r\n")
        _ = node.ask(between, client)
        let answer = node.ask("MULTI\r\nINCR n\r\nEXEC\r\n", client)
        #expect(answer == (runs ? "+OK\r\n+QUEUED\r\n*1\r\n:1\r\n" : Self.broken))
        #expect(node.ask("GET n\r\n", client) == (runs ? "$1\r\n1\r\n" : "$-1\r\n"))
        // EXEC has ended the watch.
        #expect(node.ask("MULTI\r\nECHO x\r\nEXEC\r\n", client).hasSuffix("*1\r\n$1\r\nx\r\n"))
    }

    /// A client that pipelines may not look at the answer to WATCH.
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
        var answers = ""
        for _ in 0..<20 {
            answers += node.ask("WATCH \(String(repeating: "k", count: 20_000))\r\n", client)
        }
        #expect(answers.hasSuffix("-ERR too many watched keys\r\n"))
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

    /// The client lost the first answer, and repeats everything on a new connection.
    @Test func `a repeated SKEIN.ONCE EXEC gets its first reply, whatever was watched`() throws {
        let cluster = try EngineCluster.formed()
        let client = try cluster.open(0)
        #expect(cluster.run { !cluster.ask("SKEIN.SESSION OPEN\r\n", client).hasPrefix("-") })
        let answer = cluster.ask("SKEIN.SESSION OPEN\r\n", client)
        let session = answer.split(separator: "\r\n")[1]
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
        var answers = Array(repeating: "", count: clients.count)
        var successes = 0
        var conflicts = 0
        for client in clients { cluster.send("WATCH c\r\nGET c\r\n", client) }
        for _ in 0..<30_000 where successes < 300 {
            cluster.step()
            for (at, client) in clients.enumerated() {
                answers[at] += cluster.output(client)
                let lines = answers[at].split(separator: "\r\n")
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
                answers[at] = ""
            }
        }
        #expect(successes >= 300 && conflicts > 100)
        // Those that are still under way.
        cluster.run(milliseconds: 500)
        for (at, client) in clients.enumerated() where stages[at] == 1 {
            if (answers[at] + cluster.output(client)).contains("*1\r\n") { successes += 1 }
        }
        let reader = try cluster.open(0)
        let count = "\(successes)"
        #expect(cluster.expect("$\(count.count)\r\n\(count)\r\n", to: "GET c\r\n", reader) == nil)
    }
}
