/// A double as Redis prints it since 7.2: the fewest digits that identify it, or `inf`, `-inf`, `nan`.
///
/// Redis's algorithm (Grisu2) misses the shortest or the closest digits of about one number in a thousand. Both texts
/// then parse to the same double.
public struct DoubleText: Sendable {
    /// The longest text has a sign, 17 digits and 7 zeros.
    private var storage = InlineArray<25, UInt8>(repeating: 0)
    public private(set) var count = 0

    /// The ASCII text.
    public var bytes: Span<UInt8> {
        @_lifetime(borrow self)
        get { storage.span.extracting(0..<count) }
    }

    public init(_ value: Double) {
        if value.sign == .minus, !value.isNaN { put("-") }
        let magnitude = value.magnitude
        if !value.isFinite {
            put(value.isNaN ? "nan" : "inf")
        } else if magnitude <= 0x1p62, magnitude == magnitude.rounded(.towardZero) {
            put(integer: UInt64(magnitude))
        } else {
            put(ShortestDigits(magnitude))
        }
    }

    private mutating func put(_ digits: ShortestDigits) {
        let exponent = digits.scale + digits.count - 1
        let isPlain = digits.scale >= 0 ? digits.scale < 8 : digits.scale > -7 || abs(exponent) < 4
        let beforePoint = isPlain ? exponent + 1 : 1
        if beforePoint <= 0 { put("0") }
        for place in min(beforePoint, 0)..<max(digits.count, beforePoint) {
            if place == beforePoint { put(".") }
            put(byte: 0..<digits.count ~= place ? digits.values[place] : UInt8(ascii: "0"))
        }
        guard !isPlain else { return }
        put(exponent < 0 ? "e-" : "e+")
        put(integer: UInt64(exponent.magnitude))
    }

    private mutating func put(byte: UInt8) {
        storage[count] = byte
        count += 1
    }

    private mutating func put(_ text: StaticString) {
        for i in 0..<text.utf8CodeUnitCount { put(byte: unsafe text.utf8Start[i]) }
    }

    private mutating func put(integer value: UInt64) {
        var divisor: UInt64 = 1
        while value / divisor >= 10 { divisor *= 10 }
        while divisor > 0 {
            put(byte: UInt8(truncatingIfNeeded: value / divisor % 10) + 0x30)
            divisor /= 10
        }
    }
}

/// A positive number as digits without leading or trailing zeros, times ten to the power of `scale`.
private struct ShortestDigits {
    /// In ASCII.
    var values = InlineArray<24, UInt8>(repeating: 0)
    var count = 0
    var scale = 0

    /// Swift's `description` has the shortest digits, and of those the closest: `0.001`, `12.5` or `1.25e-07`.
    init(_ magnitude: Double) {
        var isFraction = false
        var exponentSign = 0
        var exponent = 0
        for byte in magnitude.description.utf8 {
            switch byte {
            case UInt8(ascii: "."): isFraction = true
            case UInt8(ascii: "e"), UInt8(ascii: "+"): exponentSign = 1
            case UInt8(ascii: "-"): exponentSign = -1
            case _ where exponentSign != 0: exponent = 10 * exponent + Int(byte - 0x30)
            default:
                if isFraction { scale -= 1 }
                if count == 0, byte == UInt8(ascii: "0") { continue }
                values[count] = byte
                count += 1
            }
        }
        scale += exponentSign * exponent
        while values[count - 1] == UInt8(ascii: "0") { (count, scale) = (count - 1, scale + 1) }
    }
}
