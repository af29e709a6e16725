public import Bytes

/// Formats doubles as printf's `%f` does: the exact value, rounded to six digits after the point.
public enum FixedText {
    public static func append(_ value: Double, to buffer: inout ByteBuffer) {
        if value.sign == .minus { buffer.append(UInt8(ascii: "-")) }
        guard value.isFinite else { return buffer.append(value.isNaN ? "nan" : "inf") }
        let magnitude = value.magnitude
        let bits = magnitude.significandBitPattern | (magnitude.isNormal ? 1 << 52 : 0)
        let exponent = Int(max(magnitude.exponentBitPattern, 1)) - 1075
        // The same sizes as in `DoubleText`.
        var limbStorage = InlineArray<41, UInt64>(repeating: 0)
        var digitStorage = InlineArray<788, UInt8>(repeating: 0)
        var limbs = limbStorage.mutableSpan
        var expansion = DecimalExpansion(
            mantissa: bits, exponent: exponent, limbs: &limbs, digits: digitStorage.mutableSpan)
        expansion.round(toDigits: expansion.count - expansion.scale + 6)
        let whole = expansion.count - expansion.scale
        if whole <= 0 { buffer.append(UInt8(ascii: "0")) }
        for place in min(whole, 0)..<whole + 6 {
            if place == whole { buffer.append(UInt8(ascii: ".")) }
            buffer.append((place < 0 ? 0 : expansion[place]) + 0x30)
        }
    }
}
