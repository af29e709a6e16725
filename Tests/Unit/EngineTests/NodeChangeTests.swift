import Bytes
import Engine
import PeerProtocol
import Raft
import Settings
import Snapshot
import Testing
import WAL

@testable import NodeCore
@testable import Recovery
@testable import Simulator

/// Nodes that join, leave and are replaced.
@Suite struct NodeChangeTests {
    /// Whether exactly these nodes (by index) are the voters of all groups, and all of them know
    /// it.
    private static func consists(_ cluster: EngineCluster, of members: [Int]) -> Bool {
        let ids = members.map { cluster.nodes[$0].id }.sorted()
        return members.allSatisfy { node in
            guard let process = cluster.nodes[node].process, process.engine.muteReason == nil,
                process.engine.replicas.count > 1
            else { return false }
            return process.engine.replicas.allSatisfy { replica in
                replica.voters == ids && replica.learners.isEmpty && !replica.isChanging
            } && process.engine.peerAddresses.count == members.count - 1
        }
    }

    private static func meet(_ node: Int) -> String {
        "SKEIN.MEET 10.0.0.\(node + 1) 7000 17000\r\n"
    }

    /// Adds nodes, and waits until all are members.
    private static func grow(_ cluster: EngineCluster, by count: Int, over node: Int = 0) throws {
        let client = try cluster.open(node)
        var members = Array(cluster.nodes.indices)
        for _ in 0..<count {
            let new = try cluster.addNode()
            members.append(new)
            #expect(cluster.expect("+OK\r\n", to: meet(new), client) == nil)
            #expect(
                cluster.run(until: { consists(cluster, of: members) }),
                "\(cluster.lines.suffix(20).joined(separator: "\n"))")
        }
    }

    @Test(arguments: [1, 3]) func `a cluster grows by SKEIN.MEET, and the new nodes serve`(
        groups: Int
    ) throws {
        let cluster = try EngineCluster.formed(groups: groups)
        let client = try cluster.open(1)
        var sent = ""
        for key in 0..<50 { sent += "SET k\(key) v\(key)\r\nINCR n\r\n" }
        _ = cluster.ask(sent, client)
        try Self.grow(cluster, by: 2)
        #expect(cluster.nodes.map(\.id.raw) == [1, 2, 3, 4, 5])
        for node in 0..<5 {
            let again = try cluster.open(node)
            #expect(
                cluster.expect(
                    "$2\r\n50\r\n$3\r\nv49\r\n:51\r\n", to: "GET n\r\nGET k49\r\nDBSIZE\r\n",
                    again) == nil)
            #expect(
                cluster.expect(
                    "+OK\r\n:1\r\n", to: "SET at\(node) 1\r\nDEL at\(node)\r\n", again) == nil)
        }
        #expect(cluster.run(until: cluster.isConverged))
        // Two of five may fail.
        cluster.stop(0)
        cluster.stop(1)
        #expect(cluster.run(until: { cluster.isServing(groups: groups) }))
        let last = try cluster.open(4)
        #expect(cluster.expect("+OK\r\n", to: "SET late 1\r\n", last) == nil)
    }

    @Test
    func `after a restart all nodes know their cluster, and ignore initial-cluster`()
        throws
    {
        let cluster = try EngineCluster.formed(groups: 2)
        try Self.grow(cluster, by: 1)
        let client = try cluster.open(3)
        #expect(cluster.expect("+OK\r\n", to: "SET a 1\r\n", client) == nil)
        for node in 0..<4 { cluster.stop(node) }
        for node in 0..<4 { try cluster.start(node) }
        #expect(cluster.run(until: { cluster.isServing(groups: 2) }))
        #expect(cluster.run(until: { Self.consists(cluster, of: [0, 1, 2, 3]) }))
        let again = try cluster.open(3)
        #expect(cluster.expect("$1\r\n1\r\n", to: "GET a\r\n", again) == nil)
    }

    @Test func `a node joins with a snapshot, and restarts from it`() throws {
        let cluster = try EngineCluster.formed {
            ($0.walMaxSize, $0.walGrowthPercentage) = (1 << 20, 0)
        }
        let client = try cluster.open(0)
        let value = String(repeating: "v", count: 10_000)
        for round in 0..<4 {
            for key in 0..<100 {
                cluster.send(command("SET", "k\(key)", "\(round)\(value)"), client)
            }
            cluster.run(milliseconds: 500)
            _ = cluster.ask("BGSAVE\r\n", client)
            cluster.run(milliseconds: 1500)
        }
        #expect(cluster.run(until: { cluster.replica(0)!.firstIndex > 10 }))
        try Self.grow(cluster, by: 1)
        #expect(cluster.replica(3)!.firstIndex > 10)
        #expect(cluster.run(until: cluster.isConverged))
        // Its snapshots contain the members, which only the log had before.
        let other = try cluster.open(0)
        for key in 0..<50 { cluster.send(command("SET", "l\(key)", value), other) }
        cluster.run(milliseconds: 500)
        _ = cluster.ask("BGSAVE\r\n", other)
        cluster.run(milliseconds: 3000)
        for node in 0..<4 { cluster.stop(node) }
        for node in 0..<4 { try cluster.start(node) }
        #expect(cluster.run(until: { cluster.isServing() }))
        #expect(cluster.run(until: { Self.consists(cluster, of: [0, 1, 2, 3]) }))
        #expect(cluster.run(until: cluster.isConverged))
    }

    @Test(arguments: [false, true]) func `any node can be forgotten, even the leader`(
        leading: Bool
    ) throws {
        let cluster = try EngineCluster.formed(groups: 2)
        try Self.grow(cluster, by: 1)
        let gone = leading ? cluster.leader()! : cluster.follower()
        let rest = (0..<4).filter { $0 != gone }
        let client = try cluster.open(rest[0])
        #expect(cluster.expect("+OK\r\n", to: "SET a 1\r\n", client) == nil)
        #expect(
            cluster.expect(
                "+OK\r\n", to: "SKEIN.FORGET \(cluster.nodes[gone].id.raw)\r\n", client) == nil)
        #expect(
            cluster.run(until: { Self.consists(cluster, of: rest) }),
            "\(cluster.lines.suffix(30).joined(separator: "\n"))")
        #expect(cluster.run(until: { cluster.nodes[gone].process!.engine.muteReason != nil }))
        let there = try cluster.open(gone)
        #expect(cluster.ask("GET a\r\n", there).contains("was removed from the cluster"))
        // It remembers this after a restart.
        cluster.stop(gone)
        try cluster.start(gone)
        cluster.run(milliseconds: 3000)
        #expect(cluster.nodes[gone].process!.engine.muteReason?.contains("removed") == true)
        #expect(cluster.expect("$1\r\n1\r\n", to: "GET a\r\n", client) == nil)
        #expect(cluster.expect("+OK\r\n", to: "SET a 2\r\n", client) == nil)
        #expect(
            cluster.ask("SKEIN.FORGET \(cluster.nodes[gone].id.raw)\r\n", client)
                .hasPrefix("-ERR Unknown node"))
    }

    @Test func `a dead node can be forgotten, and learns of it when it returns`() throws {
        let cluster = try EngineCluster.formed()
        cluster.stop(2)
        let client = try cluster.open(0)
        #expect(cluster.expect("+OK\r\n", to: "SKEIN.FORGET 3\r\n", client) == nil)
        #expect(cluster.run(until: { Self.consists(cluster, of: [0, 1]) }))
        try cluster.start(2)
        #expect(cluster.run(until: { cluster.nodes[2].process!.engine.muteReason != nil }))
        #expect(cluster.nodes[2].process!.engine.muteReason!.contains("removed"))
        #expect(cluster.expect("+OK\r\n", to: "SET a 2\r\n", client) == nil)
        // With an empty directory it may join again, as a new node.
        cluster.stop(2)
        cluster.wipe(2)
        cluster.nodes[2].configuration.initialCluster = []
        cluster.nodes[2].configuration.join = true
        try cluster.start(2)
        #expect(cluster.expect("+OK\r\n", to: Self.meet(2), client) == nil)
        #expect(cluster.run(until: { Self.consists(cluster, of: [0, 1, 2]) }))
        #expect(cluster.nodes[2].id.raw == 4)
    }

    @Test(arguments: 0..<3) func `a wiped node is readmitted under a new id`(wiped: Int)
        throws
    {
        let cluster = try EngineCluster.formed(groups: 2)
        let client = try cluster.open((wiped + 1) % 3)
        var sent = ""
        for key in 0..<50 { sent += "SET k\(key) v\(key)\r\n" }
        _ = cluster.ask(sent, client)
        cluster.stop(wiped)
        cluster.wipe(wiped)
        try cluster.start(wiped)
        #expect(
            cluster.run(until: { Self.consists(cluster, of: [0, 1, 2]) }),
            "\(cluster.lines.suffix(140).joined(separator: "\n"))")
        #expect(cluster.nodes[wiped].id.raw == 4)
        #expect(cluster.run(until: { cluster.isServing(groups: 2) }))
        #expect(cluster.run(until: cluster.isConverged))
        // It is a voter now, so another node may fail.
        cluster.stop((wiped + 1) % 3)
        #expect(cluster.run(until: { cluster.isServing(groups: 2) }))
        let again = try cluster.open(wiped)
        #expect(cluster.expect(":50\r\n+OK\r\n", to: "DBSIZE\r\nSET b 1\r\n", again) == nil)
    }

    /// The new node may just have the default name.
    @Test func `a new node does not replace a dead member of the same name`() throws {
        let cluster = try EngineCluster.formed()
        cluster.stop(0)
        #expect(cluster.run(until: { cluster.leader(1).map { $0 != 0 } ?? false }))
        let client = try cluster.open(1)
        let namesake = try cluster.addNode(named: "n1")
        #expect(cluster.expect("+OK\r\n", to: Self.meet(namesake), client) == nil)
        cluster.run(milliseconds: 5000)
        #expect(cluster.nodes[1].lines.contains { $0.contains("node-name n1 is that of node 1") })
        #expect(cluster.nodes[namesake].process!.engine.muteReason != nil)
        // The dead node is still a member.
        try cluster.start(0)
        #expect(cluster.run(until: { Self.consists(cluster, of: [0, 1, 2]) }))
        // After SKEIN.FORGET the name is free.
        cluster.stop(0)
        #expect(cluster.run(until: { cluster.leader(1).map { $0 != 0 } ?? false }))
        let again = try cluster.open(1)
        // The id comes before the host.
        let lines = cluster.ask("SKEIN.NODES\r\n", again).split(whereSeparator: \.isNewline)
        let host = try #require(lines.firstIndex { $0 == "10.0.0.1" })
        let dead = try #require(lines[..<host].last { $0.count == 40 })
        #expect(cluster.expect("+OK\r\n", to: "SKEIN.FORGET \(dead)\r\n", again) == nil)
        cluster.run(milliseconds: 3000)
        #expect(cluster.expect("+OK\r\n", to: Self.meet(namesake), again) == nil)
        #expect(
            cluster.run(until: { Self.consists(cluster, of: [1, 2, namesake]) }),
            "\(cluster.lines.suffix(140).joined(separator: "\n"))")
    }

    /// The node with the lower id dials, but the wiped node no longer knows any peers.
    @Test func `a wiped node that had joined is found by the others`() throws {
        let cluster = try Self.loneNode()
        try Self.grow(cluster, by: 3)
        let client = try cluster.open(3)
        #expect(cluster.expect("+OK\r\n", to: "SKEIN.FORGET 1\r\n", client) == nil)
        #expect(cluster.run(until: { Self.consists(cluster, of: [1, 2, 3]) }))
        cluster.stop(0)
        cluster.stop(1)
        cluster.wipe(1)
        try cluster.start(1)
        #expect(
            cluster.run(until: { Self.consists(cluster, of: [1, 2, 3]) }),
            "\(cluster.lines.suffix(30).joined(separator: "\n"))")
        #expect(cluster.nodes[1].id.raw == 5)
        #expect(cluster.run(until: cluster.isConverged))
    }

    /// The log would have to come from a leader that the node does not know.
    @Test func `a node that was away learns of a leader that joined meanwhile`() throws {
        let cluster = try EngineCluster.formed(nodes: 5)
        cluster.stop(2)
        #expect(cluster.run(until: { cluster.leader(1).map { $0 != 2 } ?? false }))
        cluster.stop(3)
        cluster.wipe(3)
        try cluster.start(3)
        #expect(cluster.run(until: { cluster.nodes[3].id.raw == 6 }))
        let client = try cluster.open(0)
        #expect(
            cluster.run(until: {
                (0...1).allSatisfy { cluster.replica(3, $0)?.voters.contains(NodeID(6)) ?? false }
            }))
        for group in 0...1 {
            #expect(cluster.expect("+OK\r\n", to: "SKEIN.TRANSFER \(group) 6\r\n", client) == nil)
        }
        try cluster.start(2)
        #expect(
            cluster.run(until: { Self.consists(cluster, of: [0, 1, 2, 3, 4]) }),
            "\(cluster.lines.suffix(40).joined(separator: "\n"))")
        #expect(cluster.run(until: cluster.isConverged))
    }

    @Test func `a directory that was rolled back is refused permanently`() throws {
        let cluster = try EngineCluster.formed()
        let client = try cluster.open(0)
        cluster.stop(2)
        let (copy, another) = (cluster.nodes[2].disk.copy(), cluster.nodes[2].disk.copy())
        try cluster.start(2)
        #expect(cluster.run(until: { cluster.isServing() }))
        #expect(cluster.expect("+OK\r\n", to: "SET a 1\r\n", client) == nil)
        cluster.stop(2)
        cluster.nodes[2].disk = copy
        try cluster.start(2)
        #expect(cluster.run(until: { cluster.nodes[2].process!.engine.muteReason != nil }))
        #expect(cluster.nodes[2].process!.engine.muteReason!.contains("old copy"))
        // This still holds after all nodes have restarted.
        for node in 0..<3 { cluster.stop(node) }
        cluster.nodes[2].disk = another
        for node in 0..<3 { try cluster.start(node) }
        #expect(cluster.run(until: { cluster.nodes[2].process!.engine.muteReason != nil }))
        let again = try cluster.open(0)
        #expect(cluster.expect("$1\r\n1\r\n", to: "GET a\r\n", again) == nil)
    }

    /// A single node that founded its cluster, restarted with a configuration that lets others
    /// join.
    private static func loneNode() throws -> EngineCluster {
        let cluster = try EngineCluster.formed(nodes: 1)
        cluster.stop(0)
        cluster.nodes[0].configuration.join = true
        try cluster.start(0)
        _ = cluster.run(until: { cluster.isServing() })
        return cluster
    }

    /// If it lost its directory, it would serve an empty cluster under the old one's name.
    @Test func `a node that would found another cluster refuses new members`() throws {
        let cluster = try EngineCluster.formed(nodes: 1)
        let alone = cluster.nodes[0].configuration
        let new = try cluster.addNode()
        let client = try cluster.open(0)
        let refusal = cluster.ask(Self.meet(new), client, milliseconds: 100)
        #expect(
            refusal.hasPrefix("-ERR The member that was asked would found another cluster"),
            "\(refusal)")

        cluster.stop(0)
        cluster.nodes[0].configuration.join = true
        try cluster.start(0)
        #expect(cluster.run(until: { cluster.isServing() }))
        let again = try cluster.open(0)
        #expect(cluster.expect("+OK\r\n", to: Self.meet(new), again) == nil)
        #expect(cluster.run(until: { Self.consists(cluster, of: [0, new]) }))

        for node in [0, new] {
            cluster.stop(node)
            let right = cluster.nodes[node].configuration
            cluster.nodes[node].configuration = alone
            cluster.nodes[node].configuration.nodeName = right.nodeName
            cluster.nodes[node].configuration.initialCluster = []
            #expect(throws: StartError.wouldFoundAnother(members: 2)) { try cluster.start(node) }
            cluster.nodes[node].configuration = right
            try cluster.start(node)
        }
        #expect(cluster.run(until: { cluster.isServing() }))
    }

    @Test func `a node that ran alone notes that it must not found again, and learns its address`()
        throws
    {
        let cluster = try EngineCluster.formed(nodes: 1) { $0.initialCluster = [] }
        var facts = HostFacts()
        facts.configurationFile = "/etc/skein.conf"
        cluster.nodes[0].process?.engine.update(facts, now: cluster.now)
        let new = try cluster.addNode()
        let client = try cluster.open(0)
        func meet(problem: String?) throws -> String {
            cluster.send(Self.meet(new), client)
            try #require(cluster.run { cluster.nodes[0].process!.engine.wantsToExpand })
            #expect(cluster.ask("", client) == "")
            cluster.nodes[0].process?.engine.expansionPrepared(problem: problem)
            return cluster.ask("", client)
        }
        #expect(try meet(problem: "read-only").contains("cannot change that (read-only)"))
        #expect(try meet(problem: nil) == "+OK\r\n")
        #expect(cluster.run(until: { Self.consists(cluster, of: [0, new]) }))
        let nodes = cluster.ask("SKEIN.NODES\r\n", try cluster.open(new))
        #expect(nodes.contains("10.0.0.1") && !nodes.contains("127.0.0.1"))
    }

    @Test func `a node at a loopback address is not added to nodes on other machines`() throws {
        let cluster = try EngineCluster.formed()
        let refusal = cluster.ask("SKEIN.MEET 127.0.0.1 7004\r\n", try cluster.open(0))
        #expect(refusal.hasPrefix("-ERR The member at 10.0.0.1 cannot reach a node at 127.0.0.1"))
    }

    /// The directory came from another machine, or the port was changed.
    @Test func `a single node has the address in its configuration`() throws {
        let cluster = try EngineCluster.formed(nodes: 1)
        cluster.stop(0)
        cluster.nodes[0].configuration.join = true
        cluster.nodes[0].configuration.initialCluster = [
            InitialMember(name: "n1", host: "127.0.0.1", port: 17009)
        ]
        (cluster.nodes[0].configuration.port, cluster.nodes[0].configuration.clusterPort) = (
            7009, 17009
        )
        try cluster.start(0)
        #expect(
            cluster.run(until: {
                guard let client = try? cluster.open(0) else { return false }
                return cluster.ask("SKEIN.NODES\r\n", client).contains(":17009\r\n")
            }))
        // Other machines cannot reach this address.
        let client = try cluster.open(0)
        let refusal = cluster.ask(Self.meet(1), client, milliseconds: 100)
        #expect(
            refusal.contains("Other machines cannot reach this node at 127.0.0.1"), "\(refusal)")
    }

    @Test func `a removed node with its old directory is refused and told why`() throws {
        let cluster = try EngineCluster.formed()
        let client = try cluster.open(0)
        #expect(cluster.expect("+OK\r\n", to: "SKEIN.FORGET 3\r\n", client) == nil)
        #expect(cluster.run(until: { Self.consists(cluster, of: [0, 1]) }))
        cluster.stop(2)
        cluster.nodes[2].configuration.initialCluster = []
        cluster.nodes[2].configuration.join = true
        try cluster.start(2)
        #expect(cluster.expect("+OK\r\n", to: Self.meet(2), client) == nil)
        #expect(
            cluster.run(until: {
                let nodes = cluster.ask("SKEIN.NODES\r\n", client)
                return nodes.contains("refused") && nodes.contains("a node that was removed")
            }), "\(cluster.lines.suffix(20).joined(separator: "\n"))")
        #expect(Self.consists(cluster, of: [0, 1]))
    }

    @Test func `a node that waits for others says for which, and why`() throws {
        let cluster = try EngineCluster(nodes: 3)
        cluster.stop(1)
        cluster.run(milliseconds: 5000)
        let founding = cluster.nodes[0].lines.filter { $0.contains("waiting reason=") }
        #expect(founding.count == 1, "\(cluster.nodes[0].lines)")
        #expect(founding.first?.contains("for=\"n2 at 10.0.0.2:17000 (not reachable)\"") == true)
        try cluster.start(1)
        #expect(cluster.run(until: { cluster.isServing() }))
        // Long enough for the node to notice that it waits for nobody.
        cluster.run(milliseconds: 2000)
        cluster.stop(0)
        cluster.stop(1)
        cluster.run(milliseconds: 40_000)
        let alone = cluster.nodes[2].lines.filter { $0.contains("no leader without a majority") }
        #expect(alone.count == 2, "\(alone)")
        #expect(alone.allSatisfy { $0.contains("n1 at") && $0.contains("n2 at") })
    }

    @Test func `a single node becomes a cluster of three`() throws {
        let cluster = try Self.loneNode()
        let client = try cluster.open(0)
        #expect(cluster.expect("+OK\r\n", to: "SET a 1\r\n", client) == nil)
        try Self.grow(cluster, by: 2)
        cluster.stop(0)
        #expect(cluster.run(until: { cluster.isServing() }))
        let other = try cluster.open(2)
        #expect(cluster.expect("$1\r\n1\r\n", to: "GET a\r\n", other) == nil)
    }

    @Test func `a waiting node says so, and a node with a live member's name is refused`() throws {
        let cluster = try EngineCluster.formed()
        let waiting = try cluster.addNode()
        cluster.run(milliseconds: 500)
        let there = try cluster.open(waiting)
        #expect(cluster.ask("GET a\r\n", there).contains("SKEIN.MEET"))
        #expect(cluster.ask(Self.meet(0), there).contains("-CLUSTERDOWN"))
        // This name belongs to a live member.
        let double = try cluster.addNode(named: "n2")
        let client = try cluster.open(0)
        #expect(cluster.expect("+OK\r\n", to: Self.meet(double), client) == nil)
        cluster.run(milliseconds: 3000)
        #expect(Self.consists(cluster, of: [0, 1, 2]))
        #expect(cluster.nodes[double].process!.engine.muteReason != nil)
        #expect(cluster.lines.contains { $0.contains("node-name n2 is that of node 2") })
        for (text, response) in [
            ("SKEIN.MEET 10.0.0.9 0", "-ERR Invalid base port"),
            ("SKEIN.MEET 10.0.0.9 60000", "-ERR Invalid bus port"),
            ("SKEIN.FORGET nobody", "-ERR Unknown node nobody"),
            ("SKEIN.TRANSFER 9 1", "-ERR Unknown group 9"),
            ("CLUSTER KEYSLOT a", "-ERR This instance has cluster support disabled"),
        ] {
            let reply = cluster.ask(text + "\r\n", client, milliseconds: 100)
            #expect(reply.hasPrefix(response), "\(text): \(reply)")
        }
    }

    @Test func `leadership is transferred to the requested node`() throws {
        let cluster = try EngineCluster.formed(groups: 2)
        for target in [2, 0, 1] {
            let client = try cluster.open(1)
            #expect(
                cluster.expect("+OK\r\n", to: "SKEIN.TRANSFER 2 \(target + 1)\r\n", client) == nil)
            #expect(cluster.run(until: { cluster.leader(2) == target }))
        }
    }

    @Test func `CLUSTER agrees with INFO, and SKEIN.NODES lists the nodes`() throws {
        let cluster = try EngineCluster.formed(groups: 2)
        try Self.grow(cluster, by: 1)
        #expect(cluster.run(until: { cluster.isServing(groups: 2) }))
        let client = try cluster.open(0)
        #expect(cluster.ask("INFO cluster\r\n", client).contains("cluster_enabled:0"))
        for text in ["INFO", "NODES", "SLOTS", "SHARDS", "MEET 10.0.0.9 7000", "HELP"] {
            #expect(
                cluster.ask("CLUSTER \(text)\r\n", client)
                    == "-ERR This instance has cluster support disabled\r\n")
        }
        #expect(cluster.ask("SKEIN.NODES\r\n", client).contains("member"))
    }

    @Test func `the directory of a node that joined can be recovered`() throws {
        let cluster = try EngineCluster.formed(groups: 2)
        try Self.grow(cluster, by: 1)
        let client = try cluster.open(3)
        #expect(cluster.expect("+OK\r\n", to: "SET a 1\r\n", client) == nil)
        #expect(cluster.run(until: cluster.isConverged))
        for node in 0..<4 { cluster.stop(node) }
        let last = cluster.nodes[3]
        var parameters = WALParameters(saltSeed: 77)
        parameters.segmentBytes = 1 << 20
        var recovered = try WALRecovery.recover(from: last.disk, parameters)
        var recovery = try ClusterRecovery(
            &recovered, of: try DirectoryMergeTests().remains(of: last), nodeName: nil, random: 5)
        let batch = recovery.batch(unixMilliseconds: 0)
        last.disk.store(LogBatch(batch))
        try cluster.start(3)
        #expect(
            cluster.run(until: { cluster.isServing(groups: 2) }),
            "\(cluster.lines.suffix(10).joined(separator: "\n"))")
        // The old cluster's node ids are not used again, because they identify commands.
        #expect(last.id.raw == 5)
        let again = try cluster.open(3)
        #expect(
            cluster.expect("$1\r\n1\r\n+OK\r\n", to: "GET a\r\nSET b 1\r\n", again) == nil)
        // The others refuse it, and continue without it.
        for node in 0..<3 { try cluster.start(node) }
        cluster.run(milliseconds: 3000)
        #expect(cluster.leader(1) != nil && last.process!.engine.muteReason == nil)
        // The new cluster can grow.
        cluster.stop(0)
        cluster.stop(1)
        cluster.stop(2)
        let new = try cluster.addNode(named: "n9")
        let third = try cluster.open(3)
        #expect(cluster.expect("+OK\r\n", to: Self.meet(new), third) == nil)
        #expect(
            cluster.run(until: { Self.consists(cluster, of: [3, new]) }),
            "\(cluster.lines.suffix(20).joined(separator: "\n"))")
        #expect(cluster.nodes[new].id.raw == 6)
        let fourth = try cluster.open(new)
        #expect(cluster.expect("+OK\r\n:1\r\n", to: "SET c 1\r\nINCR d\r\n", fourth) == nil)
    }
}
