internal import Bytes

/// What placement must remember, whichever node plans.
public struct Layout: Equatable, Sendable {
    /// The sets as they were last formed (`Copysets`). They may name nodes that have gone since.
    public var copysets: [[UInt16]]
    /// An operator has divided the slots, less than `merge-after` ago. No groups merge by themselves meanwhile.
    public var isManual: Bool
}

//   u8 manual | u8 sets, each: u8 nodes, each u16

extension Layout {
    func encode(into buffer: inout ByteBuffer) {
        buffer.append(UInt8(isManual ? 1 : 0))
        Self.append(copysets, to: &buffer)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        let flag: UInt8 = try reader.read()
        guard flag <= 1 else { throw .invalid("flags of a layout") }
        self.init(copysets: try Self.readSets(&reader), isManual: flag == 1)
    }

    static func append(_ sets: [[UInt16]], to buffer: inout ByteBuffer) {
        buffer.append(UInt8(sets.count))
        for set in sets {
            buffer.append(UInt8(set.count))
            for node in set { buffer.append(littleEndian: node) }
        }
    }

    static func readSets(_ reader: inout ByteReader) throws(DecodeError) -> [[UInt16]] {
        var sets: [[UInt16]] = []
        for _ in 0..<(try reader.read(UInt8.self)) {
            var set: [UInt16] = []
            for _ in 0..<(try reader.read(UInt8.self)) { set.append(try reader.read()) }
            sets.append(set)
        }
        let nodes = sets.joined()
        guard nodes.count <= ClusterMap.membersMax, Set(nodes).count == nodes.count,
            !sets.contains(where: \.isEmpty)
        else { throw .invalid("copysets") }
        return sets
    }
}
