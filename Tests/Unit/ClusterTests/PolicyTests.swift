import Bytes
import Planning
import Slots
import Testing

@testable import Cluster

extension ModelCluster {
    /// - Parameter letters: the region of each node; a capital is a witness, and "-" a node without a region.
    fileprivate init(
        _ letters: String, _ policy: [String: String] = [:], factor: Int = 3, seed: Int = 1
    ) throws {
        try self.init(nodes: 1, factor: factor, seed: seed)
        for (id, letter) in zip(UInt16(1)..., letters) {
            if id > 1 {
                let store = ClusterMap.storeID(
                    random: 2 * UInt64(id), isWitness: letter.isUppercase)
                let new = NodeChange.JoiningNode(
                    name: "n\(id)", host: "h", peerPort: 1, clientPort: 1, storeID: store)
                try apply(.add(new, replacing: nil))
            }
            if letter != "-" { try apply(.describe(id, zone: "", region: letter.lowercased())) }
        }
        try configure(policy)
        try settle()
    }

    fileprivate mutating func configure(_ values: [String: String]) throws {
        try apply(.configure(.init(base: map.settings.version, token: 1, values: encoded(values))))
    }

    fileprivate func regions(_ nodes: [UInt16]) -> String {
        nodes.map(map.region).sorted().joined()
    }
    fileprivate var voterRegions: Set<String> { Set(voters.map(regions)) }
    fileprivate var readers: [[UInt16]] { map.groups.map(\.placement.readers) }
    fileprivate var violations: [String] { map.groups.compactMap(map.policyViolation) }
}

private func encoded(_ values: [String: String]) -> [String: [UInt8]] {
    values.mapValues { Array($0.utf8) }
}

@Suite struct PolicyTests {
    private static let layouts: [(String, [String: String], Int, String, String)] = [
        ("abc", [:], 3, "abc", "abc"),
        ("aaabbbccc", [:], 3, "aaa", "aaa"),
        ("aaabbbbc", ["leader-region": "b a"], 3, "bbb", "bbbb"),
        ("aaabbb", ["read-regions": "a"], 3, "bbb", "bbb"),
        ("aaabbbccc", ["survive": "region"], 3, "abc", "aabbc"),
        ("aaaabc", ["survive": "region"], 3, "abc", "abc"),
        ("aaabbbccc", ["survive": "region", "leader-region": "c b"], 5, "abbcc", "abbcc"),
        ("aaabbbC", ["survive": "region"], 3, "abc", "aabbc"),
        ("aaabbbC", ["survive": "region"], 5, "aabbc", "aabbc"),
        ("aabcd-", ["survive": "region", "read-regions": "a"], 3, "bcd", "bcd"),
    ]

    @Test(arguments: layouts)
    func `voters are in the regions that the policy wants`(
        nodes: String, policy: [String: String], factor: Int, voters: String, system: String
    ) throws {
        let cluster = try ModelCluster(nodes, policy, factor: factor)
        let map = cluster.map
        #expect(cluster.voterRegions == [voters])
        #expect(cluster.regions(map.systemVoters) == system)
        #expect(map.unmetPolicyRequirement == nil && cluster.violations.isEmpty)
        let founded = PlacementPlanner.found(
            [.all], on: map.members, replicationFactor: factor, policies: map.policies)
        #expect(cluster.regions(founded[0].placement.voters) == voters)
    }

    @Test func `the system group does not move to the one node of a region that is up`() throws {
        var cluster = try ModelCluster("aaabbb", ["leader-region": "a"])
        for node: UInt16 in 5...6 { try cluster.apply(.away(node, true)) }
        try cluster.configure(["leader-region": "b"])
        #expect(cluster.regions(cluster.map.systemVoters) == "aaab")
    }

    @Test func `one witness serves all replica sets of two data regions`() throws {
        let cluster = try ModelCluster("aaabbbC", ["survive": "region"])
        #expect(Set(cluster.voters) == [[1, 4, 7], [2, 5, 7], [3, 6, 7]])
    }

    @Test func `labelling a cluster with one region moves nothing`() throws {
        var cluster = try ModelCluster("-------")
        for id: UInt16 in 1...7 {
            try cluster.apply(.describe(id, zone: "", region: "a"))
            #expect(try cluster.settle() == 0)
        }
    }

    private static let refusals: [(String, [String: String], Int, String)] = [
        ("---", ["survive": "region"], 3, "no node has a region"),
        ("aab", ["survive": "region"], 3, "at least 3 regions"),
        ("abc", ["survive": "region"], 2, "replication-factor of at least 3"),
        ("aaabc", ["survive": "region"], 5, "only 4"),
        ("aaBC", ["survive": "region"], 3, "only 1"),
        ("aab", ["leader-region": "a"], 3, "all 3 voters in a"),
        ("aaab", ["read-regions": "x"], 3, "known regions: a, b"),
        ("abC", ["survive": "region", "leader-region": "c"], 3, "no host for keys"),
        ("aaab", ["read-regions": "b", "read-replicas": "2"], 3, "in b, which has 1"),
        ("---", ["read-replicas": "1"], 3, "there are 0"),
        ("aaab", ["placement-overrides": "{t} leader-region=b"], 3, "for {t}, survive zone"),
        ("a", ["placement-overrides": "5-200 survive=zone"], 3, "such as 0-255"),
        ("a", ["placement-overrides": "0-16384 survive=zone"], 3, "an override is"),
        ("a", ["placement-overrides": "{t} {u} survive=zone"], 3, "{t} must be followed"),
        ("a", ["placement-overrides": "0-16383 survive=zone {t} survive=zone"], 3, "share a block"),
        ("a", ["placement-overrides": "{t} leader=a"], 3, "an override can set"),
    ]

    @Test(arguments: refusals)
    func `an impossible policy is refused with the reason`(
        nodes: String, policy: [String: String], factor: Int, reason: String
    ) throws {
        let refusal = try ModelCluster(nodes).map.refusal(
            ofSetting: encoded(policy), replicationFactor: factor)
        #expect(try #require(refusal).contains(reason))
    }

    @Test func `an impossible policy from a file is reported, and costs no replica`() throws {
        let cluster = try ModelCluster("abc", ["leader-region": "a"])
        #expect(cluster.voterRegions == ["abc"])
        #expect(cluster.map.unmetPolicyRequirement != nil)
        #expect(cluster.violations == ["not all of its voters are in a"])
    }

    @Test(arguments: [("aaab", "zone"), ("abca", "region")])
    func `a dead voter is replaced against the policy only after its removal`(
        nodes: String, survive: String
    ) throws {
        var cluster = try ModelCluster(nodes, ["survive": survive, "leader-region": "a"])
        let before = cluster.voterRegions
        #expect(cluster.map.refusal(ofDraining: 3) != nil)
        #expect(cluster.map.refusal(ofDraining: 4) == nil)
        try cluster.apply(.away(3, true))
        try cluster.settle()
        #expect(cluster.voterRegions == before)
        try cluster.apply(.leave(3))
        try cluster.settle()
        try cluster.apply(.remove(3))
        #expect(cluster.voterRegions == ["aab"])
    }

    @Test func `groups split at an override, and merge again only without it`() throws {
        var cluster = try ModelCluster("aaabbb", ["leader-region": "a"])
        try cluster.configure(["placement-overrides": "128-255 leader-region=b"])
        try cluster.settle()
        #expect(cluster.voters.map(cluster.regions) == ["aaa", "bbb", "aaa"])
        try cluster.configure(["placement-overrides": "128-255 leader-region=a"])
        try cluster.settle()
        #expect(cluster.map.groups.map(\.slots.first.raw) == [0, 128, 256])
        try cluster.configure(["placement-overrides": ""])
        try cluster.settle()
        #expect(cluster.voters == [[1, 2, 3]])
    }

    @Test func `an override with zero read replicas inherits no read region`() throws {
        let overrides = [
            "0-127 read-regions=c read-replicas=0", "128-255 read-replicas=0",
            "256-383 read-replicas=0 read-regions=c", "384-511 read-replicas=2",
        ]
        let values = ["read-regions": "b", "placement-overrides": overrides.joined(separator: " ")]
        let policies = try PlacementPolicies(parsing: encoded(values)).overrides.map(\.policy)
        #expect(policies.map(\.readRegions) == [["c"], [], ["c"], ["b"]])
        #expect(policies.map(\.readersPerRegion) == [1, 0, 1, 2])
    }

    @Test(arguments: [[:], ["survive": "region"]])
    func `labelling zones as regions keeps the voters spread`(policy: [String: String]) throws {
        var cluster = try ModelCluster("-----")
        let sites = Array(zip(UInt16(1)..., ["a", "a", "a", "b", "c"]))
        for (id, site) in sites { try cluster.apply(.describe(id, zone: site, region: "")) }
        try cluster.settle()
        try cluster.configure(policy)
        for (id, site) in sites {
            try cluster.apply(.describe(id, zone: site, region: site))
            try cluster.settle()
            #expect(cluster.voters.allSatisfy { $0.contains(4) && $0.contains(5) })
        }
        try cluster.configure(["survive": "zone"])
        try cluster.settle()
        #expect(cluster.voterRegions == ["aaa"])
    }

    @Test func `leader-region ranks above leader-priority`() throws {
        var cluster = try ModelCluster("abcc", ["survive": "region", "leader-region": "b"])
        try cluster.apply(.drain(3, true))
        var conditions = Conditions()
        conditions.priorities = [1: 900, 2: 0, 3: 100, 4: 100]
        for group in cluster.map.groups where group.placement.names(3) {
            conditions.leaders[group.id] = 3
        }
        #expect(LeaderPlan(cluster.map, conditions).transfers.map(\.target) == [2])
    }

    @Test(arguments: [NodeChange.drain(4, true), .leave(4), .describe(4, zone: "", region: "c")])
    func `a reader stays until its successor has caught up`(change: NodeChange) throws {
        var cluster = try ModelCluster("aaabb", ["read-regions": "b"])
        #expect(cluster.readers == [[4]])
        try cluster.apply(change)
        try cluster.run(steps: 1)
        #expect(cluster.readers == [[4, 5]])
        #expect(PlacementPlanner.next(cluster.map) == nil)
        #expect(cluster.map.applying(.remove(4)) == nil)
        try cluster.settle()
        #expect(cluster.readers == [[5]])
    }

    @Test func `readers spread over their region, and leave a node that is full`() throws {
        var cluster = try ModelCluster("aaaaaabb", ["read-regions": "b"])
        #expect(Set(cluster.readers) == [[7], [8]])
        cluster.settings.memoryLimits[7] = 32 << 20
        try cluster.settle()
        #expect(Set(cluster.readers) == [[8]])
    }

    @Test func `splits and merges keep the readers`() throws {
        var cluster = try ModelCluster("aaabb", ["read-regions": "b"])
        try cluster.apply(.split(group: 1, at: HashSlot(128), isAutomatic: true))
        while try cluster.run(steps: 1) == 1 {
            try #require(cluster.map.groups.allSatisfy { $0.placement.readyReaders == [4] })
        }
        #expect(cluster.map.groups.map(\.id) == [3])
    }

    @Test func `regions and readers come back as they were written`() throws {
        var cluster = try ModelCluster("aaab", ["read-regions": "b"])
        let new = NodeChange.JoiningNode(
            name: "n", host: "h", peerPort: 1, clientPort: 1, storeID: 99, machine: "m", region: "b"
        )
        let changes: [NodeChange] = [
            .add(new, replacing: nil), .describe(5, zone: "z", region: "c"),
            .placeReaders(group: 1, readers: [4, 5]), .readerReady(group: 1, node: 5),
            .place(group: 1, target: [1, 2, 4]), .placeReaders(group: 1, readers: []),
        ]
        for change in changes {
            try cluster.apply(change)
            var entry = ByteBuffer()
            var map = ByteBuffer()
            change.encode(into: &entry)
            cluster.map.encode(into: &map)
            let decoded = (
                try NodeChange(decoding: entry.readable), try ClusterMap(decoding: map.readable)
            )
            #expect(decoded.0 == change && decoded.1 == cluster.map)
        }
    }

    @Test(arguments: 1...12)
    func `after any changes the moves end, and a possible policy is met`(seed: Int) throws {
        var random = SeededGenerator(seed: UInt64(seed))
        func pick<Value>(_ values: Value...) -> Value {
            values[Int(random.below(UInt64(values.count)))]
        }
        let nodes = pick("aaabbbccc", "aaaabbbC", "aaabbccd", "aaaaabcD-")
        var cluster = try ModelCluster(nodes, factor: pick(3, 3, 5), seed: seed)
        for _ in 0..<4 {
            let node: UInt16 = pick(1, 2, 4, 6, 8)
            try cluster.apply(.away(node, true))
            try cluster.configure([
                "survive": pick("zone", "region"), "leader-region": pick("", "a", "b a"),
                "read-regions": pick("", "b", "a c"), "read-replicas": pick("0", "1", "2"),
                "placement-overrides": pick(
                    "", "{t} survive=region", "4096-12287 survive=zone leader-region=a"),
            ])
            try cluster.run(steps: pick(5, 50))
            try cluster.apply(.away(node, false))
            try cluster.settle()
            #expect(cluster.map.unmetPolicyRequirement != nil || cluster.violations == [])
            #expect(cluster.voters.allSatisfy { $0.count == cluster.map.replicationFactor })
        }
    }
}
