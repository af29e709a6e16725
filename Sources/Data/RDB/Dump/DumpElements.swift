internal import Bytes
internal import RESP
internal import Store

/// The elements of a small collection, which Redis stores as one string.
enum DumpElements {
    enum Packing {
        case intset
        case listpack
        case ziplist
    }

    static func forEach(
        in pack: Span<UInt8>, _ packing: Packing,
        _ body: (Span<UInt8>) throws(DecodeError) -> Void
    ) throws(DecodeError) {
        switch packing {
        case .intset: try integers(pack, body)
        case .listpack: try listpack(pack, body)
        case .ziplist: try ziplist(pack, body)
        }
    }

    /// A score as Redis stores it in a listpack: an integer or C's text of a number.
    static func score(_ text: Span<UInt8>) -> Double? { FloatText.parseBound(text) }

    private static func lend(
        _ number: Int64, _ body: (Span<UInt8>) throws(DecodeError) -> Void
    ) throws(DecodeError) {
        var digits = ByteBuffer()
        digits.append(decimal: number)
        try body(digits.readable)
    }

    /// Width of the integers 4 | count 4 | integers.
    private static func integers(
        _ pack: Span<UInt8>, _ body: (Span<UInt8>) throws(DecodeError) -> Void
    ) throws(DecodeError) {
        var reader = ByteReader(pack)
        let width = Int(try reader.read(UInt32.self))
        let count = Int(try reader.read(UInt32.self))
        guard width == 2 || width == 4 || width == 8, reader.remaining == width * count else {
            throw .invalid("intset")
        }
        for _ in 0..<count { try lend(try integer(&reader, width), body) }
    }

    /// A little-endian integer of 1, 2, 3, 4 or 8 bytes.
    @_lifetime(reader: copy reader)
    private static func integer(
        _ reader: inout ByteReader, _ width: Int
    ) throws(DecodeError) -> Int64 {
        let bytes = try reader.readBytes(width)
        var value: UInt64 = 0
        for index in 0..<width { value |= UInt64(bytes[index]) << UInt64(8 * index) }
        let unused = Int64(64 - 8 * width)
        return (Int64(bitPattern: value) << unused) >> unused
    }

    private static func listpack(
        _ pack: Span<UInt8>, _ body: (Span<UInt8>) throws(DecodeError) -> Void
    ) throws(DecodeError) {
        var header = ByteReader(pack)
        let size = Int(try header.read(UInt32.self))
        let count = Int(try header.read(UInt16.self))
        guard size == pack.count, pack[size - 1] == PackedElement.terminator else {
            throw .invalid("listpack")
        }
        var entries = 0
        var at = PackedElement.headerBytes
        while at < size - 1 {
            guard let element = PackedElement(pack, at: at) else { throw .invalid("listpack") }
            if let number = element.number {
                try lend(number, body)
            } else {
                try body(pack.extracting(element.text))
            }
            at = element.end
            entries += 1
        }
        // The count has space for 16 bits only.
        guard at == size - 1, entries == count || count == 0xffff else {
            throw .invalid("listpack")
        }
    }

    /// Bytes 4 | offset of the last entry 4 | count 2 | entries | 0xff. An entry begins with the size
    /// of the one before. Redis up to 6.2 writes these.
    private static func ziplist(
        _ pack: Span<UInt8>, _ body: (Span<UInt8>) throws(DecodeError) -> Void
    ) throws(DecodeError) {
        var reader = ByteReader(pack)
        let size = Int(try reader.read(UInt32.self))
        _ = try reader.read(UInt32.self)
        let count = Int(try reader.read(UInt16.self))
        guard size == pack.count else { throw .invalid("ziplist") }
        var entries = 0
        while true {
            let previous = try reader.read(UInt8.self)
            if previous == 0xff {
                guard reader.remaining == 0, entries == count || count == 0xffff else {
                    throw .invalid("ziplist")
                }
                return
            }
            if previous == 0xfe { _ = try reader.read(UInt32.self) }
            let first = Int(try reader.read(UInt8.self))
            switch first {
            case ..<0x40: try body(try reader.readBytes(first))
            case ..<0x80:
                let length = (first & 0x3f) << 8 | Int(try reader.read(UInt8.self))
                try body(try reader.readBytes(length))
            case 0x80:
                let length = Int(try reader.read(UInt32.self).byteSwapped)
                try body(try reader.readBytes(length))
            case 0xc0: try lend(try integer(&reader, 2), body)
            case 0xd0: try lend(try integer(&reader, 4), body)
            case 0xe0: try lend(try integer(&reader, 8), body)
            case 0xf0: try lend(try integer(&reader, 3), body)
            case 0xfe: try lend(try integer(&reader, 1), body)
            case 0xf1...0xfd: try lend(Int64(first & 0xf) - 1, body)
            default: throw .invalid("ziplist")
            }
            entries += 1
        }
    }
}
