public import Bytes

// INCRBYFLOAT and HINCRBYFLOAT use C's long double. On x86-64 that is the 80-bit format, which
// Swift supports; other platforms use Double, and results may differ from Redis.
#if arch(x86_64)
public typealias LongDouble = Float80
#else
public typealias LongDouble = Double
#endif

/// Formats long doubles as Redis does.
public enum LongDoubleText {
    /// Appends `value` in the "human" format of Redis's ld2string: printf's `%.17Lf` without
    /// trailing zeros, a trailing point, or the sign of a zero. Up to 4951 bytes. Also formats
    /// `inf` and `nan`.
    public static func append(_ value: LongDouble, to buffer: inout ByteBuffer) {
        if value.isNaN { return buffer.append("nan") }
        if value.isInfinite { return buffer.append(value < 0 ? "-inf" : "inf") }
        let magnitude = value.magnitude
        // Smaller numbers round to zero. Returning here also bounds the memory below, because 5^k
        // then has k <= 128.
        guard magnitude >= 0x1p-60 else { return buffer.append("0") }
        let bits = LongDouble.significandBitCount
        let exponent = Int(magnitude.exponent) - bits
        let mantissa = UInt64(
            magnitude.significand * LongDouble(sign: .plus, exponent: bits, significand: 1))
        var limbStorage = [UInt64](repeating: 0, count: max(exponent, 320) / 64 + 3)
        var digitStorage = [UInt8](repeating: 0, count: limbStorage.count * 20 + 1)
        var limbs = limbStorage.mutableSpan
        var expansion = DecimalExpansion(
            mantissa: mantissa, exponent: exponent, limbs: &limbs,
            digits: digitStorage.mutableSpan)
        expansion.round(toDigits: expansion.count - expansion.scale + 17)
        // Digit i of the expansion stands for 10^(whole - 1 - i).
        let whole = expansion.count - expansion.scale
        var last = expansion.count
        while last > max(whole, 0), last > 0, expansion[last - 1] == 0 { last -= 1 }
        guard last > 0 else { return buffer.append("0") }
        if value < 0 { buffer.append(UInt8(ascii: "-")) }
        if whole <= 0 {
            buffer.append("0.")
            buffer.append(repeating: UInt8(ascii: "0"), count: -whole)
        }
        for i in 0..<max(last, whole) {
            if i == whole, i > 0 { buffer.append(UInt8(ascii: ".")) }
            buffer.append(expansion[i] + 0x30)
        }
    }
}
