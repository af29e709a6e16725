import Bytes
import Engine
import Settings
import Testing

/// XREAD and XREADGROUP with BLOCK: every reader gets every entry, and of a group one consumer.
@Suite struct StreamReadingTests {
    /// The reply of a stream named `x` with one entry that has a field `a`.
    private static func entry(_ id: String, _ value: String) -> String {
        "*1\r\n*2\r\n$1\r\nx\r\n*1\r\n*2\r\n$\(id.count)\r\n\(id)\r\n*2\r\n$1\r\na\r\n$\(value.count)\r\n\(value)\r\n"
    }

    /// Lets a client wait, and makes sure that it does.
    private func block(_ text: String, _ client: EngineCluster.Client, _ cluster: EngineCluster) {
        #expect(cluster.ask(text + "\r\n", client, milliseconds: 50) == "")
    }

    @Test func `all readers get the same entry, through every node`() throws {
        let cluster = try EngineCluster.formed()
        let writer = try cluster.open(cluster.follower())
        #expect(cluster.expect("$3\r\n5-1\r\n", to: "XADD x 5-1 a old\r\n", writer) == nil)
        let clients = try (0..<6).map { try cluster.open($0 % 3) }
        for (number, client) in clients.enumerated() {
            block("XREAD BLOCK 0 STREAMS x \(["$", "5-1"][number / 3])", client, cluster)
        }
        // One who waits for a later entry does not hold up the others.
        let patient = try cluster.open(0)
        block("XREAD BLOCK 0 STREAMS x 6-1", patient, cluster)
        #expect(cluster.expect("$3\r\n6-0\r\n", to: "XADD x 6-0 a new\r\n", writer) == nil)
        for client in clients {
            #expect(cluster.expect(Self.entry("6-0", "new"), to: "", client) == nil)
        }
        #expect(cluster.expect("$3\r\n6-2\r\n", to: "XADD x 6-2 a last\r\n", writer) == nil)
        #expect(cluster.expect(Self.entry("6-2", "last"), to: "", patient) == nil)
        #expect(cluster.run(until: cluster.isConverged))
    }

    /// The leader sends back the command with the id in place of `$`.
    @Test func `a reader waits through a follower for ids made from the clock`() throws {
        let cluster = try EngineCluster.formed()
        let (reader, writer) = (try cluster.open(cluster.follower()), try cluster.open(0))
        _ = cluster.ask("XADD readings * a old\r\n", writer)
        block("XREAD BLOCK 0 STREAMS readings $", reader, cluster)
        let id = cluster.ask("XADD readings * a new\r\n", writer)
        #expect(cluster.ask("", reader).contains(id))
        #expect(!cluster.lines.contains { $0.contains("peer-protocol-error") })
    }

    /// Those in front, who wait for something else, take more space than an entry has.
    @Test func `readers that wait for later entries do not hold up others`() throws {
        let cluster = try EngineCluster.formed { $0.maxclients = 2000 }
        let patient = try (0..<300).map { try cluster.open($0 % 3) }
        let (reader, writer) = (try cluster.open(1), try cluster.open(0))
        _ = cluster.ask("XADD x 5-1 a old\r\n", writer)
        for client in patient { cluster.send("XREAD BLOCK 0 STREAMS x 99-0\r\n", client) }
        cluster.run(milliseconds: 200)
        block("XREAD BLOCK 0 STREAMS x $", reader, cluster)
        _ = cluster.ask("XADD x 6-0 a new\r\n", writer)
        #expect(cluster.expect(Self.entry("6-0", "new"), to: "", reader) == nil)
    }

    /// More than an entry has space for.
    @Test func `hundreds of readers are served`() throws {
        let cluster = try EngineCluster.formed { $0.maxclients = 2000 }
        let clients = try (0..<600).map { try cluster.open($0 % 3) }
        for client in clients {
            cluster.send("XREAD COUNT 1 BLOCK 0 STREAMS another-key x $ $\r\n", client)
        }
        cluster.run(milliseconds: 200)
        let writer = try cluster.open(0)
        _ = cluster.ask("XADD x 1-0 a 1\r\nXADD x 2-0 a 2\r\n", writer)
        cluster.run(milliseconds: 1000)
        for client in clients { #expect(cluster.output(client) == Self.entry("1-0", "1")) }
    }

    @Test(arguments: [
        ("XREAD BLOCK 0 STREAMS x 0", entry("5-1", "old")),
        ("XREAD COUNT 1 BLOCK 0 STREAMS y x $ 0", entry("5-1", "old")),
        ("XREADGROUP GROUP g c BLOCK 0 STREAMS x >", entry("5-1", "old")),
        ("XREADGROUP GROUP g c BLOCK 0 STREAMS x 0", "*1\r\n*2\r\n$1\r\nx\r\n*0\r\n"),
        ("XREAD BLOCK x STREAMS x $", "-ERR timeout is not an integer or out of range\r\n"),
        ("XREAD BLOCK 0 STREAMS x >", "-ERR The > ID can be specified only when calling"),
        ("XREADGROUP GROUP h c BLOCK 0 STREAMS x >", "-NOGROUP No such key 'x' or consumer"),
        ("XREAD BLOCK 0 STREAMS s $", "-WRONGTYPE "),
        ("XREAD STREAMS x $", "*-1\r\n"),
    ])
    func `what is there is answered at once`(read: String, reply: String) throws {
        let cluster = try EngineCluster.formed()
        let client = try cluster.open(cluster.follower())
        _ = cluster.ask("XADD x 5-1 a old\r\nXGROUP CREATE x g 0\r\nSET s 1\r\n", client)
        #expect(cluster.ask(read + "\r\n", client).hasPrefix(reply))
    }

    @Test func `each entry goes to one consumer of each group`() throws {
        let cluster = try EngineCluster.formed()
        let writer = try cluster.open(cluster.follower())
        _ = cluster.ask(
            "XGROUP CREATE x g $ MKSTREAM\r\nXGROUP CREATE x h $\r\n", writer)
        let clients = try (0..<12).map { try cluster.open($0 % 3) }
        for (number, client) in clients.enumerated() {
            block(
                "XREADGROUP GROUP \(number % 2 == 0 ? "g" : "h") c\(number) COUNT 1 BLOCK 0 STREAMS x >",
                client, cluster)
        }
        for number in 1...4 { cluster.send("XADD x \(number) a \(number)\r\n", writer) }
        cluster.run(milliseconds: 500)
        for group in 0..<2 {
            let replies = clients.indices.filter { $0 % 2 == group }
                .map { cluster.output(clients[$0]) }
            // Those who have waited longest come first.
            #expect(replies == (1...4).map { Self.entry("\($0)-0", "\($0)") } + ["", ""])
        }
        _ = cluster.output(writer)
        #expect(cluster.ask("XPENDING x g\r\n", writer).hasPrefix("*4\r\n:4\r\n"))
        #expect(cluster.run(until: cluster.isConverged))
    }

    @Test(arguments: [
        ("XGROUP DESTROY x g", "-NOGROUP No such key 'x' or consumer group 'g'"),
        ("DEL x", "-NOGROUP No such key"),
        ("SET x 1", "-WRONGTYPE"),
        ("RENAME x y", "-NOGROUP No such key"),
        ("FLUSHALL", "-NOGROUP No such key"),
    ])
    func `consumers hear that their group is gone`(command: String, reply: String) throws {
        let cluster = try EngineCluster.formed()
        let (client, reader) = (try cluster.open(cluster.follower()), try cluster.open(0))
        let writer = try cluster.open(0)
        _ = cluster.ask("XGROUP CREATE x g $ MKSTREAM\r\n", writer)
        block("XREADGROUP GROUP g c BLOCK 0 STREAMS x >", client, cluster)
        block("XREAD BLOCK 0 STREAMS x $", reader, cluster)
        _ = cluster.ask(command + "\r\n", writer)
        #expect(cluster.output(client).hasPrefix(reply))
        #expect(cluster.output(reader) == "")
    }

    @Test func `a wait ends at its timeout, and nothing waits in a transaction`() throws {
        let cluster = try EngineCluster.formed()
        let client = try cluster.open(cluster.follower())
        let start = cluster.now.boot
        #expect(
            cluster.expect(
                "*-1\r\n+PONG\r\n", to: "XREAD BLOCK 300 STREAMS x $\r\nPING\r\n", client) == nil)
        let waited = (cluster.now.boot - start).milliseconds
        #expect(waited >= 300 && waited < 400)
        #expect(
            cluster.expect(
                "+OK\r\n+QUEUED\r\n*1\r\n*-1\r\n",
                to: "MULTI\r\nXREAD BLOCK 0 STREAMS x $\r\nEXEC\r\n", client) == nil)
    }

    enum ClaimEvent: CaseIterable { case none, failover, release, laterDelivery }

    @Test(arguments: ClaimEvent.allCases)
    func `a waiting claim gets an entry when it becomes idle`(event: ClaimEvent) throws {
        let cluster = try EngineCluster.formed()
        let (first, second) = (
            try cluster.open(cluster.follower()), try cluster.open(cluster.follower())
        )
        let writer = try cluster.open(cluster.follower())
        _ = cluster.ask("XGROUP CREATE x g $ MKSTREAM\r\n", writer)
        block("XREADGROUP GROUP g c BLOCK 0 STREAMS x >", first, cluster)
        if event != .laterDelivery { _ = cluster.ask("XADD x 1 a 1\r\n", writer) }
        // Those in front must not hold it up.
        block("XREADGROUP GROUP g d BLOCK 0 STREAMS x >", try cluster.open(0), cluster)
        block("XREADGROUP GROUP g e BLOCK 0 CLAIM 5000 STREAMS x >", second, cluster)
        switch event {
        case .none: break
        case .failover: cluster.stop(cluster.leader()!)
        case .release: _ = cluster.ask("XNACK x g FAIL IDS 1 1\r\n", writer)
        case .laterDelivery: _ = cluster.ask("XADD x 1 a 1\r\n", writer)
        }
        if event != .release {
            // Up to 600 ms have passed since the delivery.
            cluster.run(milliseconds: 4300)
            #expect(cluster.output(second) == "")
        }
        cluster.run(milliseconds: 400)
        #expect(cluster.output(second).contains("*4\r\n$3\r\n1-0\r\n"))
    }

    /// The next leader learns who waits only after it has applied new entries.
    @Test(arguments: 0..<6)
    func `the dollar sign means the same to the next leader`(steps: Int) throws {
        let cluster = try EngineCluster.formed(seed: UInt64(steps))
        let old = cluster.leader()!
        let nodes = cluster.nodes.indices.filter { $0 != old }
        let clients = try nodes.map { try cluster.open($0) }
        let writer = try cluster.open(nodes[steps % 2])
        _ = cluster.ask("XADD x 1 a 1\r\n", writer)
        for client in clients { block("XREAD COUNT 1 BLOCK 0 STREAMS x $", client, cluster) }
        cluster.stop(old)
        cluster.send("XADD x 2 a 2\r\nXADD x 3 a 3\r\n", writer)
        #expect(cluster.run { cluster.leader() != nil && cluster.leader() != old })
        for client in clients {
            #expect(cluster.expect(Self.entry("2-0", "2"), to: "", client) == nil)
        }
    }
}
