import Cluster
import Raft
import Slots
import Snapshot
import Testing

@testable import Recovery
@testable import Simulator

/// `skein recover` while two groups merge, and afterwards.
extension DirectoryMergeTests {
    /// One in each group.
    private static let tenants = ["b", "a"]

    /// Two groups with keys and tenants, which were just asked to merge.
    private func merging(seed: Int) throws -> EngineCluster {
        let cluster = try formed(nodes: 3, groups: 2, factor: 3, seed: UInt64(seed))
        let client = try cluster.open(0)
        try write(1, cluster)
        for tenant in Self.tenants {
            _ = cluster.ask("SKEIN.ETCD WRITE \(tenant) 0 1 0 PUT k v 0 \"\"\r\n", client)
        }
        try #require(cluster.run(until: cluster.isConverged))
        cluster.send("SKEIN.MERGE 1 2\r\n", client)
        return cluster
    }

    private func run(_ cluster: EngineCluster, untilEvent event: String) throws {
        try #require(cluster.run { cluster.lines.contains { $0.contains(event + " ") } })
    }

    /// Waits for the merge, and returns its group's id. Tenant groups may have taken lower ones.
    private func mergedGroup(of cluster: EngineCluster) throws -> UInt32 {
        try run(cluster, untilEvent: "group-merged")
        let words = cluster.lines.first { $0.contains("group-merged ") }?.split(separator: " ")
        return try #require(
            words?.first { $0.hasPrefix("group=g") }.flatMap { UInt32($0.dropFirst(7)) })
    }

    /// Checks the keys and the tenants' revisions, and that the node takes transactions and restarts.
    private func expectRecovered(_ value: Int, _ cluster: EngineCluster, on node: Int) throws {
        try expectKeys(value, cluster, on: node)
        let client = try cluster.open(node)
        for tenant in Self.tenants {
            let reply = cluster.ask("SKEIN.ETCD STATUS \(tenant)\r\n", client)
            let revision = Int(reply.drop { $0 != ":" }.dropFirst().prefix { $0.isNumber })
            #expect(revision ?? 0 > 1_000_000_000, "\(reply)")
        }
        #expect(cluster.expect("+OK\r\n", to: "MSET a 1 b 1\r\n", client) == nil)
        cluster.stop(node)
        try cluster.start(node)
        cluster.run(milliseconds: 1500)
        try expectKeys(value, others: 2, cluster, on: node)
    }

    @Test(arguments: ["merge-closing", "group-retire", "group-merged"], 0..<12)
    func `a directory is recovered at any moment of a merge`(event: String, variant: Int) throws {
        let cluster = try merging(seed: variant)
        try run(cluster, untilEvent: event)
        for _ in 0..<variant / 2 { cluster.step() }
        let node = variant % 3
        if variant % 2 == 0 {
            try recoverInPlace(cluster.nodes[node], of: cluster)
        } else {
            try recover(cluster, from: [node, (node + 1) % 3])
        }
        try expectRecovered(1, cluster, on: node)
    }

    @Test(arguments: [false, true], [false, true])
    func `writes to a merged group are kept`(hasSnapshot: Bool, isInPlace: Bool) throws {
        let cluster = try merging(seed: 1)
        let node = cluster.nodes[0]
        let merged = try mergedGroup(of: cluster)
        try #require(
            cluster.run { node.snapshots.files.keys.contains { $0.hasPrefix("g\(merged)-") } })
        try write(2, cluster)
        cluster.run(milliseconds: 200)
        cluster.stop(0)
        node.snapshots.files = node.snapshots.files.filter {
            hasSnapshot || !$0.key.hasPrefix("g\(merged)-")
        }
        let kept = try remains(of: node).interruptedMerges().allGroups
            .filter { !$0.slots.holdsTenants }.map(\.id)
        #expect(kept == (hasSnapshot ? [merged] : [1, 2, merged]))
        if isInPlace {
            try recoverInPlace(node, of: cluster)
        } else {
            try recover(cluster, from: [0])
        }
        try expectRecovered(2, cluster, on: 0)
    }

    @Test func `the parents in a stale directory do not stand in for a merged group`() throws {
        let cluster = try merging(seed: 1)
        let stale = try remains(of: cluster.nodes[0])
        cluster.run(milliseconds: 15_000)
        let node = cluster.nodes[1]
        try #require(try remains(of: node).map.isDropped(1))
        let merged = try mergedGroup(of: cluster)
        node.snapshots.files = node.snapshots.files.filter { !$0.key.hasPrefix("g\(merged)-") }
        #expect(
            refusal([stale, try remains(of: node)])
                .hasPrefix("none of these directories holds g\(merged)."))
        #expect(throws: ClusterRecoveryError.self) { try recoverInPlace(node, of: cluster) }
        try recoverInPlace(cluster.nodes[2], of: cluster)
        try expectRecovered(1, cluster, on: 2)
    }
}
