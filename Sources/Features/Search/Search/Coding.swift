internal import Bytes

// The elements of this target's binary encodings.

extension ByteReader {
    /// Reads a count, and so many byte strings with their lengths.
    mutating func readStrings() throws(DecodeError) -> [[UInt8]] {
        var strings: [[UInt8]] = []
        for _ in 0..<(try readCount()) { strings.append(try readString()) }
        return strings
    }

    mutating func readString() throws(DecodeError) -> [UInt8] { try readLengthPrefixed().copied }
    mutating func readFlag() throws(DecodeError) -> Bool { try read(UInt8.self) != 0 }
    mutating func readDouble() throws(DecodeError) -> Double { Double(bitPattern: try read()) }
    mutating func readInteger() throws(DecodeError) -> Int { try readNumber() }
}

extension ByteBuffer {
    mutating func append(strings: [[UInt8]]) {
        append(integer: strings.count)
        for string in strings { append(string: string) }
    }

    mutating func append(string: [UInt8]) { append(lengthPrefixed: string.span) }
    mutating func append(flag: Bool) { append(flag ? 1 : 0) }
    mutating func append(double: Double) { append(littleEndian: double.bitPattern) }
    /// For a number that is not negative.
    mutating func append(integer: Int) { append(varint: UInt64(integer)) }
}
