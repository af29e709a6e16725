import Bytes
import Engine
import NodeCore
import PeerProtocol
import Raft
import Settings
import Testing

extension EngineCluster {
    /// Restarts a node with a snapshot, which it keeps loading until `isSnapshotThreadStalled` is cleared.
    func restartLoading(_ node: Int) throws {
        let client = try open(node)
        try #require(expect("+OK\r\n", to: "SET loaded 1\r\n", client) == nil)
        try #require(expect("+Background saving started\r\n", to: "BGSAVE\r\n", client) == nil)
        run(milliseconds: 2000)
        stop(node)
        nodes[node].isSnapshotThreadStalled = true
        try start(node)
        run(milliseconds: 2000)
        try #require(ask("GET loaded\r\n", try open(node)).hasPrefix("-LOADING"))
    }
}

/// A node that loads its snapshots has a complete log and sends heartbeats, but cannot serve.
@Suite struct LoadingNodeTests {
    /// A cluster whose only group counts as large, and has three replicas.
    private func large(nodes: Int) throws -> EngineCluster {
        var limits = NodeLimits()
        limits.longLoadBytes = 100_000
        let cluster = try EngineCluster(nodes: nodes, seed: 1, limits: limits) {
            ($0.replicationFactor, $0.autoSplit) = (3, false)
        }
        cluster.run(milliseconds: 5000)
        try #require(cluster.ask("SETRANGE a 5000000 x\r\n", try cluster.open(0)) == ":5000001\r\n")
        return cluster
    }

    @Test func `a learner is promoted only when it has loaded a large snapshot`() throws {
        let cluster = try large(nodes: 4)
        let client = try cluster.open(try #require(cluster.leader()))
        for _ in 0..<2 { _ = cluster.ask("INCR b\r\nBGSAVE\r\n", client, milliseconds: 2000) }
        cluster.send("SKEIN.DRAIN \(cluster.follower() + 1)\r\n", client)
        try #require(cluster.run { cluster.replica(3)?.isLoading == true })
        cluster.nodes[3].isSnapshotThreadStalled = true
        let isVoter = { cluster.replica(3)?.voters.contains(NodeID(4)) == true }
        #expect(!cluster.run(seconds: 10, until: isVoter))
        cluster.nodes[3].isSnapshotThreadStalled = false
        #expect(cluster.run(until: isVoter))
    }

    @Test func `a leader hands over before a snapshot during which it cannot apply`() throws {
        let cluster = try large(nodes: 3)
        let leader = try #require(cluster.leader())
        let (client, other) = (try cluster.open(leader), try cluster.open(cluster.follower()))
        cluster.nodes[leader].process?.engine.setProcessMemory(40 << 20)
        cluster.send("BGSAVE\r\n", client)
        for bit in 0..<2 {
            try #require(
                cluster.run { cluster.lines.count { $0.contains("snapshot-begin id=g1") } > bit })
            cluster.nodes[leader].isSnapshotThreadStalled = true
            #expect(cluster.ask("SETBIT a \(bit) 1\r\n", other) == ":0\r\n")
            // A follower replies to a write when it has applied it. Only a read needs the leader's state.
            #expect(cluster.ask("GETBIT a \(bit)\r\n", other) == ":1\r\n")
            cluster.nodes[leader].isSnapshotThreadStalled = false
        }
        #expect(cluster.run { cluster.lines.contains { $0.contains("snapshot-durable id=g1") } })
        #expect(cluster.lines.count { $0.contains("snapshot-abandoned id=g1") } == 1)
    }

    @Test func `a node that was ready does not reply LOADING when it receives a snapshot`() throws {
        let cluster = try large(nodes: 3)
        let (client, node) = (try cluster.open(try #require(cluster.leader())), cluster.follower())
        cluster.stop(node)
        for _ in 0..<2 { _ = cluster.ask("INCR b\r\nBGSAVE\r\n", client, milliseconds: 2000) }
        cluster.nodes[node].isSnapshotThreadStalled = true
        try cluster.start(node)
        cluster.run(milliseconds: 1000)
        let own = try cluster.open(node)
        #expect(cluster.ask("SKEIN.READY\r\n", own).hasPrefix("-LOADING"))
        cluster.run(milliseconds: 4000)
        #expect(cluster.ask("SKEIN.READY\r\n", own) == "+OK\r\n")
        cluster.nodes[node].isSnapshotThreadStalled = false
        try #require(cluster.run { cluster.replica(node)?.isLoading == true })
        cluster.nodes[node].isSnapshotThreadStalled = true
        cluster.run(milliseconds: 200)
        #expect(cluster.ask("INCR b\r\nGET b\r\n", own) == ":3\r\n$1\r\n3\r\n")
    }

    @Test func `a node that wins an election while it is loading hands over`() throws {
        let cluster = try large(nodes: 3)
        let (leader, loading) = (try #require(cluster.leader()), cluster.follower())
        let healthy = 3 - leader - loading
        try cluster.restartLoading(loading)
        cluster.hold(from: leader, to: healthy)
        try #require(cluster.ask("INCR b\r\n", try cluster.open(leader)) == ":1\r\n")
        cluster.stop(leader)
        try #require(cluster.run { cluster.leader() == loading })
        #expect(cluster.run(seconds: 1) { cluster.leader() == healthy })
        #expect(cluster.ask("INCR b\r\n", try cluster.open(healthy)) == ":2\r\n")
    }

    @Test func `a node is listed as loading, and gets no leadership until it has loaded`() throws {
        let cluster = try EngineCluster.formed()
        let (leader, node) = (try #require(cluster.leader()), cluster.follower())
        cluster.nodes[node].configuration.leaderPriority = 200
        try cluster.restartLoading(node)
        let client = try cluster.open(leader)
        #expect(cluster.ask("SKEIN.NODES\r\n", client).contains("loading"))
        cluster.run(milliseconds: 15_000)
        #expect(!cluster.lines.contains { $0.contains("leader-transfer") })
        #expect(cluster.leader() == leader)

        cluster.nodes[node].isSnapshotThreadStalled = false
        #expect(cluster.run { cluster.leader() == node })
        #expect(!cluster.ask("SKEIN.NODES\r\n", client).contains("loading"))
    }

    @Test func `a leader that stops passes over a node that is loading`() throws {
        let cluster = try EngineCluster.formed()
        // Of two followers with equal logs, the first one would be chosen.
        let (leader, node) = (try #require(cluster.leader()), cluster.follower())
        try cluster.restartLoading(node)
        cluster.nodes[leader].process?.engine.shutdown(now: cluster.now)
        cluster.nodes[leader].process?.hasEvents = true
        #expect(cluster.run(seconds: 0.2) { cluster.leader() == 3 - leader - node })
    }

    @Test func `a leader that stops begins another transfer if the first has timed out`() throws {
        let cluster = try EngineCluster.formed()
        let leader = try #require(cluster.leader())
        cluster.replace = { bytes, _, _ in
            let span = bytes.span
            guard let frame = try? PeerFrame(in: span), frame.kind == .raft else { return bytes }
            var reader = ByteReader(frame.body)
            _ = try? reader.readVarint()
            return (try? RaftMessage.decode(&reader))?.body == .timeoutNow ? nil : bytes
        }
        cluster.nodes[leader].process?.engine.shutdown(now: cluster.now)
        cluster.nodes[leader].process?.hasEvents = true
        cluster.run(milliseconds: 450)
        #expect(cluster.leader() == leader)
        cluster.replace = nil
        #expect(cluster.run(seconds: 0.3) { ![nil, leader].contains(cluster.leader()) })
    }

    @Test(arguments: [false, true]) func `a ping carries the flag beside the priority`(
        isLoading: Bool
    ) throws {
        var ping = LivenessPing(
            sender: NodeID(1), boot: 1, sendTime: Instant(nanoseconds: 5), sequence: 1)
        (ping.priority, ping.isLoading) = (LivenessPing.priorityMax, isLoading)
        var bytes = ByteBuffer()
        LivenessMessage.ping(ping).encode(into: &bytes)
        let decoded = try LivenessMessage.decode(bytes.readable)
        #expect(decoded == .ping(ping))
    }
}
