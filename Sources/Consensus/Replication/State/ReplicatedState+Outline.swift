public import Bytes
internal import Raft

/// The *outline* of a state is all that a witness keeps of it: the group's slots. It takes the place of a `StateImage` in a
/// witness's snapshots.
///
///     u32 length of the rest | u8 128 | varint group | u16 last slot, if the group was split
///
/// No image has the version 128. So whoever expects keys fails to load an outline, and cannot take it for an empty keyspace.
extension ReplicatedState {
    private static let outlineVersion: UInt8 = 128

    public func outline() -> ByteBuffer {
        var bytes = ByteBuffer()
        bytes.append(littleEndian: UInt32(0))
        bytes.append(Self.outlineVersion)
        bytes.append(varint: UInt64(group.raw))
        if !ownedSlots.isUnused { ownedSlots.encode(into: &bytes) }
        bytes.overwrite(littleEndian: UInt32(bytes.count - 4), at: 0)
        return bytes
    }

    /// Loads a whole outline, which is shorter than a snapshot's chunk.
    mutating func load(outline bytes: Span<UInt8>) throws(SnapshotContentError) {
        invariant(isWitness, "an outline is to replace keys")
        var reader = ByteReader(bytes)
        do throws(DecodeError) {
            guard Int(try reader.read(UInt32.self)) == bytes.count - 4,
                try reader.read(UInt8.self) == Self.outlineVersion,
                try reader.readVarint() == UInt64(group.raw)
            else { throw .invalid("head") }
            if reader.remaining > 0 { try restore(OwnedSlots(decoding: &reader)) }
            guard reader.remaining == 0 else { throw .invalid("length") }
        } catch {
            throw SnapshotContentError("it is not a witness's snapshot: \(error)")
        }
    }
}
