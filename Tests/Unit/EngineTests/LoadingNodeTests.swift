import Bytes
import Engine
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
