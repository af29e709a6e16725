internal import Bytes

/// An element of a listpack in the format of Redis, in which a stream keeps its entries:
///
///     bytes 4 | elements 2 | element* | 0xff
///
/// An element is a number or a text, then its own size, to be read backwards.
public struct PackedElement: Sendable {
    /// Nil for a text.
    public private(set) var number: Int64?
    /// The bytes of a text.
    public private(set) var text = 0..<0
    /// The offset of the next element.
    public private(set) var end = 0

    public static let headerBytes = 6
    public static let terminator: UInt8 = 0xff

    /// Nil if there is no element at `offset`, only a part, or one with a wrong size.
    public init?(_ pack: Span<UInt8>, at offset: Int) {
        guard offset >= 0, offset < pack.count else { return nil }
        let first = Int(pack[offset])
        let size: Int
        switch first {
        case ..<0x80:
            number = Int64(first)
            size = 1
        case ..<0xc0:
            text = offset + 1..<offset + 1 + first & 0x3f
            size = 1 + text.count
        case ..<0xe0:
            guard offset + 1 < pack.count else { return nil }
            let value = (first & 0x1f) << 8 | Int(pack[offset + 1])
            number = Int64(value >= 1 << 12 ? value - 1 << 13 : value)
            size = 2
        case ..<0xf0:
            guard offset + 1 < pack.count else { return nil }
            let length = (first & 0xf) << 8 | Int(pack[offset + 1])
            text = offset + 2..<offset + 2 + length
            size = 2 + length
        case 0xf0:
            guard let length = Self.integer(pack, offset + 1, 4) else { return nil }
            text = offset + 5..<offset + 5 + Int(UInt32(truncatingIfNeeded: length))
            size = 5 + text.count
        case 0xf1...0xf4:
            let width = first == 0xf4 ? 8 : first - 0xef
            guard let value = Self.integer(pack, offset + 1, width) else { return nil }
            number = value
            size = 1 + width
        default: return nil
        }
        let sizeBytes = Self.sizeBytes(size)
        end = offset + size + sizeBytes
        guard end <= pack.count else { return nil }
        for group in 0..<sizeBytes {
            let bits = UInt8(truncatingIfNeeded: size >> (7 * group)) & 0x7f
            guard pack[end - 1 - group] == (group == sizeBytes - 1 ? bits : bits | 0x80) else {
                return nil
            }
        }
    }

    /// A little-endian integer of 2, 3, 4 or 8 bytes.
    private static func integer(_ pack: Span<UInt8>, _ offset: Int, _ width: Int) -> Int64? {
        guard offset + width <= pack.count else { return nil }
        var value: UInt64 = 0
        for index in 0..<width { value |= UInt64(pack[offset + index]) << UInt64(8 * index) }
        let unused = Int64(64 - 8 * width)
        return (Int64(bitPattern: value) << unused) >> unused
    }

    /// The size that a listpack states in its header.
    static func bytes(of pack: Span<UInt8>) -> Int {
        Int(UInt32(truncatingIfNeeded: integer(pack, 0, 4) ?? 0))
    }

    /// The number of elements that a listpack states in its header; 65535 if there are as many or more.
    static func count(of pack: Span<UInt8>) -> Int {
        Int(UInt16(truncatingIfNeeded: integer(pack, 4, 2) ?? 0))
    }

    /// The bytes that the size of an element takes. The odd limits are Redis's.
    private static func sizeBytes(_ size: Int) -> Int {
        if size < 128 { return 1 }
        if size < 16_383 { return 2 }
        if size < 2_097_151 { return 3 }
        return size < 268_435_455 ? 4 : 5
    }

    /// The offset of the element before `end`.
    static func start(_ pack: Span<UInt8>, before end: Int) -> Int {
        var size = 0
        var at = end - 1
        var shift = 0
        while pack[at] >= 0x80 {
            size |= Int(pack[at] & 0x7f) << shift
            shift += 7
            at -= 1
        }
        return at - (size | Int(pack[at]) << shift)
    }

    fileprivate static func appendSize(_ size: Int, to pack: inout ByteBuffer) {
        let bytes = sizeBytes(size)
        for group in stride(from: bytes - 1, through: 0, by: -1) {
            let bits = UInt8(truncatingIfNeeded: size >> (7 * group)) & 0x7f
            pack.append(group == bytes - 1 ? bits : bits | 0x80)
        }
    }
}

extension ByteBuffer {
    /// Appends an element to a listpack; a text that spells a number becomes one.
    mutating func append(packed text: Span<UInt8>) {
        if let number = IntegerText.parse(text) { return append(packed: number) }
        let start = count
        switch text.count {
        case ..<64: append(UInt8(text.count) | 0x80)
        case ..<4096:
            append(UInt8(text.count >> 8) | 0xe0)
            append(UInt8(truncatingIfNeeded: text.count))
        default:
            append(0xf0 as UInt8)
            append(littleEndian: UInt32(text.count))
        }
        append(text)
        PackedElement.appendSize(count - start, to: &self)
    }

    mutating func append(packed number: Int64) {
        let start = count
        if 0..<128 ~= number {
            append(UInt8(number))
        } else if -4096..<4096 ~= number {
            append(UInt8(truncatingIfNeeded: number >> 8) & 0x1f | 0xc0)
            append(UInt8(truncatingIfNeeded: number))
        } else if let number = Int16(exactly: number) {
            append(0xf1 as UInt8)
            append(littleEndian: number)
        } else if -8_388_608..<8_388_608 ~= number {
            append(0xf2 as UInt8)
            append(littleEndian: UInt16(truncatingIfNeeded: number))
            append(UInt8(truncatingIfNeeded: number >> 16))
        } else if let number = Int32(exactly: number) {
            append(0xf3 as UInt8)
            append(littleEndian: number)
        } else {
            append(0xf4 as UInt8)
            append(littleEndian: number)
        }
        PackedElement.appendSize(count - start, to: &self)
    }
}
