public import Bytes
internal import Raft

/// The *outline* of a state is all that a witness keeps of it: the group's slots. It takes the place of a `StateImage` in a
/// witness's snapshots.
///
///     u32 length of the rest | u8 128 | varint group | `OwnedSlots`, if the group was split or has retired
///         | varint child, index and term, if it has retired
///
/// No image has the version 128. So whoever expects keys fails to load an outline, and cannot take it for an empty keyspace.
extension ReplicatedState {
    private static let outlineVersion: UInt8 = 128

    public func outline() -> ByteBuffer {
        var bytes = ByteBuffer()
        bytes.append(littleEndian: UInt32(0))
        bytes.append(Self.outlineVersion)
        bytes.append(varint: UInt64(group.raw))
        if !ownedSlots.isUnused || isRetired { ownedSlots.encode(into: &bytes) }
        if let retirement {
            for number in [UInt64(retirement.child.raw), retirement.index, retirement.term] {
                bytes.append(varint: number)
            }
        }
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
            if reader.remaining > 0 {
                retire(
                    into: GroupID(try reader.readNumber("group")), index: try reader.readVarint(),
                    term: try reader.readVarint())
            }
            guard reader.remaining == 0 else { throw .invalid("length") }
        } catch {
            throw SnapshotContentError("it is not a witness's snapshot: \(error)")
        }
    }
}
