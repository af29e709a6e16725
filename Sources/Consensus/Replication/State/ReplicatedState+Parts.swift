internal import Bytes
internal import Commands
internal import Slots
internal import Store

extension ReplicatedState {
    /// Copies of all parts, in the order of an image. Those that apply uses for every command are stored properties;
    /// new ones belong in `Extensions`.
    var parts: [any StatePart] {
        let stored: [any StatePart] = [
            EncodedMap(bytes: map), deduplication, reassembly, sessions, context.scripts,
            ownedSlots,
            TransactionState(table: transactions, lockQueue: lockQueue, returned: returned),
            affinity, context.retained,
        ]
        return stored + context.keyspace.extensions.parts
    }

    var ownedSlots: OwnedSlots {
        OwnedSlots(
            last: slots?.last.raw ?? 0, isAsAtBirth: slots == slotsAtBirth,
            movedTenants: context.movedTenants)
    }

    /// Replaces the part of the same type.
    mutating func replace(_ part: any StatePart) {
        switch part {
        case let part as EncodedMap: map = part.bytes
        case let part as DeduplicationTable: deduplication = part
        case let part as Reassembly: reassembly = part
        case let part as ClientSessions: sessions = part
        case let part as ScriptRegistry: context.scripts.restore(part)
        case let part as OwnedSlots:
            guard let slots = slotsAtBirth else { break }
            let isWhole = part.isAsAtBirth || slots.holdsTenants
            own(isWhole ? slots : SlotRange(slots.first, HashSlot(part.last)))
            context.movedTenants = part.movedTenants
        case let part as TransactionState:
            transactions = part.table
            lockQueue = part.lockQueue
            returned = part.returned
        case let part as KeyAffinity: affinity = part
        case let part as RetainedChanges: context.retained = part
        default: context.keyspace.replace(part)
        }
    }

    mutating func resetParts() {
        for part in parts { replace(type(of: part).init()) }
    }

    /// Replaces a part with one from an image. Throws if that cannot belong to this group.
    mutating func restore(_ part: any StatePart) throws(DecodeError) {
        if let last = (part as? OwnedSlots)?.last {
            guard let slots = slotsAtBirth, slots.first.raw <= last, last <= slots.last.raw else {
                throw .invalid("slots")
            }
        }
        replace(part)
    }
}

/// A part that concerns only its own group. A group that is split off or restored from a backup starts with an empty one.
protocol UninheritedPart: StatePart {}

extension UninheritedPart {
    func split(at slot: HashSlot) -> Self { Self() }
    static func merging(_ sources: [Source], into slots: SlotRange) -> Self { Self() }
}

/// The cluster map of the system group.
private struct EncodedMap {
    var bytes: [UInt8]?
}

extension EncodedMap: UninheritedPart {
    var isUnused: Bool { bytes == nil }

    func encode(into image: inout ByteBuffer) {
        let bytes = bytes ?? []
        image.append(lengthPrefixed: bytes.span)
    }

    init(decoding reader: inout ByteReader) throws(DecodeError) {
        let map = try reader.readLengthPrefixed().copied
        bytes = map.isEmpty ? nil : map
    }

    func feed(into hash: inout StateHash) { if let bytes { hash.feed(bytes.span) } }
}

/// Where a group's slots end, and which of them have lost their tenants. It is unused until the group is split.
///
///     u16 last slot, plus 32768 if this follows: varint ranges, each u16 `SlotRange.encodedFirst` | u16 last slot
struct OwnedSlots {
    private static let movedTenantsFlag: UInt16 = 1 << 15

    var last: UInt16 = 0
    var isAsAtBirth = true
    var movedTenants: [SlotRange] = []
}

extension OwnedSlots: StatePart {
    var isUnused: Bool { isAsAtBirth && movedTenants.isEmpty }

    func encode(into image: inout ByteBuffer) {
        guard !movedTenants.isEmpty else { return image.append(littleEndian: last) }
        image.append(littleEndian: last | Self.movedTenantsFlag)
        image.append(varint: UInt64(movedTenants.count))
        for range in movedTenants {
            image.append(littleEndian: range.encodedFirst)
            image.append(littleEndian: range.last.raw)
        }
    }

    init(decoding reader: inout ByteReader) throws(DecodeError) {
        let word: UInt16 = try reader.read()
        self.init(last: word & ~Self.movedTenantsFlag, isAsAtBirth: false)
        guard word != last else { return }
        for _ in 0..<(try reader.readCount()) {
            movedTenants.append(try SlotRange(encodedFirst: reader.read(), last: reader.read()))
        }
    }

    // Tenants never come back, so a range may stay listed in groups that do not have its slots.

    func split(at slot: HashSlot) -> Self { Self(movedTenants: movedTenants) }

    static func merging(_ sources: [Source], into slots: SlotRange) -> Self {
        Self(movedTenants: Set(sources.flatMap(\.part.movedTenants)).sorted { $0.first < $1.first })
    }

    func feed(into hash: inout StateHash) {
        hash.feed(Int(last))
        for range in movedTenants { hash.feed(Int(range.first.raw)) }
    }

    func feed(_ slice: CheckedSlice, into hash: inout StateHash) {}
}
