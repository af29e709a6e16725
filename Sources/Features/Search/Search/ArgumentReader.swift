internal import Bytes
internal import RESP

/// Reads the arguments of an `FT.*` command from left to right. `option` names what is being read, for the error.
public struct ArgumentReader {
    private var rest: ArraySlice<[UInt8]>

    public init(_ arguments: ArraySlice<[UInt8]>) { rest = arguments }

    public var isAtEnd: Bool { rest.isEmpty }
    /// The number of arguments that are left.
    var count: Int { rest.count }
    /// The next argument in upper case, without reading it; empty at the end.
    public var nextKeyword: String { rest.first?.keyword ?? "" }

    /// Nil at the end.
    public mutating func next() -> [UInt8]? { rest.popFirst() }

    /// Reads the next argument if it is this upper-case keyword, in any case.
    public mutating func take(_ keyword: String) -> Bool {
        guard nextKeyword == keyword else { return false }
        rest.removeFirst()
        return true
    }

    public mutating func string(for option: String) throws(SearchError) -> [UInt8] {
        guard let word = next() else { throw Self.bad(option, "Expected an argument") }
        return word
    }

    public mutating func integer(for option: String, in range: ClosedRange<Int> = 0...Int.max)
        throws(SearchError) -> Int
    {
        let word = try string(for: option)
        guard let number = IntegerText.parse(word.span) else {
            throw Self.bad(option, "Expected an integer")
        }
        guard range.contains(Int(number)) else {
            throw Self.bad(option, "Value is outside \(range.lowerBound)...\(range.upperBound)")
        }
        return Int(number)
    }

    public mutating func number(for option: String, in range: ClosedRange<Double>)
        throws(SearchError) -> Double
    {
        let word = try string(for: option)
        guard let number = FloatText.parse(word.span), range.contains(number) else {
            throw Self.bad(
                option, "Expected a number in \(range.lowerBound)...\(range.upperBound)")
        }
        return number
    }

    /// Reads a count, and so many arguments.
    public mutating func list(for option: String) throws(SearchError) -> ArraySlice<[UInt8]> {
        let count = try integer(for: option)
        guard count <= rest.count else { throw Self.bad(option, "Expected \(count) arguments") }
        defer { rest.removeFirst(count) }
        return rest.prefix(count)
    }

    /// Reads a count, and so many arguments of the form `name [AS alias] ...`.
    public mutating func namedList(for option: String) throws(SearchError) -> [(
        source: [UInt8], alias: [UInt8]?
    )] {
        var words = ArgumentReader(try list(for: option))
        var named: [(source: [UInt8], alias: [UInt8]?)] = []
        while let source = words.next() {
            named.append((source, words.take("AS") ? try words.string(for: "AS") : nil))
        }
        return named
    }

    /// Reads milliseconds, which some clients send with a fraction.
    public mutating func milliseconds(for option: String) throws(SearchError) -> Int64 {
        Int64(min(try number(for: option, in: 0...Double.infinity).rounded(.up), 0x1p40))
    }

    public static func bad(_ option: String, _ reason: String) -> SearchError {
        SearchError("Bad arguments for \(option): \(reason)")
    }

    public static func unknown(_ argument: [UInt8]) -> SearchError {
        SearchError("Unknown argument `\(argument.excerpt)`")
    }
}
