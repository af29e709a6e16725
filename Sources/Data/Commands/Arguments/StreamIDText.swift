internal import Bytes
public import Store

/// A stream's id as Redis writes it: `milliseconds-sequence`.
public struct StreamIDText {
    private var digits = InlineArray<41, UInt8>(repeating: 0)
    private var start = 41

    public init(_ id: StreamID) {
        write(id.sequence)
        start -= 1
        digits[start] = UInt8(ascii: "-")
        write(id.milliseconds)
    }

    private mutating func write(_ number: UInt64) {
        var rest = number
        repeat {
            start -= 1
            digits[start] = UInt8(truncatingIfNeeded: rest % 10) + 0x30
            rest /= 10
        } while rest > 0
    }

    public var span: Span<UInt8> {
        @_lifetime(borrow self)
        get { digits.span.extracting(start..<41) }
    }

    /// Parses an id.
    ///
    /// - Parameters:
    ///   - sequence: for an id that has only milliseconds.
    ///   - isStrict: whether `-` and `+`, the first and the last id, are invalid.
    public static func parse(
        _ text: Span<UInt8>, sequence: UInt64 = 0, isStrict: Bool = true
    ) -> StreamID? {
        guard text.count < 128 else { return nil }
        let text = text.beforeZero
        if !isStrict, text.count == 1 {
            if text[0] == UInt8(ascii: "-") { return .zero }
            if text[0] == UInt8(ascii: "+") { return .max }
        }
        let dash = dash(in: text)
        let front = text.extracting(0..<(dash ?? text.count))
        guard let milliseconds = IntegerText.parseUnsigned(front) else { return nil }
        guard let dash else { return StreamID(milliseconds, sequence) }
        let back = text.extracting(dash + 1..<text.count)
        return IntegerText.parseUnsigned(back).map { StreamID(milliseconds, $0) }
    }

    /// The milliseconds in `milliseconds-*`; nil for anything else.
    public static func milliseconds(_ text: Span<UInt8>) -> UInt64? {
        guard text.count < 128 else { return nil }
        let text = text.beforeZero
        guard text.count > 2, text[text.count - 1] == UInt8(ascii: "*"),
            dash(in: text) == text.count - 2
        else { return nil }
        return IntegerText.parseUnsigned(text.extracting(0..<text.count - 2))
    }

    private static func dash(in text: Span<UInt8>) -> Int? {
        for at in text.indices where text[at] == UInt8(ascii: "-") { return at }
        return nil
    }
}
