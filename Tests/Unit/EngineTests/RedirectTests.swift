import Bytes
import Cluster
import PeerProtocol
import Raft
import Settings
import Testing

@_spi(Admin) @testable import Engine

/// Where clients of `redirect-port` are sent in a cluster.
@Suite struct RedirectTests {
    private static func formed(groups: Int = 1, nodes: Int = 3) throws -> EngineCluster {
        try EngineCluster.formed(nodes: nodes, groups: groups) { $0.redirectPort = 7101 }
    }

    /// The slot of `k`, and where a node sends clients for it.
    private static func moved(to node: Int) -> String { "-MOVED 7629 10.0.0.\(node + 1):7101\r\n" }

    @Test func `a removed node claims no slots, and sends its clients on`() throws {
        let cluster = try Self.formed()
        let client = try cluster.open(0, isInClusterMode: true)
        #expect(cluster.expect("+OK\r\n", to: "SKEIN.FORGET 1\r\n", try cluster.open(1)) == nil)
        #expect(cluster.run(until: { cluster.nodes[0].process!.engine.muteReason != nil }))
        #expect(cluster.ask("CLUSTER SLOTS\r\nGET k\r\n", client) == "*0\r\n" + Self.moved(to: 1))
    }

    @Test func `a follower names the leader, and answers reads after READONLY`() throws {
        let cluster = try Self.formed()
        let (leader, follower) = (cluster.leader()!, cluster.follower())
        let there = try cluster.open(leader, isInClusterMode: true)
        let here = try cluster.open(follower, isInClusterMode: true)
        #expect(cluster.expect("+OK\r\n", to: "SET k v\r\n", there) == nil)
        let moved = Self.moved(to: leader)
        #expect(
            cluster.ask("GET k\r\nSET k w\r\nPING\r\nWATCH k\r\n", here)
                == "\(moved)\(moved)+PONG\r\n\(moved)")
        #expect(
            cluster.ask("READONLY\r\nGET k\r\nSET k w\r\nREADWRITE\r\nGET k\r\n", here)
                == "+OK\r\n$1\r\nv\r\n\(moved)+OK\r\n\(moved)")
        #expect(
            cluster.ask("MULTI\r\nGET k\r\nEXEC\r\nMULTI\r\nPING\r\nEXEC\r\n", here)
                == "+OK\r\n\(moved)-EXECABORT Transaction discarded because of previous errors.\r\n+OK\r\n+QUEUED\r\n*1\r\n+PONG\r\n"
        )
        // Other clients are still served through every node.
        #expect(cluster.expect("$1\r\nv\r\n", to: "GET k\r\n", try cluster.open(follower)) == nil)
        #expect(cluster.ask("CLUSTER COUNTKEYSINSLOT 7629\r\n", here) == ":1\r\n")
        let slots = cluster.ask("CLUSTER SLOTS\r\n", here)
        #expect(slots == cluster.ask("CLUSTER SLOTS\r\n", there))
        #expect(
            slots.hasPrefix(
                "*1\r\n*5\r\n:0\r\n:16383\r\n*4\r\n$8\r\n10.0.0.\(leader + 1)\r\n:7101\r\n"))
    }

    @Test func `clients wait for the next leader, and are sent to it`() throws {
        let cluster = try Self.formed()
        let old = cluster.leader()!
        let clients = try (0..<3).filter { $0 != old }
            .map { try cluster.open($0, isInClusterMode: true) }
        cluster.stop(old)
        // Nobody is sent to the dead leader. One of the two nodes executes both commands.
        for client in clients { cluster.send("INCR k\r\n", client) }
        var replies = ["", ""]
        #expect(
            cluster.run {
                for (at, client) in clients.enumerated() { replies[at] += cluster.output(client) }
                return replies.allSatisfy { !$0.isEmpty }
            })
        #expect(replies.sorted() == [":1\r\n", ":2\r\n"])
        let new = cluster.leader()!
        let other = clients.first { $0.node != new }!
        #expect(cluster.ask("GET k\r\n", other) == Self.moved(to: new))
        let nodes = cluster.ask("CLUSTER NODES\r\n", other)
        #expect(
            nodes.contains("10.0.0.\(old + 1):7101@17000 slave,fail ")
                || nodes.contains("10.0.0.\(old + 1):0@17000 slave,fail,noaddr "), "\(nodes)")
        #expect(nodes.contains("10.0.0.\(new + 1):7101@17000 master - "))
    }

    @Test func `each master answers for its own groups`() throws {
        let cluster = try Self.formed(groups: 6, nodes: 4)
        // Otherwise it would get groups to lead.
        _ = cluster.ask("CONFIG SET leader-priority 0\r\n", try cluster.open(3))
        let ordinary = try cluster.open(0)
        for key in 0..<300 { cluster.send("SET k\(key) v\r\n", ordinary) }
        _ = cluster.ask("PING\r\n", ordinary)
        for (at, group) in (1...6).enumerated() {
            let node = cluster.nodes[at % 3].id.raw
            #expect(
                cluster.expect("+OK\r\n", to: "SKEIN.TRANSFER \(group) \(node)\r\n", ordinary)
                    == nil)
        }
        cluster.run(milliseconds: 200)
        let clients = try (0..<4).map { try cluster.open($0, isInClusterMode: true) }
        #expect(clients.map { cluster.leaderships($0.node) } == [2, 2, 2, 0])
        var (sizes, found) = ([Int](), [String]())
        for client in clients {
            let size = cluster.ask("DBSIZE\r\n", client).dropFirst().dropLast()
            sizes.append(Int(size) ?? -1)
            let keys = cluster.ask("KEYS *\r\n", client).split(separator: "\r\n")
                .filter { $0.hasPrefix("k") }
            #expect(keys.count == sizes.last)
            var (cursor, scanned) = ("0", Set<String>())
            repeat {
                let lines = cluster.ask("SCAN \(cursor) COUNT 20\r\n", client)
                    .split(separator: "\r\n").map(String.init)
                cursor = lines[2]
                scanned.formUnion(lines.filter { $0.hasPrefix("k") })
            } while cursor != "0" && scanned.count <= 300
            #expect(scanned == Set(keys.map(String.init)))
            if client.node < 3 { found += scanned }
            // What is loaded through a node is known there.
            let digest = cluster.ask("SCRIPT LOAD \"return \(client.node)\"\r\n", client)
                .split(separator: "\r\n")[1]
            #expect(cluster.ask("EVALSHA \(digest) 0\r\n", client) == ":\(client.node)\r\n")
        }
        #expect(sizes[..<3].reduce(0, +) == 300 && found.count == 300)
        // The node that leads nothing stands for one of the masters.
        #expect(sizes[..<3].contains(sizes[3]))
        let nodes = cluster.ask("CLUSTER NODES\r\n", clients[0])
        #expect(nodes.split(separator: "\n").filter { $0.contains(" connected") }.count == 4)
        #expect(
            nodes.contains(" slave ")
                && nodes.components(of: " master ") + nodes.components(of: "myself,master ") == 3)
    }

    @Test(arguments: [("SKEIN.SPLIT 3", [3, 4]), ("SKEIN.MERGE 2 3", [4])])
    func `scans of all masters miss no key while new groups get another master`(
        change: String, groups: [Int]
    )
        throws
    {
        let cluster = try Self.formed(groups: 3)
        let ordinary = try cluster.open(0)
        func lead(_ group: Int, by node: Int) {
            let transfer = "SKEIN.TRANSFER \(group) \(node + 1)\r\n"
            #expect(cluster.expect("+OK\r\n", to: transfer, ordinary) == nil)
            cluster.run(milliseconds: 50)
        }
        _ = cluster.ask((0..<300).map { "SET k\($0) v\r\n" }.joined(), ordinary)
        for (group, node) in [(1, 0), (2, 1), (3, 0)] { lead(group, by: node) }
        let masters = try (0..<2).map { try cluster.open($0, isInClusterMode: true) }
        var found = Set<Substring>()
        func scan(_ master: Int, from cursor: Substring) -> Substring {
            let lines = cluster.ask(
                "SCAN \(cursor) COUNT 20\r\n", masters[master], milliseconds: 50
            )
            .split(separator: "\r\n")
            found.formUnion(lines.filter { $0.hasPrefix("k") })
            return lines.count > 2 ? lines[2] : "0"
        }
        var (slow, fast) = (scan(0, from: "0"), scan(1, from: "0"))
        while fast != "0" { fast = scan(1, from: fast) }
        _ = cluster.ask(change + "\r\n", ordinary)
        #expect(cluster.run { cluster.leader(4) != nil })
        for group in groups { lead(group, by: 1) }
        while slow != "0" { slow = scan(0, from: slow) }
        #expect(found.count == 300)
    }

    @Test func `a client that knows one master flushes all keys, and loads into all groups`() throws
    {
        let cluster = try Self.formed(groups: 3)
        let ordinary = try cluster.open(0)
        for group in 1...3 { _ = cluster.ask("SKEIN.TRANSFER \(group) \(group)\r\n", ordinary) }
        _ = cluster.ask("MSET a 1 b 1 c 1\r\n", ordinary)
        let code = "#!lua name=l\nredis.register_function('f', function() return 1 end)"
        #expect(
            cluster.ask(
                "FLUSHALL\r\n" + command("FUNCTION", "LOAD", "REPLACE", code),
                try cluster.open(0, isInClusterMode: true)) == "+OK\r\n$1\r\nl\r\n")
        #expect(
            cluster.ask("DBSIZE\r\nFCALL f 1 a\r\nFCALL f 1 b\r\nFCALL f 1 c\r\n", ordinary)
                == ":0\r\n:1\r\n:1\r\n:1\r\n")
        // What cannot be done twice, each master does for its own groups.
        for node in 0..<3 {
            let master = try cluster.open(node, isInClusterMode: true)
            #expect(cluster.ask("FUNCTION DELETE l\r\n", master) == "+OK\r\n")
        }
    }

    @Test func `the cluster's state stays ok during a split`() throws {
        let cluster = try Self.formed()
        let client = try cluster.open(cluster.follower(), isInClusterMode: true)
        cluster.send("SKEIN.SPLIT 1\r\n", try cluster.open(0))
        for _ in 0..<60 {
            cluster.send("CLUSTER INFO\r\n", client)
            cluster.step()
            #expect(!cluster.output(client).contains("cluster_state:fail"))
        }
        #expect(cluster.leader(2) != nil)
    }

    /// phpredis crashes if it is redirected away from a master without replicas.
    @Test func `the slot map waits for a link, unless the node is isolated`() throws {
        let cluster = try Self.formed()
        let client = try cluster.open(0, isInClusterMode: true)
        for node in 1...2 { cluster.stop(node) }
        cluster.run(milliseconds: 100)
        #expect(cluster.ask("CLUSTER SLOTS\r\n", client, milliseconds: 300) == "")
        try cluster.start(1)
        cluster.run(milliseconds: 1000)
        #expect(cluster.output(client).hasPrefix("*1\r\n*4\r\n"))
        cluster.stop(1)
        cluster.run(milliseconds: 4000)
        #expect(cluster.ask("CLUSTER SLOTS\r\n", client, milliseconds: 100).hasPrefix("*1\r\n"))
    }

    @Test func `a restarted node lists no slots before it knows their leaders`() throws {
        let cluster = try Self.formed()
        let (leader, follower) = (cluster.leader()!, cluster.follower())
        cluster.stop(follower)
        cluster.run(milliseconds: 1000)
        cluster.hold(from: leader, to: follower)
        try cluster.start(follower)
        let client = try cluster.open(follower, isInClusterMode: true)
        #expect(cluster.ask("CLUSTER SLOTS\r\n", client, milliseconds: 1200) == "")
        cluster.heal()
        cluster.run(milliseconds: 700)
        let master = "*1\r\n*5\r\n:0\r\n:16383\r\n*4\r\n$8\r\n10.0.0.\(leader + 1)\r\n"
        #expect(cluster.output(client).hasPrefix(master))
    }

    @Test(arguments: ["SLOTS", "SHARDS", "NODES"])
    func `the slot map does not wait within a transaction`(subcommand: String) throws {
        let cluster = try Self.formed()
        let client = try cluster.open(0, isInClusterMode: true)
        for node in 1...2 { cluster.stop(node) }
        cluster.run(milliseconds: 100)
        let replies = cluster.ask(
            "MULTI\r\nCLUSTER \(subcommand)\r\nEXEC\r\n", client, milliseconds: 100)
        #expect(replies.hasPrefix("+OK\r\n+QUEUED\r\n*1\r\n"))
    }

    /// The third node keeps the quorum, so the first is never isolated.
    @Test func `the slot map waits for a peer that it can list, but not for one that stays down`()
        throws
    {
        let cluster = try EngineCluster.formed { $0.redirectPort = $0.nodeName == "n3" ? 0 : 7101 }
        let client = try cluster.open(0, isInClusterMode: true)
        cluster.stop(1)
        cluster.run(milliseconds: 100)
        #expect(cluster.ask("CLUSTER SLOTS\r\n", client, milliseconds: 300) == "")
        cluster.run(milliseconds: 5000)
        #expect(cluster.output(client).hasPrefix("*1\r\n"))
        #expect(cluster.ask("CLUSTER SLOTS\r\n", client, milliseconds: 100).hasPrefix("*1\r\n"))
    }

    @Test func `a node without a redirect port is never named`() throws {
        let cluster = try EngineCluster.formed()
        let (leader, follower) = (cluster.leader()!, cluster.follower())
        cluster.stop(follower)
        cluster.nodes[follower].configuration.redirectPort = 7101
        try cluster.start(follower)
        #expect(cluster.run(until: { cluster.isServing() }))
        #expect(cluster.leader() == leader)
        let client = try cluster.open(follower, isInClusterMode: true)
        #expect(cluster.expect(":1\r\n", to: "INCR k\r\n", client) == nil)
        let slots = cluster.ask("CLUSTER SLOTS\r\n", client)
        #expect(
            slots.hasPrefix("*1\r\n*3\r\n:0\r\n:16383\r\n*4\r\n$8\r\n10.0.0.\(follower + 1)\r\n"))
    }

    @Test func `nodes tell each other what they announce`() throws {
        let cluster = try Self.formed()
        let (leader, follower) = (cluster.leader()!, cluster.follower())
        let there = try cluster.open(leader, isInClusterMode: true)
        let here = try cluster.open(follower, isInClusterMode: true)
        let settings =
            "cluster-announce-ip 192.0.2.7 cluster-announce-hostname n.example cluster-announce-port 9 cluster-announce-bus-port 10"
        #expect(cluster.ask("CONFIG SET \(settings)\r\n", there) == "+OK\r\n")
        #expect(cluster.ask("GET k\r\n", here) == "-MOVED 7629 192.0.2.7:9\r\n")
        #expect(
            cluster.ask("CLUSTER NODES\r\n", here).contains(" 192.0.2.7:9@10,n.example master "))
        for (type, host) in [("hostname", "n.example"), ("unknown-endpoint", "")] {
            #expect(
                cluster.ask("CONFIG SET cluster-preferred-endpoint-type \(type)\r\nGET k\r\n", here)
                    == "+OK\r\n-MOVED 7629 \(host):9\r\n")
        }
        let slots = cluster.ask("CLUSTER SLOTS\r\n", here)
        #expect(slots.contains("*4\r\n$-1\r\n:9\r\n$40\r\n"))
        #expect(
            slots.contains(
                "*4\r\n$2\r\nip\r\n$9\r\n192.0.2.7\r\n$8\r\nhostname\r\n$9\r\nn.example\r\n"))
    }

    @Test func `a replica becomes the master, and nodes are added and forgotten`() throws {
        let cluster = try Self.formed()
        let follower = cluster.follower()
        let client = try cluster.open(follower, isInClusterMode: true)
        #expect(cluster.expect("+OK\r\n", to: "CLUSTER FAILOVER\r\n", client) == nil)
        #expect(cluster.run { cluster.leader() == follower && cluster.isServing() })
        let new = try cluster.addNode()
        let lonely = try cluster.open(new, isInClusterMode: true)
        #expect(cluster.ask("CLUSTER MEET 10.0.0.1 7101\r\n", lonely).contains("to a member"))
        #expect(cluster.ask("CLUSTER INFO\r\n", lonely).contains("cluster_known_nodes:1\r\n"))
        // Without a bus port, the ports are taken to be as far apart as here.
        #expect(cluster.expect("+OK\r\n", to: "CLUSTER MEET 10.0.0.4 7101\r\n", client) == nil)
        #expect(
            cluster.run {
                cluster.nodes.allSatisfy { $0.process?.engine.peerAddresses.count == 3 }
                    && cluster.replica(0)?.voters.count == 4
            })
        #expect(cluster.ask("CLUSTER MYID\r\n", lonely).hasPrefix("$40\r\n"))
        let id = cluster.ask("CLUSTER MYID\r\n", lonely).dropFirst(4).dropLast()
        #expect(cluster.expect("+OK\r\n", to: "CLUSTER FORGET \(id)\r\n", client) == nil)
        #expect(cluster.run { cluster.replica(0)?.voters.count == 3 })
        cluster.run(milliseconds: 1000)
        // redis-cli asks every node, and at last the removed one.
        #expect(cluster.ask("CLUSTER FORGET \(id)\r\n", client) == "+OK\r\n")
        #expect(cluster.ask("CLUSTER RESET SOFT\r\n", lonely) == "+OK\r\n")
    }
}

extension EngineCluster {
    /// How many groups with keys a node leads.
    fileprivate func leaderships(_ node: Int) -> Int {
        nodes[node].process?.engine.replicas.count { $0.role == .leader && $0.group != .system }
            ?? 0
    }
}

extension String {
    fileprivate func components(of part: String) -> Int { ranges(of: part).count }
}
