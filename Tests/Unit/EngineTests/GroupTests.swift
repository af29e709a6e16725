import Bytes
import Cluster
import Raft
import Testing
import WAL

@_spi(Admin) @testable import Engine
@testable import NodeCore
@testable import Replication
@testable import Routing

/// Groups that come and go while their nodes run.
@Suite struct GroupTests {
    private let second = GroupID(2)

    /// Adds a group to every node that has no data yet.
    private func add(_ group: GroupID, to cluster: EngineCluster) {
        for node in cluster.nodes {
            node.process?.engine.addGroup(group)
        }
    }

    @Test func `a group that is added elects a leader, and one that is removed leaves nothing`()
        throws
    {
        let cluster = try EngineCluster.formed()
        let client = try cluster.open(0)
        #expect(cluster.expect("+OK\r\n", to: command("SET", "a", "1"), client) == nil)
        add(second, to: cluster)
        #expect(cluster.run(until: { cluster.isServing(groups: 2) }))
        #expect(cluster.expect("$1\r\n1\r\n", to: command("GET", "a"), client) == nil)
        for node in cluster.nodes { node.process?.engine.retireGroup(second) }
        #expect(cluster.expect("+OK\r\n", to: command("SET", "a", "2"), client) == nil)
        let engines = cluster.nodes.compactMap { $0.process?.engine.replicas.count }
        #expect(engines == [2, 2, 2])
        #expect(cluster.run(until: cluster.isConverged))
    }

    @Test func `clients that wait for a group are answered when it goes`() throws {
        let cluster = try EngineCluster.formed(groups: 2)
        let leader = cluster.leader(2)!
        for node in cluster.nodes where node.index != leader { node.isPaused = true }
        let client = try cluster.open(leader)
        // The slot of `a` is 15495, of the second group.
        cluster.send(command("SET", "a", "1"), client)
        cluster.run(milliseconds: 50)
        #expect(cluster.output(client) == "")
        cluster.nodes[leader].process!.engine.retireGroup(second)
        cluster.nodes[leader].process!.hasEvents = true
        cluster.run(milliseconds: 500)
        #expect(cluster.output(client).hasPrefix("-UNCERTAIN"))
        #expect(cluster.nodes[leader].process!.engine.replicas.count == 2)
    }

    @Test func `a table keeps values in place while others come and go`() {
        var table = GroupTable<[Int]>()
        table.add(GroupID(7), [7])
        table.add(.system, [0])
        table.add(GroupID(3), [3])
        table[GroupID(7)].append(8)
        #expect(Array(table.ids) == [.system, GroupID(3), GroupID(7)])
        #expect(Array(table.ids.data) == [GroupID(3), GroupID(7)])
        table.remove(GroupID(3))
        #expect(table.ids.onlyData == GroupID(7))
        let stray = (table.contains(GroupID(3)), table.contains(GroupID(1000)))
        #expect(stray == (false, false))
        let kept = table[GroupID(7)]
        #expect(kept == [7, 8])
    }

    @Test func `a mutating access makes a group due, and an unmarked one only lists it`() {
        var table = GroupTable<Int>()
        let (first, second, third) = (GroupID(1), GroupID(2), GroupID(3))
        for group in [third, first, second] {
            table.add(group, 0)
            table.markSettled(group)
            table.markIdle(group)
        }
        table.quiesce(second)
        for group in [second, first, second] { table[unmarked: group] += 1 }
        var lists = [Array(table.active), Array(table.due), table.visited]
        #expect(lists == [[first, third], [], [second, first]])
        table[third] += 1
        table[second] += 1
        table.remove(first)
        lists = [Array(table.active), Array(table.due), table.visited]
        #expect(lists == [[second, third], [second, third], [second]])
        table.checkInvariants(sameAs: table.ids)
    }
}
