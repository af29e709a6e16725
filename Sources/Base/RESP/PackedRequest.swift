internal import Bytes

/// Separate arguments, packed into one buffer like a client's input.
public struct PackedRequest: ~Copyable {
    private var bytes = ByteBuffer()
    private var ranges: [ArgumentRange] = []

    public init(_ arguments: [[UInt8]]) {
        ranges.reserveCapacity(arguments.count)
        for argument in arguments {
            ranges.append(ArgumentRange(offset: bytes.count, count: argument.count))
            bytes.append(argument)
        }
    }

    public var request: Request {
        @_lifetime(borrow self)
        get { Request(bytes: bytes.readable, ranges: ranges.span) }
    }
}
