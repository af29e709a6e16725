import Bytes
import Engine
import Settings
import Testing

/// PUBLISH in scripts and functions: the messages leave with the script's effects.
@Suite struct ScriptMessageTests {
    private static let count = """
        local n = redis.call('INCR', KEYS[1])
        local first = redis.call('PUBLISH', 'a', 'n' .. n)
        return {n, first, redis.call('SPUBLISH', 's', n)}
        """

    private func message(_ text: String) -> String { command("message", "a", text) }

    private func subscribers(_ cluster: EngineCluster, _ request: String = "SUBSCRIBE a")
        throws -> [EngineCluster.Client]
    {
        try cluster.nodes.indices.map { node in
            let client = try cluster.open(node)
            _ = cluster.ask("\(request)\r\n", client, milliseconds: 50)
            return client
        }
    }

    @Test func `messages reach the subscribers of all nodes once and in order`() throws {
        let cluster = try EngineCluster.formed()
        let clients = try subscribers(cluster, "SUBSCRIBE a\r\nPSUBSCRIBE [a]\r\nSSUBSCRIBE s")
        for node in cluster.nodes.indices {
            let publisher = try cluster.open(node)
            var (sent, replies, expected) = ("DEL c\r\n", ":\(node == 0 ? 0 : 1)\r\n", "")
            for number in 1...10 {
                sent += command("EVAL", Self.count, "1", "c") + "PUBLISH a \(number)\r\n"
                replies += "*3\r\n:\(number)\r\n:6\r\n:3\r\n:6\r\n"
                for text in ["n\(number)", "\(number)"] {
                    expected += message(text) + command("pmessage", "[a]", "a", text)
                    if text.hasPrefix("n") { expected += command("smessage", "s", "\(number)") }
                }
            }
            #expect(cluster.expect(replies, to: sent, publisher) == nil)
            cluster.run(milliseconds: 50)
            for client in clients { #expect(cluster.output(client) == expected) }
        }
        #expect(cluster.run(until: cluster.isConverged))
    }

    @Test func `a transaction publishes in the order of its commands`() throws {
        let cluster = try EngineCluster.formed()
        let clients = try subscribers(cluster)
        let publisher = try cluster.open(cluster.follower())
        let script = command("EVAL", "return redis.call('PUBLISH', 'a', ARGV[1])", "0", "2")
        let last = command("EVAL", "return redis.call('PUBLISH', 'a', ARGV[1])", "0", "4")
        let sent = "MULTI\r\nPUBLISH a 1\r\n" + script + "PUBLISH a 3\r\nINCR n\r\n" + last
        #expect(
            cluster.expect(
                "+OK\r\n" + String(repeating: "+QUEUED\r\n", count: 5)
                    + "*5\r\n:3\r\n:3\r\n:3\r\n:1\r\n:3\r\n", to: sent + "EXEC\r\n", publisher)
                == nil)
        // Without a command of the node itself.
        #expect(
            cluster.expect(
                "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:3\r\n:3\r\n",
                to: "MULTI\r\n" + script + last + "EXEC\r\n", publisher) == nil)
        cluster.run(milliseconds: 50)
        let expected = ["1", "2", "3", "4", "2", "4"].map(message).joined()
        for client in clients { #expect(cluster.output(client) == expected) }
    }

    @Test func `a script that is killed or refused publishes nothing, one that fails does`() throws
    {
        let cluster = try EngineCluster.formed()
        let clients = try subscribers(cluster)
        let publisher = try cluster.open(cluster.follower())
        let other = try cluster.open(cluster.leader()!)
        let start = "redis.call('PUBLISH', 'a', ARGV[1]) "
        cluster.send(command("EVAL", start + "while true do end", "0", "killed"), publisher)
        cluster.run(milliseconds: 100)
        #expect(cluster.expect("+OK\r\n", to: "SCRIPT KILL\r\n", other) == nil)
        cluster.run(milliseconds: 100)
        #expect(cluster.output(publisher).contains("killed by user"))
        let refusal = "-ERR Write commands are not allowed from read-only scripts. script: "
        #expect(
            cluster.ask(command("EVAL_RO", start, "0", "read-only"), publisher).hasPrefix(refusal))
        #expect(
            cluster.ask(command("EVAL", start + "error('x')", "0", "failed"), publisher)
                .hasPrefix("-ERR user_script:1: x"))
        for client in clients { #expect(cluster.output(client) == message("failed")) }
    }

    /// The leader has run the script, and dies or loses the others before that is committed.
    @Test func `messages are published once whatever becomes of the leader`() throws {
        let cluster = try EngineCluster.formed()
        let leader = cluster.leader()!
        let clients = try subscribers(cluster)
        let (lost, publisher) = (try cluster.open(leader), try cluster.open(cluster.follower()))
        let script = "return redis.call('PUBLISH', 'a', redis.call('INCR', 'n'))"
        // The script of a client that has gone is executed, too.
        let gone = try cluster.open(cluster.follower())
        cluster.send(command("EVAL", script, "0"), gone)
        cluster.step()
        cluster.nodes[gone.node].process?.engine.close(gone.session)
        cluster.run(milliseconds: 100)
        for client in clients { #expect(cluster.output(client) == message("1")) }
        cluster.isolate(leader)
        cluster.send(command("EVAL", script, "0"), lost)
        cluster.send(command("EVAL", script, "0"), publisher)
        cluster.run(milliseconds: 100)
        for client in clients { #expect(cluster.output(client) == "") }
        #expect(cluster.run { cluster.output(publisher).hasPrefix(":") })
        cluster.heal()
        #expect(cluster.run { cluster.output(lost).hasPrefix(":") })
        cluster.run(milliseconds: 100)
        #expect(cluster.run(until: cluster.isConverged))
        for client in clients where client.node != leader {
            #expect(cluster.output(client) == message("2") + message("3"))
        }
        // The lost node could not hear of the first one.
        #expect(cluster.output(clients[leader]).hasSuffix(message("3")))
    }

    @Test func `a node that has just started publishes to all others`() throws {
        let cluster = try EngineCluster.formed()
        let node = cluster.follower()
        let clients = try subscribers(cluster).filter { $0.node != node }
        cluster.stop(node)
        cluster.run(milliseconds: 500)
        try cluster.start(node)
        let publisher = try cluster.open(node)
        let script = "return redis.call('PUBLISH', 'a', ARGV[1])"
        #expect(
            cluster.expect(
                ":2\r\n+OK\r\n+QUEUED\r\n*1\r\n:2\r\n:2\r\n",
                to: command("EVAL", script, "0", "1")
                    + "MULTI\r\nPUBLISH a 2\r\nEXEC\r\nPUBLISH a 3\r\n", publisher) == nil)
        cluster.run(milliseconds: 100)
        for client in clients {
            #expect(cluster.output(client) == message("1") + message("2") + message("3"))
        }
    }

    @Test func `a repeated SKEIN.ONCE publishes nothing again`() throws {
        let cluster = try EngineCluster.formed()
        let client = try subscribers(cluster)[0]
        let publisher = try cluster.open(cluster.follower())
        let opened = cluster.ask("SKEIN.SESSION OPEN\r\n", publisher).split(separator: "\r\n")
        let script = "return redis.call('PUBLISH', 'a', 1)"
        let call = command("SKEIN.ONCE", String(opened[1]), "1", "EVAL", script, "0")
        #expect(cluster.expect(":3\r\n:3\r\n", to: call + call, publisher) == nil)
        cluster.run(milliseconds: 100)
        #expect(cluster.output(client) == message("1"))
    }

    @Test func `long messages go through the log in fragments`() throws {
        let cluster = try EngineCluster.formed()
        let clients = try subscribers(cluster)
        let text = String(repeating: "v", count: 300_000)
        let publisher = try cluster.open(cluster.follower())
        let script = "redis.call('PUBLISH', 'a', ARGV[1]) return ARGV[1]"
        let sent = command("EVAL", script, "0", text) + command("EVAL", script, "0", "x")
        #expect(
            cluster.expect(
                "$300000\r\n\(text)\r\n$1\r\nx\r\n", to: sent, publisher, seconds: 20) == nil)
        cluster.run(milliseconds: 200)
        for client in clients { #expect(cluster.output(client) == message(text) + message("x")) }
    }
}
