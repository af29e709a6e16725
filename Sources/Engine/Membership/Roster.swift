internal import Bytes
internal import Cluster
internal import Configuration
internal import PeerProtocol
internal import Raft

/// The cluster's nodes, as this node knows them, and when to look at them again.
struct Roster {
    /// A node of the cluster, at the address that this node uses.
    struct Member {
        var id: NodeID
        var name: String
        var host: String
        var port: Int
        var isLeaving = false
    }

    /// The versions that this program speaks (`Hello.versions`; the simulator sets others).
    let versions: ClosedRange<UInt32>
    /// The newest map that this node has seen; nil before genesis.
    private(set) var map: ClusterMap?
    /// The end of each group's slots: see `slotsEnd`.
    private(set) var slotsEnds: [GroupID: UInt16]
    /// All nodes of the cluster by ascending id, including those that are leaving. Before genesis,
    /// the names in `initial-cluster`, sorted: a founder's id is its position among them, from 1.
    private(set) var members: [Member]
    /// The newest start of each peer that was ever admitted, by ascending id; also on disk.
    private(set) var seen: [SeenStart]

    /// The version of the system group's map that this node examined last.
    private var examinedVersion = 0
    /// When the nodes changed last.
    private(set) var changedAt = Instant(nanoseconds: .min)
    /// When to check the nodes and the groups' members next.
    private(set) var checkAt = Instant.distantFuture
    /// A replication factor that an operator wants, until the map has had it.
    var wantedFactor: Int?
    /// The newest entry of the system group by which this node changes the nodes.
    private var proposed: LogIndex = 0

    init(
        versions: ClosedRange<UInt32>, map: ClusterMap?, members: [Member], seen: [SeenStart]
    ) {
        self.versions = versions
        self.map = map
        slotsEnds = map.map(Self.slotsEnds) ?? [:]
        self.members = members
        self.seen = seen
    }

    // MARK: Who belongs to the cluster

    /// The founders, who are the first voters of every group.
    var founders: [NodeID] {
        map?.founders.map { NodeID($0) } ?? members.map(\.id)
    }

    /// Members that are not leaving.
    var stayingCount: Int { members.count(where: { !$0.isLeaving }) }

    /// The node of that name that is not leaving.
    func staying(named name: String) -> Member? {
        members.last { $0.name == name && !$0.isLeaving }
    }

    func name(of node: NodeID) -> String {
        members.first { $0.id == node }?.name ?? node.description
    }

    /// The group that owns a slot.
    func group(of slot: HashSlot) -> GroupID {
        guard let group = map?.group(for: slot) else { invariantFailed("slots before genesis") }
        return GroupID(group)
    }

    /// The end of a group's slots as this node knows them: see `CommandPayload`.
    func slotsEnd(of group: GroupID) -> UInt16 { slotsEnds[group] ?? 0 }

    private static func slotsEnds(_ map: ClusterMap) -> [GroupID: UInt16] {
        Dictionary(
            uniqueKeysWithValues: map.groups.map { (GroupID($0.id), $0.slots.last.raw + 1) })
    }

    /// The members of a map. For founders, an address in `initial-cluster` takes precedence. A node
    /// that joined later has the address where it was met, even under a founder's name.
    static func members(of map: ClusterMap, _ configuration: Configuration) -> [Member] {
        map.members.map { member in
            var found = Member(
                id: NodeID(member.id), name: member.name, host: member.host,
                port: Int(member.peerPort), isLeaving: member.isLeaving)
            if map.founders.contains(member.id),
                let named = configuration.initialCluster.first(where: { $0.name == member.name })
            {
                (found.host, found.port) = (named.host, named.port)
            }
            return found
        }
    }

    /// Whether the directory that sent `hello` has forgotten a start of its own.
    func isRolledBack(_ hello: Hello) -> Bool {
        guard let known = seen.first(where: { $0.node == hello.node }) else { return false }
        return known.isForgotten(by: hello)
    }

    // MARK: What changes

    /// Whether the system group's map has changed since it was examined; it counts as examined now.
    mutating func examines(version: Int) -> Bool {
        guard version != examinedVersion else { return false }
        examinedVersion = version
        return true
    }

    /// Adopts the first map, or a newer one.
    mutating func adopt(_ next: ClusterMap, _ configuration: Configuration) {
        if let map {
            invariant(map.clusterID == next.clusterID, "a node changed its cluster")
            invariant(next.isNewer(than: map), "a newer map was replaced by an older one")
        }
        map = next
        slotsEnds = Self.slotsEnds(next)
        if next.replicationFactor == wantedFactor { wantedFactor = nil }
        members = Self.members(of: next, configuration)
    }

    /// Records the newest start of a member. Returns false if there is nothing new. Before there is
    /// a map, nobody is a member for certain.
    mutating func noteStart(_ hello: Hello) -> Bool {
        let start = SeenStart(node: hello.node, boot: hello.boot, process: hello.process)
        guard map?.member(start.node)?.storeID == hello.storeID.raw, !seen.contains(start)
        else { return false }
        seen.removeAll { known in
            known.node == start.node || map?.member(known.node) == nil
        }
        seen.append(start)
        seen.sort { $0.node < $1.node }
        return true
    }

    // MARK: What to do about it

    /// The nodes changed, so their peers and groups have to follow.
    mutating func changed(at now: Instant) {
        changedAt = now
        checkAt = now
    }

    /// Has the nodes and the groups' members checked at a time.
    mutating func check(at time: Instant) { checkAt = time }

    /// Whether to check them now. The caller says when to check again, if that is needed.
    mutating func beginsCheck(at now: Instant) -> Bool {
        guard now >= checkAt else { return false }
        checkAt = .distantFuture
        return true
    }

    /// Changes are proposed one at a time.
    ///
    /// - Parameter applied: the last entry of the system group that this node has applied.
    func mayPropose(applied: LogIndex) -> Bool { proposed <= applied }

    /// The system group's newest entry changes the nodes.
    mutating func proposes(in entry: LogIndex) {
        invariant(map != nil, "a change of the nodes before genesis")
        invariant(entry >= proposed, "a change of the nodes before the previous one")
        proposed = entry
    }

    func checkInvariants() {
        for at in members.indices.dropFirst() {
            invariant(members[at - 1].id < members[at].id, "the members are out of order")
        }
        for at in seen.indices.dropFirst() {
            invariant(seen[at - 1].node < seen[at].node, "the starts of peers are out of order")
        }
        if let map {
            invariant(
                members.map(\.id.raw) == map.members.map(\.id),
                "the members differ from those of the map")
        } else {
            invariant(proposed == 0, "a change of the nodes before genesis")
        }
    }
}
