import Administration
import Settings
import Testing

@testable import Simulator

/// What SKEIN.HEALTH and `skein status` say while a witness stands in for a data node.
///
/// The witnesses are the last nodes: one of three, or two of five.
@Suite struct WitnessStatusTests {
    private static let walBytes = 256 << 10
    private let filling = "witness-log-filling"

    private func formed(nodes: Int = 3, dataNodeWALBytes: Int = walBytes) throws -> EngineCluster {
        var number = 0
        let cluster = try EngineCluster(nodes: nodes) {
            number += 1
            $0.replicationFactor = nodes
            $0.witness = number > nodes / 2 + 1
            $0.walMaxSize = $0.witness ? Self.walBytes : dataNodeWALBytes
            $0.walGrowthPercentage = 0
        }
        cluster.run(milliseconds: 5000)
        try #require(try cluster.status().verdict == .healthy)
        return cluster
    }

    private func health(_ cluster: EngineCluster, _ node: Int) throws -> String {
        cluster.ask("SKEIN.HEALTH WITHREASONS\r\n", try cluster.open(node))
    }

    /// Writes `count` values, which together are `percent` of the witness's `wal-max-size`.
    private func write(_ cluster: EngineCluster, percent: Int, count: Int = 20) throws {
        let client = try cluster.open(try #require(cluster.leader()))
        let value = String(repeating: "v", count: Self.walBytes * percent / 100 / count)
        for _ in 0..<count {
            try #require(cluster.expect("+OK\r\n", to: command("SET", "a", value), client) == nil)
            cluster.run(milliseconds: 150)
        }
    }

    /// Stops the leader and all other data nodes but one. Returns that node, which then leads, and the stopped ones.
    private func leaveOneDataNode(_ cluster: EngineCluster) throws -> (last: Int, absent: [Int]) {
        let data = 0...cluster.nodes.count / 2
        let last = try #require(data.first { $0 != cluster.leader() })
        let absent = data.filter { $0 != last }
        for node in absent { cluster.stop(node) }
        cluster.run(milliseconds: 3000)
        try #require(cluster.leader() == last)
        return (last, absent)
    }

    private func hasDroppedEntries(_ cluster: EngineCluster) -> Bool {
        cluster.lines.contains { $0.contains("witness-log-full") }
    }

    @Test(arguments: [3, 5])
    func `a leader warns about a node that it has never heard from`(nodes: Int) throws {
        let cluster = try formed(nodes: nodes)
        let (last, absent) = try leaveOneDataNode(cluster)
        try write(cluster, percent: 20)
        #expect(try !cluster.status().reasons.contains(filling))
        try write(cluster, percent: 40)
        try #require(!hasDroppedEntries(cluster))
        #expect(try health(cluster, last).contains(filling))
        let warned = try cluster.status()
        #expect(warned.reasons == [filling])
        #expect(warned.remedies.contains { $0.hasPrefix("\(filling) on n\(last + 1)") })

        for node in absent { try cluster.start(node) }
        cluster.run(milliseconds: 5000)
        #expect(try cluster.status().verdict == .healthy)
    }

    /// The leader measures against its own limit, and only from its election on.
    @Test func `a witness warns by itself, until the absent node has caught up`() throws {
        let cluster = try formed(dataNodeWALBytes: 64 << 20)
        let (last, absent) = try leaveOneDataNode(cluster)
        try write(cluster, percent: 90)
        try #require(!hasDroppedEntries(cluster))
        #expect(try health(cluster, 2).contains(filling))
        for _ in 0..<20 where !hasDroppedEntries(cluster) {
            try write(cluster, percent: 10, count: 2)
        }
        try #require(hasDroppedEntries(cluster))
        cluster.stop(last)
        try cluster.start(last)
        // Long enough for an idle group to quiesce.
        cluster.run(milliseconds: 20_000)
        #expect(try cluster.status().reasons == [filling])

        try cluster.start(absent[0])
        cluster.run(milliseconds: 5000)
        #expect(try cluster.status().verdict == .healthy)
    }

    @Test func `a witness that restarts warns again about the entries that it has dropped`() throws
    {
        let cluster = try formed(dataNodeWALBytes: 64 << 20)
        cluster.stop(1 - (try #require(cluster.leader())))
        for _ in 0..<40 where !hasDroppedEntries(cluster) {
            try write(cluster, percent: 10, count: 2)
        }
        // After the second truncation, the log is short, and no longer reaches back to the absent node.
        try write(cluster, percent: 90)
        let drops = cluster.lines.count { $0.contains("witness-log-full") }
        for _ in 0..<40 where cluster.lines.count(where: { $0.contains("log-full") }) == drops {
            try write(cluster, percent: 5, count: 1)
        }
        cluster.stop(2)
        try cluster.start(2)
        cluster.run(milliseconds: 5000)
        #expect(try cluster.status().reasons == [filling])
    }

    /// An empty directory may be a volume that was not mounted.
    @Test(arguments: [false, true])
    func `the last up-to-date node is not replaced when it starts on an empty directory`(
        isRemoved: Bool
    ) throws {
        let cluster = try formed()
        let (last, absent) = try leaveOneDataNode(cluster)
        try write(cluster, percent: 300)
        cluster.stop(last)
        try cluster.start(absent[0])
        let volume = (cluster.nodes[last].disk, cluster.nodes[last].snapshots)
        cluster.wipe(last)
        try cluster.start(last)
        cluster.run(milliseconds: 10_000)
        #expect(cluster.lines.contains { $0.contains("replacement-deferred") })
        if isRemoved {
            let admin = try cluster.open(absent[0])
            for request in ["FORGET \(last + 1)", "MEET 10.0.0.\(last + 1) 7000 17000"] {
                try #require(cluster.expect("+OK\r\n", to: "SKEIN.\(request)\r\n", admin) == nil)
            }
            cluster.run(milliseconds: 10_000)
        }
        #expect(!cluster.lines.contains { $0.contains("node-added") })

        cluster.stop(last)
        (cluster.nodes[last].disk, cluster.nodes[last].snapshots) = volume
        try cluster.start(last)
        cluster.run(milliseconds: 10_000)
        #expect(try isRemoved || cluster.status().verdict == .healthy)
        let client = try cluster.open(absent[0])
        #expect(cluster.expect(":1\r\n", to: "EXISTS a\r\n", client) == nil)
    }

    /// With 20 values, the data nodes lack fewer entries than a busy replica may.
    @Test(arguments: [3, 5], [20, 100])
    func `data nodes that the witness cannot help are not in sync`(nodes: Int, values: Int) throws {
        let cluster = try formed(nodes: nodes)
        let (last, absent) = try leaveOneDataNode(cluster)
        try write(cluster, percent: 300, count: values)
        cluster.stop(last)
        for node in absent { try cluster.start(node) }
        cluster.run(milliseconds: 3000)
        try #require(cluster.lines.contains { $0.contains("witness-cannot-help") })

        // Two witnesses take turns to lead, so look at several moments.
        for _ in 0..<20 {
            cluster.run(milliseconds: 130)
            let stuck = try cluster.status()
            #expect(stuck.verdict == .unavailable && stuck.groups[1].inSync <= nodes / 2)
            #expect(stuck.groups[1].problems.first == "no up-to-date data node")
            #expect(!stuck.remedies.contains { $0.contains("skein node remove") })
            #expect(stuck.remedies.contains { $0.contains("skein recover") })
        }

        // An operator who removes the node anyway loses nothing if it comes back.
        _ = cluster.ask("SKEIN.FORGET \(last + 1)\r\n", try cluster.open(absent[0]))
        cluster.run(milliseconds: 5000)
        try cluster.start(last)
        cluster.run(milliseconds: 10_000)
        let length = Self.walBytes * 3 / values
        let client = try cluster.open(absent[0])
        #expect(cluster.expect(":\(length)\r\n", to: "STRLEN a\r\n", client) == nil)
    }
}
