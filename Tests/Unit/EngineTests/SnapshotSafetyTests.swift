import Bytes
import Raft
import Settings
import Snapshot
import Testing

@_spi(Admin) @testable import Engine
@testable import Groups
@testable import NodeCore
@testable import Replication
@testable import Simulator
@testable import Snapshotting

/// Useful snapshots must be kept, and useless ones removed.
@Suite struct SnapshotSafetyTests {
    private static func ids(_ cluster: EngineCluster, _ node: Int) -> [SnapshotID] {
        cluster.nodes[node].snapshots.ids.filter { $0.group.raw == 1 }
    }

    /// Makes a node write a snapshot of its data group, and returns its id.
    private static func save(_ cluster: EngineCluster, _ node: Int) throws -> SnapshotID {
        let before = ids(cluster, node).first
        let client = try cluster.open(node)
        #expect(cluster.expect("+Background saving started\r\n", to: "BGSAVE\r\n", client) == nil)
        let isWritten = cluster.run { ids(cluster, node).first != before }
        #expect(isWritten)
        // The same holds for the system group.
        #expect(
            cluster.run { cluster.nodes[node].process?.engine.groups.snapshots.isBusy == false })
        return try #require(ids(cluster, node).first)
    }

    // MARK: Unreadable files

    @Test func `a single node keeps snapshots that are temporarily unreadable`()
        throws
    {
        let cluster = try SnapshotTests.cluster(nodes: 1)
        try SnapshotTests.fill(cluster, 0, 0..<500)
        #expect(cluster.run { (cluster.replica(0)?.firstIndex ?? 0) > 100 })
        cluster.stop(0)
        let snapshots = cluster.nodes[0].snapshots
        let before = snapshots.ids
        try cluster.start(0)
        snapshots.refused = Set(before)
        #expect(cluster.run { cluster.nodes[0].exit != nil })
        guard case .fatal(let reason) = cluster.nodes[0].exit else {
            Issue.record("it did not stop")
            return
        }
        #expect(reason.contains(".snap cannot be read: Input/output error"))
        #expect(!reason.contains("is lost"))
        #expect(snapshots.ids == before, "a file was removed that was only not read")
        snapshots.refused = []
        try cluster.start(0)
        #expect(cluster.run { cluster.isServing() })
        try SnapshotTests.read(cluster, 0, 0..<500)
    }

    @Test func `a replica with unreadable snapshots gets one from a peer, and keeps its own`()
        throws
    {
        let cluster = try SnapshotTests.cluster()
        try SnapshotTests.fill(cluster, 0, 0..<500)
        let odd = cluster.follower()
        #expect(cluster.run { (cluster.replica(odd)?.firstIndex ?? 0) > 100 })
        cluster.stop(odd)
        let snapshots = cluster.nodes[odd].snapshots
        let before = Set(snapshots.ids)
        try cluster.start(odd)
        snapshots.refused = before
        let lines = cluster.nodes[odd].lines.count
        let lacks = { cluster.nodes[odd].lines[lines...].contains { $0.hasPrefix("state-lost") } }
        #expect(cluster.run(until: lacks))
        #expect(before.isSubset(of: snapshots.ids), "a file was removed that was only not read")
        snapshots.refused = []
        #expect(cluster.run(seconds: 60) { cluster.isConverged() && cluster.isServing() })
        try SnapshotTests.read(cluster, odd, 0..<500)
        // The received snapshot replaces the unreadable ones.
        let process = try #require(cluster.nodes[odd].process)
        let durable = process.engine.groups.snapshots.groups[GroupID(1)].durable.map(\.id)
        #expect(cluster.run { Self.ids(cluster, odd) == durable })
    }

    @Test func `an unreadable newest snapshot is kept until two newer ones exist`() throws {
        let cluster = try SnapshotTests.cluster(nodes: 1, wal: 1 << 20)
        var saved: [SnapshotID] = []
        for number in 0..<2 {
            try SnapshotTests.fill(cluster, 0, number * 50..<number * 50 + 50)
            saved.append(try Self.save(cluster, 0))
        }
        cluster.stop(0)
        let snapshots = cluster.nodes[0].snapshots
        try cluster.start(0)
        snapshots.refused = [saved[1]]
        #expect(cluster.run { cluster.isServing() })
        #expect(cluster.nodes[0].lines.contains { $0.hasPrefix("snapshot-unreadable") })
        #expect(Self.ids(cluster, 0) == [saved[1], saved[0]])
        try SnapshotTests.read(cluster, 0, 0..<100)
        // After two newer ones it is removed like any old snapshot.
        for number in 2..<4 {
            try SnapshotTests.fill(cluster, 0, number * 50..<number * 50 + 50)
            saved.append(try Self.save(cluster, 0))
        }
        #expect(cluster.run { Self.ids(cluster, 0) == [saved[3], saved[2]] })
        cluster.stop(0)
        try cluster.start(0)
        #expect(cluster.run { cluster.isServing() })
        try SnapshotTests.read(cluster, 0, 0..<200)
    }

    @Test func `a leader that cannot read its snapshot for a follower writes a new one`() throws {
        let cluster = try SnapshotTests.cluster()
        try SnapshotTests.fill(cluster, 0, 0..<20)
        let leader = try #require(cluster.leader())
        let lost = cluster.follower()
        cluster.stop(lost)
        try SnapshotTests.fill(cluster, leader, 20..<600)
        #expect(cluster.run { (cluster.replica(leader)?.firstIndex ?? 0) > 200 })
        let snapshots = cluster.nodes[leader].snapshots
        try cluster.start(lost)
        let process = try #require(cluster.nodes[leader].process)
        // Including the one that the leader may be writing.
        let isTold = {
            snapshots.refused = Set(snapshots.ids)
            return cluster.nodes[leader].lines.contains { $0.hasPrefix("snapshot-unreadable") }
        }
        #expect(cluster.run(until: isTold))
        let unread = process.engine.groups.snapshots.groups[GroupID(1)].unread
        #expect(!unread.isEmpty)
        #expect(
            unread.allSatisfy(snapshots.ids.contains),
            "a file was removed that was only not read")
        snapshots.refused = Set(unread)
        try SnapshotTests.fill(cluster, leader, 600..<610)
        #expect(cluster.run(seconds: 60) { cluster.isConverged() && cluster.isServing() })
        try SnapshotTests.read(cluster, lost, 0..<610)
    }

    // MARK: Cutting the log

    @Test func `a replica can drop its state in the turn after its log was cut`() throws {
        let cluster = try SnapshotTests.cluster(wal: 4 << 20)
        try SnapshotTests.fill(cluster, 0, 0..<50)
        let odd = cluster.follower()
        let saved = try Self.save(cluster, odd)
        let node = cluster.nodes[odd]
        let process = try #require(node.process)
        #expect(process.engine.groups.replicas[GroupID(1)].core.log.firstIndex == 1)
        // The log suddenly exceeds its limit, so it is cut to the snapshot at the end of a turn.
        process.engine.context.configuration.walMaxSize = 1
        process.engine.groups.snapshots.checkSoon()
        process.engine.context.needsFullTurn = true
        cluster.turn(node)
        process.engine.context.configuration.walMaxSize = 4 << 20
        #expect(process.engine.groups.replicas[GroupID(1)].core.log.firstIndex == saved.index + 1)
        process.engine.reportDivergence(of: GroupID(1), at: saved.index)
        cluster.turn(node)
        #expect(cluster.run(seconds: 60) { cluster.isConverged() && cluster.isServing() })
        try SnapshotTests.read(cluster, odd, 0..<50)
        cluster.stop(odd)
        try cluster.start(odd)
        #expect(cluster.run(seconds: 60) { cluster.isConverged() && cluster.isServing() })
        try SnapshotTests.read(cluster, odd, 0..<50)
    }

    // MARK: Abandoned files

    @Test func `a snapshot that becomes durable after it was abandoned is removed`() throws {
        let cluster = try SnapshotTests.cluster(wal: 4 << 20)
        try SnapshotTests.fill(cluster, 0, 0..<50)
        let odd = cluster.follower()
        let first = try Self.save(cluster, odd)
        try SnapshotTests.fill(cluster, 0, 50..<100)
        let node = cluster.nodes[odd]
        let process = try #require(node.process)
        let client = try cluster.open(odd)
        cluster.send("BGSAVE\r\n", client)
        let isFinished = {
            let taking = process.engine.groups.snapshots.taking
            return taking?.group == GroupID(1) && taking?.isFinished == true
        }
        #expect(cluster.run(until: isFinished))
        let stored = try #require(process.engine.groups.snapshots.groups[GroupID(1)].durable.first)
        #expect(stored.id == first)
        // The state is replaced before the file is durable.
        process.engine.load(stored, into: GroupID(1))
        #expect(cluster.run(seconds: 60) { cluster.isConverged() && cluster.isServing() })
        let durable = { process.engine.groups.snapshots.groups[GroupID(1)].durable.map(\.id) }
        #expect(cluster.run { Self.ids(cluster, odd) == durable() })
        try SnapshotTests.read(cluster, odd, 0..<100)
    }

    @Test func `a snapshot that is reported twice is kept`() throws {
        let cluster = try SnapshotTests.cluster(nodes: 1, wal: 4 << 20)
        try SnapshotTests.fill(cluster, 0, 0..<50)
        let saved = try Self.save(cluster, 0)
        let process = try #require(cluster.nodes[0].process)
        let summary = try process.snapshots.verify(saved)
        process.engine.snapshotMoved(.durable(summary), now: cluster.now)
        cluster.run(milliseconds: 100)
        #expect(Self.ids(cluster, 0) == [saved])
    }
}
