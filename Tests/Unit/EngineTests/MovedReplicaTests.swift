import Administration
import Bytes
import Cluster
import Directives
import Groups
import PeerProtocol
import Raft
import Replication
import Settings
import Testing

@_spi(Admin) @testable import Engine
@testable import NodeCore
@testable import Simulator

/// What clients see of a node that has no replica, or is just getting one. Of four nodes, the first three hold the only group.
@Suite struct MovedReplicaTests {
    private static let full = "-MISCONF Errors writing to the AOF file: No space left on device\r\n"

    private func formed(
        nodes: Int = 4, _ change: (inout Configuration) -> Void = { _ in }
    ) throws -> EngineCluster {
        let cluster = try EngineCluster(nodes: nodes, groups: 1, seed: 1) {
            $0.replicationFactor = 3
            change(&$0)
        }
        try #require(
            cluster.run { cluster.leader() != nil && self.isSettled(cluster, on: [0, 1, 2]) })
        cluster.run(milliseconds: 500)
        return cluster
    }

    private func isSettled(_ cluster: EngineCluster, on holders: [Int]) -> Bool {
        cluster.nodes.indices.filter { cluster.replica($0) != nil } == holders
            && cluster.nodes.allSatisfy { $0.process?.engine.isPlacementSettled != false }
    }

    private func space(_ cluster: EngineCluster, _ node: Int, _ space: LogSpace) {
        cluster.nodes[node].process?.engine.logSpaceChanged(to: space, now: cluster.now)
        cluster.run(milliseconds: 200)
    }

    @Test func `the target of an unrecorded move is not replaced while it has the only copy`()
        throws
    {
        let cluster = try EngineCluster(nodes: 5) { $0.replicationFactor = 1 }
        cluster.run(milliseconds: 5000)
        let source = try #require(cluster.leader())
        func placement() -> (voters: [Int], target: [Int]) {
            let found = cluster.nodes[source].process!.engine.context.map!.placement(of: 1)!
            return (found.voters.map { Int($0) - 1 }, found.target.map { Int($0) - 1 })
        }
        let client = try cluster.open(source)
        try #require(cluster.expect("+OK\r\n", to: "SET a 1\r\n", client) == nil)
        cluster.send("SKEIN.DRAIN \(source + 1)\r\n", client)
        try #require(cluster.run { placement().target != [source] })
        let target = placement().target[0]
        // Without its Raft messages, the system group cannot record the end of the move.
        cluster.replace = { frame, _, _ in
            frame[8] == PeerFrameKind.raft.rawValue && frame[9] == 0 ? nil : frame
        }
        cluster.run(milliseconds: 6000)
        try #require(cluster.leader() == target && placement().voters == [source])

        cluster.stop(target)
        let volume = (cluster.nodes[target].disk, cluster.nodes[target].snapshots)
        cluster.wipe(target)
        cluster.replace = nil
        try cluster.start(target)
        cluster.run(milliseconds: 10_000)
        try #require(!cluster.lines.contains { $0.contains("node-added") })
        cluster.stop(target)
        (cluster.nodes[target].disk, cluster.nodes[target].snapshots) = volume
        try cluster.start(target)
        cluster.run(milliseconds: 10_000)
        #expect(cluster.expect(":1\r\n", to: "EXISTS a\r\n", try cluster.open(source)) == nil)
    }

    @Test func `a node and its replacement never vote together in the system group`() throws {
        let cluster = try formed(nodes: 3)
        let follower = try #require((1...2).first { $0 != cluster.leader() })
        func members() -> GroupMembers {
            cluster.nodes[0].process!.engine.groups.replicas[.system].core.committedMembers
        }
        func replaceDisk() throws {
            cluster.stop(follower)
            cluster.wipe(follower)
            try cluster.start(follower)
        }
        // Without its Raft messages to the new node, the data group cannot remove the former one.
        cluster.replace = { frame, _, to in
            frame[8] == PeerFrameKind.raft.rawValue && frame[9] == 1 && to == follower ? nil : frame
        }
        try replaceDisk()
        try #require(cluster.run { members().isVoter(NodeID(4)) && !members().isJoint })
        try #require(members().contains(NodeID(UInt16(follower + 1))))
        #expect(members().voters.count == 3)

        // With two of four votes, this machine would now take the majority with it.
        cluster.stop(follower)
        cluster.run(milliseconds: 3000)
        let status = try cluster.status()
        #expect(status.verdict == .degraded)
        #expect(status.remedies.count { $0.contains("has been replaced") } == 1)
        cluster.replace = nil
        try cluster.start(follower)
        try replaceDisk()
        cluster.run(milliseconds: 20_000)
        #expect(try cluster.status().verdict == .healthy)
    }

    enum Successor: CaseIterable { case atSameAddress, underHostName, elsewhere }

    @Test(arguments: Successor.allCases, [1, 2])
    func `a replaced node's directory restores its group's majority`(
        successor: Successor, offset: Int
    ) throws {
        let cluster = try formed(nodes: 3)
        let leader = try #require(cluster.leader())
        let (old, survivor) = ((leader + offset) % 3, (leader + 3 - offset) % 3)
        let (name, admin) = (cluster.nodes[old].name, try cluster.open(survivor))
        #expect(cluster.expect("+OK\r\n", to: "SET a 1\r\n", admin) == nil)
        cluster.run(milliseconds: 500)
        cluster.stop(old)
        let volume = (cluster.nodes[old].disk, cluster.nodes[old].snapshots)
        // The data group cannot change its members before its leader fails.
        cluster.replace = { frame, _, _ in
            frame[8] == PeerFrameKind.raft.rawValue && frame[9] == 1 ? nil : frame
        }
        cluster.run(milliseconds: 3000)
        let new = successor == .elsewhere ? try cluster.addNode(named: name) : old
        if successor != .atSameAddress {
            let host =
                successor == .elsewhere ? cluster.nodes[new].host : cluster.nodes[new].hostName
            for request in ["FORGET \(name)", "MEET \(host) 7000 17000"] {
                try #require(cluster.expect("+OK\r\n", to: "SKEIN.\(request)\r\n", admin) == nil)
                cluster.run(milliseconds: 200)
            }
        }
        if new == old {
            cluster.wipe(old)
            try cluster.start(old)
        }
        try #require(cluster.run { cluster.nodes[new].id == NodeID(4) })
        cluster.run(milliseconds: 1000)
        cluster.stop(leader)
        cluster.run(milliseconds: 3000)
        let stuck = try cluster.status()
        #expect(stuck.verdict == .unavailable)
        #expect(stuck.remedies.contains { $0.contains("start \(name) with that directory") })

        if new == old { cluster.stop(old) }
        (cluster.nodes[old].disk, cluster.nodes[old].snapshots) = volume
        try cluster.start(old)
        cluster.run(milliseconds: 10_000)
        // The links have settled, and every running node hears the others.
        let connections = cluster.lines.count { $0.contains("peer-connected") }
        cluster.run(milliseconds: 10_000)
        #expect(cluster.lines.count { $0.contains("peer-connected") } == connections)
        #expect(try !cluster.status().remedies.contains { $0.contains("no direct link") })

        cluster.replace = nil
        cluster.run(milliseconds: 5000)
        // While it was isolated, the survivor closed the connections whose last command used a key.
        #expect(cluster.isClosed(admin) == (successor == .atSameAddress))
        let client = cluster.isClosed(admin) ? try cluster.open(survivor) : admin
        #expect(cluster.expect(":2\r\n", to: "INCR a\r\n", client) == nil)
    }

    /// Replaces the disk of n3, and keeps the data group from removing the former id. Returns the former directory.
    private func replaceHalfway(_ cluster: EngineCluster) throws -> (VirtualDisk, VirtualSnapshots)
    {
        cluster.stop(2)
        let volume = (cluster.nodes[2].disk, cluster.nodes[2].snapshots)
        cluster.run(milliseconds: 3000)
        cluster.replace = { frame, _, to in
            frame[8] == PeerFrameKind.raft.rawValue && frame[9] == 1 && to >= 2 ? nil : frame
        }
        cluster.wipe(2)
        try cluster.start(2)
        cluster.run(milliseconds: 5000)
        try #require(cluster.nodes[0].process?.engine.context.map?.members.count == 4)
        return volume
    }

    @Test func `two of three nodes serve after a restart while the third has two ids`() throws {
        let cluster = try formed(nodes: 3) { $0.access.stalenessSeconds = 2 }
        _ = try replaceHalfway(cluster)
        for node in 0...2 { cluster.stop(node) }
        for node in 0...1 { try cluster.start(node) }
        cluster.run(milliseconds: 10_000)
        #expect(cluster.expect(":1\r\n", to: "INCR a\r\n", try cluster.open(0)) == nil)
    }

    @Test func `a node and its replacement at each other's addresses are dialed with backoff`()
        throws
    {
        let cluster = try formed(nodes: 3)
        let volume = try replaceHalfway(cluster)
        let spare = try cluster.addNode(named: "n3")
        for node in [0, 1, 2, spare] { cluster.stop(node) }
        let (old, new) = (cluster.nodes[2], cluster.nodes[spare])
        (new.disk, new.snapshots) = (old.disk, old.snapshots)
        (old.disk, old.snapshots) = volume
        // The entry applies to the founder, whereas the node at this address is its replacement.
        cluster.nodes[0].configuration.initialCluster[2] = InitialMember(
            name: "n3", host: new.host, port: 17000)
        for node in [0, 2, spare] { try cluster.start(node) }
        cluster.run(milliseconds: 10_000)
        let before = cluster.dials
        cluster.run(milliseconds: 10_000)
        #expect(cluster.dials - before < 150)
    }

    @Test func `a node that missed the cluster's growth does not count the former voters`() throws {
        let cluster = try formed(nodes: 3) { $0.access.stalenessSeconds = 2 }
        cluster.stop(2)
        cluster.run(milliseconds: 3000)
        let admin = try cluster.open(0)
        for _ in 0..<2 {
            let new = try cluster.addNode()
            let host = cluster.nodes[new].host
            try #require(
                cluster.expect("+OK\r\n", to: "SKEIN.MEET \(host) 7000 17000\r\n", admin) == nil)
            cluster.run(milliseconds: 8000)
        }
        // The other three nodes could now change the users.
        for node in [0, 3, 4] { cluster.stop(node) }
        cluster.run(milliseconds: 3000)
        try cluster.start(2)
        cluster.run(milliseconds: 6000)
        try #require(cluster.nodes[2].process?.engine.context.map?.members.count == 5)
        try #require(
            cluster.nodes[2].process?.engine.context.cluster.quorum.members.voters.count == 3)
        #expect(cluster.ask("PUBLISH a b\r\n", try cluster.open(2)).hasPrefix("-NOPERM"))
        #expect(cluster.nodes[2].process?.engine.context.reachesMajority == false)
    }

    @Test func `the only voter waits for the other nodes' clocks after a restart`() throws {
        let cluster = try EngineCluster(nodes: 3) { $0.replicationFactor = 1 }
        cluster.run(milliseconds: 5000)
        let requests = "SET a 1 EX 3600\r\nSKEIN.DRAIN 2\r\nSKEIN.DRAIN 3\r\n"
        try #require(
            cluster.expect("+OK\r\n+OK\r\n+OK\r\n", to: requests, try cluster.open(0)) == nil)
        cluster.run(milliseconds: 10_000)
        try #require(
            cluster.nodes[0].process?.engine.context.cluster.quorum.members.voters.count == 1)
        for node in 0...2 { cluster.stop(node) }
        cluster.nodes[0].wallOffset = 7_200_000
        try cluster.start(0)
        cluster.run(milliseconds: 2000)
        for node in 1...2 { try cluster.start(node) }
        cluster.run(milliseconds: 10_000)
        #expect(cluster.expect(":1\r\n", to: "EXISTS a\r\n", try cluster.open(0)) == nil)
    }

    @Test func `an idle link to a node that lost power is closed`() throws {
        let cluster = try formed(nodes: 5)
        // Leaders keep sending, so only the links between the others can be idle.
        let idle = (0..<5).filter { $0 != cluster.leader(0) && $0 != cluster.leader(1) }
        let (gone, id) = (idle[0], cluster.nodes[idle[0]].id)
        cluster.run(milliseconds: 5000)
        cluster.powerOff(gone)
        cluster.run(milliseconds: 3000)
        for node in cluster.nodes where node.index != gone {
            #expect(node.process?.engine.context.cluster.isLinked(id) == false)
        }
    }

    @Test func `status does not advise stopping a replacement that a group depends on`() throws {
        let cluster = try EngineCluster.formed(groups: 2) { $0.replicationFactor = 3 }
        cluster.stop(0)
        cluster.run(milliseconds: 3000)
        // Only the second group can exchange the old id for the new one.
        cluster.replace = { frame, _, to in
            frame[8] == PeerFrameKind.raft.rawValue && frame[9] == 1 && to == 0 ? nil : frame
        }
        cluster.wipe(0)
        try cluster.start(0)
        try #require(cluster.run { cluster.nodes[0].id == NodeID(4) })
        cluster.run(milliseconds: 3000)
        cluster.stop(1)
        cluster.run(milliseconds: 3000)
        let status = try cluster.status(occupantReasons: [1: "its node id is 4"])
        try #require(status.groups.map(\.verdict) == [.degraded, .unavailable, .degraded])
        #expect(status.remedies.contains { $0.contains("the new node is needed too") })
        #expect(!status.remedies.contains { $0.contains("with that directory") })
    }

    @Test func `status does not advise stopping a replacement during a joint change`() throws {
        let cluster = try formed(nodes: 3)
        let leader = try #require(cluster.leader(0))
        let (old, other) = ((leader + 1) % 3, (leader + 2) % 3)
        cluster.stop(old)
        cluster.run(milliseconds: 3000)
        // The data group keeps the former id, so that only the system group needs the new one.
        cluster.replace = { frame, _, to in
            frame[8] == PeerFrameKind.raft.rawValue && frame[9] == 1 && to == old ? nil : frame
        }
        cluster.wipe(old)
        try cluster.start(old)
        try #require(
            cluster.run {
                cluster.nodes[leader].process!.engine.groups.replicas[.system].core.members.isJoint
            })
        cluster.stop(other)
        cluster.run(milliseconds: 3000)
        let status = try cluster.status(occupantReasons: [old + 1: "its node id is 4"])
        try #require(status.groups[0].verdict == .unavailable)
        #expect(status.remedies.contains { $0.contains("the new node is needed too") })
    }

    @Test func `a restarted replica serves no stale reads until it has replayed its log`() throws {
        let cluster = try formed(nodes: 5)
        try #require(cluster.expect("+OK\r\n", to: "SET a 1\r\n", try cluster.open(0)) == nil)
        cluster.run(milliseconds: 2000)
        // The system group has a majority, and so the cluster has a clock. The data group has none.
        for node in 0..<5 { cluster.stop(node) }
        for node in 2..<5 { try cluster.start(node) }
        cluster.run(milliseconds: 8000)
        try #require(cluster.nodes[2].process?.engine.context.clusterTime != nil)
        let client = try cluster.open(2)
        let reply = cluster.ask(
            "SKEIN.CONSISTENCY EVENTUAL\r\nGET a\r\n", client, milliseconds: 5000)
        #expect(reply.hasPrefix("+OK\r\n-CLUSTERDOWN"))
    }

    @Test func `a replica that returns after a restart is not reported as lost`() throws {
        let cluster = try formed()
        let client = try cluster.open(1)
        #expect(cluster.expect("+OK\r\n+OK\r\n", to: "SET a 1\r\nSKEIN.DRAIN 1\r\n", client) == nil)
        try #require(cluster.run(seconds: 60) { self.isSettled(cluster, on: [1, 2, 3]) })
        cluster.run(milliseconds: 500)
        cluster.stop(0)
        try cluster.start(0)
        cluster.run(milliseconds: 1500)
        #expect(
            cluster.expect("+OK\r\n+OK\r\n", to: "SKEIN.DRAIN 1 OFF\r\nSKEIN.DRAIN 4\r\n", client)
                == nil)
        try #require(cluster.run(seconds: 60) { self.isSettled(cluster, on: [0, 1, 2]) })
        #expect(cluster.lines.contains { $0.hasPrefix("n1 replica-returns") })
        #expect(!cluster.lines.contains { $0.contains("state-lost") })
    }

    @Test func `a node passes reads on until its new replica has the keys`() throws {
        let cluster = try formed()
        let client = try cluster.open(3)
        #expect(cluster.expect("+OK\r\n+OK\r\n", to: "SET a 1\r\nREADONLY\r\n", client) == nil)
        // The copy takes for ever. A frame has its kind behind eight bytes, and then the group.
        let copying = [PeerFrameKind.raft, .snapshotPiece].map(\.rawValue)
        cluster.replace = { frame, _, to in
            to == 3 && copying.contains(frame[8]) && frame[9] == 1 ? nil : frame
        }
        #expect(cluster.expect("+OK\r\n", to: "SKEIN.DRAIN 1\r\n", client) == nil)
        try #require(cluster.run { cluster.replica(3) != nil })
        cluster.run(milliseconds: 1000)
        #expect(cluster.expect("$1\r\n1\r\n", to: "GET a\r\n", client, seconds: 1) == nil)
        #expect(
            cluster.expect(
                "+OK\r\n$1\r\n2\r\n+OK\r\n", to: "SET a 2\r\nGET a\r\nSET a 3\r\n", client,
                seconds: 1) == nil)
        cluster.replace = nil
        try #require(cluster.run(seconds: 60) { self.isSettled(cluster, on: [1, 2, 3]) })
        #expect(cluster.expect("$1\r\n3\r\n", to: "GET a\r\n", client) == nil)
        #expect(cluster.nodes[3].process!.engine.context.diagnostics.counts[.followerReads] == 1)
    }

    @Test(arguments: [0, 3])
    func `subscribers get each keyspace event once while a replica leaves or arrives`(node: Int)
        throws
    {
        let cluster = try formed { try! $0.set(["notify-keyspace-events", "E$"]) }
        let (listener, client) = (try cluster.open(node), try cluster.open(1))
        _ = cluster.ask("SUBSCRIBE __keyevent@0__:set\r\n", listener)
        var count = 0
        func write() -> Bool {
            count += 1
            return cluster.expect("+OK\r\n", to: "SET k\(count) v\r\n", client) == nil
        }
        for _ in 0..<10 { #expect(write()) }
        #expect(cluster.expect("+OK\r\n", to: "SKEIN.DRAIN 1\r\n", client) == nil)
        while !isSettled(cluster, on: [1, 2, 3]) { try #require(count < 2000 && write()) }
        for _ in 0..<10 { #expect(write()) }
        let keys = cluster.ask("", listener).split(separator: "\r\n").filter { $0.hasPrefix("k") }
        #expect(keys.compactMap { Int($0.dropFirst()) }.sorted() == Array(1...count))
    }

    @Test func `only the disks of a group's own nodes decide whether it takes writes`() throws {
        let cluster = try formed(nodes: 6)
        let client = try cluster.open(3)
        let transaction = "MULTI\r\nSET a 2\r\nEXEC\r\n"
        for node in 3..<6 { space(cluster, node, .full) }
        #expect(cluster.expect("+OK\r\n", to: "SET a 1\r\n", client) == nil)
        #expect(cluster.expect("+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n", to: transaction, client) == nil)
        for node in 3..<6 { space(cluster, node, .ample) }
        for node in 0..<2 { space(cluster, node, .low) }
        #expect(cluster.expect(Self.full + ":1\r\n", to: "SET a 3\r\nDEL a\r\n", client) == nil)
    }

    @Test func `a full disk refuses only those commands over groups that need it`() throws {
        // The keys b, c, d and a are in the groups 1 to 4, and so on the nodes 1 to 4.
        let cluster = try EngineCluster(nodes: 4, groups: 4, seed: 1) { $0.replicationFactor = 1 }
        cluster.run(milliseconds: 3000)
        let client = try cluster.open(0)
        space(cluster, 3, .full)
        #expect(cluster.expect("+OK\r\n", to: "MSET b 1 c 1\r\n", client) == nil)
        #expect(cluster.expect(Self.full, to: "MSET b 2 a 2\r\n", client) == nil)
        #expect(cluster.expect("$1\r\n1\r\n", to: "GET b\r\n", client) == nil)
    }

    @Test func `a node whose disk a copy has filled is not sent another one at once`() throws {
        let cluster = try EngineCluster(nodes: 3, groups: 2, seed: 1) {
            $0.replicationFactor = 3
            $0.autoMerge = false
        }
        try #require(cluster.run { cluster.isServing(groups: 2) })
        let (new, client) = (try cluster.addNode(), try cluster.open(0))
        func copies() -> Int { cluster.nodes[new].process!.engine.replicas.count - 1 }
        #expect(cluster.expect("+OK\r\n", to: "SKEIN.MEET 10.0.0.4 7000 17000\r\n", client) == nil)
        cluster.replace = { frame, _, to in
            to == new && frame[8] == PeerFrameKind.raft.rawValue && frame[9] != 0 ? nil : frame
        }
        try #require(cluster.run { copies() == 1 })
        space(cluster, new, .low)
        cluster.replace = nil
        try #require(cluster.run { copies() == 0 })
        space(cluster, new, .ample)
        #expect(!cluster.run(seconds: 20) { copies() == 1 })
        #expect(cluster.run(seconds: 300) { copies() == 1 })
    }

    @Test func `a node without the group tells of a new master`() throws {
        let cluster = try formed()
        let listener = try cluster.open(3)
        _ = cluster.ask("SUBSCRIBE +switch-master\r\n", listener)
        let old = try #require(cluster.leader())
        cluster.stop(old)
        #expect(cluster.run { cluster.leader() != nil })
        let new = try #require(cluster.leader())
        let message = "mymaster 10.0.0.\(old + 1) 6379 10.0.0.\(new + 1) 6379"
        #expect(cluster.ask("PING\r\n", listener).contains(message))
    }

    @Test func `every node is a master, and the Raft role has its own field`() throws {
        let cluster = try EngineCluster(nodes: 4, groups: 4, seed: 1) { $0.replicationFactor = 1 }
        cluster.run(milliseconds: 3000)
        let roles = try (0..<4).map { cluster.ask("INFO replication\r\n", try cluster.open($0)) }
        #expect(roles.allSatisfy { $0.contains("\r\nrole:master\r\n") }, "\(roles)")
        #expect(roles.count { $0.contains("\r\nraft_role:leader\r\n") } == 1)
        #expect(roles.count { $0.contains("\r\nraft_role:none\r\n") } == 3)
    }

    @Test func `a removed node lets its clients go, and names no master`() throws {
        let cluster = try formed { $0.redirectPort = 7101 }
        var clients = try (0..<3).map { _ in try cluster.open(3) }
        clients.append(try cluster.open(3, isInClusterMode: true))
        for (client, text) in zip(clients, ["BLPOP q 0", "SUBSCRIBE c", "GET a", "SUBSCRIBE c"]) {
            _ = cluster.ask(text + "\r\n", client)
        }
        let admin = try cluster.open(3)
        #expect(cluster.expect("+OK\r\n", to: "SKEIN.FORGET 4\r\n", admin) == nil)
        #expect(cluster.run(seconds: 3) { clients.allSatisfy(cluster.isClosed) })
        #expect(
            cluster.ask("SENTINEL MASTERS\r\nSENTINEL get-master-addr-by-name mymaster\r\n", admin)
                == "*0\r\n*-1\r\n")
    }

    @Test func `a removed node does not tell who waits for several groups that time is up`() throws
    {
        let cluster = try EngineCluster.formed(nodes: 4, groups: 4)
        let client = try cluster.open(3)
        #expect(cluster.ask("BLPOP a b 0\r\n", client) == "")
        #expect(cluster.expect("+OK\r\n", to: "SKEIN.FORGET 4\r\n", try cluster.open(0)) == nil)
        #expect(cluster.run { cluster.isClosed(client) })
        #expect(cluster.output(client) == "")
    }

    /// Clients of Redis Cluster add up what all masters say.
    @Test func `a master without slots has no keys`() throws {
        let cluster = try formed { $0.redirectPort = 7101 }
        #expect(cluster.expect("+OK\r\n", to: "SET a 1\r\n", try cluster.open(3)) == nil)
        let client = try cluster.open(3, isInClusterMode: true)
        #expect(cluster.ask("CLUSTER NODES\r\n", client).contains("myself,master"))
        #expect(
            cluster.ask("DBSIZE\r\nKEYS *\r\nSCAN 0\r\nRANDOMKEY\r\n", client)
                == ":0\r\n*0\r\n*2\r\n$1\r\n0\r\n*0\r\n$-1\r\n")
        #expect(cluster.ask("SCAN x\r\n", client) == "-ERR invalid cursor\r\n")
    }

    @Test func `a node is not drained while the one that must take its groups is down`() throws {
        let cluster = try formed()
        let client = try cluster.open(1)
        cluster.stop(3)
        cluster.run(milliseconds: 1000)
        #expect(
            cluster.ask("SKEIN.DRAIN 1\r\n", client)
                == "-ERR The node cannot be drained: 2 nodes would be left for the 3 replicas of each group\r\n"
        )
        #expect(cluster.expect("+OK\r\n", to: "SKEIN.DRAIN 4\r\n", client) == nil)
    }
}
