// The binary format of a request in log entries and in frames between nodes:
//
//   varint argument count, then for each argument: varint length, bytes
//
// Unlike RESP it needs no search for line ends.

public import Bytes

/// Appends `request` in the binary format.
public func encodeArguments(of request: borrowing Request, into buffer: inout ByteBuffer) {
    buffer.append(varint: UInt64(request.count))
    for i in 0..<request.count {
        buffer.append(lengthPrefixed: request[i])
    }
}

/// The length of `request` in the binary format, in bytes.
public func encodedArgumentsCount(of request: borrowing Request) -> Int {
    func varintCount(_ value: Int) -> Int {
        value < 0x80 ? 1 : (UInt64.bitWidth - UInt64(value).leadingZeroBitCount + 6) / 7
    }
    var sum = varintCount(request.count)
    for i in 0..<request.count {
        let count = request.ranges[i].count
        sum += varintCount(count) + count
    }
    return sum
}

/// Decodes requests from the binary format; reuses its memory for the next one.
public struct ArgumentDecoder: ~Copyable {
    /// The positions of the arguments in the bytes decoded last.
    public private(set) var ranges: [ArgumentRange] = []

    public init() {}

    /// Finds the arguments of the request at the start of `bytes`. Returns the request's length.
    ///
    /// Other bytes may follow. Throws if the request is truncated or has no arguments.
    public mutating func decode(_ bytes: Span<UInt8>) throws(DecodeError) -> Int {
        if ranges.capacity > RESPLimits.keptRanges {
            ranges = []
        } else if !ranges.isEmpty {
            ranges.removeAll(keepingCapacity: true)
        }
        var reader = ByteReader(bytes)
        let count = try reader.readCount()
        // Each argument takes at least one byte, so a large count alone allocates nothing.
        guard count > 0, count <= reader.remaining else { throw .invalid("argument count") }
        if ranges.capacity == 0 { ranges.reserveCapacity(min(count, 32)) }
        for _ in 0..<count {
            let length = try reader.readCount()
            guard length <= reader.remaining else { throw .truncated }
            ranges.append(ArgumentRange(offset: reader.offset, count: length))
            _ = try reader.readBytes(length)
        }
        return reader.offset
    }

    /// The request found by the last `decode`.
    ///
    /// - Parameter bytes: the same bytes that were decoded.
    @_lifetime(copy bytes, borrow self)
    public func request(over bytes: Span<UInt8>) -> Request {
        Request(bytes: bytes, ranges: ranges.span)
    }
}
