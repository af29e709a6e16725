import Raft
import Replication
import Settings
import Testing

@_spi(Admin) @testable import Engine
@testable import Groups
@testable import NodeCore

/// `notify-keyspace-events`. `scripts/test differential --events` compares all events with Redis.
@Suite struct KeyspaceEventTests {
    @Test func `the setting is written as in Redis`() throws {
        let node = try SingleNode()
        let client = try node.open()
        for (given, shown) in [
            ("KEA", "AKE"), ("Kg", "gK"), ("KEg$lshzxetdm", "AKEm"), ("KEAn", "AnKE"),
            ("KEn", "nKE"),
            ("KEg$lshzxet", "g$lshzxetKE"), ("\"\"", ""),
        ] {
            #expect(node.ask("CONFIG SET notify-keyspace-events \(given)\r\n", client) == "+OK\r\n")
            let reply = node.ask("CONFIG GET notify-keyspace-events\r\n", client)
            #expect(reply.hasSuffix("\r\n$\(shown.utf8.count)\r\n\(shown)\r\n"), "\(given)")
        }
        #expect(
            node.ask("CONFIG SET notify-keyspace-events Kq\r\n", client)
                == "-ERR CONFIG SET failed (possibly related to argument 'notify-keyspace-events')"
                + " - Invalid event class character. Use 'Ag$lshzxeKEtmdn'.\r\n"
        )
    }

    @Test func `a script that takes several turns causes its events once`() throws {
        let node = try SingleNode()
        let (listener, client) = (try node.open(), try node.open())
        _ = node.ask(
            "CONFIG SET notify-keyspace-events E$\r\nSUBSCRIBE __keyevent@0__:set\r\n", listener)
        let script =
            "for i = 1, 3e6 do end redis.call('SET', 'a', 1) for i = 1, 3e6 do end return 1"
        var reply = node.ask(command("EVAL", script, "0"), client)
        for _ in 0..<1000 where reply.isEmpty { reply = node.ask("", client) }
        #expect(reply == ":1\r\n")
        #expect(
            node.output(listener)
                == "*3\r\n$7\r\nmessage\r\n$18\r\n__keyevent@0__:set\r\n$1\r\na\r\n")
    }

    @Test func `every node tells its own subscribers of all changes`() throws {
        let cluster = try EngineCluster.formed()
        let clients = try cluster.nodes.indices.map { node in
            let client = try cluster.open(node)
            _ = cluster.ask(
                "CONFIG SET notify-keyspace-events KEA\r\nPSUBSCRIBE __key*__:*\r\n", client,
                milliseconds: 50)
            return client
        }
        let writer = try cluster.open(1)
        cluster.send("SET a 1 PX 50\r\nSELECT 2\r\nRPUSH l x\r\nLPOP l\r\nLPOP l\r\n", writer)
        cluster.run(milliseconds: 600)
        func event(_ database: Int, _ key: String, _ name: String) -> String {
            command("pmessage", "__key*__:*", "__keyspace@\(database)__:\(key)", name)
                + command("pmessage", "__key*__:*", "__keyevent@\(database)__:\(name)", key)
        }
        let expected =
            event(0, "a", "set") + event(0, "a", "expire") + event(2, "l", "rpush")
            + event(2, "l", "lpop") + event(2, "l", "del") + event(0, "a", "expired")
        for client in clients { #expect(cluster.output(client) == expected) }
        #expect(cluster.isConverged())
    }

    @Test func `without a subscriber nothing is noted`() throws {
        let node = try SingleNode()
        let (client, subscriber) = (try node.open(), try node.open())
        _ = node.ask("CONFIG SET notify-keyspace-events KEA\r\nSET a 1\r\n", client)
        #expect(node.engine.groups.replicas[GroupID(1)].events == nil)
        _ = node.ask("SUBSCRIBE news\r\n", subscriber)
        _ = node.ask("SET a 2\r\n", client)
        #expect(node.engine.groups.replicas[GroupID(1)].events == nil)
        _ = node.ask("SUBSCRIBE __keyevent@0__:del\r\n", subscriber)
        _ = node.ask("SET a 3\r\nDEL a\r\n", client)
        #expect(node.output(subscriber) == command("message", "__keyevent@0__:del", "a"))
        _ = node.ask("UNSUBSCRIBE\r\n", subscriber)
        _ = node.ask("SET a 4\r\n", client)
        #expect(node.engine.groups.replicas[GroupID(1)].events == nil)
    }
}
