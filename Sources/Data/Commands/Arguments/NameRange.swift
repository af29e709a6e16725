internal import Bytes
public import RESP

/// The arguments of `SKEIN.RANGE start end [LIMIT count] [REV]`: the names from `start` on and before
/// `end`. An empty `end` is the end of all names, and an empty `start` the beginning, because the
/// empty name is the first.
public struct NameRange: Sendable {
    public var start: [UInt8]
    public var end: [UInt8]
    public var limit = 1000
    public var isReversed = false

    /// Enough for a page of any list; longer replies would need more memory than is decent.
    public static let limitMax = 10_000

    public struct Refusal: Error {
        public let text: StaticString
    }

    public init(_ request: borrowing Request) throws(Refusal) {
        start = request[1].copied
        end = request[2].copied
        var position = 3
        while position < request.count {
            if request.matches(position, "rev") {
                isReversed = true
            } else if request.matches(position, "limit"), position + 1 < request.count {
                position += 1
                guard let number = request.integer(at: position), 1...Int64(Self.limitMax) ~= number
                else { throw Refusal(text: "ERR LIMIT must be a number from 1 to 10000") }
                limit = Int(number)
            } else {
                throw Refusal(text: ErrorText.syntax)
            }
            position += 1
        }
        // Probably the bounds of ZRANGEBYLEX, or those of ZRANGE REV.
        guard end.isEmpty || !end.lexicographicallyPrecedes(start) else {
            throw Refusal(text: "ERR The range ends before it begins; '' is an open end")
        }
    }

    /// The command that asks a group for its next `count` names.
    public func request(for count: Int) -> [[UInt8]] {
        [Array("SKEIN.RANGE".utf8), start, end, Array("LIMIT".utf8), Array("\(count)".utf8)]
            + (isReversed ? [Array("REV".utf8)] : [])
    }
}
