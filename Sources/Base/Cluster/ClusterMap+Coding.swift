// The bytes of a cluster map, all integers little-endian:
//
//   u8 format version (7) | u64 u64 cluster id | u64 u64 hash seed | u32 cluster version
//   varint members, each: u16 id | name | host | u16 peer port | u16 client port | u64 store id
//   varint groups, each: u32 id | u16 first slot, as `SlotRange.encodedFirst` | u16 last slot
//   u64 epoch | u16 last node | varint founders, each u16 | varint leaving, each u16
//   u64 revision | u8 replication factor | for each member: u8 flags (1: away, 2: drained, 4: a machine follows,
//       8: a region follows) | zone | machine | region
//   for each group: u8 flags (1: voters follow, 2: a target follows, 4: readers follow) | founders | voters | target
//       | varint since | varint term | readers | arriving readers
//   for each group: u16 last slot at birth | u32 parent, 0 if there is none
//   u32 last group | the merges, as in Merging+Coding.swift
//   the layout, as in Layout.swift
//   the settings, as in ClusterSettings.swift
//
// A name, host, zone, machine or region is a varint length and UTF-8. A list of nodes is a u8 count, then the differences
// between consecutive ids as varints. Nothing may follow the last field: another field needs a flag or a new format
// version, and unknown flags and versions are refused.

public import Bytes
internal import Slots

extension ClusterMap {
    /// The first byte of the encoding.
    public static let formatVersion: UInt8 = 7

    /// Without large users, the map must fit one frame and one log entry. A change that would exceed this has no effect.
    private static let baseBytesMax = 60_000
    /// The limit on a whole map, with the users and a draft of them.
    public static let encodedBytesMax = baseBytesMax + 2 * ClusterSettings.usersBytesMax

    /// Whether nodes can store the map, and send it to each other.
    var fits: Bool {
        var bytes = ByteBuffer()
        encode(into: &bytes)
        let exempt =
            clusterVersion < ClusterSettings.largeUsersSince ? [] : ClusterSettings.usersKeys
        return exempt.reduce(bytes.count) { $0 - (settings.values[$1]?.count ?? 0) }
            <= Self.baseBytesMax
    }

    /// Appends the bytes of the map.
    public func encode(into buffer: inout ByteBuffer) {
        buffer.append(Self.formatVersion)
        buffer.append(littleEndian: clusterID.high)
        buffer.append(littleEndian: clusterID.low)
        buffer.append(littleEndian: hashSeed.key0)
        buffer.append(littleEndian: hashSeed.key1)
        buffer.append(littleEndian: clusterVersion)
        buffer.append(varint: UInt64(members.count))
        for member in members {
            buffer.append(littleEndian: member.id)
            buffer.append(lengthPrefixed: Array(member.name.utf8).span)
            buffer.append(lengthPrefixed: Array(member.host.utf8).span)
            buffer.append(littleEndian: member.peerPort)
            buffer.append(littleEndian: member.clientPort)
            buffer.append(littleEndian: member.storeID)
        }
        buffer.append(varint: UInt64(groups.count))
        for group in groups {
            buffer.append(littleEndian: group.id)
            buffer.append(littleEndian: group.slots.encodedFirst)
            buffer.append(littleEndian: group.slots.last.raw)
        }
        buffer.append(littleEndian: epoch)
        buffer.append(littleEndian: lastNode)
        for list in [founders, members.filter(\.isLeaving).map(\.id)] {
            buffer.append(varint: UInt64(list.count))
            for id in list { buffer.append(littleEndian: id) }
        }
        encodePlacements(into: &buffer)
        for group in groups {
            buffer.append(littleEndian: group.slotsAtBirth.last.raw)
            buffer.append(littleEndian: group.parent ?? 0)
        }
        buffer.append(littleEndian: lastGroup)
        encodeMerges(into: &buffer)
        layout.encode(into: &buffer)
        settings.encode(into: &buffer)
    }

    private func encodePlacements(into buffer: inout ByteBuffer) {
        buffer.append(littleEndian: revision)
        buffer.append(UInt8(replicationFactor))
        for member in members {
            var flags: UInt8 = (member.isAway ? 1 : 0) | (member.isDrained ? 2 : 0)
            if !member.region.isEmpty { flags |= 8 }
            buffer.append(member.machine.isEmpty ? flags : flags | 4)
            buffer.append(lengthPrefixed: Array(member.zone.utf8).span)
            Self.append(label: member.machine, to: &buffer)
            Self.append(label: member.region, to: &buffer)
        }
        for group in groups { Self.append(group.placement, to: &buffer) }
    }

    static func append(_ placement: Placement, to buffer: inout ByteBuffer) {
        let hasChanged = placement.voters != placement.founders
        let flags: UInt8 = (hasChanged ? 1 : 0) | (placement.isMoving ? 2 : 0)
        buffer.append(placement.readers.isEmpty ? flags : flags | 4)
        Self.append(placement.founders, to: &buffer)
        if hasChanged { Self.append(placement.voters, to: &buffer) }
        if placement.isMoving { Self.append(placement.target, to: &buffer) }
        buffer.append(varint: placement.since)
        buffer.append(varint: placement.term)
        guard !placement.readers.isEmpty else { return }
        Self.append(placement.readers, to: &buffer)
        Self.append(placement.arrivingReaders, to: &buffer)
    }

    static func append(_ nodes: [UInt16], to buffer: inout ByteBuffer) {
        buffer.append(UInt8(nodes.count))
        var last: UInt16 = 0
        for node in nodes {
            buffer.append(varint: UInt64(node - last))
            last = node
        }
    }

    /// Decodes all of `bytes`. Throws for anything that `encode` would not write.
    public init(decoding bytes: Span<UInt8>) throws(DecodeError) {
        var reader = ByteReader(bytes)
        guard try reader.read(UInt8.self) == Self.formatVersion else {
            throw .invalid("format version of the cluster map")
        }
        let clusterID = (high: try reader.read(UInt64.self), low: try reader.read(UInt64.self))
        let seed = SipHash(key0: try reader.read(), key1: try reader.read())
        let version = try reader.read(UInt32.self)
        let memberCount = try reader.readCount()
        guard memberCount <= Self.membersMax else { throw .invalid("number of members") }
        var members: [Member] = []
        for _ in 0..<memberCount {
            members.append(
                Member(
                    id: try reader.read(), name: try Self.readText(&reader),
                    host: try Self.readText(&reader), peerPort: try reader.read(),
                    clientPort: try reader.read(), storeID: try reader.read()))
        }
        let groupCount = try reader.readCount()
        guard groupCount <= Self.groupsMax else { throw .invalid("number of groups") }
        var ranges: [(id: UInt32, slots: SlotRange)] = []
        for _ in 0..<groupCount {
            let id = try reader.read(UInt32.self)
            ranges.append((id, try SlotRange(encodedFirst: reader.read(), last: reader.read())))
        }
        let epoch: UInt64 = try reader.read()
        let lastNode: UInt16 = try reader.read()
        let (founders, leaving) = (try Self.readIDs(&reader), try Self.readIDs(&reader))
        let revision: UInt64 = try reader.read()
        let factor: UInt8 = try reader.read()
        for at in members.indices {
            let flags: UInt8 = try reader.read()
            guard flags <= 15 else { throw .invalid("flags of a member") }
            members[at].isLeaving = leaving.contains(members[at].id)
            members[at].isAway = flags & 1 != 0
            members[at].isDrained = flags & 2 != 0
            members[at].zone = try Self.readText(&reader)
            if flags & 4 != 0 { members[at].machine = try Self.readLabel(&reader) }
            if flags & 8 != 0 { members[at].region = try Self.readLabel(&reader) }
        }
        var groups: [Group] = []
        for (id, slots) in ranges {
            groups.append(Group(id: id, slots: slots, placement: try Self.readPlacement(&reader)))
        }
        for at in groups.indices { groups[at] = try Self.readBirth(of: groups[at], &reader) }
        let lastGroup: UInt32 = try reader.read()
        try Self.readMerges(of: &groups, &reader)
        let layout = try Layout(from: &reader)
        let settings = try ClusterSettings(from: &reader)
        guard reader.remaining == 0 else { throw .invalid("bytes after the cluster map") }
        try self.init(
            clusterID: clusterID, hashSeed: seed, clusterVersion: version, members: members,
            groups: groups, founders: founders, lastNode: lastNode, lastGroup: lastGroup,
            epoch: epoch,
            revision: revision, replicationFactor: Int(factor), settings: settings, layout: layout)
    }

    private static func readBirth(
        of group: Group, _ reader: inout ByteReader
    ) throws(DecodeError) -> Group {
        let last: UInt16 = try reader.read()
        let parent: UInt32 = try reader.read()
        guard group.slots.last.raw <= last, last < UInt16(HashSlot.count), parent != group.id else {
            throw .invalid("birth of a group")
        }
        return Group(
            id: group.id, slots: group.slots, placement: group.placement,
            slotsAtBirth: SlotRange(
                group.slots.first, HashSlot(last), holdsTenants: group.slots.holdsTenants),
            parent: parent == 0 ? nil : parent)
    }

    static func readPlacement(_ reader: inout ByteReader) throws(DecodeError) -> Placement {
        let flags: UInt8 = try reader.read()
        guard flags <= 7 else { throw .invalid("flags of a group") }
        let founders = try readVoters(&reader)
        let voters = flags & 1 == 0 ? founders : try readVoters(&reader)
        var placement = Placement(
            founders: founders, voters: voters,
            target: flags & 2 == 0 ? voters : try readVoters(&reader),
            since: try reader.readVarint(), term: try reader.readVarint())
        guard flags & 4 != 0 else { return placement }
        placement.readers = try readNodes(&reader)
        placement.arrivingReaders = try readNodes(&reader)
        let readers = Set(placement.readers)
        guard !readers.isEmpty, readers.isDisjoint(with: placement.target),
            readers.isSuperset(of: placement.arrivingReaders)
        else { throw .invalid("readers of a group") }
        return placement
    }

    static func readVoters(_ reader: inout ByteReader) throws(DecodeError) -> [UInt16] {
        let nodes = try readNodes(&reader)
        guard !nodes.isEmpty else { throw .invalid("a group without voters") }
        return nodes
    }

    static func readNodes(_ reader: inout ByteReader) throws(DecodeError) -> [UInt16] {
        let count: UInt8 = try reader.read()
        // While a move is being taken back, a group may list more nodes than can vote.
        guard Int(count) <= membersMax else { throw .invalid("number of voters") }
        var nodes: [UInt16] = []
        for _ in 0..<count {
            guard let step = UInt16(exactly: try reader.readVarint()), step > 0,
                step <= .max - (nodes.last ?? 0)
            else { throw .invalid("order of voters") }
            nodes.append((nodes.last ?? 0) + step)
        }
        return nodes
    }

    private static func readIDs(_ reader: inout ByteReader) throws(DecodeError) -> [UInt16] {
        let count = try reader.readCount()
        guard count <= membersMax else { throw .invalid("number of members") }
        var ids: [UInt16] = []
        for _ in 0..<count {
            let id: UInt16 = try reader.read()
            guard id > ids.last ?? 0 else { throw .invalid("order of members") }
            ids.append(id)
        }
        return ids
    }

    /// Appends nothing for an empty label.
    static func append(label: String, to buffer: inout ByteBuffer) {
        if !label.isEmpty { buffer.append(lengthPrefixed: Array(label.utf8).span) }
    }

    static func readLabel(_ reader: inout ByteReader) throws(DecodeError) -> String {
        let label = try readText(&reader)
        guard !label.isEmpty else { throw .invalid("an empty label") }
        return label
    }

    static func readText(_ reader: inout ByteReader) throws(DecodeError) -> String {
        let count = try reader.readCount()
        guard count <= nameBytesMax else { throw .invalid("length of a name") }
        let bytes = try reader.readBytes(count)
        let text = unsafe bytes.withUnsafeBufferPointer {
            unsafe String(validating: $0, as: UTF8.self)
        }
        guard let text else { throw .invalid("a name that is not UTF-8") }
        return text
    }
}
