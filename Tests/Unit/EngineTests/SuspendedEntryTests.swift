import Bytes
import Groups
import NodeCore
import Raft
import Replication
import Settings
import Testing

@_spi(Admin) @testable import Engine

/// Background work while slow commands keep a replica in the middle of a log entry (`EntrySuspension`).
@Suite struct SuspendedEntryTests {
    private let cluster: EngineCluster
    private let leader: Int

    /// Each replica applies one slow command per turn.
    init() throws {
        let cluster = try EngineCluster(nodes: 3, hasTimers: true)
        try #require(cluster.run { cluster.leader() != nil })
        cluster.run(milliseconds: 3000)
        let reply = cluster.ask("SETRANGE large 600000 x\r\nSADD set a\r\n", try cluster.open(0))
        try #require(reply == ":600001\r\n:1\r\n")
        for node in cluster.nodes { node.commandTime = .milliseconds(25) }
        self.leader = try #require(cluster.leader())
        self.cluster = cluster
    }

    /// Logs the commands as one entry. Each needs its own connection, because a pipeline is paced.
    private func propose(_ commands: [String]) throws {
        let before = try #require(cluster.replica(leader)).lastIndex
        for command in commands { cluster.send(command + "\r\n", try cluster.open(leader)) }
        cluster.step()
        try #require(cluster.replica(leader)?.lastIndex == before + 1)
    }

    private func slowCommands(_ count: Int) -> [String] {
        Array(repeating: "SUNIONSTORE copy set", count: count)
    }

    @Test(arguments: [false, true], [47, 61, 83])
    func `a snapshot begins as soon as the entry is complete`(isFollower: Bool, length: Int) throws
    {
        let node = isFollower ? (leader + 1) % 3 : leader
        for _ in 0..<3 { try propose(slowCommands(length)) }
        try #require(cluster.run { cluster.replica(node)?.isBetweenStates == true })
        let suspended = try #require(cluster.replica(node)).applied + 1
        cluster.send("SKEIN.SNAPSHOT TAKE 1\r\n", try cluster.open(node))
        try #require(
            cluster.run { cluster.lines.contains { $0.contains("snapshot-begin id=g1@") } })
        #expect(cluster.lines.contains { $0.contains("snapshot-begin id=g1@\(suspended)/") })
    }

    @Test(arguments: [500_000, 900_000])
    func `memory that the entry has freed so far is not evicted again`(excess: Int) throws {
        let process = try #require(cluster.nodes[leader].process)
        let group = GroupID(1)
        func report(_ bytes: Int, asOf index: LogIndex) throws {
            let moment = process.engine.context.moment
            let report = ExcessReport(bytes: bytes, asOf: index, at: try #require(moment.clock))
            process.engine.groups.replicas[group].requestEviction(report, moment)
        }
        let before = try #require(cluster.replica(leader)).applied
        // A leader measures its data only from the first report on.
        try report(0, asOf: before)
        try propose(["DEL large"] + slowCommands(20))
        cluster.run(milliseconds: 50)
        try #require(cluster.replica(leader)?.isBetweenStates == true)
        // A follower that has not begun the entry still has the large value.
        try report(excess, asOf: before)
        let evicts = process.engine.groups.replicas[group].evictor.needsPolicy
        #expect(evicts == (excess > 600_000))
    }
}
