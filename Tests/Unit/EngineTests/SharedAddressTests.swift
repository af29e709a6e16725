import Administration
import Bytes
import Cluster
import Planning
import Settings
import Slots
import Testing

/// Nodes without a `host` label that have the same address.
@Suite struct SharedAddressTests {
    /// One node for each letter, at the address of that name.
    private func members(_ letters: String, zones: String = "") -> [ClusterMap.Member] {
        letters.enumerated().map { at, letter in
            ClusterMap.Member(
                id: UInt16(at + 1), name: "n\(at + 1)", host: "\(letter)", peerPort: UInt16(at + 1),
                clientPort: 1,
                storeID: ClusterMap.storeID(random: UInt64(2 * at + 2), isWitness: false),
                zone: String(zones.dropFirst(at).prefix(1)))
        }
    }

    /// - Parameter placedAs: the addresses by which the groups were placed, if they were others.
    private func map(
        _ letters: String, zones: String = "", placedAs: String? = nil, version: UInt32 = 8
    ) throws -> ClusterMap {
        let former = members(placedAs ?? letters, zones: zones)
        let copysets = Copysets(founders: former, under: PlacementPolicy(), replicationFactor: 3)
        let founded = try ClusterMap(
            clusterID: (1, 2), hashSeed: SipHash(key0: 0, key1: 0), clusterVersion: version,
            members: members(letters, zones: zones),
            groups: PlacementPlanner.found(
                SlotRange.even(groups: 6), on: former, replicationFactor: 3))
        return founded.applying(.arrange(copysets: copysets.sets)) ?? founded
    }

    private func addresses(_ nodes: [UInt16], _ map: ClusterMap) -> String {
        nodes.compactMap { map.member($0)?.host }.sorted().joined()
    }

    private func shapes(_ map: ClusterMap) -> Set<String> {
        Set(map.groups.map { addresses($0.placement.voters, map) })
    }

    @Test(arguments: [
        ("aabbcc", ["abc"]), ("aaabbbccc", ["abc"]), ("aaaabc", ["abc"]), ("aab", ["aab"]),
        ("aaaaaa", ["aaa"]), ("aaabbb", ["aab", "abb"]),
    ])
    func `groups spread over the addresses, and keep all replicas`(
        letters: String, wanted: [String]
    )
        throws
    {
        let founded = try map(letters)
        #expect(shapes(founded) == Set(wanted))
        #expect(founded.scarceMachines == nil)
        #expect(PlacementPlanner.next(founded) == nil)
        let used = Set(founded.groups.flatMap(\.placement.voters))
        #expect(used.count == letters.count)
    }

    @Test func `groups that an earlier release has placed move apart`() throws {
        var map = try self.map("aabbcc", placedAs: "uvwxyz")
        #expect(shapes(map) == ["aab", "bcc"])
        #expect(PlacementPlanner.next(map)?.reason == .sharedMachine)
        for since in 1...UInt64(100) {
            guard let next = PlacementPlanner.next(map) else { break }
            #expect(next.target.count == 3)
            let report = NodeChange.settled(
                group: next.group, voters: next.target, since: since, term: 1)
            map = try #require(map.applying(next.change)?.applying(report))
        }
        #expect(shapes(map) == ["abc"])
        #expect(PlacementPlanner.next(map) == nil)
    }

    @Test func `zones count for more than addresses`() throws {
        #expect(shapes(try map("aaabc", zones: "xyzxx")).allSatisfy { $0.hasPrefix("aa") })
    }

    @Test(arguments: [
        ("aaabbbccc", "aabbc"), ("aaaabc", "abc"), ("aabc", "abc"), ("aaaaaa", "aaaaa"),
        ("abcd", "abcd"), ("aaabbb", "aaabb"),
    ])
    func `the system group survives the loss of an address if it can`(
        letters: String, wanted: String
    )
        throws
    {
        let founded = try map(letters)
        #expect(addresses(founded.systemVoters, founded) == wanted)
        let older = try map(letters, version: 7)
        #expect(older.systemVoters == older.members.prefix(5).map(\.id))
    }

    @Test(arguments: [("abc", nil), ("aba", "a"), ("bbb", "b")] as [(String, String?)])
    func `the status names a machine with a majority`(letters: String, named: String?) throws {
        let cluster = try EngineCluster.formed { $0.replicationFactor = 3 }
        cluster.run(milliseconds: 1000)
        let hosts = Dictionary(uniqueKeysWithValues: members(letters).map { ($0.name, $0.host) })
        let replies = try cluster.nodes.compactMap { node in
            NodeStatus(
                try cluster.table("SKEIN.STATUS", node.index).map { line in
                    guard line["kind"] == "member", let host = hosts[line["name"] ?? ""] else {
                        return line
                    }
                    return line.merging(["host": host]) { $1 }
                })
        }
        let status = try #require(ClusterStatus(replies))
        #expect(status.verdict == .healthy)
        let wanted = named.map { ["host \($0) holds a majority of 1 group"] } ?? []
        #expect(status.machineWarnings.map { String($0.prefix(34)) } == wanted)
        #expect(status.remedies.count == (letters == "aba" ? 1 : 0))
    }
}
