import Bytes
import Planning
import Slots
import Testing

@testable import Cluster

/// The `host` label as a hard placement rule.
@Suite struct MachineTests {
    /// One node for each letter, on the machine of that name. A capital letter is a witness, and "-" has no label.
    private func map(_ letters: String, groups: Int = 12) throws -> ClusterMap {
        let members = letters.enumerated().map { at, letter in
            ClusterMap.Member(
                id: UInt16(at + 1), name: "n\(at + 1)", host: "h", peerPort: 1, clientPort: 1,
                storeID: ClusterMap.storeID(
                    random: UInt64(2 * at + 2), isWitness: letter.isUppercase),
                machine: letter == "-" ? "" : letter.lowercased())
        }
        return try ClusterMap(
            clusterID: (1, 2), hashSeed: SipHash(key0: 0, key1: 0), clusterVersion: 6,
            members: members,
            groups: PlacementPlanner.found(
                SlotRange.even(groups: groups), on: members, replicationFactor: 3))
    }

    /// Applies the changes, and lets all moves happen. No move may bring a replica to a machine that has one.
    private func settle(_ start: ClusterMap, after changes: NodeChange...) throws -> ClusterMap {
        var map = start
        for change in changes { map = try #require(map.applying(change)) }
        for since in 1...UInt64(1000) {
            guard let next = PlacementPlanner.next(map) else { return map }
            let known = try #require(map.placement(of: next.group))
            for node in next.target where !known.target.contains(node) {
                #expect(!map.sharesMachine(node, with: next.target))
            }
            map = try #require(map.applying(next.change))
            let report = NodeChange.settled(
                group: next.group, voters: next.target, since: known.since + since, term: 1)
            map = try #require(map.applying(report))
        }
        Issue.record("the moves do not end")
        return map
    }

    private func isApart(_ map: ClusterMap, replicas: Int) -> Bool {
        let lists = map.groups.map(\.placement.voters)
        return lists.allSatisfy { $0.count == replicas }
            && (lists + [map.systemVoters]).allSatisfy { nodes in
                !nodes.contains { map.sharesMachine($0, with: nodes) }
            }
    }

    private func held(by node: UInt16, _ map: ClusterMap) -> Int {
        map.groups.count { $0.placement.names(node) }
    }

    @Test(arguments: [
        ("aabbcc", 3), ("aaaabc", 3), ("aa--", 3), ("aabb", 2), ("aaa", 1), ("abAC", 3), ("abA", 2),
    ])
    func `a founding gives each machine one replica at most`(letters: String, replicas: Int) throws
    {
        let founded = try map(letters)
        #expect(isApart(founded, replicas: replicas))
        #expect(founded.scarceMachines == (replicas < 3 ? replicas : nil))
        #expect(isApart(try settle(founded), replicas: replicas))
    }

    @Test func `each machine has one system voter`() throws {
        let founded = try map("aabbcc")
        #expect(founded.systemVoters == [1, 3, 5])
        #expect(founded.applying(.away(3, true))?.systemVoters == [1, 4, 5])
    }

    @Test(arguments: [NodeChange.away(5, true), .drain(5, true), .leave(5)])
    func `the replicas of a node that goes stay on its machine`(change: NodeChange) throws {
        let after = try settle(map("aabbcc"), after: change)
        #expect(isApart(after, replicas: 3) && held(by: 6, after) == 12)
    }

    @Test func `the last node of a needed machine is neither drained nor replaced`() throws {
        let founded = try map("aabbc")
        #expect(founded.refusal(ofDraining: 5)?.hasPrefix("2 hosts") == true)
        #expect(held(by: 5, try settle(founded, after: .away(5, true))) == 12)
        #expect(isApart(try settle(founded, after: .leave(5)), replicas: 2))
    }

    @Test(arguments: ["abc", "ab"])
    func `a new node relieves only its own machine`(letters: String) throws {
        let new = NodeChange.JoiningNode(
            name: "new", host: "h", peerPort: 1, clientPort: 1, storeID: 99, machine: "a")
        let after = try settle(map(letters), after: .add(new, replacing: nil))
        #expect(isApart(after, replicas: letters.count))
        #expect(held(by: 1, after) == 6 && held(by: 2, after) == 12)
    }

    @Test(arguments: [("abcd", 3), ("abc", 2), ("abC", 1)])
    func `a changed label moves a replica, or drops it`(letters: String, replicas: Int) throws {
        let after = try settle(map(letters), after: .describe(2, zone: "", machine: "a"))
        #expect(isApart(after, replicas: replicas))
        let back = try settle(after, after: .describe(2, zone: "", machine: "b"))
        #expect(isApart(back, replicas: 3))
    }

    @Test func `no replica is dropped while the group needs it for a majority`() throws {
        let shared = try #require(try map("abc").applying(.describe(2, zone: "", machine: "a")))
        var conditions = Conditions()
        conditions.unavailable = [3]
        #expect(PlacementPlanner.next(shared, conditions) == nil)
        conditions.unavailable = [1]
        #expect(PlacementPlanner.next(shared, conditions)?.target == [2, 3])
    }

    @Test func `labels survive encoding`() throws {
        let founded = try map("a-b")
        var bytes = ByteBuffer()
        founded.encode(into: &bytes)
        let decoded = try ClusterMap(decoding: bytes.readable)
        #expect(decoded == founded)
        let new = NodeChange.JoiningNode(
            name: "n", host: "h", peerPort: 1, clientPort: 1, storeID: 9, machine: "a")
        for change in [NodeChange.add(new, replacing: 1), .describe(1, zone: "z", machine: "a")] {
            bytes.removeAll()
            change.encode(into: &bytes)
            let read = try NodeChange(decoding: bytes.readable)
            #expect(read == change)
        }
    }
}
