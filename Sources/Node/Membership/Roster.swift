internal import Bytes
internal import Cluster
internal import NodeCore
internal import PeerProtocol
internal import Raft
internal import Replication
internal import Settings

/// The cluster's nodes, as this node knows them.
public struct Roster {
    /// A node of the cluster, at the address that this node uses.
    public struct Member {
        var id: NodeID
        var name: String
        public internal(set) var host: String
        var port: Int
        public internal(set) var isLeaving = false
    }

    /// The versions that this program speaks (`Hello.versions`; the simulator sets others).
    let versions: ClosedRange<UInt32>
    /// The newest map that this node has seen; nil before genesis.
    private(set) var map: ClusterMap?
    /// All nodes of the cluster by ascending id, including those that are leaving. Before genesis,
    /// the names in `initial-cluster`, sorted: a founder's id is its position among them, from 1.
    private(set) var members: [Member]
    /// The newest start of each peer that was ever admitted, by ascending id; also on disk.
    private(set) var seen: [SeenStart]

    /// The system group's log index of the last `NodeChange` that this node proposed.
    private var proposed: LogIndex = 0
    /// Its term. The entry may be lost in a later one, and the log shorter.
    private var proposedIn: Term = 0

    init(
        versions: ClosedRange<UInt32>, map: ClusterMap?, members: [Member], seen: [SeenStart]
    ) {
        self.versions = versions
        self.map = map

        self.members = members
        self.seen = seen
    }

    // MARK: Who belongs to the cluster

    /// The founders, who are the first voters of the system group.
    var founders: [NodeID] {
        map?.founders.map { NodeID($0) } ?? members.map(\.id)
    }

    /// The member with this name that is not leaving.
    func staying(named name: String) -> Member? {
        members.last { $0.name == name && !$0.isLeaving }
    }

    /// The members of a map. For founders, an address in `initial-cluster` takes precedence. A node
    /// that joined later has the address where it was met, even under a founder's name.
    static func members(of map: ClusterMap, _ configuration: Configuration) -> [Member] {
        map.members.map { member in
            var found = Member(
                id: NodeID(member.id), name: member.name, host: member.host,
                port: Int(member.peerPort), isLeaving: member.isLeaving)
            if let address = configuredAddress(of: member.id, in: map, configuration) {
                (found.host, found.port) = address
            }
            return found
        }
    }

    /// A founder's address in `initial-cluster`; nil if it has none there, or if the node is not a founder.
    static func configuredAddress(
        of node: UInt16, in map: ClusterMap, _ configuration: Configuration
    ) -> (host: String, port: Int)? {
        guard map.founders.contains(node), let name = map.member(node)?.name else { return nil }
        return configuration.initialCluster.first { $0.name == name }.map { ($0.host, $0.port) }
    }

    /// Whether the directory that sent `hello` has forgotten a start of its own.
    func isRolledBack(_ hello: Hello) -> Bool {
        guard let known = seen.first(where: { $0.node == hello.node }) else { return false }
        return known.isForgotten(by: hello)
    }

    // MARK: Updates

    /// Adopts the first map, or a newer one.
    mutating func adopt(_ next: ClusterMap, _ configuration: Configuration) {
        if let map {
            invariant(map.clusterID == next.clusterID, "a node changed its cluster")
            invariant(next.isNewer(than: map), "a newer map was replaced by an older one")
        }
        map = next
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

    // MARK: Proposals

    /// Changes are proposed one at a time.
    func mayPropose(_ system: borrowing Replica) -> Bool {
        proposed <= system.state.applied
            || system.core.log.term(at: system.state.applied) ?? 0 > proposedIn
    }

    /// Records the log index of a `NodeChange` that was just proposed.
    mutating func proposes(in entry: LogIndex, term: Term) {
        invariant(map != nil, "a change of the nodes before genesis")
        invariant(
            term > proposedIn || entry >= proposed, "a change of the nodes before the previous one")
        (proposed, proposedIn) = (entry, term)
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

/// Versions of the peer protocol, for upgrading a cluster one node at a time.
///
/// Each program supports a range of versions. The cluster uses one of them, which is recorded in
/// its map: at genesis, the newest that all founders support. An entry of the system group raises
/// it once every member is linked with that group's leader and supports a newer one. From then on a
/// node that does not support it is refused, and does not start on a directory that records it.
///
/// Whatever a newer version adds to frames or entries must check `clusterVersion` first. New commands
/// only name their version (`CommandSpec.since`), and anything sent or logged only for them needs no
/// check of its own.
extension Roster {
    /// The cluster versions at which this program can run.
    var storedVersions: ClosedRange<UInt32> { StoredVersions.range(speaking: versions) }

    /// Why a peer's versions are incompatible; nil if they are compatible.
    func objection(toVersionsOf hello: Hello) -> String? {
        let theirs = hello.oldestVersion...hello.version
        let spoken = "it speaks \(theirs.inWords) of the peer protocol"
        guard theirs.overlaps(versions) else {
            return "\(spoken), this node \(versions.inWords)"
        }
        // A cluster that an older release has stored can rise only once its members are linked.
        guard let map, !theirs.contains(max(map.clusterVersion, versions.lowerBound)) else {
            return nil
        }
        return "\(spoken), but the cluster is at version \(map.clusterVersion)"
    }
}
