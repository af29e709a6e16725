/// Finds the first argument of each request in a pipeline, which usually is its key, at a fraction of the cost of parsing.
///
/// It only guesses, so that keys can be prefetched: it stops at anything unusual, and validates nothing.
public struct KeyScanner {
    /// The start of the next request.
    public private(set) var offset: Int

    public init(offset: Int) { self.offset = offset }

    /// Passes the next request, and returns the place of its first argument; nil if it has none, or is incomplete or long.
    public mutating func next(in input: Span<UInt8>) -> Range<Int>? {
        var at = offset
        guard let count = Self.number(in: input, at: &at), (2...16).contains(count) else {
            return nil
        }
        var key = 0..<0
        for position in 0..<count {
            guard let length = Self.number(in: input, at: &at), at &+ length &+ 2 <= input.count
            else { return nil }
            if position == 1 { key = at..<at &+ length }
            at &+= length &+ 2
        }
        offset = at
        return key
    }

    /// Reads a line such as `$12`, of at most four digits.
    @inline(__always)
    private static func number(in input: Span<UInt8>, at: inout Int) -> Int? {
        var (number, end) = (0, at &+ 1)
        while end < input.count, input[end] &- UInt8(ascii: "0") < 10, number < 1000 {
            number = number &* 10 &+ Int(input[end] &- UInt8(ascii: "0"))
            end &+= 1
        }
        guard end < input.count, input[end] == UInt8(ascii: "\r") else { return nil }
        at = end &+ 2
        return number
    }
}
