internal import Bytes
public import Cluster
public import PeerProtocol
public import Planning
public import Raft
public import Replication
public import Slots

/// The leader of a group, and the term in which it leads.
public struct Leadership: Equatable {
    public internal(set) var node: NodeID
    public internal(set) var term: Term

    public init(node: NodeID, term: Term) {
        self.node = node
        self.term = term
    }
}

/// What this node knows about the cluster and its own place in it. `Membership` publishes it, and the other parts read
/// it.
public struct ClusterView {
    /// Another member, as of its last hello.
    public struct Peer {
        public let id: NodeID
        /// Nil until it has been admitted once.
        public let hello: Hello?
        public let isLinked: Bool
        /// False while another member with the same name runs in its place.
        public let isExpected: Bool
        public let space: LogSpace

        public init(id: NodeID, hello: Hello?, isLinked: Bool, isExpected: Bool, space: LogSpace) {
            self.id = id
            self.hello = hello
            self.space = space
            self.isLinked = isLinked
            self.isExpected = isExpected
        }
    }

    /// This start of this node, as the origin of commands. Its node is 0 until the node belongs to a cluster or founds
    /// one.
    public var origin = Origin(node: 0, boot: 0)
    /// Names the data directory.
    public var storeID = StoreID(0)
    /// Whether the boot record is durable. The node sends nothing until then.
    public var isStarted = false
    /// Why this node takes no part in the cluster; nil if it does.
    public var muteReason: String?
    /// Whether the node has been permanently expelled from the cluster.
    public var isExpelled = false
    /// The node has been without a quorum for `EngineLimits.isolationTime`, and sends its clients elsewhere.
    public var isIsolated = false
    /// The log may lack entries that this node acknowledged, so it does not vote until it has caught up.
    public var mayLackEntries = false
    /// The logged commands that no replica executes, ascending.
    public var skipList: [CommandPosition] = []

    /// The versions that this program speaks.
    public let versions: ClosedRange<UInt32>
    /// The newest map that this node has seen; nil before genesis.
    public private(set) var map: ClusterMap?
    /// Unlike a comparison with nil, this does not copy the map.
    public private(set) var hasMap = false
    /// Whether the cluster's version lets replicas keep long replies until their origins confirm them.
    public private(set) var keepsLongReplies = false
    /// Each group's last slot plus one: see `CommandPayload`.
    public private(set) var slotsEnds: [GroupID: UInt16] = [:]
    /// The tenant groups, in the order of their slots.
    public private(set) var tenantGroups: [(id: GroupID, slots: SlotRange)] = []
    /// The nodes that vote in no data group.
    public private(set) var nonVoters: Set<NodeID> = []
    public var quorum = SystemQuorum()
    /// The first voters of the system group.
    public var founders: [NodeID] = []
    /// The names of all members; before genesis, of the founders.
    public var names: [NodeID: String] = [:]
    /// The other members, by ascending id.
    public var peers: [Peer] = [] {
        didSet {
            isAnyPeerShortOfSpace = peers.contains { $0.isLinked && $0.space != .ample }
            peersWithFullMemory = peers.filter {
                guard $0.isLinked, let hello = $0.hello else { return false }
                return hello.isMemoryFull || hello.areKeysCrowdedOut
                    || !hello.fullTenantGroups.isEmpty
            }
        }
    }
    private(set) var peersWithFullMemory: [Peer] = []
    private(set) var isAnyPeerShortOfSpace = false
    /// The newest load report of each group.
    public var loads: [UInt32: LoadReport] = [:]
    /// Where groups are to split, as of the last second; nil with `auto-split no`.
    public var ranges: RangePlan?
    /// Which nodes can pass keys on, as of the last seconds.
    public var relief = MemoryRelief()
    /// The newest leader of each group that a peer has announced.
    private(set) var announcedLeaders: [GroupID: Leadership] = [:]

    /// The cluster clock minus this node's boot clock, in milliseconds; nil until there is a cluster clock.
    public var clockOffset: Int64?
    /// How far the cluster clock is ahead of the date, in milliseconds.
    public var ahead: Int64 = 0

    init(versions: ClosedRange<UInt32>) { self.versions = versions }

    public mutating func adopt(_ next: ClusterMap?) {
        guard let next, next != map else { return }
        (map, hasMap) = (next, true)
        keepsLongReplies = next.clusterVersion >= ReplyConfirmation.since
        slotsEnds = Dictionary(
            uniqueKeysWithValues: next.groups.map { (GroupID($0.id), $0.slots.last.raw + 1) })
        tenantGroups = next.tenantGroups.map { (GroupID($0.id), $0.slots) }
        announcedLeaders = announcedLeaders.filter { !next.isDropped($0.key.raw) }
        quorum.planned = next.systemVoters.map { NodeID($0) }
        let voters = Set(next.groups.flatMap { $0.placement.voters + $0.placement.target })
        nonVoters = Set(next.members.filter { !voters.contains($0.id) }.map { NodeID($0.id) })
    }

    /// The version that the cluster uses; the oldest supported one before there is a cluster.
    public var clusterVersion: UInt32 { map?.clusterVersion ?? versions.lowerBound }

    /// The version whose commands clients may send. Before there is a cluster, commands wait for genesis and are then
    /// looked up again.
    public var commandVersion: UInt32 { map?.clusterVersion ?? versions.upperBound }

    /// The group that owns the keys of a slot. There must be a map.
    public func group(of slot: HashSlot) -> GroupID {
        guard let group = map?.group(for: slot) else { invariantFailed("slots before genesis") }
        return GroupID(group)
    }

    /// The group that has the etcd tenants of a slot. There must be a map. O(tenant groups).
    public func group(ofTenantsAt slot: HashSlot) -> GroupID {
        tenantGroups.first { $0.slots.spans(slot) }?.id ?? group(of: slot)
    }

    /// Whether the map lists the group as a tenant group.
    public func holdsTenants(_ group: GroupID) -> Bool { tenantGroups.contains { $0.id == group } }

    /// The group's last slot plus one; 0 for a group that the map does not name.
    public func slotsEnd(of group: GroupID) -> UInt16 { slotsEnds[group] ?? 0 }

    /// Whether the map gives the group any slots. The parents of a merge have none.
    public func ownsSlots(_ group: GroupID) -> Bool { slotsEnds[group] != nil }

    public var witnesses: [NodeID] { map?.members.filter(\.isWitness).map { NodeID($0.id) } ?? [] }

    public func isLinked(_ node: NodeID) -> Bool { peers.contains { $0.id == node && $0.isLinked } }

    /// The last hello of a peer, which may have gone down since.
    public func hello(of node: NodeID) -> Hello? { peers.first { $0.id == node }?.hello }

    /// A peer's disk space; nil if it is not linked.
    public func space(of node: NodeID) -> LogSpace? {
        peers.first { $0.id == node && $0.isLinked }?.space
    }

    /// Notes who leads a group, unless a later term is known. The map that names the group may still be in flight.
    public mutating func hear(of leader: Leadership, in group: GroupID) {
        guard leader.term > announcedLeaders[group]?.term ?? 0, map?.isDropped(group.raw) != true,
            map?.group(group.raw) != nil || group == .system
                || announcedLeaders.count < 2 * ClusterMap.groupsMax
        else { return }
        announcedLeaders[group] = leader
    }
}

extension ClusterMap {
    /// Whether a node holds a replica of a data group, or is assigned one.
    public func placesReplicas(on node: UInt16) -> Bool {
        groups.contains { $0.placement.names(node) }
    }
}
