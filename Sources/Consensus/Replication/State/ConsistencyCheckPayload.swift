internal import Bytes
internal import Commands
internal import Raft
internal import Slots
internal import Store

/// Payload of an entry of kind `consistencyCheck`: `u8 version | first slot | slots`. Every replica computes a
/// digest of these slots when it applies the entry.
struct ConsistencyCheckPayload {
    var firstSlot: Int
    var slots: Int

    func encode(into bytes: inout ByteBuffer) {
        bytes.append(CommandPayload.version)
        bytes.append(varint: UInt64(firstSlot))
        bytes.append(varint: UInt64(slots))
    }

    init(firstSlot: Int, slots: Int) {
        invariant(
            slots > 0 && firstSlot + slots <= HashSlot.count, "a consistency check of no slots")
        self.firstSlot = firstSlot
        self.slots = slots
    }

    init(decoding payload: Span<UInt8>) throws(DecodeError) {
        var reader = ByteReader(payload)
        try reader.expectVersion()
        firstSlot = try reader.readCount()
        slots = try reader.readCount()
        guard slots > 0, slots <= HashSlot.count, firstSlot <= HashSlot.count - slots else {
            throw .invalid("slots")
        }
    }
}

extension ReplicatedState {
    /// Of a collection with more elements only the size is hashed, so that no consistency check takes long. Its
    /// bytes are compared when one replica writes a snapshot and another one loads it.
    static let checkedElementsMax = 1000

    /// The digest of some slots, and of what each part contributes to them.
    func consistencyCheck(_ payload: ConsistencyCheckPayload) -> UInt64 {
        var hash = StateHash(seed: UInt64(group.raw))
        hash.feed(context.keyspace.logTime)
        hash.feed(context.keyspace.ahead)
        let slice = CheckedSlice(
            slots: payload.firstSlot..<payload.firstSlot + payload.slots,
            isFirst: payload.firstSlot == slots?.first.raw ?? 0)
        for part in parts where !part.isUnused { part.feed(slice, into: &hash) }
        for slot in slice.slots {
            hash.feed(
                context.keyspace.stateHash(slot: slot, elementsMax: Self.checkedElementsMax))
        }
        return hash.value
    }
}
