internal import Bytes

// Streams in images and digests.
extension StreamTrees {
    /// Writes the number of entries in both trees, and the head.
    func writeHead(_ bytes: inout ByteBuffer) {
        bytes.append(varint: UInt64(blocks.count + records.count))
        for word in head.words { bytes.append(varint: word) }
    }

    static func write(
        _ tree: UInt8, _ prefix: UInt64, _ key: Span<UInt8>, _ value: Span<UInt8>,
        _ bytes: inout ByteBuffer
    ) {
        bytes.append(tree)
        bytes.append(littleEndian: prefix)
        bytes.append(lengthPrefixed: key)
        bytes.append(lengthPrefixed: value)
    }

    func feed(_ hash: inout StateHash) {
        for word in head.words { hash.feed(word) }
        func feed(_ tree: borrowing RankedTree) {
            hash.feed(tree.count)
            tree.forEach(in: 0..<tree.count) { prefix, key, value in
                hash.feed(prefix)
                hash.feed(key)
                hash.feed(value)
                return true
            }
        }
        feed(blocks)
        feed(records)
    }
}

extension StreamHead {
    fileprivate var words: [UInt64] {
        [
            UInt64(count), lastID.milliseconds, lastID.sequence, firstID.milliseconds,
            firstID.sequence, maxDeletedID.milliseconds, maxDeletedID.sequence,
            UInt64(bitPattern: entriesAdded), nextNumber,
        ]
    }

    init(_ reader: inout ByteReader) throws(DecodeError) {
        count = try reader.readCount()
        lastID = StreamID(try reader.readVarint(), try reader.readVarint())
        firstID = StreamID(try reader.readVarint(), try reader.readVarint())
        maxDeletedID = StreamID(try reader.readVarint(), try reader.readVarint())
        entriesAdded = Int64(bitPattern: try reader.readVarint())
        nextNumber = try reader.readVarint()
    }
}
