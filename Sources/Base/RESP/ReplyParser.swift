/// A reply as a client parses it, from RESP2 or RESP3. Maps become flat arrays, booleans integers, and
/// doubles bulk strings.
public enum ParsedReply: Equatable, Sendable {
    case simple(String)
    case error(String)
    case integer(Int64)
    case bulk([UInt8])
    case null
    case array([ParsedReply])

    /// The number in an integer, or in a bulk string of digits.
    public var number: Int64? {
        switch self {
        case .integer(let value): value
        case .bulk(let bytes): Int64(String(decoding: bytes, as: UTF8.self))
        default: nil
        }
    }

    /// Empty unless it is an array.
    public var elements: [ParsedReply] {
        if case .array(let elements) = self { elements } else { [] }
    }
    public var bytes: [UInt8]? { if case .bulk(let bytes) = self { bytes } else { nil } }
    public var errorText: String? { if case .error(let text) = self { text } else { nil } }

    public var isError: Bool { if case .error = self { true } else { false } }

    /// Short, for reports.
    public var summary: String {
        switch self {
        case .simple(let text): "+\(text)"
        case .error(let text): "-\(text)"
        case .integer(let value): ":\(value)"
        case .bulk(let bytes): "\"\(String(decoding: bytes.prefix(40), as: UTF8.self))\""
        case .null: "nil"
        case .array(let items): "[\(items.map(\.summary).joined(separator: " "))]"
        }
    }
}

/// Parses replies from a byte stream, for the tools and the simulator. It is strict: anything that a node would not send is
/// an error. Each byte is parsed once, however the stream is cut.
public struct ReplyParser {
    public enum Failure: Error, Equatable { case malformed(String) }

    private static let depthMax = 128

    private var buffer: [UInt8] = []
    private var position = 0
    /// The arrays that are not complete yet, outermost first, and the bytes that they were parsed from.
    private var open: [(items: [ParsedReply], count: Int)] = []
    private var openBytes = 0

    public init() {}

    /// Appends bytes that arrived.
    public mutating func append(_ bytes: some Sequence<UInt8>) {
        if position > 4096 {
            buffer.removeFirst(position)
            position = 0
        }
        buffer.append(contentsOf: bytes)
    }

    /// The number of bytes that `next` has not returned as a reply yet. Callers bound their memory by it.
    public var pendingBytes: Int { openBytes + buffer.count - position }

    /// The bytes that have not been parsed at all.
    public var unparsed: ArraySlice<UInt8> { buffer[position...] }

    /// The next complete reply; nil if more bytes are needed.
    public mutating func next() throws(Failure) -> ParsedReply? {
        elements: while let (element, end) = try nextElement() {
            openBytes += end - position
            position = end
            var reply: ParsedReply
            switch element {
            case .value(let value): reply = value
            case .array(let count):
                guard open.count < Self.depthMax else {
                    throw .malformed("arrays nested too deeply")
                }
                open.append(([], count))
                continue
            }
            while let last = open.indices.last {
                open[last].items.append(reply)
                guard open[last].items.count == open[last].count else { continue elements }
                reply = .array(open.removeLast().items)
            }
            openBytes = 0
            return reply
        }
        return nil
    }

    private enum Element {
        case value(ParsedReply)
        /// The header of an array that is not empty.
        case array(count: Int)
    }

    private func nextElement() throws(Failure) -> (Element, end: Int)? {
        guard let newline = buffer[position...].firstIndex(of: 10) else { return nil }
        guard newline >= position + 2, buffer[newline - 1] == 13 else {
            throw .malformed("a line without its end")
        }
        let text = String(decoding: buffer[position + 1..<newline - 1], as: UTF8.self)
        let end = newline + 1
        let type = Unicode.Scalar(buffer[position])
        switch type {
        case "+": return (.value(.simple(text)), end)
        case "-": return (.value(.error(text)), end)
        case ":":
            guard let value = Int64(text) else { throw .malformed("integer \(text)") }
            return (.value(.integer(value)), end)
        case "_": return (.value(.null), end)
        case "#": return (.value(.integer(text == "t" ? 1 : 0)), end)
        case ",": return (.value(.bulk(Array(text.utf8))), end)
        case "$", "*", "~", ">", "%":
            guard let count = Int(text), (-1..<1 << 40).contains(count) else {
                throw .malformed("length \(text)")
            }
            if count < 0 { return (.value(.null), end) }
            guard type == "$" else {
                return (
                    count == 0
                        ? .value(.array([])) : .array(count: type == "%" ? 2 * count : count), end
                )
            }
            guard buffer.count >= end + count + 2 else { return nil }
            guard buffer[end + count] == 13, buffer[end + count + 1] == 10 else {
                throw .malformed("a bulk string without its end")
            }
            return (.value(.bulk(Array(buffer[end..<end + count]))), end + count + 2)
        default: throw .malformed("type byte \(buffer[position])")
        }
    }
}
