import Bytes
import Planning
import Slots
import Testing

@testable import Cluster

/// Copysets, splits, moves and merges together.
@Suite struct GrowthTests {
    private func expectFresh(_ cluster: ModelCluster) {
        let nodes = cluster.map.holders.count
        #expect(cluster.voters.count == nodes / 3 + [0, 3, 4][nodes % 3], "\(cluster.voters)")
        let bytes = cluster.bytes
        #expect(100 * bytes.max()! <= (nodes <= 6 ? 110 : 125) * bytes.min()!, "\(bytes)")
    }

    @Test(arguments: 1...4)
    func `a cluster that grows and shrinks ends like a fresh one, and stays while metrics waver`(
        seed: Int
    ) throws {
        var cluster = try ModelCluster(nodes: 3, seed: seed)
        var random = SeededGenerator(seed: UInt64(seed))
        for nodes in [4 + seed % 2, 6, 7 + seed % 3, 12, 9, 5 - seed % 2, 3] {
            while case let holders = cluster.map.holders, holders.count != nodes {
                let node = holders[Int(random.below(UInt64(holders.count)))].id
                if holders.count < nodes {
                    try cluster.join()
                } else {
                    try cluster.apply(
                        [.leave(node), .away(node, true), .drain(node, true)][seed % 3])
                }
                try cluster.run(steps: [0, 5, 20, 1000][Int(random.below(4))])
            }
            try cluster.settle()
            expectFresh(cluster)
            var rounds = 0
            for _ in 0..<10 {
                cluster.fill { _ in
                    GroupLoad(
                        bytes: 1_000_000 + Int(random.below(30_000)), rate: Int(random.below(9000)))
                }
                if try cluster.settle() > 0 { rounds += 1 }
            }
            // A border at the edge of its margin may tip, but not back.
            #expect(rounds <= 2)
        }
    }

    @Test(arguments: 1...15)
    func `any labels, factors, limits and metrics settle within the rules`(seed: Int) throws {
        var cluster = try ModelCluster(nodes: 1, factor: 1 + seed % 5, seed: seed)
        var random = SeededGenerator(seed: UInt64(seed))
        func below(_ end: Int) -> Int { Int(random.below(UInt64(end))) }
        for _ in 0..<14 {
            let holders = cluster.map.holders
            let node = holders[below(holders.count)].id
            switch below(10) {
            case 0 where holders.count > 1: try cluster.apply(.leave(node))
            case 1:
                let scale = [100, 10_000, 1 << 20][below(3)]
                cluster.fill { _ in
                    GroupLoad(
                        bytes: below(scale << below(6)), rate: below(20) == 0 ? below(30_000) : 0)
                }
            case 2: cluster.settings.protected = Set(below(64)..<64 + below(64))
            case 3 where seed % 4 == 0:
                cluster.settings.memoryLimits[node] = (20 + below(200)) << 20
            default:
                let host = below(6)
                try cluster.join(
                    zone: seed % 2 == 0 ? "" : "z\(host % 3)", host: seed % 3 == 0 ? "" : "h\(host)"
                )
            }
            if below(2) == 0 { try cluster.run(steps: below(10)) } else { try cluster.settle() }
        }
        try cluster.settle()
        let map = cluster.map
        let width = min(map.replicationFactor, ClusterMap.onePerMachine(map.holders).count)
        func zones(_ nodes: [UInt16]) -> Int {
            Set(nodes.map { map.member($0)!.zone.isEmpty ? "\($0)" : map.member($0)!.zone }).count
        }
        for nodes in cluster.voters {
            #expect(nodes.count == width && !nodes.contains { map.sharesMachine($0, with: nodes) })
            guard cluster.settings.memoryLimits.isEmpty else { continue }
            #expect(zones(nodes) == min(width, zones(map.holders.map(\.id))))
            #expect(map.layout.copysets.contains { Set($0).isSuperset(of: nodes) })
        }
    }

    @Test func `three nodes that join together get half of the slots in one move`() throws {
        var cluster = try ModelCluster(nodes: 3)
        for missing in [3, 2, 1] {
            #expect(Copysets(cluster.map).nodesUntilNext == missing)
            try cluster.join()
        }
        try cluster.settle()
        #expect(cluster.voters == [[1, 2, 3], [4, 5, 6]])
        #expect(cluster.slotsCopied == 3 * 8192)
    }

    @Test func `a leftover node takes the place of a dead one`() throws {
        var cluster = try ModelCluster(nodes: 10)
        try cluster.settle()
        try cluster.apply(.away(2, true))
        try cluster.settle()
        #expect(cluster.voters == [[1, 3, 10], [4, 5, 6], [7, 8, 9]])
    }

    @Test func `the nodes of a new host change places with old ones`() throws {
        var cluster = try ModelCluster(nodes: 1)
        try cluster.apply(.describe(1, zone: "", machine: "a"))
        for host in "aabbbcccddd" {
            try cluster.join(host: "\(host)")
            try cluster.settle()
        }
        expectFresh(cluster)
    }

    @Test func `an operator's groups merge only when their time is over`() throws {
        var cluster = try ModelCluster(nodes: 3, groups: 16)
        for count in [16, 2] {
            try cluster.settle()
            #expect(cluster.voters.count == count)
            try cluster.apply(.resumeMerging)
            try cluster.settle()
            #expect(cluster.voters.count == 1)
            try cluster.apply(.split(group: cluster.map.lastGroup, at: HashSlot(128)))
        }
    }

    @Test(arguments: [(3, GroupLoad(bytes: 1 << 30)), (6, GroupLoad(bytes: 4 << 20))])
    func `what a threshold has split merges below half of it, after the peak`(
        nodes: Int, threshold: GroupLoad
    ) throws {
        var cluster = try ModelCluster(nodes: nodes)
        func groups(at percent: Int) throws -> Int {
            cluster.fill { _ in
                GroupLoad(
                    bytes: threshold.bytes * percent / 12800, rate: threshold.rate * percent / 12800
                )
            }
            try cluster.settle()
            return cluster.voters.count
        }
        #expect(try [95, 105, 55].map(groups) == [1, 2, 2])
        cluster.settings.peaks = cluster.conditions.loads
        #expect(try groups(at: 0) == 2)
        cluster.settings.peaks = [:]
        #expect(try [45, 95].map(groups) == [1, 1])
    }

    @Test(arguments: [4, 6]) func `a small node gets a small range`(nodes: Int) throws {
        var cluster = try ModelCluster(nodes: nodes)
        cluster.settings.memoryLimits[4] = 40 << 20
        try cluster.settle()
        #expect(25 << 20...35 << 20 ~= cluster.bytes[3])
    }

    @Test(arguments: [70, 85, 98]) func `full nodes pass their data on to new ones`(percent: Int)
        throws
    {
        var cluster = try ModelCluster(nodes: 3)
        for _ in 4...9 {
            let limit = cluster.bytes.max()! * 100 / percent
            try cluster.join()
            for node in cluster.map.holders { cluster.settings.memoryLimits[node.id] = limit }
            try cluster.settle()
            // Two ranges cannot change places if neither node has space for both.
            if percent < 90 { expectFresh(cluster) }
            #expect(100 * cluster.bytes.max()! <= 125 * cluster.bytes.min()!)
        }
    }

    @Test func `of much data, only the share of a new set moves`() throws {
        var cluster = try ModelCluster(nodes: 6, groups: 64)
        cluster.fill { _ in GroupLoad(bytes: 400 << 20) }
        try cluster.apply(.resumeMerging)
        for _ in 0..<3 { try cluster.join() }
        try cluster.settle()
        #expect(cluster.slotsCopied <= HashSlot.count)
        #expect(100 * cluster.bytes.max()! <= 115 * cluster.bytes.min()!)
    }

    @Test func `keys that are used together stay in one group`() throws {
        var cluster = try ModelCluster(nodes: 6)
        cluster.settings.protected = Set(3...125)
        #expect(try cluster.settle() == 0)
        let split = RangePlan(cluster.map, cluster.conditions)
            .split(of: 1, .all, blocks: cluster.blocks, avoiding: cluster.settings.protected)
        #expect(split?.outcome == .refused)
        cluster.settings.protected = Set(3...79)
        try cluster.settle()
        #expect(cluster.map.groups.map(\.slots.blocks) == [0..<80, 80..<128])
    }
}
