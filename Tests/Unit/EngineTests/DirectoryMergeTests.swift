import Bytes
import Cluster
import Raft
import Settings
import Slots
import Snapshot
import Testing
import WAL

@_spi(Admin) @testable import Engine
@testable import Recovery
@testable import Simulator

/// `skein recover --into`: one cluster from the directories that are left of a larger one.
@Suite struct DirectoryMergeTests {
    private static let keys = (0..<60).map { "key:\($0)" }

    func formed(nodes: Int, groups: Int, factor: Int, seed: UInt64 = 1) throws
        -> EngineCluster
    {
        let cluster = try EngineCluster(nodes: nodes, groups: groups, seed: seed) {
            $0.replicationFactor = factor
        }
        try #require(cluster.run { (0...groups).allSatisfy { self.isLed(cluster, $0) } })
        return cluster
    }

    private func isLed(_ cluster: EngineCluster, _ group: Int) -> Bool {
        cluster.nodes.compactMap(\.process).contains {
            $0.engine.replicas.contains { $0.group.raw == group && $0.role == .leader }
        }
    }

    func write(_ value: Int, _ cluster: EngineCluster, through node: Int = 0) throws {
        let sets = Self.keys.map { "SET \($0) \(value)\r\n" }.joined()
        let replies = String(repeating: "+OK\r\n", count: Self.keys.count)
        try #require(cluster.expect(replies, to: sets, try cluster.open(node)) == nil)
    }

    func remains(of node: ClusterNode) throws -> RemainingDirectory {
        let (disk, files) = (node.disk.copy(), node.snapshots.files.mapValues(\.bytes))
        var log = try WALRecovery.recover(from: disk, WALParameters(saltSeed: 1))
        var executor = node.snapshots.newExecutor()
        return try RemainingDirectory(&log, in: disk, snapshots: try executor.list().snapshots) {
            id, map in
            var reader = SnapshotFileReader(of: id)
            var chunk = ByteBuffer()
            var contents = SnapshotContents(of: id.group, in: map)
            let bytes = files[id.fileName] ?? []
            reader.feed(bytes.span)
            while try reader.next(into: &chunk) == .chunk {
                try contents.load(chunk.readable)
                chunk.removeAll()
            }
            return contents.slots
        }
    }

    /// Stops all nodes, and starts the first of `left` on what is made of their directories.
    @discardableResult
    func recover(_ cluster: EngineCluster, from left: [Int]) throws -> DirectoryMerge {
        for node in cluster.nodes.indices { cluster.stop(node) }
        let merge = try DirectoryMerge(
            left.map { try remains(of: cluster.nodes[$0]) }, nodeName: nil, random: 5)
        let (disk, snapshots) = (VirtualDisk(), VirtualSnapshots())
        for (source, snapshot) in merge.snapshots {
            let name = snapshot.id.fileName
            snapshots.files[name] = cluster.nodes[left[source]].snapshots.files[name]
        }
        var parameters = WALParameters(saltSeed: 77)
        parameters.segmentBytes = 1 << 20
        var empty = try WALRecovery.recover(from: disk, parameters)
        try merge.write(to: &empty, unixMilliseconds: 1_800_000_000_000) {
            disk.store(LogBatch($0))
        }
        let node = cluster.nodes[left[0]]
        (node.disk, node.snapshots) = (disk, snapshots)
        (node.configuration.initialCluster, node.configuration.join) = ([], true)
        try cluster.start(node.index)
        cluster.run(milliseconds: 1500)
        return merge
    }

    func expectKeys(_ value: Int, others: Int = 0, _ cluster: EngineCluster, on node: Int)
        throws
    {
        let client = try cluster.open(node)
        let values =
            "*\(Self.keys.count)\r\n"
            + String(repeating: "$1\r\n\(value)\r\n", count: Self.keys.count)
        let reads = "MGET \(Self.keys.joined(separator: " "))\r\nDBSIZE\r\n"
        #expect(
            cluster.expect(values + ":\(Self.keys.count + others)\r\n", to: reads, client) == nil,
            "\(cluster.nodes[node].lines.suffix(15).joined(separator: "\n"))")
    }

    @Test(arguments: Array(0..<24) + Array(stride(from: 24, to: 300, by: 23)))
    func `nothing acknowledged is lost at any moment of splits and moves`(steps: Int) throws {
        let cluster = try formed(nodes: 4, groups: 1, factor: 3, seed: UInt64(steps))
        try write(1, cluster)
        #expect(cluster.expect(":8192\r\n", to: "SKEIN.SPLIT 1\r\n", try cluster.open(0)) == nil)
        try write(2, cluster)
        for group in 1...2 { cluster.send("SKEIN.SPLIT \(group)\r\n", try cluster.open(group)) }
        let counter = try cluster.open(3)
        for _ in 0..<steps {
            cluster.send("INCR n\r\n", counter)
            cluster.step()
        }
        let acknowledged = cluster.output(counter).count { $0 == ":" }
        let left = (0..<4).filter { $0 != steps % 4 }
        try recover(cluster, from: left)
        let reply = cluster.ask("INCR n\r\n", try cluster.open(left[0]))
        let count = try #require(Int(reply.dropFirst().dropLast()), "\(reply)") - 1
        #expect(acknowledged...steps ~= count)
        try expectKeys(2, others: 1, cluster, on: left[0])
        try write(3, cluster, through: left[0])
        cluster.stop(left[0])
        try cluster.start(left[0])
        cluster.run(milliseconds: 1500)
        try expectKeys(3, others: 1, cluster, on: left[0])
    }

    @Test(arguments: 0..<24, [false, true])
    func `etcd revisions are raised at any moment of a split`(steps: Int, merges: Bool) throws {
        let cluster = try formed(nodes: 3, groups: 1, factor: 3)
        // One on each side of the split.
        let tenants = ["b", "a"]
        for tenant in tenants {
            _ = cluster.ask(
                "SKEIN.ETCD WRITE \(tenant) 0 1 0 PUT k v 0 \"\"\r\n", try cluster.open(0))
        }
        try #require(cluster.run(until: cluster.isConverged))
        let node = cluster.nodes[try #require(cluster.leader())]
        cluster.send("SKEIN.SPLIT 1\r\n", try cluster.open(node.index))
        for _ in 0..<steps { cluster.step() }
        if merges {
            try recover(cluster, from: [node.index])
        } else {
            try recoverInPlace(node, of: cluster)
        }
        let revisions = try tenants.map {
            let reply = cluster.ask("SKEIN.ETCD STATUS \($0)\r\n", try cluster.open(node.index))
            return Int(reply.drop { $0 != ":" }.dropFirst().prefix { $0.isNumber }) ?? 0
        }
        #expect(revisions[0] > 1_000_000_000 && revisions[0] == revisions[1])
    }

    func recoverInPlace(_ node: ClusterNode, of cluster: EngineCluster) throws {
        for node in cluster.nodes.indices { cluster.stop(node) }
        var parameters = WALParameters(saltSeed: 77)
        parameters.segmentBytes = 1 << 20
        var log = try WALRecovery.recover(from: node.disk, parameters)
        var recovery = try ClusterRecovery(
            &log, of: try remains(of: node), nodeName: nil, random: 5)
        node.disk.store(LogBatch(recovery.batch(unixMilliseconds: 1_800_000_000_000)))
        (node.configuration.initialCluster, node.configuration.join) = ([], true)
        try cluster.start(node.index)
        cluster.run(milliseconds: 1500)
    }

    @Test func `each group comes from its newest replica, and the account names those in doubt`()
        throws
    {
        let cluster = try formed(nodes: 5, groups: 5, factor: 3)
        try write(1, cluster)
        cluster.stop(0)
        try write(2, cluster, through: 1)
        cluster.run(milliseconds: 200)
        let groups = try remains(of: cluster.nodes[1]).map.groups
        let doubtful = groups.filter { Set($0.placement.voters).isSuperset(of: [2, 3]) }
        try #require(!doubtful.isEmpty && doubtful.count < groups.count)
        let account = try recover(cluster, from: [0, 3, 4]).account
        #expect(account[0].hasSuffix("missing: n2, n3"))
        let names = doubtful.map { "g\($0.id)" }.joined(separator: ", ")
        #expect(
            account.contains { $0.hasPrefix("  the last writes to \(names), for") }, "\(account)")
        // Only what the stale node alone has left is old.
        let client = try cluster.open(0)
        let map = try remains(of: cluster.nodes[3]).map
        for key in Self.keys {
            let voters = map.placement(of: map.group(for: .of(key: Array(key.utf8).span)))?.voters
            let value = voters == [1, 2, 3] ? 1 : 2
            #expect(cluster.expect("$1\r\n\(value)\r\n", to: "GET \(key)\r\n", client) == nil)
        }
    }

    @Test func `writes that only a witness has left are kept`() throws {
        let cluster = try EngineCluster { $0.witness = $0.nodeName == "n3" }
        try #require(cluster.run { self.isLed(cluster, 1) })
        try write(1, cluster)
        cluster.run(milliseconds: 200)
        cluster.stop(1)
        try write(2, cluster)
        let account = try recover(cluster, from: [1, 2]).account
        #expect(account.contains { $0.hasPrefix("g1: from n2 and n3,") }, "\(account)")
        try expectKeys(2, cluster, on: 1)
    }

    func refusal(_ directories: [RemainingDirectory]) -> String {
        let error = #expect(throws: ClusterRecoveryError.self) {
            try DirectoryMerge(directories, nodeName: nil, random: 5)
        }
        return error?.description ?? ""
    }

    @Test func `directories that lack a group, or are of two clusters, are refused`() throws {
        let (one, other) = (
            try formed(nodes: 2, groups: 2, factor: 1),
            try formed(nodes: 2, groups: 2, factor: 1, seed: 2)
        )
        try write(1, one)
        try write(1, other)
        let first = try remains(of: one.nodes[0])
        #expect(refusal([first]).hasPrefix("none of these directories holds g2."))
        #expect(refusal([first, try remains(of: other.nodes[1])]).hasSuffix("different clusters"))
    }

    @Test func `a replica that has missed a split is refused`() throws {
        let cluster = try formed(nodes: 2, groups: 1, factor: 1)
        let client = try cluster.open(0)
        #expect(cluster.expect("+OK\r\n", to: "SKEIN.DRAIN 2\r\n", client) == nil)
        try write(1, cluster)
        let stale = try remains(of: cluster.nodes[0])
        #expect(cluster.expect(":8192\r\n", to: "SKEIN.SPLIT 1\r\n", client) == nil)
        cluster.run(milliseconds: 2000)
        #expect(refusal([stale, try remains(of: cluster.nodes[1])]).contains("missed a split"))
    }
}
