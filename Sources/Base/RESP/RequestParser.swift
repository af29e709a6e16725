// Requests have two formats (RESP specification; both verified with redis-server 7.0):
//
//   array of bulks   *2\r\n $4\r\nECHO\r\n $2\r\nhi\r\n      (blanks here for the eye only)
//   inline           ECHO "h\x69"\n                          (for people with telnet)
//
// Input may be split at any byte. The caller passes the same bytes again together with new ones,
// and the parser continues where it stopped:
//
//   start --'*'--> count --n > 0--> bulkHeader <--> bulkBody --last--> request
//     |              '-----n <= 0--> empty
//     '--else--> inline --words--> request     every failure --> failed, for good
//
// Invariants:
// 1. Bytes before `position + scanned` are not read again, except for the current header line or
//    inline command, which is read once more when it is complete.
// 2. An announced length alone allocates nothing: `ranges` grows with the bulk strings received.
// 3. The result depends only on the bytes, not on where they were split. Redis's own length checks
//    for lines depend on the split; here a line is too long if its end is not among the first
//    `inlineBytesMax + 1` bytes.
//
// As in Redis, a '\r' ends a header line whatever the next byte is, and the two bytes after a bulk
// string are skipped without a check. Unlike Redis, which waits forever after a NUL byte in a line
// (strchr), this parser ends the inline command's text there, as sdssplitargs does.

internal import Bytes

/// Parses a session's input into requests. See the top of the file.
public struct RequestParser: ~Copyable {
    /// The result of `parse`.
    public enum Status: Equatable, Sendable {
        /// A complete request: `request(over:)` returns it, `consumed` is its length.
        case request
        /// More bytes are needed.
        case incomplete
        /// An empty line, `*0` or `*-1`: skip `consumed` bytes and do not reply.
        case empty
        /// Reply with the error, then close the connection.
        case failed(ProtocolError)
    }

    private enum Stage: UInt8 {
        case start, inline, count, bulkHeader, bulkBody, done
    }

    /// May change between requests.
    public var limits: RESPLimits
    /// The length of the parsed request in bytes of input; 0 before it is complete.
    public private(set) var consumed = 0
    /// The positions of the arguments found so far.
    public private(set) var ranges: [ArgumentRange] = []

    private var stage = Stage.start
    private var outcome = Status.incomplete
    /// The offset of the first byte not parsed yet.
    private var position = 0
    /// The number of bytes from `position` on that do not contain the line end.
    private var scanned = 0
    private var argumentsLeft = 0
    /// The length of the current bulk string; only valid in `bulkBody`.
    private var bulkBytes = 0
    /// The arguments of an inline command with quotes; their ranges are relative to its start.
    private var scratch = ByteBuffer()
    private var rangesAreInScratch = false

    public init(limits: RESPLimits = RESPLimits()) {
        self.limits = limits
    }

    /// Continues to parse the request that starts at the first byte of `input`.
    ///
    /// `input` must start at the same byte in every call until the caller has consumed `consumed`
    /// bytes and called `reset()`. After a failure every further call fails.
    public mutating func parse(_ input: Span<UInt8>) -> Status {
        while true {
            switch stage {
            case .start:
                guard !input.isEmpty else { return .incomplete }
                stage = input[0] == UInt8(ascii: "*") ? .count : .inline
            case .inline:
                guard let end = lineEnd(UInt8(ascii: "\n"), in: input, orFail: .inlineTooLong)
                else { return outcome }
                return splitInline(input, end: end)
            case .count:
                guard let count = header(in: input, orFail: .countLineTooLong) else {
                    return outcome
                }
                guard let count = count.value, count <= limits.argumentsMax else {
                    return finish(.failed(.invalidCount))
                }
                if limits.isUnauthenticated, count > RESPLimits.unauthenticatedArgumentsMax {
                    return finish(.failed(.unauthenticatedCount))
                }
                if count <= 0 { return finish(.empty) }
                argumentsLeft = Int(count)
                stage = .bulkHeader
            case .bulkHeader:
                // As in Redis, an invalid header is reported only when its line is complete.
                let first = position
                guard let length = header(in: input, orFail: .bulkLineTooLong) else {
                    return outcome
                }
                guard input[first] == UInt8(ascii: "$") else {
                    return finish(.failed(.expectedBulk(input[first])))
                }
                guard let length = length.value, length >= 0, length <= limits.bulkBytesMax else {
                    return finish(.failed(.invalidBulkLength))
                }
                if limits.isUnauthenticated, length > RESPLimits.unauthenticatedBulkBytesMax {
                    return finish(.failed(.unauthenticatedBulkLength))
                }
                bulkBytes = Int(length)
                stage = .bulkBody
            case .bulkBody:
                guard input.count - position - 2 >= bulkBytes else { return .incomplete }
                ranges.append(ArgumentRange(offset: position, count: bulkBytes))
                position += bulkBytes + 2
                argumentsLeft -= 1
                if argumentsLeft == 0 { return finish(.request) }
                stage = .bulkHeader
            case .done:
                return outcome
            }
        }
    }

    /// The request that the last `parse` found; valid only after `.request`.
    ///
    /// - Parameter input: the same bytes that were parsed.
    @_lifetime(copy input, borrow self)
    public func request(over input: Span<UInt8>) -> Request {
        invariant(outcome == .request, "no request has been parsed")
        if rangesAreInScratch {
            return Request(bytes: scratch.readable, ranges: ranges.span)
        }
        return Request(bytes: input, ranges: ranges.span)
    }

    /// Prepares for the next request, after `consumed` bytes were removed from the input.
    public mutating func reset() {
        if ranges.capacity > RESPLimits.keptRanges {
            ranges = []
        } else {
            ranges.removeAll(keepingCapacity: true)
        }
        if rangesAreInScratch {
            scratch.removeAll(keepingCapacityUpTo: RESPLimits.keptScratchBytes)
            rangesAreInScratch = false
        }
        stage = .start
        outcome = .incomplete
        consumed = 0
        position = 0
        scanned = 0
        argumentsLeft = 0
        bulkBytes = 0
    }

    /// Whether the current bulk string has at least `RESPLimits.bigBulkBytes`.
    public var isBig: Bool { stage == .bulkBody && bulkBytes >= RESPLimits.bigBulkBytes }

    /// Bytes allocated, for the session's memory accounting.
    public var memoryBytes: Int {
        ranges.capacity * MemoryLayout<ArgumentRange>.stride + scratch.capacity
    }

    private mutating func finish(_ status: Status) -> Status {
        outcome = status
        stage = .done
        consumed = position
        return status
    }

    /// The number in a header line; nil if there is no valid one.
    private struct HeaderNumber {
        var value: Int64?
    }

    /// Parses the header line at `position`; nil if it is incomplete or too long (see `outcome`).
    private mutating func header(
        in input: Span<UInt8>, orFail tooLong: ProtocolError
    ) -> HeaderNumber? {
        // Nearly every header is complete and has at most nine digits.
        var at = position + 1
        var value: Int64 = 0
        let fastEnd = min(input.count - 1, position + 10)
        while at < fastEnd {
            let digit = input[at] &- 0x30
            guard digit <= 9 else { break }
            value = value &* 10 &+ Int64(digit)
            at += 1
        }
        if at < input.count - 1, input[at] == UInt8(ascii: "\r"), at > position + 1,
            input[position + 1] != UInt8(ascii: "0") || at == position + 2
        {
            position = at + 2
            scanned = 0
            return HeaderNumber(value: value)
        }
        guard let end = lineEnd(UInt8(ascii: "\r"), in: input, orFail: tooLong) else { return nil }
        guard end + 1 < input.count else {
            outcome = .incomplete
            return nil
        }
        // An empty line ("\r\n" where "$3" should be) has no number.
        let number =
            end > position ? IntegerText.parse(input.extracting(position + 1..<end)) : nil
        position = end + 2
        scanned = 0
        return HeaderNumber(value: number)
    }

    /// The offset of the first `terminator` in the line at `position`; nil if it has not arrived or
    /// the line is too long (see `outcome`).
    private mutating func lineEnd(
        _ terminator: UInt8, in input: Span<UInt8>, orFail tooLong: ProtocolError
    ) -> Int? {
        let first = position + scanned
        let last = min(input.count, position + limits.inlineBytesMax + 1)
        var at = first
        while at < last {
            if input[at] == terminator {
                scanned = at - position
                return at
            }
            at += 1
        }
        scanned = max(scanned, last - position)
        if scanned > limits.inlineBytesMax {
            _ = finish(.failed(tooLong))
        } else {
            outcome = .incomplete
        }
        return nil
    }

    private mutating func splitInline(_ input: Span<UInt8>, end: Int) -> Status {
        position = end + 1
        var textEnd = end
        if textEnd > 0, input[textEnd - 1] == UInt8(ascii: "\r") { textEnd -= 1 }
        let line = input.extracting(0..<textEnd)
        switch InlineCommand.split(line, into: &ranges, scratch: &scratch) {
        case .inPlace: break
        case .inScratch: rangesAreInScratch = true
        case .unbalancedQuotes: return finish(.failed(.unbalancedQuotes))
        }
        return finish(ranges.isEmpty ? .empty : .request)
    }
}
