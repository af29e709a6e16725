import Bytes
import Cluster
import Directives
import Raft
import Settings
import Testing

@_spi(Admin) @testable import Engine
@testable import Groups

/// Groups that are on some of the nodes only. Clients notice nothing of that.
@Suite struct PlacementTests {
    /// Five nodes, and groups that are on three of them each.
    private func formed(
        nodes: Int = 5, groups: Int = 4, _ change: (inout Configuration) -> Void = { _ in }
    ) throws -> EngineCluster {
        let cluster = try EngineCluster(nodes: nodes, groups: groups, seed: 1) {
            $0.replicationFactor = 3
            change(&$0)
        }
        try #require(cluster.run { self.isSettled(cluster, groups: groups) })
        return cluster
    }

    /// Whether every group is where it belongs, and has a leader that its nodes know.
    private func isSettled(_ cluster: EngineCluster, groups: Int) -> Bool {
        let engines = cluster.nodes.compactMap(\.process)
        return engines.allSatisfy { $0.engine.isPlacementSettled }
            && (0...groups).allSatisfy { group in
                let replicas = engines.compactMap { process in
                    process.engine.replicas.first { $0.group == GroupID(UInt32(group)) }
                }
                return replicas.contains(where: \.hasCommittedInTerm)
                    && replicas.allSatisfy { $0.applied == replicas[0].applied && $0.leader != nil }
            }
    }

    private func places(_ cluster: EngineCluster) -> [Int] {
        cluster.nodes.map { ($0.process?.engine.replicas.count ?? 1) - 1 }
    }

    private func equalStates(_ cluster: EngineCluster, groups: Int) -> Bool {
        (1...groups).allSatisfy { group in
            let hashes = cluster.nodes.compactMap {
                $0.process?.engine.stateHash(GroupID(UInt32(group)))
            }
            return hashes.count >= 3 && Set(hashes).count == 1
        }
    }

    @Test func `every node serves every key, whoever holds it`() throws {
        let cluster = try formed()
        #expect(places(cluster).reduce(0, +) == 12)
        #expect(places(cluster).allSatisfy { 2...3 ~= $0 })
        for node in 0..<5 {
            let client = try cluster.open(node)
            for key in 0..<8 {
                let name = "\(node):\(key)"
                // Reads between writes of one pipeline see them in order.
                #expect(
                    cluster.expect(
                        "+OK\r\n$1\r\n1\r\n:2\r\n$1\r\n2\r\n:0\r\n",
                        to:
                            "SET \(name) 1\r\nGET \(name)\r\nINCR \(name)\r\nGET \(name)\r\nEXISTS x\(name)\r\n",
                        client) == nil)
            }
            #expect(
                cluster.expect(
                    ":\(8 * (node + 1))\r\n", to: "DBSIZE\r\n", client) == nil)
        }
        #expect(cluster.run { self.equalStates(cluster, groups: 4) })
    }

    @Test func `long replies and messages of scripts come from the leader where no replica is`()
        throws
    {
        let cluster = try formed(groups: 1)
        let far = try #require(places(cluster).firstIndex(of: 0))
        let client = try cluster.open(far)
        let big = String(repeating: "b", count: 300_000)
        #expect(cluster.expect("+OK\r\n", to: command("SET", "a", big), client) == nil)
        #expect(
            cluster.expect("$300000\r\n\(big)\r\n", to: command("GETSET", "a", "1"), client) == nil)
        let listener = try cluster.open(far)
        #expect(
            cluster.expect(
                "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n", to: "SUBSCRIBE c\r\n", listener)
                == nil)
        let script = "redis.call('SET', KEYS[1], '2') redis.call('PUBLISH', 'c', 'done') return 7"
        #expect(cluster.expect(":7\r\n", to: command("EVAL", script, "1", "a"), client) == nil)
        let message = "*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$4\r\ndone\r\n"
        #expect(cluster.ask("", listener) == message)
        // A client that waits here gets what others push elsewhere.
        cluster.send("BLPOP q 0\r\n", client)
        cluster.run(milliseconds: 200)
        let other = try cluster.open((far + 1) % 5)
        #expect(cluster.expect(":1\r\n", to: "RPUSH q x\r\n", other) == nil)
        #expect(cluster.ask("", client) == "*2\r\n$1\r\nq\r\n$1\r\nx\r\n")
    }

    @Test func `keyspace events reach subscribers on nodes without the group, once each`() throws {
        let cluster = try formed(groups: 1) { try! $0.set(["notify-keyspace-events", "K$"]) }
        for node in 0..<5 {
            let listener = try cluster.open(node)
            let pattern = "$16\r\n__keyspace@0__:*\r\n"
            #expect(
                cluster.expect(
                    "*3\r\n$10\r\npsubscribe\r\n\(pattern):1\r\n",
                    to: "PSUBSCRIBE __keyspace@0__:*\r\n",
                    listener) == nil)
            let client = try cluster.open((node + 1) % 5)
            #expect(cluster.expect("+OK\r\n", to: "SET k\(node) 1\r\n", client) == nil)
            let event =
                "*4\r\n$8\r\npmessage\r\n\(pattern)$17\r\n__keyspace@0__:k\(node)\r\n$3\r\nset\r\n"
            #expect(cluster.ask("", listener) == event)
        }
    }

    @Test func `replicas move to nodes that join, and back when they are wanted there`() throws {
        let cluster = try formed(nodes: 3)
        let client = try cluster.open(0)
        let sets = (0..<100).map { "SET k\($0) v\($0)\r\n" }.joined()
        #expect(cluster.expect(String(repeating: "+OK\r\n", count: 100), to: sets, client) == nil)
        for _ in 0..<2 {
            let node = try cluster.addNode()
            #expect(
                cluster.run(seconds: 60) {
                    if cluster.nodes[node].process?.engine.nodeID.raw == 0 {
                        _ = cluster.ask(
                            "SKEIN.MEET \(cluster.nodes[node].host) 7000 17000\r\n", client)
                    }
                    return self.isSettled(cluster, groups: 4)
                })
        }
        #expect(places(cluster).allSatisfy { 2...3 ~= $0 }, "\(places(cluster))")
        for factor in [5, 3, 4, 3] {
            #expect(
                cluster.expect("+OK\r\n", to: "CONFIG SET replication-factor \(factor)\r\n", client)
                    == nil)
            #expect(
                cluster.run(seconds: 60) {
                    self.places(cluster).reduce(0, +) == 4 * factor
                        && self.isSettled(cluster, groups: 4)
                }, "\(places(cluster)) with \(factor)")
            #expect(equalStates(cluster, groups: 4))
        }
        for node in 0..<5 {
            let reader = try cluster.open(node)
            for key in [0, 50, 99] {
                let value = "v\(key)"
                #expect(
                    cluster.expect("$\(value.count)\r\n\(value)\r\n", to: "GET k\(key)\r\n", reader)
                        == nil)
            }
        }
        // All of them start again with exactly what belongs to them.
        for node in 0..<5 { cluster.stop(node) }
        for node in 0..<5 { try cluster.start(node) }
        #expect(cluster.run { self.isSettled(cluster, groups: 4) })
        #expect(places(cluster).reduce(0, +) == 12)
        let again = try cluster.open(4)
        #expect(cluster.expect(":100\r\n", to: "DBSIZE\r\n", again) == nil)
    }

    @Test func `a drained node serves clients without any group, and gets its share again`() throws
    {
        let cluster = try formed(nodes: 4)
        let client = try cluster.open(0)
        let sets = (0..<40).map { "SET k\($0) v\r\n" }.joined()
        #expect(cluster.expect(String(repeating: "+OK\r\n", count: 40), to: sets, client) == nil)
        let drained = try #require((0..<4).first { cluster.leader() == $0 })
        let id = cluster.nodes[drained].id.raw
        let plan = cluster.ask("SKEIN.BALANCE\r\n", client)
        #expect(plan.hasPrefix("*") && !plan.contains("replica"))
        #expect(cluster.expect("+OK\r\n", to: "SKEIN.DRAIN \(id)\r\n", client) == nil)
        #expect(
            cluster.run(seconds: 60) {
                self.places(cluster)[drained] == 0 && self.isSettled(cluster, groups: 4)
            }, "\(places(cluster))")
        let there = try cluster.open(drained)
        #expect(cluster.expect(":40\r\n", to: "DBSIZE\r\n", there) == nil)
        #expect(cluster.expect("+OK\r\n$1\r\nw\r\n", to: "SET k1 w\r\nGET k1\r\n", there) == nil)
        #expect(cluster.ask("SKEIN.NODES\r\n", client).contains("$7\r\ndrained\r\n"))
        // Three nodes are left, and each group needs three.
        let other = cluster.nodes[(drained + 1) % 4].id.raw
        #expect(
            cluster.ask("SKEIN.DRAIN \(other)\r\n", client)
                == "-ERR The node cannot be drained: 2 nodes would be left for the 3 replicas of each group\r\n"
        )
        #expect(cluster.ask("SKEIN.DRAIN 9\r\n", client) == "-ERR Unknown node 9\r\n")
        #expect(cluster.ask("SKEIN.DRAIN \(id) maybe\r\n", client) == "-ERR syntax error\r\n")
        #expect(cluster.expect("+OK\r\n", to: "SKEIN.DRAIN \(id) OFF\r\n", client) == nil)
        #expect(
            cluster.run(seconds: 60) {
                self.places(cluster) == [3, 3, 3, 3] && self.isSettled(cluster, groups: 4)
            }, "\(places(cluster))")
    }

    @Test func `the keys of a replica that has moved away are freed in slices`() throws {
        let cluster = try formed(nodes: 4, groups: 1)
        let client = try cluster.open(0)
        let mset = "MSET " + (0..<5000).map { "k\($0) v" }.joined(separator: " ") + "\r\n"
        #expect(cluster.expect("+OK\r\n+OK\r\n", to: mset + "SKEIN.DRAIN 1\r\n", client) == nil)
        func keyBytes() -> Int { cluster.nodes[0].process!.engine.groups.keyBytes() }
        #expect(cluster.run { self.places(cluster)[0] == 0 })
        #expect(keyBytes() > 100_000)
        #expect(cluster.run { keyBytes() < 1000 })
    }

    @Test func `a node that is gone for long is replaced, and gets its share when it returns`()
        throws
    {
        let cluster = try formed(nodes: 4) { $0.nodeReplaceAfterSeconds = 5 }
        cluster.stop(3)
        #expect(
            cluster.run(seconds: 60) {
                self.places(cluster).prefix(3).reduce(0, +) == 12
                    && self.isSettled(cluster, groups: 4)
            })
        try cluster.start(3)
        #expect(
            cluster.run(seconds: 60) {
                self.places(cluster) == [3, 3, 3, 3] && self.isSettled(cluster, groups: 4)
            }, "\(places(cluster))")
    }
}
