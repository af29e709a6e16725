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
        OwnedSlots(last: slots?.last.raw ?? 0, isUnused: slots == slotsAtBirth)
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
            own(part.isUnused ? slots : SlotRange(slots.first, HashSlot(part.last)))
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

/// Where a group's slots end. It is unused until the group is split.
struct OwnedSlots {
    var last: UInt16 = 0
    var isUnused = true
}

extension OwnedSlots: UninheritedPart {
    func encode(into image: inout ByteBuffer) { image.append(littleEndian: last) }

    init(decoding reader: inout ByteReader) throws(DecodeError) {
        self.init(last: try reader.read(), isUnused: false)
    }

    func feed(into hash: inout StateHash) { hash.feed(Int(last)) }
    func feed(_ slice: CheckedSlice, into hash: inout StateHash) {}
}
