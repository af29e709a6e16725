internal import Bytes

/// A value in an archive's objects. Numbers are varints and never negative, lists and optionals begin with their count, and a
/// struct is its fields in order.
protocol Packable {
    func pack(into bytes: inout ByteBuffer)
    static func unpack(from reader: inout ByteReader) throws(DecodeError) -> Self
}

extension Packable {
    var packed: [UInt8] {
        var bytes = ByteBuffer()
        pack(into: &bytes)
        return bytes.copyBytes()
    }

    static func unpack(_ contents: [UInt8], of name: String) throws(ArchiveError) -> Self {
        do throws(DecodeError) {
            var reader = ByteReader(contents.span)
            let value = try unpack(from: &reader)
            guard reader.remaining == 0 else { throw .invalid("length") }
            return value
        } catch { throw .damaged("\(name) cannot be decoded: \(error)") }
    }
}

extension ByteBuffer {
    mutating func put(_ fields: any Packable...) {
        for field in fields { field.pack(into: &self) }
    }
}

extension ByteReader {
    @_lifetime(self: copy self)
    mutating func field<Field: Packable>() throws(DecodeError) -> Field {
        try Field.unpack(from: &self)
    }

    /// Copies the bytes after a varint length.
    @_lifetime(self: copy self)
    mutating func blob() throws(DecodeError) -> [UInt8] {
        let bytes = try readLengthPrefixed()
        return bytes.copied
    }
}

extension Packable where Self: FixedWidthInteger {
    func pack(into bytes: inout ByteBuffer) { bytes.append(varint: UInt64(clamping: self)) }

    static func unpack(from reader: inout ByteReader) throws(DecodeError) -> Self {
        try reader.readNumber()
    }
}

extension UInt8: Packable {}
extension UInt16: Packable {}
extension UInt32: Packable {}
extension UInt64: Packable {}
extension Int64: Packable {}
extension Int: Packable {}

extension Bool: Packable {
    func pack(into bytes: inout ByteBuffer) { bytes.append(varint: self ? 1 : 0) }

    static func unpack(from reader: inout ByteReader) throws(DecodeError) -> Self {
        try reader.readVarint() != 0
    }
}

extension String: Packable {
    func pack(into bytes: inout ByteBuffer) {
        utf8.count.pack(into: &bytes)
        bytes.append(self)
    }

    static func unpack(from reader: inout ByteReader) throws(DecodeError) -> Self {
        String(decoding: try reader.blob(), as: UTF8.self)
    }
}

extension Optional: Packable where Wrapped: Packable {
    func pack(into bytes: inout ByteBuffer) {
        (self != nil).pack(into: &bytes)
        if let value = self { value.pack(into: &bytes) }
    }

    static func unpack(from reader: inout ByteReader) throws(DecodeError) -> Self {
        guard try Bool.unpack(from: &reader) else { return nil }
        return try Wrapped.unpack(from: &reader)
    }
}

extension Array: Packable where Element: Packable {
    func pack(into bytes: inout ByteBuffer) {
        count.pack(into: &bytes)
        for element in self { element.pack(into: &bytes) }
    }

    static func unpack(from reader: inout ByteReader) throws(DecodeError) -> Self {
        var elements: [Element] = []
        // Each element takes a byte at least, so a false count ends with the input.
        for _ in 0..<(try reader.readCount()) { elements.append(try Element.unpack(from: &reader)) }
        return elements
    }
}
