internal import Bytes
internal import Cluster
internal import PeerProtocol
internal import Raft
internal import Slots
internal import Snapshot

extension GroupID: Packable {
    func pack(into bytes: inout ByteBuffer) { bytes.put(raw) }

    static func unpack(from reader: inout ByteReader) throws(DecodeError) -> Self {
        GroupID(try UInt32.unpack(from: &reader))
    }
}

extension SnapshotID: Packable {
    func pack(into bytes: inout ByteBuffer) { bytes.put(group, index, term) }

    static func unpack(from reader: inout ByteReader) throws(DecodeError) -> Self {
        try Self(group: reader.field(), index: reader.field(), term: reader.field())
    }
}

extension CommandPosition: Packable {
    func pack(into bytes: inout ByteBuffer) { bytes.put(group, index, ordinal) }

    static func unpack(from reader: inout ByteReader) throws(DecodeError) -> Self {
        try Self(group: reader.field(), index: reader.field(), ordinal: reader.field())
    }
}

extension HashSlot: Packable {
    func pack(into bytes: inout ByteBuffer) { bytes.put(raw) }

    static func unpack(from reader: inout ByteReader) throws(DecodeError) -> Self {
        let raw: UInt16 = try reader.field()
        guard raw < HashSlot.count else { throw .invalid("slot") }
        return HashSlot(raw)
    }
}

extension SlotRange: Packable {
    func pack(into bytes: inout ByteBuffer) { bytes.put(encodedFirst, last) }

    static func unpack(from reader: inout ByteReader) throws(DecodeError) -> Self {
        try SlotRange(encodedFirst: reader.field(), last: reader.field())
    }
}

extension ClusterMap: Packable {
    func pack(into bytes: inout ByteBuffer) {
        var map = ByteBuffer()
        encode(into: &map)
        bytes.append(lengthPrefixed: map.readable)
    }

    static func unpack(from reader: inout ByteReader) throws(DecodeError) -> Self {
        let map = try reader.blob()
        return try ClusterMap(decoding: map.span)
    }
}
