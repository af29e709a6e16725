import PeerProtocol
import Raft
import Settings
import Testing

@_spi(Admin) @testable import Engine
@testable import NodeCore
@testable import Simulator

/// A node that is out of date must not mistake a minority for the majority that knows the users. If it did so even for a moment,
/// it would serve a revoked user for another `acl-max-staleness`.
@Suite struct SystemQuorumTests {
    private let cluster: EngineCluster
    /// The system group's leader, the node that falls behind, and the third founder.
    private let leader: Int
    private let behind: Int
    private let third: Int

    init() throws {
        let cluster = try EngineCluster.formed {
            $0.replicationFactor = 3
            $0.access.stalenessSeconds = 2
        }
        cluster.run(milliseconds: 5000)
        let leader = try #require(cluster.leader(0))
        self.cluster = cluster
        self.leader = leader
        behind = (leader + 1) % 3
        third = (leader + 2) % 3
        try administer("ACL SETUSER ann on >pw &* +@all")
        try #require(try mayPublish())
    }

    private var quorum: SystemQuorum {
        cluster.nodes[behind].process!.engine.context.cluster.quorum
    }

    private func administer(_ command: String) throws {
        let admin = try cluster.open(third)
        try #require(cluster.expect("+OK\r\n", to: command + "\r\n", admin) == nil)
    }

    /// Whether the node that is behind serves the user. This takes one step.
    private func mayPublish() throws -> Bool {
        let client = try cluster.open(behind)
        cluster.send("AUTH ann pw\r\nPUBLISH a b\r\nQUIT\r\n", client)
        cluster.step()
        return cluster.output(client).contains(":0\r\n")
    }

    /// Whether a frame has a Raft message of the system group. See `RaftMessage.encode` for the types.
    private static func isSystemMessage(_ frame: [UInt8], type: UInt8) -> Bool {
        frame[8] == PeerFrameKind.raft.rawValue && frame[9] == 0 && frame[10] == type
    }

    private func growToFive() throws {
        for _ in 0..<2 {
            let new = try cluster.addNode()
            try administer("SKEIN.MEET \(cluster.nodes[new].host) 7000 17000")
            cluster.run(milliseconds: 8000)
        }
        try #require(quorum.members.voters.count == 3)
    }

    /// Leaves two of the three founders, but only two of the five voters, on one side.
    private func partition() {
        for one in [leader, behind] {
            for other in [third, 3, 4] {
                cluster.hold(from: one, to: other)
                cluster.hold(from: other, to: one)
                cluster.breakWires(one, other)
            }
        }
    }

    @Test func `a lagging replica stops trusting its voters when its leader steps down`() throws {
        let (behind, append) = (behind, UInt8(5))
        cluster.replace = { frame, _, to in
            to == behind && Self.isSystemMessage(frame, type: append) ? nil : frame
        }
        try growToFive()
        try #require(quorum.isCurrent && cluster.leader(0) == leader)
        partition()
        try administer("ACL SETUSER ann -publish")
        cluster.run(milliseconds: 2000)
        #expect(try !mayPublish())
    }

    /// Keeps the node away from the growth and the revocation, and then lets it reach only the former leader.
    private func reconnectToFormerLeader() throws {
        cluster.isolate(behind)
        for other in [leader, third] { cluster.breakWires(behind, other) }
        try growToFive()
        partition()
        try administer("ACL SETUSER ann -publish")
        cluster.run(milliseconds: 2000)
        cluster.heal()
        partition()
    }

    @Test func `a former leader that comes back does not confirm the users`() throws {
        try reconnectToFormerLeader()
        // A request for a vote would reveal that it no longer leads.
        let (behind, preVote) = (behind, UInt8(1))
        cluster.replace = { frame, _, to in
            to == behind && Self.isSystemMessage(frame, type: preVote) ? nil : frame
        }
        var hasFollowed = false
        for _ in 0..<1000 {
            try #require(try !mayPublish())
            hasFollowed = hasFollowed || cluster.replica(behind, 0)?.leader != nil
        }
        #expect(hasFollowed)
    }

    @Test func `a majority of the former voters does not confirm the users without a leader`()
        throws
    {
        let behind = behind
        cluster.replace = { frame, _, to in
            to == behind && frame[8] == PeerFrameKind.welcome.rawValue ? nil : frame
        }
        try reconnectToFormerLeader()
        for _ in 0..<1000 { try #require(try !mayPublish()) }
        #expect(cluster.nodes[behind].process?.engine.context.reachesMajority == true)
    }

    @Test func `a node that gets no entries hears of new voters over its old links`() throws {
        cluster.hold(from: leader, to: behind)
        cluster.hold(from: behind, to: leader)
        try growToFive()
        #expect(quorum.planned.count == 5)
    }

    @Test func `a majority confirms the users while a relay to the leader is set up`() throws {
        cluster.hold(from: leader, to: behind)
        cluster.hold(from: behind, to: leader)
        cluster.run(milliseconds: 15_000)
        #expect(try !quorum.isCurrent && mayPublish())
        cluster.run(milliseconds: 20_000)
        #expect(try !mayPublish())
    }

    @Test func `a restart does not renew the time for which the users are trusted`() throws {
        try administer("CONFIG SET acl-max-staleness 3600")
        for node in 0..<3 { cluster.stop(node) }
        try cluster.start(behind)
        cluster.run(milliseconds: 6000)
        #expect(try !mayPublish())

        try cluster.start(third)
        cluster.run(milliseconds: 3000)
        cluster.stop(third)
        cluster.run(milliseconds: 20_000)
        #expect(try mayPublish())
    }

    @Test func `a new election does not interrupt the confirmation of the users`() throws {
        cluster.stop(leader)
        for _ in 0..<600 {
            cluster.step()
            try #require(cluster.nodes[behind].process?.engine.context.hasCurrentUsers == true)
        }
        #expect(cluster.leader(0) != nil)
    }

    @Test func `a single node trusts its users after a long stall`() throws {
        let single = try EngineCluster.formed(nodes: 1) { $0.access.stalenessSeconds = 2 }
        let client = try single.open(0)
        _ = single.ask("SUBSCRIBE a\r\n", client)
        single.nodes[0].isPaused = true
        single.run(milliseconds: 10_000)
        single.nodes[0].isPaused = false
        single.run(milliseconds: 500)
        #expect(!single.isClosed(client))
    }
}
