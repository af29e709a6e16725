import Testing

@_spi(Admin) @testable import Engine

/// SKEIN.ASK, SKEIN.TAG, SKEIN.HOTKEYS and blocking in SKEIN.CHANGES.
@Suite struct InspectionTests {
    @Test func `a node relays a command to all others, and reports those that are silent`() throws {
        let cluster = try EngineCluster.formed()
        let client = try cluster.open(0)
        #expect(
            cluster.ask("SKEIN.ASK 2 CONFIG SET maxclients 77\r\n", client) == "*2\r\n:2\r\n+OK\r\n"
        )
        cluster.isolate(2)
        let reply = cluster.ask(
            "SKEIN.ASK ALL CONFIG GET maxclients\r\n", client, milliseconds: 1000)
        #expect(reply.hasPrefix("*6\r\n:1\r\n*2\r\n$10\r\nmaxclients\r\n$5\r\n10000\r\n:2\r\n"))
        #expect(reply.hasSuffix("$2\r\n77\r\n:3\r\n-NODEDOWN The node does not reply\r\n"))
        #expect(cluster.ask("SKEIN.ASK ALL FLUSHALL\r\n", client).hasPrefix("-ERR SKEIN.ASK takes"))
        let monitor = try cluster.open(0)
        _ = cluster.ask("MONITOR\r\n", monitor)
        _ = cluster.ask("SKEIN.ASK 2 CONFIG SET requirepass secret\r\nECHO seen\r\n", client)
        let shown = cluster.output(monitor)
        #expect(shown.contains("seen") && !shown.contains("secret"))
        #expect(cluster.ask("SKEIN.ASK 9 INFO\r\n", client).hasPrefix("-ERR Unknown node"))
    }

    @Test func `a tag names only the next command, wherever that is served`() throws {
        let cluster = try EngineCluster.formed()
        for node in 0..<3 {
            let (client, reader) = (try cluster.open(node), try cluster.open(node))
            _ = cluster.ask("CONFIG SET slowlog-log-slower-than 0\r\n", client)
            let commands = ["SET a 1", "GET a", "DBSIZE", "TIME", "SET b 2"]
            let pipeline = commands.enumerated().map {
                "SKEIN.TAG id\($0) NOREPLY\r\n\($1)\r\nECHO untagged\r\n"
            }
            #expect(
                cluster.ask(pipeline.joined(), client).hasPrefix(
                    "+OK\r\n$8\r\nuntagged\r\n$1\r\n1\r\n"))
            let entries = cluster.ask("SLOWLOG GET 100\r\n", reader).split(separator: "*6\r\n")
            for (number, command) in commands.enumerated() {
                let tagged = entries.filter { $0.contains("request=id\(number)") }
                let name = command.prefix { $0 != " " }
                #expect(
                    tagged.count == 1 && tagged[0].contains("\r\n\(name)\r\n"),
                    "\(command): \(tagged)")
            }
        }
    }

    @Test func `the phases of a traced command follow its reply`() throws {
        let cluster = try EngineCluster.formed()
        let client = try cluster.open(cluster.follower())
        #expect(
            cluster.ask("SKEIN.TAG a TRACE 7 NOREPLY\r\n", client).hasPrefix("-ERR Use SKEIN.TAG"))
        _ = cluster.ask("HELLO 3\r\n", client)
        let reply = cluster.ask("SKEIN.TAG a TRACE 7 NOREPLY\r\nSET a 1\r\nSET a 2\r\n", client)
        #expect(
            reply.hasPrefix("+OK\r\n")
                && reply.split(separator: ">6\r\n$11\r\nskein.trace\r\n:7\r\n").count == 2)
    }

    @Test(arguments: [1, 4])
    func `a blocked watcher wakes for its prefix, all of which it must be allowed to read`(
        groups: Int
    )
        throws
    {
        let cluster = try EngineCluster.formed(groups: groups)
        let (writer, watcher) = (try cluster.open(0), try cluster.open(1))
        _ = cluster.ask("ACL SETUSER w on nopass +@read ~a:open*\r\n", writer)
        #expect(cluster.ask("AUTH w x\r\n", watcher) == "+OK\r\n")
        #expect(cluster.ask("SKEIN.CHANGES a:\r\n", watcher).hasPrefix("-NOPERM"))
        let cursor = cluster.ask("SKEIN.CHANGES a:open\r\n", watcher).split(separator: "\r\n")[2]
        #expect(
            cluster.ask("SKEIN.CHANGES a:open AFTER \(cursor) BLOCK 60000\r\n", watcher).isEmpty)
        _ = cluster.ask("SET b 1\r\nSET a:secret 1\r\n", writer)
        #expect(cluster.output(watcher).isEmpty)
        _ = cluster.ask("SET a:open 1\r\n", writer, milliseconds: 100)
        #expect(
            cluster.output(watcher).contains("*1\r\n*7\r\n$3\r\nset\r\n$6\r\na:open\r\n$1\r\n1\r\n")
        )
        #expect(cluster.ask("SKEIN.ASK ALL SKEIN.HOTKEYS\r\n", watcher).hasPrefix("-NOPERM"))
    }
}
