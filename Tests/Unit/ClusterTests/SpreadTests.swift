import Bytes
import Slots
import Testing

@testable import Cluster
@testable import Planning

/// The default settings, under which the keys use no more nodes than they must.
@Suite struct SpreadTests {
    private static let limit = 1 << 28

    private func cluster(nodes: Int, groups: Int = 1) throws -> ModelCluster {
        var cluster = try ModelCluster(nodes: nodes, groups: groups)
        cluster.settings.policy = SplitPolicy(
            bytes: 1 << 40, shareBytes: 0, rate: 1000, groupsMax: 128)
        for node in cluster.map.holders { cluster.settings.memoryLimits[node.id] = Self.limit }
        return cluster
    }

    /// How many nodes hold keys once these have so many percent of one node's limit.
    private func nodesInUse(_ cluster: inout ModelCluster, percent: Int, rate: Int = 0) throws
        -> Int
    {
        cluster.fill { _ in GroupLoad(bytes: Self.limit * percent / 12800, rate: rate) }
        try cluster.settle()
        return Set(cluster.voters.joined()).count
    }

    @Test(arguments: [
        (4, [3, 3, 4, 4, 4, 4, 3]), (6, [3, 6, 6, 6, 6, 6, 3]), (7, [3, 6, 6, 7, 6, 6, 3]),
    ])
    func `copysets fill first and leftover nodes last, and both are given up late`(
        nodes: Int, used: [Int]
    ) throws {
        var cluster = try cluster(nodes: nodes)
        let percents = [48, 52, 70, nodes == 4 ? 85 : 140, 70, 40, 35]
        #expect(try percents.map { try nodesInUse(&cluster, percent: $0) } == used)
        #expect(cluster.voters.count == 1)
    }

    @Test(arguments: [4, 6], [false, true])
    func `full memory overrides keys that are used together`(nodes: Int, merges: Bool) throws {
        var cluster = try cluster(nodes: nodes)
        cluster.settings.mayMerge = merges
        cluster.settings.protected = Set(1...127)
        #expect(try [60, 70].map { try nodesInUse(&cluster, percent: $0) } == [3, nodes])
        #expect(cluster.bytes.max()! < Self.limit * 60 / 100)
    }

    @Test func `full memory does not override auto-split no`() throws {
        var cluster = try cluster(nodes: 6)
        cluster.settings.policy = nil
        #expect(try nodesInUse(&cluster, percent: 90) == 3)
        let ranges = RangePlan(cluster.map, cluster.conditions)
        #expect(MemoryRelief(for: 1, cluster.map, cluster.conditions, ranges) == MemoryRelief())
    }

    @Test(arguments: [(4, 3), (5, 3), (6, 6), (8, 6), (9, 9)], [false, true])
    func `load uses whole copysets only`(counts: (nodes: Int, used: Int), merges: Bool) throws {
        var cluster = try cluster(nodes: counts.nodes)
        cluster.settings.mayMerge = merges
        #expect(try nodesInUse(&cluster, percent: 1, rate: 1000) == 3)
        cluster.settings.demand.isBusy = true
        cluster.settings.demand.crossed = Set(10...120)
        #expect(try nodesInUse(&cluster, percent: 1, rate: 1000) == 3)
        cluster.settings.demand.crossed = []
        let used = try nodesInUse(&cluster, percent: 1, rate: 1000)
        // Halves are dealt out to any replica set.
        #expect(merges ? used == counts.used : (used > 3) == (counts.used > 3))
    }

    @Test func `a costly split is undone if the keys fit, and later the larger they are`() throws {
        var cluster = try cluster(nodes: 6)
        (cluster.settings.demand.isBusy, cluster.settings.demand.isCalm) = (true, false)
        #expect(try nodesInUse(&cluster, percent: 45, rate: 1000) == 6)
        cluster.settings.demand.costlySeconds = Traffic.costlySecondsMin
        #expect(try nodesInUse(&cluster, percent: 45, rate: 1000) == 6)
        cluster.settings.demand.costlySeconds = 100
        #expect(try [55, 45].map { try nodesInUse(&cluster, percent: $0, rate: 1000) } == [6, 3])
    }

    @Test func `a small disk counts like small memory`() throws {
        var cluster = try cluster(nodes: 4)
        cluster.settings.smallestDiskBytes = Self.limit
        #expect(try [20, 30].map { try nodesInUse(&cluster, percent: $0) } == [3, 4])
    }

    @Test func `relief is promised only while keys can still move away`() throws {
        var cluster = try cluster(nodes: 6)
        func relief(of node: UInt16) -> MemoryRelief {
            MemoryRelief(
                for: node, cluster.map, cluster.conditions,
                RangePlan(cluster.map, cluster.conditions))
        }
        cluster.fill { _ in GroupLoad() }
        #expect(relief(of: 1).bytesMax == Self.limit && relief(of: 4).bytesMax == nil)
        cluster.fill { _ in GroupLoad(bytes: Self.limit / 128) }
        #expect(relief(of: 1).isOwn && relief(of: 4).isUnderway)
        cluster.settings.unavailable = [5]
        #expect(relief(of: 1) == MemoryRelief())
        cluster.settings.unavailable = []
        try cluster.settle()
        #expect(relief(of: 1) == MemoryRelief())
    }

    @Test func `a traffic report survives its encoding, and a damaged one is refused`() throws {
        var report = TrafficReport()
        (report.busyPercent, report.commands, report.crossGroup) = (80, 5000, 70)
        report.crossings = Array(0..<TrafficReport.boundaries)
        var bytes = ByteBuffer()
        report.encode(into: &bytes)
        let encoded = bytes.copyBytes()
        func decode(_ bytes: [UInt8]) -> TrafficReport? {
            var reader = ByteReader(bytes.span)
            return try? TrafficReport(from: &reader)
        }
        #expect(decode(encoded) == report)
        #expect(encoded.indices.allSatisfy { decode(Array(encoded[..<$0])) == nil })
        #expect(decode([0, 0, 0, 1, 0, 0]) == nil)
    }
}
