public import Bytes

/// The position of an argument, relative to the first byte that the `Request` borrows.
public struct ArgumentRange: Sendable, Equatable {
    public var offset: Int
    /// Length in bytes.
    public var count: Int

    @inlinable
    public init(offset: Int, count: Int) {
        self.offset = offset
        self.count = count
    }
}

/// A borrowed command: its bytes and the positions of its arguments.
///
/// Created by `RequestParser.request(over:)` from a client's input, and by `ArgumentDecoder` from a
/// log entry; handlers need not distinguish them. Owns and allocates nothing.
public struct Request: ~Escapable {
    @usableFromInline let bytes: Span<UInt8>
    @usableFromInline let ranges: Span<ArgumentRange>

    /// The caller must make sure that every range lies within `bytes`.
    @inlinable
    @_lifetime(copy bytes, copy ranges)
    public init(bytes: Span<UInt8>, ranges: Span<ArgumentRange>) {
        self.bytes = bytes
        self.ranges = ranges
    }

    /// The number of arguments, including the command's name; never 0 in a request from a parser.
    @inlinable
    public var count: Int { ranges.count }

    /// The argument at `i`; 0 is the command's name.
    @inlinable
    public subscript(_ i: Int) -> Span<UInt8> {
        @_lifetime(copy self)
        get {
            let range = ranges[i]
            return bytes.extracting(range.offset..<range.offset + range.count)
        }
    }

    /// The request without its first `count` arguments; it must have more than that.
    @_lifetime(copy self)
    public func dropFirst(_ count: Int) -> Request {
        Request(bytes: bytes, ranges: ranges.extracting(count..<ranges.count))
    }

    /// A copy of the arguments, for cold paths.
    public var copied: [[UInt8]] {
        var arguments: [[UInt8]] = []
        arguments.reserveCapacity(count)
        for position in 0..<count { arguments.append(self[position].copied) }
        return arguments
    }

    /// The size of all arguments in bytes, without protocol overhead.
    public var argumentBytes: Int {
        var sum = 0
        for i in ranges.indices { sum += ranges[i].count }
        return sum
    }

    /// Argument `i` as an integer, by Redis's strict rules; see `IntegerText.parse`.
    @inlinable
    public func integer(at i: Int) -> Int64? {
        IntegerText.parse(self[i])
    }

    /// Argument `i` as a score or float option; see `FloatText.parse`.
    public func double(at i: Int) -> Double? {
        FloatText.parse(self[i])
    }

    /// Whether argument `i` equals `literal`, ignoring the case of ASCII letters.
    @inlinable
    public func matches(_ i: Int, _ literal: StaticString) -> Bool {
        let range = ranges[i]
        guard range.count == literal.utf8CodeUnitCount else { return false }
        let expected = unsafe literal.utf8Start
        for at in 0..<range.count
        where unsafe asciiLowercase(bytes[range.offset + at]) != asciiLowercase(expected[at]) {
            return false
        }
        return true
    }
}
