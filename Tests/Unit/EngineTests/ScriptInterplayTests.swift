import Bytes
import PeerProtocol
import Testing

@_spi(Admin) @testable import Engine

/// Scripts that meet clients in BLPOP, WATCH, full queues, and copies of themselves.
@Suite struct ScriptInterplayTests {
    /// Takes ten turns, then pushes an element.
    private static let slowPush =
        "for i = 1, 3000000 do end return redis.call('RPUSH', KEYS[1], ARGV[1])"

    @Test func `a script serves who waits, also who came while it ran`() throws {
        let cluster = try EngineCluster.formed()
        let publisher = try cluster.open(cluster.follower())
        let early = try (0..<3).map(cluster.open)
        for client in early {
            cluster.send("BLPOP l 0\r\n", client)
            cluster.run(milliseconds: 20)
        }
        for (number, client) in early.enumerated() {
            let late = try cluster.open(client.node)
            cluster.send(command("EVAL", Self.slowPush, "1", "l", "\(number)"), publisher)
            cluster.run(milliseconds: 25)
            cluster.send("BLPOP other l 0\r\n", late)
            let served = command("l", "\(number)")
            #expect(cluster.run(seconds: 2) { cluster.output(client) == served })
            #expect(cluster.output(late) == "")
            #expect(
                cluster.ask("RPUSH other x\r\n", publisher, milliseconds: 50).hasSuffix(":1\r\n"))
            #expect(cluster.output(late) == command("other", "x"))
        }
        let late = try cluster.open(cluster.follower())
        cluster.send(command("EVAL", Self.slowPush, "1", "l", "last"), publisher)
        cluster.run(milliseconds: 25)
        cluster.send("BLPOP l 0\r\n", late)
        #expect(cluster.run(seconds: 2) { cluster.output(late) == command("l", "last") })
        #expect(cluster.run(until: cluster.isConverged))
    }

    /// There is never a turn in which no script waits.
    @Test func `an endless stream of scripts leaves space for those who wait`() throws {
        let cluster = try EngineCluster.formed()
        let busy = try (0..<6).map { try cluster.open($0 % 3) }
        let (waiter, other) = (try cluster.open(0), try cluster.open(1))
        let script = command("EVAL", "for i = 1, 200000 do end return 1", "0")
        for client in busy { cluster.send(script + script, client) }
        cluster.send("BLPOP l 0\r\n", waiter)
        var (taken, elapsed) = ("", 0)
        while taken.isEmpty, elapsed < 400 {
            cluster.step()
            elapsed += 1
            if elapsed == 20 { cluster.send("RPUSH l x\r\n", other) }
            for client in busy where !cluster.output(client).isEmpty {
                cluster.send(script, client)
            }
            taken = cluster.output(waiter)
        }
        #expect(taken == command("l", "x"), "after \(elapsed) steps")
    }

    @Test(arguments: [
        ("LPOP l\r\n", "$-1\r\n"), ("DEL l\r\n", ":0\r\n"),
        ("MULTI\r\nLMOVE l m LEFT LEFT\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n$-1\r\n"),
        (command("EVAL", "return redis.call('LPOP', 'l')", "0"), "$-1\r\n"),
    ])
    func `a waiter gets a script's element before the next write`(next: String, reply: String)
        throws
    {
        let cluster = try EngineCluster.formed()
        let (waiter, client) = (try cluster.open(0), try cluster.open(cluster.follower()))
        #expect(cluster.ask("BLPOP l 0\r\n", waiter, milliseconds: 50) == "")
        let push = command("EVAL", "return redis.call('RPUSH', 'l', 'x')", "0")
        #expect(cluster.expect(":1\r\n" + reply, to: push + next, client) == nil)
        #expect(cluster.expect(command("l", "x"), to: "", waiter) == nil)
        #expect(cluster.run(until: cluster.isConverged))
    }

    /// The script comes before the WATCH, which waits for it, and not between WATCH and EXEC.
    @Test func `a WATCH during a script is not broken by it`() throws {
        let cluster = try EngineCluster.formed()
        let (client, other) = (try cluster.open(cluster.follower()), try cluster.open(0))
        #expect(cluster.expect("+OK\r\n", to: "WATCH x\r\n", client) == nil)
        #expect(cluster.expect("+OK\r\n", to: "UNWATCH\r\n", client) == nil)
        cluster.send(command("EVAL", Self.slowPush, "1", "l", "x"), other)
        cluster.run(milliseconds: 25)
        #expect(cluster.output(other) == "")
        #expect(
            cluster.expect("+OK\r\n:1\r\n", to: "WATCH l\r\nLLEN l\r\n", client) == nil)
        let transaction = "MULTI\r\nRPUSH l y\r\nEXEC\r\n"
        #expect(cluster.expect("+OK\r\n+QUEUED\r\n*1\r\n:2\r\n", to: transaction, client) == nil)
        // One that writes the key afterwards breaks it.
        #expect(cluster.expect("+OK\r\n", to: "WATCH l\r\n", client) == nil)
        #expect(cluster.ask(command("EVAL", Self.slowPush, "1", "l", "z"), other) == ":1\r\n:3\r\n")
        #expect(cluster.expect("+OK\r\n+QUEUED\r\n*-1\r\n", to: transaction, client) == nil)
    }

    /// The reply to the first copy is late, so its node sends the command again. The second copy would find the
    /// key, and write.
    @Test func `a script that has only read is not run again`() throws {
        let cluster = try EngineCluster.formed()
        let (leader, node) = (cluster.leader()!, cluster.follower())
        let (client, other) = (try cluster.open(node), try cluster.open(leader))
        let script =
            "if redis.call('EXISTS', 'k') == 0 then return 0 end return redis.call('INCR', 'n')"
        var late: [UInt8] = []
        var copies = 0
        cluster.replace = { frame, from, to in
            let bytes = frame.span
            guard let kind = try? PeerFrame(in: bytes)?.kind else { return frame }
            if kind == .forward, from == node { copies += 1 }
            // Nothing tells the client's node what became of the first copy.
            guard from == leader, to == node, copies == 1 else { return frame }
            if kind == .reply { late += frame }
            return kind == .reply || kind == .raft ? nil : frame
        }
        cluster.send(command("EVAL", script, "0"), client)
        cluster.run(milliseconds: 50)
        #expect(cluster.output(client) == "" && !late.isEmpty && copies == 1)
        #expect(cluster.expect("+OK\r\n", to: "SET k 1\r\n", other) == nil)
        #expect(cluster.run { copies > 1 })
        cluster.inject(late, from: leader, to: node, first: true)
        #expect(cluster.run { cluster.output(client) == ":0\r\n" })
        cluster.run(milliseconds: 500)
        #expect(cluster.expect("$-1\r\n", to: "GET n\r\n", other) == nil)
    }

    /// The client's node has not applied the entry that serves it, and asks the leader again. At cluster
    /// version 7, the reply is too long to be kept there.
    @Test(arguments: [7, 8] as [UInt32])
    func `a long element reaches a client whose node lags`(version: UInt32) throws {
        let cluster = try EngineCluster(versions: Array(repeating: 7...version, count: 3))
        try #require(cluster.run(until: { cluster.isServing(groups: 1) }))
        let (leader, node) = (cluster.leader()!, cluster.follower())
        let (client, other) = (try cluster.open(node), try cluster.open(leader))
        cluster.send("BLPOP l 0\r\n", client)
        cluster.run(milliseconds: 50)
        let value = String(repeating: "v", count: 100_000)
        cluster.replace = { frame, from, to in
            let bytes = frame.span
            let kind = try? PeerFrame(in: bytes)?.kind
            return from == leader && to == node && kind == .raft ? nil : frame
        }
        #expect(cluster.expect(":1\r\n", to: command("RPUSH", "l", value), other) == nil)
        cluster.breakWires(leader, node)
        cluster.run(milliseconds: 600)
        var reply = cluster.output(client)
        #expect(reply.isEmpty == (version == 7))
        cluster.replace = nil
        cluster.run(seconds: 10) {
            reply += cluster.output(client)
            return reply.utf8.count >= value.utf8.count
        }
        #expect(reply == command("l", value), "\(reply.prefix(100))")
        #expect(cluster.expect(":0\r\n", to: "LLEN l\r\n", other) == nil)
    }

    /// More commands than may wait for a script, and a large one, through the leader and through a follower.
    @Test func `what arrives during a script waits, and SCRIPT KILL passes it by`() throws {
        let cluster = try EngineCluster.formed()
        for node in [cluster.leader()!, cluster.follower()] {
            let (client, writer) = (try cluster.open(node), try cluster.open(node))
            let (large, killer) = (try cluster.open(node), try cluster.open(node))
            cluster.send(command("EVAL", "while true do end", "0"), client)
            cluster.run(milliseconds: 50)
            let value = String(repeating: "v", count: 30_000)
            let count = 200
            cluster.send(String(repeating: command("APPEND", "s", value), count: count), writer)
            cluster.send(command("SET", "large", String(repeating: value, count: 20)), large)
            cluster.run(milliseconds: 200)
            // Only values, because a description of the cluster would take minutes.
            let early = cluster.output(writer)
            #expect(early == "")
            let killed = cluster.expect("+OK\r\n", to: "SCRIPT KILL\r\n", killer)
            #expect(killed == nil)
            let last = ":\(count * value.utf8.count)\r\n"
            var replies = ""
            cluster.run(seconds: 10) {
                replies += cluster.output(writer)
                return replies.hasSuffix(last)
            }
            #expect(replies.split(separator: "\r\n").count == count)
            #expect(replies.hasSuffix(last))
            let isSet = cluster.run { cluster.output(large) == "+OK\r\n" }
            #expect(isSet)
            let removed = cluster.ask("DEL s\r\n", killer)
            #expect(removed == ":1\r\n")
        }
        #expect(cluster.run(until: cluster.isConverged))
    }
}
