import Bytes
import Engine
import Settings
import Testing

/// Blocking commands: each element goes to one client, none is lost, and those who have waited longest get
/// theirs first, whatever happens to nodes and links.
@Suite struct BlockingTests {
    private static func popped(_ key: String, _ element: String) -> String {
        "*2\r\n$\(key.count)\r\n\(key)\r\n$\(element.count)\r\n\(element)\r\n"
    }

    /// Lets a client wait, and makes sure that it does.
    private func block(_ text: String, _ client: EngineCluster.Client, _ cluster: EngineCluster) {
        #expect(cluster.ask(text + "\r\n", client, milliseconds: 50) == "")
    }

    @Test func `whoever has waited longest is served first, through every node`() throws {
        let cluster = try EngineCluster.formed()
        let clients = try (0..<9).map { try cluster.open($0 % 3) }
        for client in clients { block("BLPOP k 0", client, cluster) }
        let pusher = try cluster.open(cluster.follower())
        for (number, client) in clients.enumerated() {
            #expect(cluster.expect(":1\r\n", to: "RPUSH k \(number)\r\n", pusher) == nil)
            #expect(cluster.expect(Self.popped("k", "\(number)"), to: "", client) == nil)
            #expect(cluster.expect(":0\r\n", to: "LLEN k\r\n", pusher) == nil)
        }
        #expect(cluster.run(until: cluster.isConverged))
    }

    @Test func `waits that reach the leader together keep their order`() throws {
        let cluster = try EngineCluster.formed()
        let (leader, follower) = (try #require(cluster.leader()), cluster.follower())
        let clients = try (0..<3).map { _ in try cluster.open(follower) }
        cluster.hold(from: follower, to: leader)
        for (number, client) in clients.enumerated() {
            cluster.send("BLPOP k 0\r\n", client)
            // Each turn is longer than the last, so each wait is older when it is sent.
            cluster.now.boot = cluster.now.boot + .milliseconds(Int64(number))
            cluster.step()
        }
        cluster.heal()
        cluster.run(milliseconds: 50)
        #expect(cluster.expect(":3\r\n", to: "RPUSH k 0 1 2\r\n", try cluster.open(leader)) == nil)
        for (number, client) in clients.enumerated() {
            #expect(cluster.expect(Self.popped("k", "\(number)"), to: "", client) == nil)
        }
    }

    @Test func `one push serves several clients, and leaves the rest`() throws {
        let cluster = try EngineCluster.formed()
        let clients = try (0..<3).map { try cluster.open($0) }
        for client in clients { block("BRPOP k 0", client, cluster) }
        let pusher = try cluster.open(0)
        #expect(cluster.expect(":5\r\n", to: "RPUSH k 1 2 3 4 5\r\n", pusher) == nil)
        for (client, element) in zip(clients, ["5", "4", "3"]) {
            #expect(cluster.expect(Self.popped("k", element), to: "", client) == nil)
        }
        #expect(cluster.expect(":2\r\n", to: "LLEN k\r\n", pusher) == nil)
    }

    @Test(arguments: [1, 4]) func `a client waits for hundreds of keys`(groups: Int) throws {
        let cluster = try EngineCluster.formed(groups: groups)
        let names = (0..<600).map { "queue:" + String(repeating: "q", count: 30) + "\(1000 + $0)" }
        let clients = try (0..<3).map { try cluster.open($0) }
        for client in clients { block("BRPOP \(names.joined(separator: " ")) 0", client, cluster) }
        let writer = try cluster.open(cluster.follower())
        // The push leaves no space for a waiter in its own entry.
        let long = String(repeating: "v", count: 30_000)
        #expect(cluster.expect(":3\r\n", to: "LPUSH \(names[599]) a b \(long)\r\n", writer) == nil)
        cluster.run(milliseconds: 500)
        #expect(
            Set(clients.map { cluster.output($0) })
                == Set(["a", "b", long].map { Self.popped(names[599], $0) }))

        let streams = names.prefix(200).joined(separator: " ")
        block(
            "XREAD BLOCK 0 STREAMS \(streams)" + String(repeating: " $", count: 200), clients[1],
            cluster)
        #expect(
            cluster.expect("$3\r\n1-1\r\n", to: "XADD \(names[199]) 1-1 f v\r\n", writer) == nil)
        cluster.run(milliseconds: 200)
        #expect(cluster.output(clients[1]).hasPrefix("*1\r\n*2\r\n$40\r\n\(names[199])\r\n"))

        let tooMany = (names + names).joined(separator: " ")
        #expect(cluster.ask("BRPOP \(tooMany) 0\r\n", writer).hasPrefix("-ERR The arguments"))
        #expect(cluster.run(until: cluster.isConverged))
    }

    /// More than an entry has space for.
    @Test func `hundreds of clients are served by one push`() throws {
        let cluster = try EngineCluster.formed { $0.maxclients = 2000 }
        let clients = try (0..<600).map { try cluster.open($0 % 3) }
        for client in clients { cluster.send("BLPOP some-key another-key 0\r\n", client) }
        cluster.run(milliseconds: 200)
        let pusher = try cluster.open(0)
        let elements = (0..<600).map { "\($0)" }.joined(separator: " ")
        #expect(cluster.expect(":600\r\n", to: "RPUSH some-key \(elements)\r\n", pusher) == nil)
        cluster.run(milliseconds: 1000)
        var seen: Set<String> = []
        for client in clients {
            let words = cluster.output(client).split(separator: "\r\n")
            #expect(words.count == 5)
            seen.insert(String(words.last ?? ""))
        }
        #expect(seen.count == 600)
        #expect(cluster.expect(":0\r\n", to: "EXISTS some-key\r\n", pusher) == nil)
    }

    @Test(arguments: [
        ("RPUSH k 1", "BLPOP x k 0", "*2\r\n$1\r\nk\r\n$1\r\n1\r\n"),
        (
            "RPUSH k 1 2", "BLMPOP 0 2 x k RIGHT COUNT 5",
            "*2\r\n$1\r\nk\r\n*2\r\n$1\r\n2\r\n$1\r\n1\r\n"
        ),
        ("RPUSH k 1", "BLMOVE k t LEFT RIGHT 0", "$1\r\n1\r\n"),
        ("RPUSH k 1", "BRPOPLPUSH k t 0", "$1\r\n1\r\n"),
        ("ZADD k 2 b 1 a", "BZPOPMIN x k 0", "*3\r\n$1\r\nk\r\n$1\r\na\r\n$1\r\n1\r\n"),
        ("ZADD k 2 b 1 a", "BZPOPMAX x k 0", "*3\r\n$1\r\nk\r\n$1\r\nb\r\n$1\r\n2\r\n"),
        (
            "ZADD k 2 b 1 a", "BZMPOP 0 1 k MIN COUNT 1",
            "*2\r\n$1\r\nk\r\n*1\r\n*2\r\n$1\r\na\r\n$1\r\n1\r\n"
        ),
        (
            "SET k 1", "BLPOP k 0",
            "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n"
        ),
        ("SET k 1", "BLPOP x 1e", "-ERR timeout is not a float or out of range\r\n"),
        ("SET k 1", "BLPOP x -1", "-ERR timeout is negative\r\n"),
        ("SET k 1", "BLMOVE x y up down z", "-ERR syntax error\r\n"),
    ])
    func `what is there is answered at once`(write: String, read: String, reply: String) throws {
        let cluster = try EngineCluster.formed()
        let client = try cluster.open(cluster.follower())
        _ = cluster.ask(write + "\r\n", client)
        #expect(cluster.expect(reply, to: read + "\r\n", client) == nil)
    }

    /// The client waits for the key `k`, which each command fills in its own way.
    @Test(arguments: [
        "LPUSH k 1", "RPUSH a 1|LMOVE a k LEFT LEFT", "RPUSH a 1|RPOPLPUSH a k",
        "RPUSH a 1|RENAME a k",
        "RPUSH a 1|RENAMENX a k", "RPUSH a 1|COPY a k", "RPUSH a 1|SORT a STORE k",
        "SELECT 1|RPUSH k 1|MOVE k 0", "SELECT 1|RPUSH a 1|COPY a k DB 0",
        "SELECT 1|RPUSH k 1|SWAPDB 0 1",
        "MULTI|SELECT 0|RPUSH k 1|EXEC", "RPUSH a 1|MULTI|RENAME a b|RENAME b k|EXEC",
        "SET k 1|DEL k|RPUSH k 1",
    ])
    func `every command that fills a list serves`(commands: String) throws {
        let cluster = try EngineCluster.formed()
        let client = try cluster.open(cluster.leader()!)
        block("BLPOP x k 0", client, cluster)
        let writer = try cluster.open(cluster.follower())
        _ = cluster.ask(commands.replacing("|", with: "\r\n") + "\r\n", writer, milliseconds: 100)
        #expect(cluster.expect(Self.popped("k", "1"), to: "", client) == nil)
        #expect(cluster.run(until: cluster.isConverged))
    }

    @Test(arguments: [
        "ZADD k 1 m", "ZINCRBY k 1 m", "ZADD a 1 m|ZUNIONSTORE k 1 a",
        "ZADD a 1 m|ZRANGESTORE k a 0 -1",
        "ZADD a 1 m|RENAME a k", "GEOADD a 1 1 m|GEOSEARCHSTORE k a FROMMEMBER m BYRADIUS 1 m",
    ])
    func `every command that fills a sorted set serves`(commands: String) throws {
        let cluster = try EngineCluster.formed()
        let client = try cluster.open(cluster.follower())
        block("BZPOPMIN k 0", client, cluster)
        let writer = try cluster.open(cluster.leader()!)
        _ = cluster.ask(commands.replacing("|", with: "\r\n") + "\r\n", writer, milliseconds: 100)
        cluster.run(milliseconds: 50)
        #expect(cluster.output(client).hasPrefix("*3\r\n$1\r\nk\r\n$1\r\nm\r\n"))
    }

    @Test func `a client takes from the first of its keys that a transaction has filled`() throws {
        let cluster = try EngineCluster.formed()
        let clients = try (0..<2).map { _ in try cluster.open(cluster.follower()) }
        block("BLPOP high low 0", clients[0], cluster)
        block("BLPOP low 0", clients[1], cluster)
        let writer = try cluster.open(0)
        // The second client is served before anybody else can see its element.
        let commands = "MULTI\r\nRPUSH low 1\r\nRPUSH high 2\r\nEXEC\r\nLPOP low\r\n"
        #expect(cluster.ask(commands, writer, milliseconds: 100).hasSuffix("$-1\r\n"))
        #expect(cluster.output(clients[0]) == Self.popped("high", "2"))
        #expect(cluster.output(clients[1]) == Self.popped("low", "1"))
    }

    @Test func `a reader gets every stream that a transaction has written`() throws {
        let cluster = try EngineCluster.formed()
        let client = try cluster.open(cluster.follower())
        block("XREAD BLOCK 0 STREAMS a b $ $", client, cluster)
        let commands = "MULTI\r\nXADD b 1-1 f v\r\nXADD a 2-2 f v\r\nEXEC\r\n"
        _ = cluster.ask(commands, try cluster.open(0), milliseconds: 100)
        let reply = cluster.output(client)
        #expect(reply.hasPrefix("*2\r\n") && reply.contains("1-1") && reply.contains("2-2"))
    }

    @Test func `an element wanders through BLMOVE to the client at the end`() throws {
        let cluster = try EngineCluster.formed()
        let clients = try (0..<3).map { try cluster.open($0) }
        block("BLPOP c 0", clients[0], cluster)
        block("BLMOVE b c LEFT LEFT 0", clients[1], cluster)
        block("BRPOPLPUSH a b 0", clients[2], cluster)
        let writer = try cluster.open(1)
        #expect(cluster.expect(":1\r\n", to: "RPUSH a 1\r\n", writer) == nil)
        #expect(cluster.expect(Self.popped("c", "1"), to: "", clients[0]) == nil)
        #expect(cluster.expect(":0\r\n", to: "EXISTS a b c\r\n", writer) == nil)
        for client in clients[1...] {
            #expect(cluster.expect("$1\r\n1\r\n", to: "", client) == nil)
        }
    }

    @Test func `a waiting client does not care about keys of another type`() throws {
        let cluster = try EngineCluster.formed()
        let clients = try (0..<2).map { _ in try cluster.open(cluster.follower()) }
        block("BZPOPMIN k 0", clients[0], cluster)
        block("BLPOP k 0", clients[1], cluster)
        let writer = try cluster.open(0)
        #expect(
            cluster.expect("+OK\r\n:1\r\n:1\r\n", to: "SET k 1\r\nDEL k\r\nRPUSH k 2\r\n", writer)
                == nil)
        #expect(cluster.expect(Self.popped("k", "2"), to: "", clients[1]) == nil)
        #expect(cluster.expect(":1\r\n", to: "ZADD k 1 m\r\n", writer) == nil)
        #expect(
            cluster.expect("*3\r\n$1\r\nk\r\n$1\r\nm\r\n$1\r\n1\r\n", to: "", clients[0]) == nil)
    }

    // MARK: Ends

    @Test func `a wait ends at its timeout, in the client's protocol`() throws {
        let cluster = try EngineCluster.formed()
        let client = try cluster.open(cluster.follower())
        let start = cluster.now.boot
        #expect(cluster.expect("*-1\r\n+PONG\r\n", to: "BLPOP k 0.3\r\nPING\r\n", client) == nil)
        let waited = (cluster.now.boot - start).milliseconds
        #expect(waited >= 300 && waited < 400)
        _ = cluster.ask("HELLO 3\r\n", client)
        #expect(cluster.expect("_\r\n", to: "BLMOVE k l LEFT LEFT 0.1\r\n", client) == nil)
        // It gets nothing that comes later.
        let writer = try cluster.open(0)
        #expect(cluster.expect(":1\r\n", to: "RPUSH k 1\r\n", writer) == nil)
        #expect(cluster.expect(":1\r\n", to: "LLEN k\r\n", client) == nil)
    }

    @Test func `CLIENT UNBLOCK ends a wait once`() throws {
        let cluster = try EngineCluster.formed()
        let node = cluster.follower()
        let (client, other) = (try cluster.open(node), try cluster.open(node))
        let id = cluster.ask("CLIENT ID\r\n", client).dropFirst().dropLast()
        for (reason, reply) in [
            ("", "*-1\r\n"), (" TIMEOUT", "*-1\r\n"),
            (" error", "-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n"),
        ] {
            block("BLPOP k 0", client, cluster)
            #expect(cluster.ask("INFO clients\r\n", other).contains("blocked_clients:1\r\n"))
            #expect(cluster.ask("CLIENT LIST\r\n", other).contains("flags=b "))
            #expect(
                cluster.expect(
                    ":1\r\n:0\r\n", to: "CLIENT UNBLOCK \(id)\(reason)\r\nCLIENT UNBLOCK \(id)\r\n",
                    other) == nil)
            #expect(cluster.expect(reply, to: "", client) == nil)
            #expect(cluster.ask("INFO clients\r\n", other).contains("blocked_clients:0\r\n"))
        }
        #expect(
            cluster.expect(
                "-ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR\r\n",
                to: "CLIENT UNBLOCK \(id) now\r\n", other) == nil)
    }

    @Test func `nothing waits in a transaction`() throws {
        let cluster = try EngineCluster.formed()
        let client = try cluster.open(cluster.follower())
        let commands = [
            "BLPOP a 0", "BLMOVE a b LEFT RIGHT 0", "BRPOPLPUSH a b 0", "BLMPOP 0 1 a LEFT",
            "BZPOPMIN a 0",
        ]
        let queued = String(repeating: "+QUEUED\r\n", count: commands.count)
        let reply = "*5\r\n*-1\r\n$-1\r\n$-1\r\n*-1\r\n*-1\r\n"
        #expect(
            cluster.expect(
                "+OK\r\n" + queued + reply,
                to: "MULTI\r\n" + commands.map { $0 + "\r\n" }.joined() + "EXEC\r\n", client) == nil
        )
    }

    @Test func `an element does not go to a client that is gone`() throws {
        let cluster = try EngineCluster.formed()
        let (gone, half, next) = (
            try cluster.open(cluster.follower()), try cluster.open(cluster.follower()),
            try cluster.open(0)
        )
        for client in [gone, half, next] { block("BLPOP k 0", client, cluster) }
        cluster.nodes[gone.node].process?.engine.close(gone.session)
        cluster.nodes[half.node].process?.engine.inputEnded(half.session, now: cluster.now)
        cluster.nodes[gone.node].process?.hasEvents = true
        cluster.run(milliseconds: 50)
        #expect(cluster.isClosed(half))
        let writer = try cluster.open(0)
        #expect(cluster.expect(":1\r\n", to: "RPUSH k 1\r\n", writer) == nil)
        #expect(cluster.expect(Self.popped("k", "1"), to: "", next) == nil)
    }

    /// The host cannot see the end of a connection that it does not read.
    @Test(arguments: [(1, true), (1, false), (4, true)])
    func `a blocked client is read on, however much it has sent`(groups: Int, atOnce: Bool) throws {
        let cluster = try EngineCluster.formed(groups: groups)
        let client = try cluster.open(cluster.follower())
        cluster.send("BLPOP a b 0\r\n", client)
        if !atOnce { cluster.run(milliseconds: 50) }
        let echo = command("ECHO", String(repeating: "x", count: 1000))
        cluster.send(String(repeating: echo, count: 1100), client)
        cluster.run(milliseconds: 100)
        #expect(cluster.nodes[client.node].process?.paused.isEmpty == true)
        cluster.nodes[client.node].process?.engine.inputEnded(client.session, now: cluster.now)
        cluster.nodes[client.node].process?.hasEvents = true
        cluster.run(milliseconds: 100)
        let writer = try cluster.open(0)
        #expect(cluster.expect(":1\r\n", to: "RPUSH a 1\r\n", writer) == nil)
        cluster.run(milliseconds: 100)
        #expect(cluster.expect(":1\r\n", to: "LLEN a\r\n", writer) == nil)
    }

    @Test func `an idle wait costs no log entry and no turn`() throws {
        /// What happens in twenty seconds while so many clients wait.
        func idle(_ waiters: Int) throws -> (entries: UInt64, turns: Int) {
            let cluster = try EngineCluster.formed()
            for number in 0..<waiters { block("BLPOP k 0", try cluster.open(number % 3), cluster) }
            cluster.run(milliseconds: 5000)
            func turns() -> Int { cluster.nodes.reduce(0) { $0 + ($1.process?.turns ?? 0) } }
            let (index, before) = (cluster.replica(0)!.lastIndex, turns())
            cluster.run(milliseconds: 20_000)
            return (cluster.replica(0)!.lastIndex - index, turns() - before)
        }
        let (alone, blocked) = (try idle(0), try idle(30))
        // The leader has entries of its own, now and then.
        #expect(blocked.entries <= alone.entries + 2)
        #expect(blocked.turns <= alone.turns * 11 / 10 + 20)
    }

    // MARK: Faults

    @Test func `a new leader serves in the old order`() throws {
        let cluster = try EngineCluster.formed()
        let old = cluster.leader()!
        let nodes = cluster.nodes.indices.filter { $0 != old }
        let clients = try (0..<6).map { try cluster.open(nodes[$0 % 2]) }
        for client in clients { block("BLPOP k 0", client, cluster) }
        cluster.stop(old)
        #expect(cluster.run { cluster.leader() != nil && cluster.leader() != old })
        cluster.run(milliseconds: 100)
        let writer = try cluster.open(nodes[0])
        for (number, client) in clients.enumerated() {
            #expect(cluster.expect(":1\r\n", to: "RPUSH k \(number)\r\n", writer) == nil)
            #expect(cluster.expect(Self.popped("k", "\(number)"), to: "", client) == nil)
        }
    }

    /// The leader dies so many steps after the push was sent.
    @Test(arguments: 0..<8)
    func `an element is neither lost nor doubled when the leader dies`(steps: Int) throws {
        let cluster = try EngineCluster.formed(seed: UInt64(steps))
        let old = cluster.leader()!
        let nodes = cluster.nodes.indices.filter { $0 != old }
        let clients = try (0..<4).map { try cluster.open(nodes[$0 % 2]) }
        for client in clients { block("BLPOP k 0", client, cluster) }
        let writer = try cluster.open(nodes[0])
        cluster.send("RPUSH k 1 2\r\n", writer)
        for _ in 0..<steps { cluster.step() }
        cluster.stop(old)
        var reply = ""
        #expect(
            cluster.run {
                reply += cluster.output(writer)
                return reply == ":2\r\n"
            })
        cluster.run(milliseconds: 500)
        #expect(cluster.expect(":4\r\n", to: "RPUSH k 3 4 5 6\r\n", writer) == nil)
        cluster.run(milliseconds: 500)
        // The next leader may learn of some after it has served others.
        #expect(
            clients.map { cluster.output($0) }.sorted()
                == (1...4).map { Self.popped("k", "\($0)") })
        #expect(
            cluster.expect("*2\r\n$1\r\n5\r\n$1\r\n6\r\n", to: "LRANGE k 0 -1\r\n", writer) == nil)
        try cluster.start(old)
        #expect(cluster.run(until: { cluster.isServing() && cluster.isConverged() }))
    }

    @Test func `a waiter of a dead node gets nothing`() throws {
        let cluster = try EngineCluster.formed()
        let node = cluster.follower()
        let other = cluster.nodes.indices.first { $0 != node && $0 != cluster.leader() }!
        let (dead, next) = (try cluster.open(node), try cluster.open(other))
        for client in [dead, next] { block("BLPOP k 0", client, cluster) }
        cluster.stop(node)
        cluster.run(milliseconds: 50)
        let writer = try cluster.open(other)
        #expect(cluster.expect(":1\r\n", to: "RPUSH k 1\r\n", writer) == nil)
        #expect(cluster.expect(Self.popped("k", "1"), to: "", next) == nil)
    }

    @Test(arguments: ["BLPOP k 0", "BLPOP k 2.5"])
    func `a waiter of a silent node gets nothing until the node returns`(wait: String) throws {
        let cluster = try EngineCluster.formed()
        let node = cluster.follower()
        let other = cluster.nodes.indices.first { $0 != node && $0 != cluster.leader() }!
        let (silent, next) = (try cluster.open(node), try cluster.open(other))
        for client in [silent, next] { block(wait, client, cluster) }
        cluster.nodes[node].isPaused = true
        cluster.run(milliseconds: 1500)
        let writer = try cluster.open(other)
        #expect(cluster.expect(":2\r\n:1\r\n", to: "RPUSH k 1 2\r\nLLEN k\r\n", writer) == nil)
        #expect(cluster.expect(Self.popped("k", "1"), to: "", next) == nil)
        cluster.run(milliseconds: 1500)
        #expect(cluster.expect(":1\r\n", to: "LLEN k\r\n", writer) == nil)
        cluster.nodes[node].isPaused = false
        #expect(cluster.expect(Self.popped("k", "2"), to: "", silent, seconds: 1) == nil)
    }

    /// The reply of a leader that was deposed without knowing it would be wrong: the list has an element
    /// all the time.
    @Test func `a timeout misses no element that was there before`() throws {
        let cluster = try EngineCluster.formed()
        let old = cluster.leader()!
        let client = try cluster.open(old)
        cluster.isolate(old)
        #expect(cluster.run { cluster.leader().map { $0 != old } ?? false })
        let writer = try cluster.open(cluster.leader()!)
        #expect(cluster.expect(":1\r\n", to: "RPUSH k 1\r\n", writer) == nil)
        cluster.send("BLPOP k 0.1\r\n", client)
        cluster.run(milliseconds: 500)
        #expect(cluster.output(client) == "")
        cluster.heal()
        #expect(cluster.expect(Self.popped("k", "1"), to: "", client) == nil)
    }

    @Test func `without a leader the end of a wait is uncertain`() throws {
        // The wait must end before the isolated node closes the connection.
        let cluster = try EngineCluster.formed { $0.requestTimeout = .seconds(1) }
        let node = cluster.follower()
        let client = try cluster.open(node)
        for other in cluster.nodes.indices where other != node { cluster.stop(other) }
        cluster.send("BLPOP k 1\r\n", client)
        cluster.run(milliseconds: 1800)
        #expect(cluster.output(client) == "")
        cluster.run(milliseconds: 500)
        #expect(cluster.output(client).hasPrefix("-UNCERTAIN "))
    }

    /// Timeouts, pushes, lost links and disconnections meet at every stage. Nothing is lost but what went
    /// to clients that were closed while a reply was on its way.
    @Test(arguments: 1..<6 as Range<UInt64>)
    func `elements are counted while everything happens at once`(seed: UInt64) throws {
        let cluster = try EngineCluster.formed(seed: seed)
        var random = SeededGenerator(seed: seed)
        var clients = try (0..<12).map { try cluster.open($0 % 3) }
        let writers = try (0..<3).map { try cluster.open($0) }
        for client in clients { cluster.send("BLPOP k 0.05\r\n", client) }
        var (pushed, closed) = (0, 0)
        var seen: [Int] = []
        func take(_ client: EngineCluster.Client, next: String) {
            let reply = cluster.output(client)
            if reply.isEmpty { return }
            if reply.hasPrefix("*2") { seen.append(Int(reply.split(separator: "\r\n").last!)!) }
            if reply.hasPrefix("-UNCERTAIN") { closed += 1 }
            cluster.send(next, client)
        }
        for step in 0..<3000 {
            if random.below(10) < 3 {
                pushed += 1
                cluster.send("RPUSH k \(pushed)\r\n", writers[Int(random.below(3))])
            }
            if step % 97 == 50 { cluster.breakWires(Int(random.below(3)), Int(random.below(3))) }
            if step % 61 == 0 {
                let at = Int(random.below(12))
                take(clients[at], next: "")
                cluster.nodes[clients[at].node].process?.engine.close(clients[at].session)
                clients[at] = try cluster.open(at % 3)
                cluster.send("BLPOP k 0.05\r\n", clients[at])
                closed += 1
            }
            cluster.step()
            for client in clients {
                take(
                    client,
                    next: "BLPOP k \(random.below(2) == 0 ? "0" : "0.0")\(1 + random.below(9))\r\n")
            }
        }
        cluster.run(milliseconds: 2000)
        for client in clients { take(client, next: "") }
        let rest = cluster.ask("LRANGE k 0 -1\r\n", writers[0]).split(separator: "\r\n")
            .dropFirst().filter { !$0.hasPrefix("$") && !$0.hasPrefix(":") }
        seen += rest.compactMap { Int($0) }
        #expect(Set(seen).count == seen.count)
        #expect(pushed - seen.count <= closed)
        #expect(cluster.run(until: cluster.isConverged))
    }

    @Test func `a client that leaves while its node knows no leader does not block the others`()
        throws
    {
        let cluster = try EngineCluster.formed()
        let (leader, node) = (try #require(cluster.leader()), cluster.follower())
        let gone = try cluster.open(node)
        try #require(cluster.ask("BLPOP q 0\r\n", gone) == "")
        // The links stay open, so the leader keeps its waiters.
        cluster.isolate(node)
        try #require(cluster.run { cluster.replica(node)?.leader == nil })
        cluster.step()
        cluster.nodes[node].process?.engine.close(gone.session)
        cluster.heal()
        cluster.run(milliseconds: 2000)
        try #require(cluster.leader() == leader)

        let worker = try cluster.open(node)
        try #require(cluster.ask("BLPOP q 0\r\n", worker) == "")
        #expect(cluster.ask("RPUSH q job\r\n", try cluster.open(leader)) == ":1\r\n")
        #expect(cluster.output(worker).contains("job"))
    }

    @Test func `a cross-group wait takes no element after its client has closed`() throws {
        // The key `a` is in the second group.
        let cluster = try EngineCluster.formed(groups: 2)
        let (leader, node) = (try #require(cluster.leader(2)), cluster.follower(2))
        let (client, producer) = (try cluster.open(node), try cluster.open(leader))
        try #require(cluster.ask("BLPOP b a 0\r\n", client) == "")
        // The node hears of the element, but cannot look at the key yet.
        cluster.hold(from: node, to: leader)
        try #require(cluster.expect(":1\r\n", to: "RPUSH a job\r\n", producer) == nil)
        cluster.run(milliseconds: 50)
        cluster.nodes[node].process?.engine.inputEnded(client.session, now: cluster.now)
        cluster.heal()
        cluster.run(milliseconds: 500)
        #expect(cluster.expect(":1\r\n", to: "LLEN a\r\n", producer) == nil)
    }
}
