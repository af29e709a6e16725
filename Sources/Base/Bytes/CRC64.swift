/// The CRC-64 with which Redis ends its payloads: Jones's polynomial, reflected, beginning with 0.
/// It is CRC-64/REDIS in the CRC RevEng catalogue, computed by slicing-by-8 (Kounavis and Berry,
/// 2005).
///
/// Here and not in a library, because zlib and the like have only other polynomials.
public enum CRC64 {
    private static let polynomial: UInt64 = 0x95ac_9329_ac4b_c9b5

    /// Entry `256 * n + b` is the effect of byte `b` with `n` bytes behind it, so that one step takes
    /// eight bytes.
    private static let table: [UInt64] = {
        var table = (0..<256).map { byte in
            (0..<8).reduce(UInt64(byte)) { crc, _ in crc >> 1 ^ (crc & 1 == 1 ? polynomial : 0) }
        }
        for index in 256..<2048 {
            let before = table[index - 256]
            table.append(table[Int(before & 0xff)] ^ before >> 8)
        }
        return table
    }()

    /// The checksum of `bytes`.
    ///
    /// - Parameter previous: the checksum of what precedes the bytes.
    public static func checksum(_ bytes: Span<UInt8>, after previous: UInt64 = 0) -> UInt64 {
        let table = table.span
        var crc = previous
        var position = 0
        while position + 8 <= bytes.count {
            for offset in 0..<8 { crc ^= UInt64(bytes[position + offset]) << UInt64(8 * offset) }
            var next: UInt64 = 0
            for offset in 0..<8 {
                let byte = Int(crc >> UInt64(8 * offset) & 0xff)
                next ^= table[256 * (7 - offset) + byte]
            }
            crc = next
            position += 8
        }
        while position < bytes.count {
            crc = table[Int((crc ^ UInt64(bytes[position])) & 0xff)] ^ crc >> 8
            position += 1
        }
        return crc
    }
}
