/// Parses and formats integers, in decimal as Redis does.
public enum IntegerText {
    /// Parses an integer by the rules of Redis's string2ll: an optional `-`, no `+`, no leading
    /// zeros, no `-0`, no blanks, within 64 bits. So formatting the result gives `text` again.
    @inlinable
    public static func parse(_ text: Span<UInt8>) -> Int64? {
        let count = text.count
        guard count > 0 else { return nil }
        let isNegative = text[0] == UInt8(ascii: "-")
        let start = isNegative ? 1 : 0
        // Nineteen digits always fit into UInt64; twenty without a leading zero never into Int64.
        guard count > start, count - start <= 19 else { return nil }
        if text[start] == UInt8(ascii: "0") { return count == 1 ? 0 : nil }
        var magnitude: UInt64 = 0
        for at in start..<count {
            let digit = text[at] &- 0x30
            guard digit <= 9 else { return nil }
            magnitude = magnitude &* 10 &+ UInt64(digit)
        }
        guard isNegative else { return Int64(exactly: magnitude) }
        return magnitude <= Int64.min.magnitude ? Int64(truncatingIfNeeded: 0 &- magnitude) : nil
    }

    /// A number as C's strtoull reads it: with blanks or zeros in front, and a sign. As in Redis, a
    /// negative integer that `parse` accepts is refused.
    public static func parseUnsigned(_ text: Span<UInt8>) -> UInt64? {
        if let number = parse(text) { return UInt64(exactly: number) }
        var at = 0
        while at < text.count, text[at] == 0x20 || text[at] &- 0x09 < 5 { at += 1 }
        let isNegative = at < text.count && text[at] == UInt8(ascii: "-")
        if isNegative || at < text.count && text[at] == UInt8(ascii: "+") { at += 1 }
        guard at < text.count else { return nil }
        var value: UInt64 = 0
        while at < text.count {
            guard text[at] &- 0x30 <= 9 else { return nil }
            let (scaled, overflow) = value.multipliedReportingOverflow(by: 10)
            let (sum, isTooLarge) = scaled.addingReportingOverflow(UInt64(text[at] - 0x30))
            if overflow || isTooLarge { return nil }
            value = sum
            at += 1
        }
        return isNegative ? 0 &- value : value
    }

    /// The length of `value` in decimal, including its sign.
    @inlinable
    public static func decimalCount(_ value: Int64) -> Int {
        var count = value < 0 ? 2 : 1
        // Comparing with growing bounds is faster than repeated division.
        let magnitude = value.magnitude
        var bound: UInt64 = 10
        while magnitude >= bound {
            count += 1
            let (next, overflow) = bound.multipliedReportingOverflow(by: 10)
            if overflow { break }
            bound = next
        }
        return count
    }

    /// Writes `value` at `offset`; `count` must be its length (`decimalCount`).
    @inlinable
    @inline(__always)
    public static func write(
        _ value: Int64, count: Int, to bytes: UnsafeMutableRawBufferPointer, at offset: Int
    ) {
        // Digits are written from the last to the first.
        var at = offset + count
        var rest = value.magnitude
        repeat {
            at -= 1
            unsafe bytes[at] = UInt8(truncatingIfNeeded: rest % 10) &+ 0x30
            rest /= 10
        } while rest > 0
        if value < 0 { unsafe bytes[at - 1] = UInt8(ascii: "-") }
    }

    /// The digits that `append(hexadecimal:)` writes.
    public static func hexadecimal(_ value: some FixedWidthInteger & UnsignedInteger) -> String {
        var digits = ByteBuffer()
        digits.append(hexadecimal: value)
        return digits.readable.text
    }
}

extension ByteBuffer {
    /// Appends `value` in decimal ASCII.
    public mutating func append(decimal value: Int64) {
        let count = IntegerText.decimalCount(value)
        let free = unsafe unsafeTail(minimum: 20)
        unsafe IntegerText.write(value, count: count, to: free, at: 0)
        commit(count)
    }

    /// Appends `value` in lower-case hexadecimal, with leading zeros: two digits for each byte of
    /// its type.
    @inlinable
    public mutating func append(hexadecimal value: some FixedWidthInteger & UnsignedInteger) {
        for shift in stride(from: value.bitWidth - 4, through: 0, by: -4) {
            let digit = UInt8(truncatingIfNeeded: value >> shift) & 15
            append(digit < 10 ? UInt8(ascii: "0") + digit : UInt8(ascii: "a") + digit - 10)
        }
    }
}
