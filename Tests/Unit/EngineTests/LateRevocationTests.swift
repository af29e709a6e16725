import NodeCore
import PeerProtocol
import Routing
import Settings
import Testing

@_spi(Admin) @testable import Engine

/// A node that is partitioned or frozen learns of a revocation late. The commands that wait there for a leader must not take
/// effect afterwards, or return what was written since.
@Suite struct LateRevocationTests {
    private let cluster: EngineCluster
    private let admin: EngineCluster.Client
    /// A connection of the user who will be revoked, to the node that will be out of contact.
    private let client: EngineCluster.Client

    private static let revocations = ["ACL DELUSER bob", "ACL SETUSER bob resetkeys"]

    /// The keys `a` and `b` are in different groups.
    init() throws {
        let cluster = try EngineCluster.formed(groups: 2) { $0.replicationFactor = 3 }
        cluster.run(milliseconds: 3000)
        let admin = try cluster.open(0)
        let setUp = "ACL SETUSER bob on >pw ~* +@all\r\nXGROUP CREATE {a}s g $ MKSTREAM\r\n"
        try #require(cluster.expect("+OK\r\n+OK\r\n", to: setUp, admin) == nil)
        let client = try cluster.open(2)
        try #require(cluster.expect("+OK\r\n", to: "AUTH bob pw\r\n", client) == nil)
        self.cluster = cluster
        self.admin = admin
        self.client = client
    }

    /// Separates the client's node from the others, and lets time pass.
    private func partition(milliseconds: Int = 3000) {
        cluster.isolate(2)
        for other in 0..<2 { cluster.breakWires(2, other) }
        cluster.run(milliseconds: milliseconds)
    }

    private func revoke(by command: String) throws {
        let reply = cluster.ask(command + "\r\n", admin, milliseconds: 1500)
        try #require(reply == ":1\r\n" || reply == "+OK\r\n")
        let writes = "SET a secret\r\nRPUSH {a}l secret\r\nXADD {a}s 1-1 f secret\r\n"
        try #require(cluster.expect("+OK\r\n:1\r\n$3\r\n1-1\r\n", to: writes, admin) == nil)
    }

    private func expectNoAccess(by client: EngineCluster.Client) {
        cluster.run(milliseconds: 5000)
        #expect(!cluster.output(client).contains("secret"))
        let reads = "GET a\r\nEXISTS b\r\nLLEN {a}l\r\nXPENDING {a}s g - + 1\r\n"
        #expect(cluster.expect("$6\r\nsecret\r\n:0\r\n:1\r\n*0\r\n", to: reads, admin) == nil)
    }

    private static let waits = [
        "BLPOP {a}l 0", "BLPOP {a}l 3", "BLPOP b {a}l 0", "XREAD BLOCK 0 STREAMS {a}s 0",
        "XREADGROUP GROUP g bob BLOCK 0 STREAMS {a}s >",
    ]

    @Test(
        arguments: waits + [
            "GET a", "GETSET a 1", "SET b 1\r\nGET a\r\nSET a 1", "MGET a b", "MSET a 1 b 1",
            "MULTI\r\nGETDEL a\r\nEXEC", "MULTI\r\nGETDEL a\r\nSET b 1\r\nEXEC", "FLUSHALL",
            "MSET a 1 b 1\r\nMSET a 2 b 2", "EVAL \"return redis.call('getdel', KEYS[1])\" 1 a",
            "SET {a}x 1\r\nGET a\r\nSET {a}x 2",
            "large",
        ], revocations)
    func `a command that waits for the end of a partition is cancelled`(
        request: String, revocation: String
    ) throws {
        // Only a key pattern is revoked, and FLUSHALL has no keys.
        let revocation =
            request == "FLUSHALL" && revocation.hasSuffix("keys")
            ? revocation + " -flushall" : revocation
        partition()
        try revoke(by: revocation)
        let late = try cluster.open(2)
        try #require(cluster.expect("+OK\r\n", to: "AUTH bob pw\r\n", late) == nil)
        let large = command("SET", "b", String(repeating: "x", count: 300_000))
        cluster.send(request == "large" ? large : request + "\r\n", late)
        cluster.run(milliseconds: 100)
        try #require(!cluster.output(late).contains("-"))
        cluster.heal()
        expectNoAccess(by: late)
    }

    /// A pipeline across groups runs as one transaction. If that fails, its commands are resent one by one.
    @Test(arguments: revocations)
    func `a pipeline that is being resent is cancelled`(revocation: String) throws {
        partition()
        try revoke(by: revocation)
        let late = try cluster.open(2)
        try #require(cluster.expect("+OK\r\n", to: "AUTH bob pw\r\n", late) == nil)
        cluster.send(
            String(repeating: command("SET", "b", "1") + command("GET", "a"), count: 8), late)
        let isResending = cluster.run(seconds: 3) {
            cluster.nodes[2].process?.engine.router.moved.clients.isEmpty == false
        }
        try #require(isResending, "\(cluster.output(late))")
        cluster.heal()
        expectNoAccess(by: late)
    }

    @Test func `a write is not forwarded until the newer users have arrived`() throws {
        partition()
        try revoke(by: "ACL DELUSER bob")
        var maps: [(frame: [UInt8], from: Int)] = []
        cluster.replace = { frame, from, to in
            // The system group's log would deliver the users too.
            let isLog = frame[8] == PeerFrameKind.raft.rawValue && frame[9] == 0
            let isMap = frame[8] == PeerFrameKind.welcome.rawValue
            if to == 2, isMap { maps.append((frame, from)) }
            return to == 2 && (isMap || isLog) ? nil : frame
        }
        let late = try cluster.open(2)
        cluster.send("AUTH bob pw\r\nGETSET a 1\r\n", late)
        cluster.run(milliseconds: 100)
        cluster.heal()
        try #require(cluster.run(seconds: 3) { maps.count == 2 })
        cluster.run(milliseconds: 300)
        cluster.replace = nil
        cluster.inject(maps[0].frame, from: maps[0].from, to: 2)
        expectNoAccess(by: late)
    }

    @Test func `a write is cancelled if the node has only just restarted`() throws {
        // A node that starts accepts commands once it has a peer, so this needs a minority of two.
        let five = try EngineCluster.formed(nodes: 5)
        let admin = try five.open(0)
        try #require(
            five.expect("+OK\r\n", to: "ACL SETUSER bob on >pw ~* +@all\r\n", admin) == nil)
        for (one, other) in [3, 4].flatMap({ one in (0..<3).map { (one, $0) } }) {
            five.hold(from: one, to: other)
            five.hold(from: other, to: one)
            five.breakWires(one, other)
        }
        five.run(milliseconds: 3000)
        try #require(five.expect(":1\r\n", to: "ACL DELUSER bob\r\n", admin) == nil)
        five.stop(3)
        try five.start(3)
        try #require(five.run { five.nodes[3].process?.engine.context.access.isCurrent == true })
        five.send("AUTH bob pw\r\nSET a 1\r\n", try five.open(3))
        five.step()
        five.heal()
        five.run(milliseconds: 5000)
        #expect(five.expect(":0\r\n", to: "EXISTS a\r\n", admin) == nil)
    }

    @Test func `commands wait through a partition in which the users have not changed`() throws {
        partition()
        try #require(
            cluster.expect("+OK\r\n", to: "CONFIG SET acl-max-staleness 60\r\n", admin) == nil)
        let late = try cluster.open(2)
        cluster.send("AUTH bob pw\r\nSET a 1\r\n", late)
        cluster.run(milliseconds: 100)
        cluster.heal()
        cluster.run(milliseconds: 3000)
        #expect(cluster.output(late) == "+OK\r\n+OK\r\n")
    }

    @Test(arguments: [false, true])
    func `a connection is closed if its user may have been deleted and created again`(
        isPartitioned: Bool
    ) throws {
        if isPartitioned { partition(milliseconds: 1000) }
        let first = isPartitioned ? "ACL DELUSER bob" : "ACL SETUSER ann"
        _ = cluster.ask(first + "\r\n", admin, milliseconds: 1500)
        let change = "ACL SETUSER bob on resetpass >new ~* +@all\r\n"
        try #require(cluster.expect("+OK\r\n", to: change, admin) == nil)
        cluster.heal()
        cluster.run(milliseconds: 3000)
        #expect(cluster.isClosed(client) == isPartitioned)
    }

    @Test(arguments: revocations)
    func `a client that is revoked while its wait moves to another group gets nothing`(
        revocation: String
    ) throws {
        try #require(cluster.ask("BLPOP {a}l 0\r\n", client) == "")
        // The wait cannot move on until the node has the map with the new group, and so the new users.
        cluster.replace = { frame, _, to in
            let isLog = frame[8] == PeerFrameKind.raft.rawValue && frame[9] == 0
            let isMap = frame[8] == PeerFrameKind.welcome.rawValue
            return to == 2 && (isMap || isLog) ? nil : frame
        }
        try #require(cluster.expect(":12288\r\n", to: "SKEIN.SPLIT 2\r\n", admin) == nil)
        let hasMoved = cluster.run {
            cluster.nodes[2].process!.engine.context.diagnostics.counts[.movedCommands] > 0
        }
        try #require(hasMoved, "\(cluster.lines.suffix(12))")
        try revoke(by: revocation)
        try #require(cluster.output(client) == "")
        cluster.replace = nil
        for other in 0..<2 { cluster.breakWires(2, other) }
        expectNoAccess(by: client)
    }

    private func freeze(_ request: String, _ revocation: String, keepsLinks: Bool) throws {
        try #require(cluster.ask(request + "\r\n", client) == "")
        cluster.nodes[2].isPaused = true
        cluster.run(milliseconds: 2000)
        if !keepsLinks { for other in 0..<2 { cluster.breakWires(2, other) } }
        try revoke(by: revocation)
        cluster.run(milliseconds: 2000)
        cluster.nodes[2].isPaused = false
    }

    @Test(arguments: waits, revocations)
    func `a client that was blocked on a frozen node gets nothing`(
        request: String, revocation: String
    ) throws {
        try freeze(request, revocation, keepsLinks: true)
        expectNoAccess(by: client)
    }

    @Test(arguments: waits, revocations)
    func `a client that was blocked on a frozen node gets nothing over new links`(
        request: String, revocation: String
    ) throws {
        try freeze(request, revocation, keepsLinks: false)
        expectNoAccess(by: client)
    }

    @Test(arguments: waits.filter { $0 != "BLPOP {a}l 3" })
    func `a blocked client whose user is unchanged gets its element after the freeze`(
        request: String
    ) throws {
        try freeze(request, "ACL SETUSER ann", keepsLinks: false)
        cluster.run(milliseconds: 5000)
        #expect(cluster.output(client).contains("secret"))
    }

    @Test func `a freeze that exceeds acl-max-staleness does not disconnect a blocked client`()
        throws
    {
        try #require(
            cluster.expect("+OK\r\n", to: "CONFIG SET acl-max-staleness 2\r\n", admin) == nil)
        try freeze("BLPOP {a}l 0", "ACL SETUSER ann", keepsLinks: true)
        cluster.run(milliseconds: 5000)
        #expect(cluster.output(client).contains("secret") && !cluster.isClosed(client))
    }
}
