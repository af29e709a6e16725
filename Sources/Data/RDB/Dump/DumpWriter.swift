public import Bytes

/// Writes a payload in the format of `DumpFormat`.
public struct DumpWriter: ~Copyable {
    public private(set) var bytes = ByteBuffer()

    init() {}

    init(_ type: DumpFormat.ValueType) { bytes.append(type.rawValue) }

    mutating func append(type: UInt8) { bytes.append(type) }

    public mutating func append(length: Int) { append(number: UInt64(length)) }

    public mutating func append(raw bytes: Span<UInt8>) { self.bytes.append(bytes) }

    mutating func append(word: UInt64) { bytes.append(littleEndian: word) }

    /// Appends a number in the format of a length.
    mutating func append(number length: UInt64) {
        if length < 1 << 6 {
            bytes.append(UInt8(length))
        } else if length < 1 << 14 {
            bytes.append(UInt8(length >> 8) | 0x40)
            bytes.append(UInt8(truncatingIfNeeded: length))
        } else if length <= UInt64(UInt32.max) {
            bytes.append(0x80)
            bytes.append(littleEndian: UInt32(length).byteSwapped)
        } else {
            bytes.append(0x81)
            bytes.append(littleEndian: length.byteSwapped)
        }
    }

    /// Appends a string, as an integer if it spells a small one.
    public mutating func append(_ text: Span<UInt8>) {
        guard text.count <= 11, let number = IntegerText.parse(text), append(small: number) else {
            append(length: text.count)
            bytes.append(text)
            return
        }
    }

    private mutating func append(small number: Int64) -> Bool {
        if let number = Int8(exactly: number) {
            bytes.append(0xc0)
            bytes.append(littleEndian: number)
        } else if let number = Int16(exactly: number) {
            bytes.append(0xc1)
            bytes.append(littleEndian: number)
        } else if let number = Int32(exactly: number) {
            bytes.append(0xc2)
            bytes.append(littleEndian: number)
        } else {
            return false
        }
        return true
    }

    mutating func append(milliseconds: Int64) { bytes.append(littleEndian: milliseconds) }

    public mutating func append(_ score: Double) { bytes.append(littleEndian: score.bitPattern) }

    /// Appends version and checksum.
    consuming func finish(version: UInt16 = DumpFormat.version) -> ByteBuffer {
        bytes.append(littleEndian: version)
        let checksum = CRC64.checksum(bytes.readable)
        bytes.append(littleEndian: checksum)
        return bytes
    }
}
