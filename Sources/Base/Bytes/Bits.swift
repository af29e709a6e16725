/// Bit operations on whole strings. Bit 0 is the most significant bit of the first byte, as in
/// SETBIT.
///
/// They work on eight bytes at a time, because a string may have 512 MB.
public enum Bits {
    /// The number of set bits in `range`.
    public static func count(_ bytes: Span<UInt8>, in range: Range<Int>) -> Int {
        guard !range.isEmpty else { return 0 }
        let (first, last) = (range.lowerBound >> 3, (range.upperBound - 1) >> 3)
        var count = 0
        unsafe bytes.extracting(first...last).withUnsafeBytes { raw in
            var at = 0
            while at + 8 <= raw.count {
                count += unsafe raw.loadUnaligned(fromByteOffset: at, as: UInt64.self)
                    .nonzeroBitCount
                at += 8
            }
            while at < raw.count {
                count += unsafe raw[at].nonzeroBitCount
                at += 1
            }
        }
        let before = bytes[first] & ~(0xFF >> UInt8(range.lowerBound & 7))
        let after = bytes[last] & (0x7F >> UInt8((range.upperBound - 1) & 7))
        return count - before.nonzeroBitCount - after.nonzeroBitCount
    }

    /// The position of the first bit in `range` that is set, or clear if `bit` is false.
    public static func first(_ bit: Bool, _ bytes: Span<UInt8>, in range: Range<Int>) -> Int? {
        guard !range.isEmpty else { return nil }
        let (first, last) = (range.lowerBound >> 3, (range.upperBound - 1) >> 3)
        // Inverted if necessary, so that the search is always for a set bit.
        let flip: UInt8 = bit ? 0 : 0xFF
        var byte = (bytes[first] ^ flip) & 0xFF >> UInt8(range.lowerBound & 7)
        var at = first
        if byte == 0, at < last {
            at += 1
            at += unsafe bytes.extracting(at...last).withUnsafeBytes { raw in
                let skipped: UInt64 = bit ? 0 : .max
                var at = 0
                while at + 8 <= raw.count,
                    unsafe raw.loadUnaligned(fromByteOffset: at, as: UInt64.self) == skipped
                {
                    at += 8
                }
                while at < raw.count - 1, unsafe raw[at] == flip { at += 1 }
                return min(at, raw.count - 1)
            }
            byte = bytes[at] ^ flip
        }
        guard byte != 0 else { return nil }
        let position = at * 8 + byte.leadingZeroBitCount
        return position < range.upperBound ? position : nil
    }

    /// How `combine` combines two strings.
    public enum Operation: Sendable {
        case and, or, xor
    }

    /// Combines `target` with `source`. The shorter one counts as continued by zeros.
    public static func combine(
        _ target: inout ByteBuffer, _ operation: Operation, _ source: Span<UInt8>
    ) {
        let missing = source.count - target.count
        if missing > 0 { target.append(repeating: 0, count: missing) }
        var bytes = target.mutableReadable
        unsafe bytes.withUnsafeMutableBufferPointer { target in
            unsafe source.withUnsafeBufferPointer { source in
                // One loop for each operation, so that the compiler uses vector instructions.
                switch operation {
                case .and:
                    for i in source.indices { unsafe target[i] &= source[i] }
                    for i in source.count..<target.count { unsafe target[i] = 0 }
                case .or: for i in source.indices { unsafe target[i] |= source[i] }
                case .xor: for i in source.indices { unsafe target[i] ^= source[i] }
                }
            }
        }
    }

    /// Inverts every bit.
    public static func invert(_ target: inout ByteBuffer) {
        var bytes = target.mutableReadable
        unsafe bytes.withUnsafeMutableBufferPointer { bytes in
            for i in bytes.indices { unsafe bytes[i] = ~bytes[i] }
        }
    }
}
