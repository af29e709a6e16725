public import Bytes

/// One of the 16384 parts of the key space, as Redis Cluster divides it.
public struct HashSlot: Hashable, Comparable, Sendable {
    /// Number of slots.
    public static let count = 16384

    /// Slots are counted in blocks of this many, and groups are split between two blocks.
    public static let perBlock = 128

    /// 0 ..< 16384.
    public let raw: UInt16

    /// The slot numbered `raw`, which must be below `count`.
    @inlinable
    public init(_ raw: UInt16) {
        invariant(raw < UInt16(HashSlot.count), "a hash slot beyond the last")
        self.raw = raw
    }

    @inlinable
    public static func < (left: HashSlot, right: HashSlot) -> Bool { left.raw < right.raw }

    /// The slot of `key`: CRC-16 of its hash tag, or of the whole key without one.
    ///
    /// The tag is the text between the first `{` and the first `}` after it, unless that is empty
    /// (Redis Cluster specification, "Hash tags").
    public static func of(key: Span<UInt8>) -> HashSlot {
        HashSlot(crc16(tag(of: key)) & UInt16(count - 1))
    }

    @_lifetime(copy key)
    private static func tag(of key: Span<UInt8>) -> Span<UInt8> {
        var open = 0
        while open < key.count, key[open] != UInt8(ascii: "{") { open += 1 }
        var close = open + 1
        while close < key.count, key[close] != UInt8(ascii: "}") { close += 1 }
        guard close < key.count, close > open + 1 else { return key }
        return key.extracting(open + 1..<close)
    }

    /// CRC-16/XMODEM: polynomial 0x1021, initial value 0, nothing reflected.
    static func crc16(_ bytes: Span<UInt8>) -> UInt16 {
        var crc: UInt16 = 0
        var done = 0
        while bytes.count - done >= 8 {
            var quotient: UInt64 = 0
            for i in 0..<8 { quotient = quotient << 8 | UInt64(bytes[done &+ i]) }
            // 64 division steps at once. With s = x^-4 + x^-11 + x^-16, the polynomial is x^16 (1 + s), and over GF(2)
            // 1 / (1 + s) = (1 + s) (1 + s^2) (1 + s^4) ...
            quotient ^= UInt64(crc) << 48
            quotient ^= quotient >> 4 ^ quotient >> 11 ^ quotient >> 16
            quotient ^= quotient >> 8 ^ quotient >> 22 ^ quotient >> 32
            quotient ^= quotient >> 16 ^ quotient >> 44
            quotient ^= quotient >> 32
            crc = UInt16(truncatingIfNeeded: quotient << 12 ^ quotient << 5 ^ quotient)
            done += 8
        }
        for i in done..<bytes.count {
            // Eight division steps at once. The polynomial has so few terms that this beats a table.
            var quotient = crc >> 8 ^ UInt16(bytes[i])
            quotient ^= quotient >> 4
            crc = crc << 8 ^ quotient << 12 ^ quotient << 5 ^ quotient
        }
        return crc
    }
}
