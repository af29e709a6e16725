internal import Bytes

/// Parses floating-point numbers as Redis does: with C's strtod over the whole argument.
///
/// The syntax is an optional sign, followed by decimal digits with an optional point and exponent,
/// by `0x` and hexadecimal digits with an optional `p` exponent, or by `inf` or `infinity` in any
/// case. Rounding is to nearest, ties to even. NaN is always refused, because no caller in Redis
/// accepts it.
public enum FloatText {
    /// Parses by the rules of Redis's string2d, for scores and their increments: no blanks, and
    /// neither overflow to infinity nor underflow to zero.
    public static func parse(_ text: Span<UInt8>) -> Double? {
        guard let shape = NumberShape(text) else { return nil }
        switch shape.kind {
        case .infinity: return shape.isNegative ? -.infinity : .infinity
        case .zero: return shape.isNegative ? -0.0 : 0
        case .decimal, .hexadecimal:
            let value = shape.double(text)
            return value.isInfinite || value == 0 ? nil : value
        }
    }

    /// Parses a bound of a score range, by the rules of strtod over a C string: leading blanks are
    /// skipped, an empty text is zero, and numbers out of range become infinity or zero.
    public static func parseBound(_ text: Span<UInt8>) -> Double? {
        parseCString(text, refusesOutOfRange: false)
    }

    /// Parses an element or a weight of SORT: as a bound, but numbers that are out of range or lose
    /// precision because they are tiny are refused.
    public static func parseSortKey(_ text: Span<UInt8>) -> Double? {
        parseCString(text, refusesOutOfRange: true)
    }

    private static func parseCString(_ text: Span<UInt8>, refusesOutOfRange: Bool) -> Double? {
        let text = text.beforeZero
        guard !text.isEmpty else { return 0 }
        var start = 0
        while start < text.count, text[start] == 0x20 || text[start] &- 0x09 < 5 { start += 1 }
        let number = text.extracting(droppingFirst: start)
        guard let shape = NumberShape(number) else { return nil }
        switch shape.kind {
        case .infinity: return shape.isNegative ? -.infinity : .infinity
        case .zero: return shape.isNegative ? -0.0 : 0
        case .decimal, .hexadecimal:
            let value = shape.double(number)
            return refusesOutOfRange && !value.isNormal ? nil : value
        }
    }

    /// Parses by the rules of Redis's string2ld, for INCRBYFLOAT and HINCRBYFLOAT. Infinity is
    /// accepted, so the caller must check the sum. Text of 5 KB or more is refused, as in Redis.
    public static func parseLongDouble(_ text: Span<UInt8>) -> LongDouble? {
        guard text.count < 5 * 1024, let shape = NumberShape(text) else { return nil }
        switch shape.kind {
        case .infinity: return shape.isNegative ? -.infinity : .infinity
        case .zero: return shape.isNegative ? -0.0 : 0
        case .decimal, .hexadecimal:
            let value = shape.longDouble(text)
            return value.isInfinite || value == 0 ? nil : value
        }
    }
}

/// The kind of number that a text spells, found in one pass, and its value if that is cheap to
/// compute.
private struct NumberShape {
    enum Kind {
        case infinity, zero, decimal, hexadecimal
    }

    var kind = Kind.decimal
    var isNegative = false
    /// |value| = mantissa * 10^exponent, when `isShort`.
    var mantissa: UInt64 = 0
    var exponent = 0
    /// Whether `mantissa` contains all digits.
    var isShort = true

    init?(_ text: Span<UInt8>) {
        var at = 0
        if at < text.count, text[at] == UInt8(ascii: "-") || text[at] == UInt8(ascii: "+") {
            isNegative = text[at] == UInt8(ascii: "-")
            at += 1
        }
        let body = text.extracting(at..<text.count)
        if Self.equals(body, "inf") || Self.equals(body, "infinity") {
            kind = .infinity
            return
        }
        let isHex =
            body.count > 2 && body[0] == UInt8(ascii: "0")
            && asciiLowercase(body[1]) == UInt8(ascii: "x")
        guard isHex ? scanHexadecimal(body) : scanDecimal(body) else { return nil }
    }

    private static func equals(_ text: Span<UInt8>, _ word: StaticString) -> Bool {
        guard text.count == word.utf8CodeUnitCount else { return false }
        for i in text.indices where unsafe asciiLowercase(text[i]) != word.utf8Start[i] {
            return false
        }
        return true
    }

    private mutating func scanDecimal(_ text: Span<UInt8>) -> Bool {
        var at = 0
        var digits = 0
        var seenPoint = false
        while at < text.count {
            let byte = text[at]
            if byte == UInt8(ascii: "."), !seenPoint {
                seenPoint = true
                at += 1
                continue
            }
            let digit = byte &- 0x30
            guard digit <= 9 else { break }
            digits += 1
            at += 1
            if seenPoint { exponent -= 1 }
            if mantissa < 1_000_000_000_000_000_000 {
                mantissa = mantissa * 10 + UInt64(digit)
            } else {
                exponent += 1
                if digit != 0 { isShort = false }
            }
        }
        guard digits > 0 else { return false }
        if at < text.count {
            guard asciiLowercase(text[at]) == UInt8(ascii: "e") else { return false }
            guard let written = Self.scanExponent(text, from: at + 1) else { return false }
            exponent += written
        }
        if mantissa == 0 { kind = .zero }
        return true
    }

    private mutating func scanHexadecimal(_ text: Span<UInt8>) -> Bool {
        kind = .hexadecimal
        isShort = false
        var at = 2
        var digits = 0
        var seenPoint = false
        var isZero = true
        while at < text.count {
            let byte = asciiLowercase(text[at])
            if byte == UInt8(ascii: "."), !seenPoint {
                seenPoint = true
            } else if byte &- 0x30 < 10 || byte &- 0x61 < 6 {
                digits += 1
                if byte != 0x30 { isZero = false }
            } else {
                break
            }
            at += 1
        }
        guard digits > 0 else { return false }
        if at < text.count {
            guard asciiLowercase(text[at]) == UInt8(ascii: "p"),
                Self.scanExponent(text, from: at + 1) != nil
            else { return false }
        }
        if isZero { kind = .zero }
        return true
    }

    /// Parses the exponent at the end of the text, limited to a value beyond every format's range.
    private static func scanExponent(_ text: Span<UInt8>, from start: Int) -> Int? {
        var at = start
        var negative = false
        if at < text.count, text[at] == UInt8(ascii: "-") || text[at] == UInt8(ascii: "+") {
            negative = text[at] == UInt8(ascii: "-")
            at += 1
        }
        guard at < text.count else { return nil }
        var value = 0
        while at < text.count {
            let digit = text[at] &- 0x30
            guard digit <= 9 else { return nil }
            value = min(value * 10 + Int(digit), 1 << 40)
            at += 1
        }
        return negative ? -value : value
    }

    func double(_ text: Span<UInt8>) -> Double {
        // Clinger 1990: if mantissa and power are both exact, a single operation rounds only once.
        if kind == .decimal, isShort, mantissa <= 1 << 53, exponent.magnitude <= 22 {
            var power = 1.0
            for _ in 0..<exponent.magnitude { power *= 10 }
            let value = exponent < 0 ? Double(mantissa) / power : Double(mantissa) * power
            return isNegative ? -value : value
        }
        return Double(string(text)) ?? .nan
    }

    func longDouble(_ text: Span<UInt8>) -> LongDouble {
        #if arch(x86_64)
        if kind == .decimal, isShort, exponent.magnitude <= 27 {
            var power: LongDouble = 1
            for _ in 0..<exponent.magnitude { power *= 10 }
            let value =
                exponent < 0 ? LongDouble(mantissa) / power : LongDouble(mantissa) * power
            return isNegative ? -value : value
        }
        #endif
        return LongDouble(string(text)) ?? .nan
    }

    private func string(_ text: Span<UInt8>) -> String {
        unsafe text.withUnsafeBufferPointer { unsafe String(decoding: $0, as: UTF8.self) }
    }
}
