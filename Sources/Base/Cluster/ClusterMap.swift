public import Bytes
public import Slots

/// The configuration that is equal on all nodes. It is created by the genesis entry, the first in
/// the system group's log, and changed by later entries there (`NodeChange`).
public struct ClusterMap: Equatable, Sendable {
    /// A node that belongs to the cluster.
    public struct Member: Equatable, Sendable {
        /// For a founder, its position among the sorted names in `initial-cluster`, from 1. Any
        /// other node gets the next number that was never used.
        public var id: UInt16
        /// `node-name`.
        public var name: String
        /// The address or host name at which peers and clients reach it.
        public var host: String
        public var peerPort: UInt16
        /// 0 if the founding node did not know it.
        public var clientPort: UInt16
        /// The store id: random, created with the node's data directory. It distinguishes the node
        /// from an earlier one of the same name whose directory was wiped.
        public var storeID: UInt64
        /// The node is being removed: first from the groups, then from this map.
        public var isLeaving: Bool
        /// `region`: the data centre or area that its zone is in; empty if it has none.
        public var region: String
        /// `zone`: what may fail at once with the node, such as a rack; empty if it was not said.
        public var zone: String
        /// The `host` label, which nodes on one machine share; empty if the node shares no machine.
        public var machine: String
        /// The node has been gone for so long that others hold its groups.
        public var isAway = false
        /// An operator has emptied the node: others hold its groups until that is taken back.
        public var isDrained = false

        public init(
            id: UInt16, name: String, host: String, peerPort: UInt16, clientPort: UInt16,
            storeID: UInt64, isLeaving: Bool = false, zone: String = "", machine: String = "",
            region: String = ""
        ) {
            self.isLeaving = isLeaving
            self.region = region
            self.zone = zone
            self.machine = machine
            self.id = id
            self.name = name
            self.host = host
            self.peerPort = peerPort
            self.clientPort = clientPort
            self.storeID = storeID
        }
    }

    /// A Raft group that holds slots. The system group (0) holds none and is not listed.
    public struct Group: Equatable, Sendable {
        /// From 1.
        public var id: UInt32
        public var slots: SlotRange
        /// The slots that it began with. Those behind `slots` have left it with other groups since.
        public let slotsAtBirth: SlotRange
        /// The group that this one is being split from, or the lower one of a `merge`; nil once it works on its own.
        public var parent: UInt32?
        /// Where its replicas are.
        public var placement: Placement
        /// The adjacent group with which it is to merge.
        public var partner: UInt32?
        /// The merge that made it, until its parents are dropped.
        public var merge: Merge?

        public init(
            id: UInt32, slots: SlotRange, placement: Placement,
            slotsAtBirth: SlotRange? = nil, parent: UInt32? = nil
        ) {
            self.id = id
            self.slots = slots
            self.placement = placement
            self.slotsAtBirth = slotsAtBirth ?? slots
            self.parent = parent
        }
    }

    /// 128 random bits that identify this cluster.
    public let clusterID: (high: UInt64, low: UInt64)
    /// The hash key that determines every iteration order; clients must not learn it.
    public let hashSeed: SipHash
    /// The version of the peer protocol and the log that all nodes speak, and that defines what
    /// commands do. It only increases (`NodeChange.raise`).
    public let clusterVersion: UInt32
    /// Sorted by id.
    public let members: [Member]
    /// `keyGroups`, and then `tenantGroups`.
    public let groups: [Group]
    /// The groups that hold keys, sorted by slots. Together they cover all slots without gaps or overlaps.
    public let keyGroups: [Group]
    /// The ids of the nodes that founded the cluster, ascending: the first voters of every group.
    public let founders: [UInt16]
    /// The highest id that any node ever had.
    public let lastNode: UInt16
    /// The highest id that any group ever had.
    public let lastGroup: UInt32
    /// How often the nodes have changed since genesis.
    public let epoch: UInt64
    /// How often anything else in the map has changed, except the version and the settings.
    public let revision: UInt64
    /// How many replicas each group shall have, if there are enough nodes.
    public let replicationFactor: Int
    public let settings: ClusterSettings
    public let layout: Layout
    /// What `settings` say about placement.
    public let policies: PlacementPolicies

    /// Each slot's position in `groups`.
    private let groupOfSlot: [UInt16]
    private let positionOfGroup: [UInt32: Int]

    /// The most members that a map can have. A genesis entry with that many, and the longest names,
    /// must fit one record.
    public static let membersMax = 64
    /// The most groups that the slots can be divided among at genesis (12 bytes each in the entry).
    public static let groupsMax = 1024
    /// Once a group has had this id, splits and merges have no effect.
    static let groupIDMax: UInt32 = 1 << 24 - 1
    /// The longest name or host, in bytes.
    public static let nameBytesMax = 255

    /// Creates a map of these members and groups. Throws what is wrong with them.
    public init(
        clusterID: (high: UInt64, low: UInt64), hashSeed: SipHash, clusterVersion: UInt32,
        members: [Member], groups: [Group], founders: [UInt16]? = nil, lastNode: UInt16? = nil,
        lastGroup: UInt32? = nil,
        epoch: UInt64 = 0, revision: UInt64 = 0, replicationFactor: Int = 3,
        settings: ClusterSettings = ClusterSettings(), layout: Layout? = nil
    ) throws(DecodeError) {
        self.settings = settings
        // As with any setting, a value that only a newer program understands is ignored.
        policies = (try? PlacementPolicies(parsing: settings.values)) ?? PlacementPolicies()
        self.revision = revision
        self.replicationFactor = replicationFactor
        guard 1...Placement.votersMax ~= replicationFactor else {
            throw .invalid("replication factor")
        }
        self.founders = founders ?? members.map(\.id)
        self.lastNode = lastNode ?? members.last?.id ?? 0
        let highest = groups.map(\.id).max() ?? 0
        self.lastGroup = lastGroup ?? highest
        guard highest <= self.lastGroup else { throw .invalid("id of a group") }
        self.epoch = epoch
        self.clusterID = clusterID
        self.hashSeed = hashSeed
        self.clusterVersion = clusterVersion
        self.members = members
        self.groups = groups
        keyGroups = Array(groups.prefix { !$0.slots.holdsTenants })
        try Self.check(members)
        for member in members where member.id > self.lastNode { throw .invalid("id of a member") }
        guard !self.founders.isEmpty, self.founders.count <= Self.membersMax else {
            throw .invalid("founders")
        }
        let policy = policies.base
        self.layout =
            layout
            ?? Layout(
                copysets: Copysets(
                    founders: members, under: policy, replicationFactor: replicationFactor
                ).sets,
                isManual: groups.count { !$0.slots.holdsTenants } > 1)
        guard groups.count <= Self.groupsMax else { throw .invalid("number of groups") }
        groupOfSlot = try Self.slotTable(keyGroups)
        try Self.check(tenantGroups: groups.dropFirst(keyGroups.count))
        positionOfGroup = Dictionary(zip(groups.map(\.id), groups.indices)) { first, _ in first }
        guard positionOfGroup.count == groups.count, positionOfGroup[0] == nil else {
            throw .invalid("id of a group")
        }
    }

    public static func == (left: ClusterMap, right: ClusterMap) -> Bool {
        left.clusterID == right.clusterID && left.hashSeed == right.hashSeed
            && left.clusterVersion == right.clusterVersion && left.members == right.members
            && left.groups == right.groups && left.founders == right.founders
            && left.lastNode == right.lastNode && left.epoch == right.epoch
            && left.revision == right.revision && left.lastGroup == right.lastGroup
            && left.replicationFactor == right.replicationFactor && left.settings == right.settings
            && left.layout == right.layout
    }

    /// Whether this map includes more changes than another map of the same cluster.
    public func isNewer(than other: ClusterMap) -> Bool {
        // Each change raises one of them, and none ever falls.
        epoch > other.epoch || revision > other.revision || clusterVersion > other.clusterVersion
            || settings.version > other.settings.version
    }

    /// The id of the group that holds the keys of `slot`; O(1).
    public func group(for slot: HashSlot) -> UInt32 {
        groups[Int(groupOfSlot[Int(slot.raw)])].id
    }

    /// The group with `id`; O(1).
    public func group(_ id: UInt32) -> Group? { positionOfGroup[id].map { groups[$0] } }

    /// The member called `name`; the newest one if an older one of that name is leaving.
    public func member(named name: String) -> Member? {
        members.last { $0.name == name }
    }

    /// Whether a member is leaving, and a member that stays has its name.
    public func isReplaced(_ id: UInt16) -> Bool {
        guard let old = member(id), old.isLeaving else { return false }
        return members.contains { $0.name == old.name && !$0.isLeaving }
    }

    /// The member whose data directory has this store id.
    public func member(storeID: UInt64) -> Member? {
        members.first { $0.storeID == storeID }
    }

    /// The members that are not leaving, ascending.
    public var staying: [Member] { members.filter { !$0.isLeaving } }

    /// The member with `id`.
    public func member(_ id: UInt16) -> Member? {
        members.first { $0.id == id }
    }

    private static func check(_ members: [Member]) throws(DecodeError) {
        guard !members.isEmpty, members.count <= membersMax else {
            throw .invalid("number of members")
        }
        var previous: UInt16 = 0
        for member in members {
            guard member.id > previous else { throw .invalid("order of members") }
            previous = member.id
            guard !member.name.isEmpty, member.name.utf8.count <= nameBytesMax else {
                throw .invalid("name of a member")
            }
            guard !member.host.isEmpty, member.host.utf8.count <= nameBytesMax else {
                throw .invalid("host of a member")
            }
        }
    }

    private static func slotTable(_ groups: [Group]) throws(DecodeError) -> [UInt16] {
        var table: [UInt16] = []
        table.reserveCapacity(HashSlot.count)
        for (position, group) in groups.enumerated() {
            guard Int(group.slots.first.raw) == table.count else {
                throw .invalid("slots of a group")
            }
            for _ in 0..<group.slots.count { table.append(UInt16(position)) }
        }
        guard table.count == HashSlot.count else { throw .invalid("slots without a group") }
        return table
    }
}
