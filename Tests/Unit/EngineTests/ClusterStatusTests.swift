import Administration
import Cluster
import PeerProtocol
import RESP
import Raft
import Settings
import Simulator
import Testing

@_spi(Admin) @testable import Engine
@testable import NodeCore

extension EngineCluster {
    /// What `skein status` concludes from the replies of the running nodes, apart from `hidden`.
    func status(without hidden: Int? = nil, occupantReasons: [Int: String] = [:]) throws
        -> ClusterStatus
    {
        let asked = nodes.filter { $0.process != nil && !$0.isPaused && $0.index != hidden }
        let replies = try asked.compactMap { NodeStatus(try table("SKEIN.STATUS", $0.index)) }
        return try #require(ClusterStatus(replies, occupantReasons: occupantReasons))
    }

    /// The reply to a command that lists maps, with numbers as text.
    func table(_ command: String, _ node: Int) throws -> [[String: String]] {
        let client = try open(node)
        send(command + "\r\n", client)
        turn(nodes[node])
        var parser = ReplyParser()
        parser.append(outputBytes(client))
        guard case .array(let lines) = try parser.next() else {
            throw TestError.neverHappened("a reply to \(command)")
        }
        return try lines.map { line in
            guard case .array(let parts) = line else { throw TestError.neverHappened("a map") }
            let words = parts.map { part in
                guard case .bulk(let bytes) = part else { return "\(part.number ?? -1)" }
                return String(decoding: bytes, as: UTF8.self)
            }
            let pairs = stride(from: 0, to: words.count, by: 2).map { (words[$0], words[$0 + 1]) }
            return Dictionary(uniqueKeysWithValues: pairs)
        }
    }
}

/// The verdict of `skein status`, from the nodes' replies to SKEIN.STATUS.
@Suite struct ClusterStatusTests {
    private func formed(nodes: Int = 3) throws -> EngineCluster {
        let cluster = try EngineCluster.formed(nodes: nodes) { $0.replicationFactor = nodes }
        cluster.run(milliseconds: 1000)
        let verdict = try cluster.status().verdict
        try #require(verdict == .healthy)
        return cluster
    }

    /// Nodes that are all added to one zone never complete a copyset.
    @Test(arguments: [false, true])
    func `the advice on growth mentions zones only if there are several`(hasZones: Bool) throws {
        let cluster = try EngineCluster.formed {
            $0.replicationFactor = 3
            if hasZones { $0.zone = $0.nodeName }
        }
        cluster.run(milliseconds: 1000)
        let advice = try cluster.status().growth
        #expect(advice.contains("write throughput grows with 3 more nodes."))
        #expect(advice.hasSuffix("Add nodes to the zones that have fewest.") == hasZones)
    }

    @Test func `two dead nodes of five take exactly the groups that both hold`() throws {
        let (cluster, holders) = try EngineCluster.spread(groups: 8)
        #expect(try cluster.status().isSafeToStopNode)
        let map = cluster.nodes[0].process!.engine.context.map!
        let dead = holders[..<2].map { UInt16($0 + 1) }
        let lost = map.groups.filter { group in
            dead.allSatisfy { group.placement.voters.contains($0) }
        }
        for node in holders[..<2] { cluster.stop(node) }
        // Also before any timeout has told the survivors.
        for pause in [5, 3000] {
            cluster.run(milliseconds: pause)
            let status = try cluster.status()
            #expect(status.verdict == .unavailable && !status.isSafeToStopNode)
            let down = status.groups.filter { $0.problems.first == "no majority" }
            #expect(down.map(\.number) == lost.map { Int($0.id) })
            #expect(down.allSatisfy { $0.leader == nil && $0.inSync == 1 })
            #expect(down.first?.problems.dropFirst() == dead.map { "n\($0) down" }[...])
        }
        for node in holders[..<2] { try cluster.start(node) }
        #expect(try cluster.status().verdict != .healthy)
        cluster.run(milliseconds: 4000)
        #expect(try cluster.status().isSafeToStopNode)
    }

    @Test func `it works without the system group, and does not believe a leader that is cut off`()
        throws
    {
        let cluster = try formed()
        let leader = try #require(cluster.leader())
        for node in cluster.nodes where node.index != leader { node.isPaused = true }
        cluster.run(milliseconds: 1500)
        let status = try cluster.status()
        #expect(status.groups.map(\.problems.first) == ["no majority", "no majority"])
        #expect(status.nodes.count { $0.state == "down" } == 2)
    }

    @Test func `a peer that is both relayed and unheard is named once`() throws {
        let cluster = try formed()
        cluster.hold(from: 0, to: 1)
        cluster.run(milliseconds: 2000)
        let replies = try (0..<3).compactMap { node in
            var lines = try cluster.table("SKEIN.STATUS", node)
            if node == 0 { lines[0]["relayed"] = "n2,n3" }
            return NodeStatus(lines)
        }
        let remedies = try #require(ClusterStatus(replies)).remedies
        #expect(remedies.contains { $0.hasPrefix("n2 has no direct link to n1.") })
        #expect(remedies.contains { $0.hasPrefix("n1 has no direct link to n2, n3.") })
    }

    @Test func `a loading node is not up`() throws {
        let cluster = try formed()
        let node = cluster.follower()
        try cluster.restartLoading(node)
        let loading = try cluster.status()
        #expect(loading.verdict == .degraded && loading.nodes[node].state == "loading")
        #expect(loading.groups[1].problems == ["n\(node + 1) loading"])
        cluster.nodes[node].isSnapshotThreadStalled = false
        cluster.run(milliseconds: 1000)
        #expect(try cluster.status().isSafeToStopNode)
    }

    @Test func `a follower that is alive but gets no entries degrades its group`() throws {
        let cluster = try formed()
        let (client, node) = (try cluster.open(try #require(cluster.leader())), cluster.follower())
        // A frame has its kind behind eight bytes, and then the group.
        cluster.replace = { frame, _, to in
            to == node && frame[8] == PeerFrameKind.raft.rawValue && frame[9] == 1 ? nil : frame
        }
        for _ in 0..<100 {
            try #require(cluster.expect("+OK\r\n", to: "SET a 1\r\n", client) == nil)
        }
        let status = try cluster.status()
        #expect(status.verdict == .degraded && status.nodes.allSatisfy { $0.state == "up" })
        #expect(
            status.groups[1].inSync == 2
                && status.groups[1].problems.first?.hasPrefix("n\(node + 1) ") == true)
    }

    @Test func `without a leader, a replica that lacks committed entries is not in sync`() throws {
        let cluster = try formed(nodes: 5)
        let (leader, behind) = (try #require(cluster.leader()), cluster.follower())
        cluster.stop(behind)
        let client = try cluster.open(leader)
        for _ in 0..<100 {
            try #require(cluster.expect("+OK\r\n", to: "SET a 1\r\n", client) == nil)
        }
        cluster.run(milliseconds: 1000)
        #expect(try cluster.status().remedies.contains { $0.contains("skein node remove") })

        let current = try #require(cluster.nodes.indices.first { $0 != leader && $0 != behind })
        for node in cluster.nodes.indices where node != current && node != behind {
            cluster.stop(node)
        }
        try cluster.start(behind)
        cluster.run(milliseconds: 3000)
        let status = try cluster.status()
        #expect(status.groups[1].inSync == 1)
        #expect(status.groups[1].problems.contains { $0.hasPrefix("n\(behind + 1) lagging by") })
        // A group without a majority cannot change its members.
        #expect(!status.remedies.contains { $0.contains("skein node remove") })
    }

    @Test func `a leader that cannot be asked is unknown, neither dead nor well`() throws {
        let cluster = try formed()
        let leader = try #require(cluster.leader())
        let status = try cluster.status(without: leader)
        #expect(status.verdict == .degraded && status.nodes[leader].state == "unreachable")
        #expect(
            status.groups[1].leader == nil && status.groups[1].problems.first == "leader unknown")
    }

    @Test func `a node that cannot be asked is no leader if nobody follows it`() throws {
        let cluster = try formed()
        let leader = try #require(cluster.leader())
        let replies = try (0..<3).filter { $0 != leader }.compactMap { node in
            NodeStatus(
                try cluster.table("SKEIN.STATUS", node).map {
                    $0["kind"] == "replica" ? $0.merging(["leader": "0"]) { $1 } : $0
                })
        }
        let status = try #require(ClusterStatus(replies))
        #expect(status.nodes[leader].state == "unreachable")
        #expect(status.verdict == .unavailable && status.groups[1].problems.first == "no leader")
    }

    @Test(arguments: [1, 2]) func `a small cluster is healthy, but cannot spare a node`(nodes: Int)
        throws
    {
        #expect(try !formed(nodes: nodes).status().isSafeToStopNode)
    }
}
