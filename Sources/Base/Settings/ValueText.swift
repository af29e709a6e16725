internal import Bytes

/// Why a value is refused, with the texts of CONFIG SET's errors.
public struct ValueError: Error, Equatable {
    public let reason: String

    public init(_ reason: String) { self.reason = reason }
}

/// Parses an integer by Redis's strict rules; see `IntegerText.parse`.
public func strictInteger(_ text: some StringProtocol) -> Int? {
    IntegerText.parse(Array(text.utf8).span).map { Int($0) }
}

/// Parses a number of bytes with an optional unit: `b`, `k` `m` `g` (powers of 1000), `kb` `mb`
/// `gb` (powers of 1024), in any case. Nil for anything else and for numbers beyond 63 bits.
/// Leading zeros are allowed, as in Redis.
public func memoryValue(_ text: String) -> Int? {
    let digits = text.prefix { $0.isASCII && $0.isNumber }
    guard !digits.isEmpty, let number = Int(digits) else { return nil }
    let factor: Int
    switch text[digits.endIndex...].asciiLowercased() {
    case "", "b": factor = 1
    case "k": factor = 1000
    case "kb": factor = 1 << 10
    case "m": factor = 1_000_000
    case "mb": factor = 1 << 20
    case "g": factor = 1_000_000_000
    case "gb": factor = 1 << 30
    default: return nil
    }
    let (bytes, overflow) = number.multipliedReportingOverflow(by: factor)
    return overflow ? nil : bytes
}

extension Configuration {
    /// Splits a value that is a list, for the command line and CONFIG SET.
    public static func words(of value: String) -> [String] {
        let words = value.split { $0 == " " || $0 == "\t" || $0 == "\n" || $0 == "\r" }
        return words.isEmpty ? [""] : words.map(String.init)
    }
}
