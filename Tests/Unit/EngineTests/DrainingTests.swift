import Bytes
import Settings
import Testing

@_spi(Admin) @testable import Engine
@testable import NodeCore

/// A connection that the node closes first gets the replies to its writes in flight.
@Suite struct DrainingTests {
    private static let kill = "CLIENT KILL TYPE normal\r\n"

    /// The keys `a` and `b` are in different groups.
    @Test(arguments: ["BLPOP a 0", "BLPOP b a 0"], 0..<3)
    func `a killed worker gets its element, or leaves it`(pop: String, node: Int) throws {
        let cluster = try EngineCluster.formed(groups: 2)
        let (admin, pusher) = (try cluster.open(node), try cluster.open((node + 1) % 3))
        var outcomes: Set<String> = []
        for delay in -2..<20 {
            let worker = try cluster.open(node)
            #expect(cluster.ask(pop + "\r\nINCR later\r\n", worker, milliseconds: 50) == "")
            for step in -2..<20 {
                if step == delay { cluster.send(Self.kill, admin) }
                if step == 0 { cluster.send("RPUSH a job\r\n", pusher) }
                cluster.step()
            }
            #expect(cluster.run(seconds: 1) { cluster.isClosed(worker) })
            #expect(cluster.output(admin) == ":1\r\n")
            outcomes.insert(cluster.output(worker) + "|" + cluster.ask("DEL a later\r\n", admin))
        }
        let job = "*2\r\n$1\r\na\r\n$3\r\njob\r\n"
        #expect(outcomes.subtracting([job + ":1\r\n|:1\r\n"]) == ["|:1\r\n", job + "|:0\r\n"])
    }

    @Test func `without a leader, a killed client is unlisted at once and closed in time`() throws {
        let cluster = try EngineCluster.formed()
        let node = cluster.follower()
        let (worker, admin) = (try cluster.open(node), try cluster.open(node))
        #expect(cluster.ask("BLPOP a 0\r\n", worker) == "")
        cluster.isolate(node)
        #expect(cluster.ask(Self.kill + Self.kill, admin) == ":1\r\n:0\r\n")
        #expect(!cluster.isClosed(worker))
        #expect(cluster.run(seconds: 4.1) { cluster.isClosed(worker) })
    }

    @Test func `a draining client gets no more messages`() throws {
        let cluster = try EngineCluster.formed()
        let node = cluster.follower()
        let (worker, admin) = (try cluster.open(node), try cluster.open(node))
        let replies = cluster.ask("HELLO 3\r\nSUBSCRIBE news\r\nBLPOP a 0\r\n", worker)
        #expect(replies.hasSuffix("news\r\n:1\r\n"))
        cluster.isolate(node)
        #expect(cluster.ask("CLIENT KILL TYPE pubsub\r\nPUBLISH news x\r\n", admin).hasPrefix(":1"))
        cluster.run(milliseconds: 50)
        #expect(!cluster.isClosed(worker) && cluster.output(worker) == "")
    }

    @Test func `a stopping node replies to a half-closed client, and starts no write`() throws {
        let node = try SingleNode(Configuration())
        let (worker, admin) = (try node.open(), try node.open())
        #expect(node.ask("RPUSH a 1 2\r\n", admin) == ":2\r\n")
        node.send("LPOP a\r\n", worker)
        node.engine.shutdown(now: node.now)
        node.send("CLIENT UNPAUSE\r\n", admin)
        node.send("LPOP a\r\n", worker)
        node.engine.inputEnded(worker, now: node.now)
        node.endTurn()
        let closed = node.engine.outbox.sessionsToClose
        #expect(closed.isEmpty)
        node.makeDurable()
        #expect(node.output(worker) == "$1\r\n1\r\n")
    }

    @Test func `an element outlasts a failover during the drain`() throws {
        let cluster = try EngineCluster.formed()
        let (leader, node) = (try #require(cluster.leader()), cluster.follower())
        let (worker, admin) = (try cluster.open(node), try cluster.open(node))
        #expect(cluster.ask("BLPOP a 0\r\n", worker) == "")
        cluster.hold(from: leader, to: node)
        // A push through the worker's own node needs no offer.
        #expect(cluster.ask("RPUSH a job\r\nSET pushed 1\r\n", try cluster.open(node)) == "")
        #expect(
            cluster.expect(
                ":1\r\n:0\r\n", to: "EXISTS pushed\r\nLLEN a\r\n", try cluster.open(leader)) == nil)
        #expect(cluster.ask(Self.kill, admin) == ":2\r\n")
        cluster.stop(leader)
        #expect(cluster.run { cluster.isClosed(worker) })
        #expect(cluster.output(worker).hasSuffix("job\r\n"))
    }
}
