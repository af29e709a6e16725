import Bytes
import Planning
import Slots
import Testing

@testable import Cluster

/// Where witnesses get a vote.
@Suite struct WitnessTests {
    /// One letter for each node: its zone, or `n` for none; in upper case for a witness.
    private func founded(_ nodes: String, factor: Int = 3) throws -> ClusterMap {
        let members = nodes.enumerated().map { at, letter in
            ClusterMap.Member(
                id: UInt16(at + 1), name: "n\(at)", host: "h", peerPort: 1, clientPort: 1,
                storeID: ClusterMap.storeID(random: UInt64(2 * at), isWitness: letter.isUppercase),
                zone: letter.lowercased() == "n" ? "" : letter.lowercased())
        }
        return try ClusterMap(
            clusterID: (1, 2), hashSeed: SipHash(key0: 0, key1: 0),
            clusterVersion: 6, members: members,
            groups: PlacementPlanner.found(
                SlotRange.even(groups: 4), on: members, replicationFactor: factor),
            replicationFactor: factor)
    }

    /// Lets all moves happen. The map refuses any that gives the witnesses half of a group.
    private func settled(_ map: ClusterMap?) throws -> ClusterMap {
        var map = try #require(map)
        for _ in 0..<100 {
            guard let next = PlacementPlanner.next(map) else { return map }
            map = try #require(map.applying(next.change))
            let report = NodeChange.settled(
                group: next.group, voters: next.target, since: map.revision, term: 1)
            map = try #require(map.applying(report))
        }
        Issue.record("the moves do not end")
        return map
    }

    /// Each group's nodes with keys and witnesses, as in "2+1".
    private func shapes(_ map: ClusterMap) -> Set<String> {
        Set(
            map.groups.map(\.placement.voters).map { voters in
                let witnesses = voters.count(where: map.isWitness)
                return "\(voters.count - witnesses)+\(witnesses)"
            })
    }

    @Test(arguments: [
        ("Nnn", 3, "2+1"), ("Nnn", 2, "2+0"), ("NNn", 3, "1+0"), ("NNnn", 5, "2+1"),
        ("NNnnn", 5, "3+2"), ("Nnnn", 3, "3+0"), ("aabbC", 3, "2+1"), ("aaBC", 3, "2+1"),
    ])
    func `witnesses are a minority, and only where a node or a zone is lacking`(
        nodes: String, factor: Int, shape: String
    ) throws {
        #expect(shapes(try founded(nodes, factor: factor)) == [shape])
        for before in [1, 7] {
            let changed = try founded(nodes, factor: before).applying(
                .replicate(factor: UInt8(factor)))
            #expect(shapes(try settled(changed)) == [shape])
        }
    }

    @Test func `a witness makes way for a node with keys, and stands in for one`() throws {
        let new = NodeChange.JoiningNode(
            name: "new", host: "h", peerPort: 1, clientPort: 1, storeID: 99)
        var map = try settled(try founded("nnN").applying(.add(new, replacing: nil)))
        #expect(shapes(map) == ["3+0"])
        map = try settled(map.applying(.leave(1)))
        #expect(shapes(map) == ["2+1"])
        map = try settled(map.applying(.leave(2)))
        #expect(shapes(map) == ["1+0"])
        #expect(map.applying(.leave(4)) == nil)
    }

    @Test func `a second witness cannot take the place of a node with keys`() throws {
        let map = try founded("nnNN")
        #expect(map.applying(.place(group: 1, target: [1, 3, 4])) == nil)
        #expect(map.refusal(ofDraining: 1) != nil)
        #expect(shapes(try settled(map.applying(.away(1, true)))) == ["2+1"])
        #expect(shapes(try settled(map.applying(.drain(3, true)))) == ["2+1"])
    }
}
