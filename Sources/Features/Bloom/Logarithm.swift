internal import Bytes

/// A natural logarithm that is equal on every node, unlike the C library's. It sums a series in integers with 128
/// fractional bits, and rounds once.
enum Logarithm {
    private static let ofTwo = ofInverse(1 << 52)

    /// The logarithm of a number between 0 and 1, both excluded.
    static func of(fraction: Double) -> Double {
        invariant(fraction > 0 && fraction < 1, "not a fraction")
        let halvings = UInt128(-1 - fraction.exponent)
        let rest = ofInverse(UInt128(UInt64(fraction.significand * 0x1p52)))
        // The integer part needs 10 bits.
        return -Double(halvings * (ofTwo >> 10) + rest >> 10) * 0x1p-118
    }

    /// ln(1 / x) = 2 artanh((1 - x) / (1 + x)), for x = `scaled` / 2^53 from a half up to 1.
    private static func ofInverse(_ scaled: UInt128) -> UInt128 {
        let one: UInt128 = 1 << 53
        var power = (one + scaled).dividingFullWidth((high: one - scaled, low: 0)).quotient
        let square = power.multipliedFullWidth(by: power).high
        var sum: UInt128 = 0
        var divisor: UInt128 = 1
        while power > 0 {
            sum += power / divisor
            power = power.multipliedFullWidth(by: square).high
            divisor += 2
        }
        return 2 * sum
    }
}
