public import Bytes
public import Slots

/// A change of the cluster's nodes: the payload of an entry of kind `nodes` in the system group.
///
/// The proposer looked at the map of that time, which may have changed when the entry is applied. A
/// change that no longer makes sense then changes nothing, on all replicas alike.
public enum NodeChange: Equatable, Sendable {
    /// A node with an unknown store id joins under the next node id. For a known store id, only the
    /// node's address changes.
    case add(JoiningNode, replacing: UInt16?)
    /// Begins to remove the node from all groups.
    case leave(UInt16)
    /// The node is in no group any more, and leaves the map.
    case remove(UInt16)
    /// All members speak this version, so the cluster's version is at least this from now on.
    case raise(version: UInt32)
    /// A group shall have these voters, ascending. Its leader sees to that (`Placement`).
    case place(group: UInt32, target: [UInt16])
    /// A group's leader reports that these are its voters as of an entry of its log, which is committed.
    case settled(group: UInt32, voters: [UInt16], since: UInt64, term: UInt64)
    /// A group shall have these read replicas, ascending. Its leader makes them learners.
    case placeReaders(group: UInt32, readers: [UInt16])
    /// A group's leader reports that one of `Placement.arrivingReaders` has caught up.
    case readerReady(group: UInt32, node: UInt16)
    /// How many replicas each group shall have.
    case replicate(factor: UInt8)
    /// What a node says of itself.
    case describe(UInt16, zone: String, machine: String = "", region: String = "")
    /// The node has been gone for long, or is back.
    case away(UInt16, Bool)
    /// The slots of a group from this one on go to a new group. The group's leader sees to that.
    case split(group: UInt32, at: HashSlot, isAutomatic: Bool = false)
    /// The etcd tenants of this slot and its neighbors go to a group of their own: see `TenantGroups.swift`.
    case splitTenants(at: HashSlot)
    /// The nodes form these copysets.
    case arrange(copysets: [[UInt16]])
    /// Groups may merge by themselves again (`Layout.isManual`).
    case resumeMerging
    /// An operator empties the node, or takes that back.
    case drain(UInt16, Bool)
    /// Cluster-wide directives or users change.
    case configure(ClusterSettings.Change)
    /// A group shall move to the nodes of an adjacent one, and merge with it. `Merging.swift` has the steps.
    case planMerge(group: UInt32, with: UInt32)
    /// Takes that plan back.
    case cancelMerge(group: UInt32)
    /// A new group takes the slots of two partners.
    case merge(lower: UInt32, upper: UInt32)
    /// The node no longer needs the logs of a merged group's parents.
    case mergeSaved(group: UInt32, node: UInt16)
    /// Drops those parents.
    case endMerge(group: UInt32)

    /// A node that should join.
    public struct JoiningNode: Equatable, Sendable {
        public var name: String
        public var host: String
        public var peerPort: UInt16
        public var clientPort: UInt16
        public var storeID: UInt64
        /// The `host` label. It comes with the node, so that no replica is placed before it is known.
        public var machine: String
        /// `region`, for the same reason.
        public var region: String

        public init(
            name: String, host: String, peerPort: UInt16, clientPort: UInt16, storeID: UInt64,
            machine: String = "", region: String = ""
        ) {
            self.name = name
            self.host = host
            self.peerPort = peerPort
            self.clientPort = clientPort
            self.storeID = storeID
            self.machine = machine
            self.region = region
        }
    }
}

extension ClusterMap {
    /// Ids from here on are never given to a node. They number attempts to reach a node that has no
    /// id yet. The ids above 0x7FFF stay free for other origins of commands (`Origin.ofWaiters`).
    public static let reservedNodes: UInt16 = 0x7F00

    /// The map after a change; nil if the change has no effect.
    public func applying(_ change: NodeChange) -> ClusterMap? {
        var members = self.members
        var last = lastNode
        var version = clusterVersion
        // The epoch counts changes of the nodes, which concern `initial-cluster`; a version change
        // does not.
        var next = epoch + 1
        var revision = revision
        var groups = groups
        var factor = replicationFactor
        var settings = settings
        var layout = layout
        switch change {
        case .add(let new, let replaced):
            if let at = members.firstIndex(where: { $0.storeID == new.storeID }) {
                guard !members[at].isLeaving, members[at].name == new.name else { return nil }
                members[at].host = new.host
                members[at].peerPort = new.peerPort
                members[at].clientPort = new.clientPort
                guard members[at] != self.members[at] else { return nil }
                break
            }
            if let at = members.firstIndex(where: { $0.name == new.name && !$0.isLeaving }) {
                guard members[at].id == replaced else { return nil }
                if Self.isWitness(storeID: new.storeID), isLastWithKeys(members[at].id) {
                    return nil
                }
                members[at].isLeaving = true
            }
            guard last + 1 < Self.reservedNodes, members.count < Self.membersMax
            else { return nil }
            last += 1
            members.append(
                Member(
                    id: last, name: new.name, host: new.host, peerPort: new.peerPort,
                    clientPort: new.clientPort, storeID: new.storeID, machine: new.machine,
                    region: new.region))
        case .leave(let id):
            guard let at = members.firstIndex(where: { $0.id == id && !$0.isLeaving }),
                !isLastWithKeys(id)
            else { return nil }
            members[at].isLeaving = true
        case .remove(let id):
            guard let at = members.firstIndex(where: { $0.id == id && $0.isLeaving }),
                groups.allSatisfy({ !$0.placement.names(id) })
            else { return nil }
            members.remove(at: at)
        case .raise(let wanted):
            guard wanted > version else { return nil }
            version = wanted
            next = epoch
        case .configure(let change):
            guard let changed = settings.applying(change, clusterVersion: version) else {
                return nil
            }
            settings = changed
            next = epoch
        case .place, .settled, .replicate, .describe, .away, .split, .drain, .arrange,
            .resumeMerging, .planMerge, .cancelMerge, .merge, .mergeSaved, .endMerge, .placeReaders,
            .readerReady, .splitTenants:
            next = epoch
            revision += 1
            guard apply(change, to: &members, &groups, &factor, &layout) else { return nil }
        }
        let changed = try? ClusterMap(
            clusterID: clusterID, hashSeed: hashSeed, clusterVersion: version, members: members,
            groups: groups, founders: founders, lastNode: last,
            lastGroup: groups.reduce(lastGroup) { max($0, $1.id) }, epoch: next, revision: revision,
            replicationFactor: factor, settings: settings, layout: layout)
        return changed.flatMap { $0.fits ? $0 : nil }
    }

    /// Applies a change that leaves the cluster's nodes as they are. Returns false if it has no effect.
    private func apply(
        _ change: NodeChange, to members: inout [Member], _ groups: inout [Group],
        _ factor: inout Int, _ layout: inout Layout
    ) -> Bool {
        switch change {
        case .add, .leave, .remove, .raise, .configure: invariantFailed("a change of the nodes")
        case .place(let group, let target):
            guard let changed = self.groups(moving: group, to: target) else { return false }
            groups = Self.cancellingMerge(of: group, in: changed)
        case .settled(let group, let voters, let since, let term):
            guard let changed = self.groups(settling: group, voters, since: since, term: term)
            else {
                return false
            }
            groups = changed
        case .placeReaders(let group, let readers):
            groups = self.groups(giving: group, readers: readers) ?? groups
        case .readerReady(let group, let node):
            groups =
                self.groups(placing: group) { $0.arrivingReaders.removeAll { $0 == node } }
                ?? groups
        case .replicate(let wanted):
            guard 1...Placement.votersMax ~= Int(wanted) else { return false }
            factor = Int(wanted)
        case .describe(let id, let zone, let machine, let region):
            guard let at = members.firstIndex(where: { $0.id == id }) else { return false }
            (members[at].zone, members[at].machine) = (zone, machine)
            members[at].region = region
        case .away(let id, let isAway):
            guard let at = members.firstIndex(where: { $0.id == id }) else { return false }
            members[at].isAway = isAway
        case .split(let group, let slot, let isAutomatic):
            guard let changed = self.groups(splitting: group, at: slot) else { return false }
            groups = changed
            if !isAutomatic { layout.isManual = true }
        case .splitTenants(let slot): groups = self.groups(splittingTenantsAt: slot) ?? groups
        case .arrange(let copysets): layout.copysets = copysets
        case .resumeMerging: layout.isManual = false
        case .drain(let id, let isDrained):
            guard let at = members.firstIndex(where: { $0.id == id }),
                !isDrained || refusal(ofDraining: id) == nil
            else { return false }
            members[at].isDrained = isDrained
        case .planMerge(let group, let other):
            groups = self.groups(planningMergeOf: group, with: other) ?? groups
        case .cancelMerge(let group): groups = Self.cancellingMerge(of: group, in: groups)
        case .merge(let lower, let upper):
            groups = self.groups(merging: lower, with: upper) ?? groups
        case .mergeSaved(let group, let node):
            groups = self.groups(saving: group, on: node) ?? groups
        case .endMerge(let group): groups = self.groups(endingMergeOf: group) ?? groups
        }
        return members != self.members || groups != self.groups || factor != replicationFactor
            || layout != self.layout
    }
}

//   u8 version (1) | u8 kind
//   1 add     u64 store id | name | host | u16 peer port | u16 client port | u16 replaced, 0 none | machine, unless empty
//   2 leave   u16 id
//   3 remove  u16 id
//   4 raise   u32 version
//   5 place     u32 group | voters, a list as in the map
//   6 settled   u32 group | voters | varint since | varint term
//   7 replicate u8 factor
//   8 describe  u16 id | zone | machine, unless empty
//   9 away      u16 id | u8 whether
//   10 split    u32 group | u16 slot
//   11 drain    u16 id | u8 whether
//   12 configure varint base version | u64 token | values, as in ClusterSettings.swift
//   13 an automatic split, as 10
//   14 arrange  the sets, as in Layout.swift
//   15 resumeMerging
//   16 add, in a region       region | as 1
//   17 describe, in a region  region | as 8
//   18 placeReaders u32 group | readers, a list as in the map
//   19 readerReady  u32 group | u16 node
//   20 planMerge   u32 group | u32 partner
//   21 cancelMerge u32 group
//   22 merge       u32 lower | u32 upper
//   23 mergeSaved  u32 group | u16 node
//   24 endMerge    u32 group
//   25 splitTenants u16 slot, since cluster version 7
//   26 configure, with an edit of the users   as 12 | the edit, as in ClusterSettings+Users.swift; since cluster version 7

extension NodeChange {
    private static let formatVersion: UInt8 = 1

    /// Appends the encoding.
    public func encode(into buffer: inout ByteBuffer) {
        buffer.append(Self.formatVersion)
        switch self {
        case .add(let new, let replaced):
            buffer.append(UInt8(new.region.isEmpty ? 1 : 16))
            ClusterMap.append(label: new.region, to: &buffer)
            buffer.append(littleEndian: new.storeID)
            buffer.append(lengthPrefixed: Array(new.name.utf8).span)
            buffer.append(lengthPrefixed: Array(new.host.utf8).span)
            buffer.append(littleEndian: new.peerPort)
            buffer.append(littleEndian: new.clientPort)
            buffer.append(littleEndian: replaced ?? 0)
            ClusterMap.append(label: new.machine, to: &buffer)
        case .leave(let id):
            buffer.append(UInt8(2))
            buffer.append(littleEndian: id)
        case .remove(let id):
            buffer.append(UInt8(3))
            buffer.append(littleEndian: id)
        case .raise(let version):
            buffer.append(UInt8(4))
            buffer.append(littleEndian: version)
        case .place(let group, let target):
            buffer.append(UInt8(5))
            buffer.append(littleEndian: group)
            ClusterMap.append(target, to: &buffer)
        case .settled(let group, let voters, let since, let term):
            buffer.append(UInt8(6))
            buffer.append(littleEndian: group)
            ClusterMap.append(voters, to: &buffer)
            buffer.append(varint: since)
            buffer.append(varint: term)
        case .placeReaders(let group, let readers):
            buffer.append(UInt8(18))
            buffer.append(littleEndian: group)
            ClusterMap.append(readers, to: &buffer)
        case .readerReady(let group, let node):
            buffer.append(UInt8(19))
            buffer.append(littleEndian: group)
            buffer.append(littleEndian: node)
        case .replicate(let factor):
            buffer.append(UInt8(7))
            buffer.append(factor)
        case .describe(let id, let zone, let machine, let region):
            buffer.append(UInt8(region.isEmpty ? 8 : 17))
            ClusterMap.append(label: region, to: &buffer)
            buffer.append(littleEndian: id)
            buffer.append(lengthPrefixed: Array(zone.utf8).span)
            ClusterMap.append(label: machine, to: &buffer)
        case .away(let id, let isAway):
            buffer.append(UInt8(9))
            buffer.append(littleEndian: id)
            buffer.append(UInt8(isAway ? 1 : 0))
        case .split(let group, let slot, let isAutomatic):
            buffer.append(UInt8(isAutomatic ? 13 : 10))
            buffer.append(littleEndian: group)
            buffer.append(littleEndian: slot.raw)
        case .splitTenants(let slot):
            buffer.append(UInt8(25))
            buffer.append(littleEndian: slot.raw)
        case .arrange(let copysets):
            buffer.append(UInt8(14))
            Layout.append(copysets, to: &buffer)
        case .resumeMerging: buffer.append(UInt8(15))
        case .drain(let id, let isDrained):
            buffer.append(UInt8(11))
            buffer.append(littleEndian: id)
            buffer.append(UInt8(isDrained ? 1 : 0))
        case .configure(let change):
            buffer.append(UInt8(change.usersEdit == nil ? 12 : 26))
            change.encode(into: &buffer)
        case .planMerge(let group, let partner):
            buffer.append(UInt8(20))
            buffer.append(littleEndian: group)
            buffer.append(littleEndian: partner)
        case .cancelMerge(let group):
            buffer.append(UInt8(21))
            buffer.append(littleEndian: group)
        case .merge(let lower, let upper):
            buffer.append(UInt8(22))
            buffer.append(littleEndian: lower)
            buffer.append(littleEndian: upper)
        case .mergeSaved(let group, let node):
            buffer.append(UInt8(23))
            buffer.append(littleEndian: group)
            buffer.append(littleEndian: node)
        case .endMerge(let group):
            buffer.append(UInt8(24))
            buffer.append(littleEndian: group)
        }
    }

    /// Decodes a change that fills `bytes` exactly.
    ///
    /// - Throws: `.truncated`, or `.invalid` for what `encode` would not write.
    public init(decoding bytes: Span<UInt8>) throws(DecodeError) {
        var reader = ByteReader(bytes)
        guard try reader.read(UInt8.self) == Self.formatVersion else {
            throw .invalid("version of a node change")
        }
        let kind: UInt8 = try reader.read()
        let region = kind == 16 || kind == 17 ? try ClusterMap.readLabel(&reader) : ""
        switch kind {
        case 1, 16:
            let storeID: UInt64 = try reader.read()
            var new = JoiningNode(
                name: try ClusterMap.readText(&reader), host: try ClusterMap.readText(&reader),
                peerPort: try reader.read(), clientPort: try reader.read(),
                storeID: storeID, region: region)
            let replaced: UInt16 = try reader.read()
            if reader.remaining > 0 { new.machine = try ClusterMap.readLabel(&reader) }
            guard !new.name.isEmpty, !new.host.isEmpty else { throw .invalid("a nameless node") }
            self = .add(new, replacing: replaced == 0 ? nil : replaced)
        case 2: self = .leave(try reader.read())
        case 3: self = .remove(try reader.read())
        case 4: self = .raise(version: try reader.read())
        case 5:
            let group: UInt32 = try reader.read()
            self = .place(group: group, target: try ClusterMap.readVoters(&reader))
        case 6:
            let group: UInt32 = try reader.read()
            self = .settled(
                group: group, voters: try ClusterMap.readVoters(&reader),
                since: try reader.readVarint(), term: try reader.readVarint())
        case 7: self = .replicate(factor: try reader.read())
        case 8, 17:
            let id: UInt16 = try reader.read()
            let zone = try ClusterMap.readText(&reader)
            let machine = reader.remaining > 0 ? try ClusterMap.readLabel(&reader) : ""
            self = .describe(id, zone: zone, machine: machine, region: region)
        case 9:
            let id: UInt16 = try reader.read()
            let isAway: UInt8 = try reader.read()
            guard isAway <= 1 else { throw .invalid("a node that is half away") }
            self = .away(id, isAway == 1)
        case 10, 13:
            let group: UInt32 = try reader.read()
            let slot: UInt16 = try reader.read()
            guard slot < UInt16(HashSlot.count) else { throw .invalid("slot of a split") }
            self = .split(group: group, at: HashSlot(slot), isAutomatic: kind == 13)
        case 11:
            let id: UInt16 = try reader.read()
            let isDrained: UInt8 = try reader.read()
            guard isDrained <= 1 else { throw .invalid("a node that is half drained") }
            self = .drain(id, isDrained == 1)
        case 12: self = .configure(try ClusterSettings.Change(from: &reader, editsUsers: false))
        case 26: self = .configure(try ClusterSettings.Change(from: &reader, editsUsers: true))
        case 14: self = .arrange(copysets: try Layout.readSets(&reader))
        case 15: self = .resumeMerging
        case 18:
            let group: UInt32 = try reader.read()
            self = .placeReaders(group: group, readers: try ClusterMap.readNodes(&reader))
        case 19: self = .readerReady(group: try reader.read(), node: try reader.read())
        case 20: self = .planMerge(group: try reader.read(), with: try reader.read())
        case 21: self = .cancelMerge(group: try reader.read())
        case 22: self = .merge(lower: try reader.read(), upper: try reader.read())
        case 23: self = .mergeSaved(group: try reader.read(), node: try reader.read())
        case 24: self = .endMerge(group: try reader.read())
        case 25:
            let slot: UInt16 = try reader.read()
            guard slot < UInt16(HashSlot.count) else { throw .invalid("slot of a split") }
            self = .splitTenants(at: HashSlot(slot))
        default: throw .invalid("kind of a node change")
        }
        guard reader.remaining == 0 else { throw .invalid("bytes after a node change") }
    }
}
