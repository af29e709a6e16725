public import Bytes

/// Appends replies to its buffer, in the session's protocol version.
///
/// The engine swaps a session's output buffer in and out. Only the growth of `bytes` allocates.
/// Handlers need not check `version` for types that both protocols can express: `map`, `set`,
/// `double`, `boolean`, `null` choose the format.
///
/// A reply may have a limit (`limitReply`). Anything beyond it is omitted, `isCut` becomes true,
/// and the caller that set the limit discards the rest. Handlers need not check that; they continue
/// to write, and use `isCut` only to end long loops without side effects early.
public struct ReplyWriter: ~Copyable {
    /// The replies written and not yet consumed.
    public var bytes: ByteBuffer
    /// The protocol version of the session that gets the next reply.
    public var version: RESPVersion

    /// Where the open error begins (see `openError`); -1 if none is open.
    private var errorStart = -1

    /// The length of `bytes` that the reply must not exceed.
    @usableFromInline var end = Int.max
    /// Whether the reply exceeded its limit: what `bytes` holds of it is then incomplete.
    public internal(set) var isCut = false

    public init(bytes: consuming ByteBuffer = ByteBuffer(), version: RESPVersion = .two) {
        self.bytes = bytes
        self.version = version
    }

    /// Limits the reply that begins now to `limit` bytes. The limit applies until the next call.
    public mutating func limitReply(to limit: Int) {
        invariant(limit >= 0, "a reply with a negative limit")
        let (sum, overflow) = bytes.count.addingReportingOverflow(limit)
        end = overflow ? .max : sum
        isCut = false
    }

    /// How many more bytes the limit allows.
    public var bytesLeft: Int { max(0, end - bytes.count) }

    /// Whether `count` more bytes may be written. Errors and similar replies do not check this,
    /// because they are short and there is at most one for each argument of the client.
    @inlinable
    mutating func fits(_ count: Int) -> Bool {
        if count <= end - bytes.count { return true }
        cut()
        return false
    }

    /// Marks the reply as beyond its limit, for a caller that stopped producing a part longer than `bytesLeft`.
    public mutating func cut() { isCut = true }

    /// `+OK`.
    public mutating func ok() { bytes.append("+OK\r\n") }

    /// A simple string, without line ends.
    public mutating func simple(_ text: StaticString) {
        bytes.append(UInt8(ascii: "+"))
        bytes.append(text)
        endLine()
    }

    /// A simple string; line ends in it become blanks.
    public mutating func simple(_ text: Span<UInt8>) {
        bytes.append(UInt8(ascii: "+"))
        let start = bytes.count
        bytes.append(text)
        blankLineEnds(from: start)
        endLine()
    }

    /// An integer.
    public mutating func integer(_ value: Int64) { header(UInt8(ascii: ":"), value) }

    /// A bulk string.
    public mutating func bulk(_ text: Span<UInt8>) {
        guard fits(text.count + Self.headerBytesMax) else { return }
        header(UInt8(ascii: "$"), Int64(text.count))
        bytes.append(text)
        endLine()
    }

    /// A bulk string with the UTF-8 of a literal.
    public mutating func bulk(_ text: StaticString) {
        header(UInt8(ascii: "$"), Int64(text.utf8CodeUnitCount))
        bytes.append(text)
        endLine()
    }

    /// A bulk string with the UTF-8 of `text`. Too slow for the hot path.
    public mutating func bulk(_ text: String) {
        guard fits(text.utf8.count + Self.headerBytesMax) else { return }
        header(UInt8(ascii: "$"), Int64(text.utf8.count))
        bytes.append(text)
        endLine()
    }

    /// An integer as a bulk string.
    public mutating func bulk(decimal value: Int64) {
        guard fits(2 * Self.headerBytesMax) else { return }
        header(UInt8(ascii: "$"), Int64(IntegerText.decimalCount(value)))
        bytes.append(decimal: value)
        endLine()
    }

    /// A double: a bulk string in RESP2, `,` in RESP3: see `DoubleText`.
    public mutating func double(_ value: Double) {
        guard fits(2 * Self.headerBytesMax) else { return }
        let text = DoubleText(value)
        switch version {
        case .two: bulk(text.bytes)
        case .three:
            bytes.append(UInt8(ascii: ","))
            bytes.append(text.bytes)
            endLine()
        }
    }

    /// A number like `double`, but with the digits of INCRBYFLOAT.
    public mutating func longDouble(_ value: LongDouble) {
        var text = ByteBuffer()
        LongDoubleText.append(value, to: &text)
        guard version == .three else { return bulk(text.readable) }
        guard fits(text.count + Self.headerBytesMax) else { return }
        bytes.append(UInt8(ascii: ","))
        bytes.append(text.readable)
        endLine()
    }

    /// Text for people: a bulk string in RESP2, `=` with the format `txt` in RESP3.
    public mutating func verbatim(_ text: Span<UInt8>) {
        guard version == .three else { return bulk(text) }
        guard fits(text.count + Self.headerBytesMax) else { return }
        header(UInt8(ascii: "="), Int64(text.count + 4))
        bytes.append("txt:")
        bytes.append(text)
        endLine()
    }

    /// A null: `$-1` in RESP2, `_` in RESP3.
    public mutating func null() { bytes.append(version == .two ? "$-1\r\n" : "_\r\n") }

    /// A null array: `*-1` in RESP2, `_` in RESP3. Each command determines which null it uses in
    /// RESP2.
    public mutating func nullArray() { bytes.append(version == .two ? "*-1\r\n" : "_\r\n") }

    /// An empty array.
    public mutating func emptyArray() { bytes.append("*0\r\n") }

    /// Begins an array; `count` values follow.
    public mutating func array(_ count: Int) { header(UInt8(ascii: "*"), Int64(count)) }

    /// Begins a push; `count` values follow. An array in RESP2.
    public mutating func push(_ count: Int) {
        header(version == .two ? UInt8(ascii: "*") : UInt8(ascii: ">"), Int64(count))
    }

    /// Begins a map; `count` keys with their values follow. A flat array in RESP2.
    public mutating func map(_ count: Int) {
        switch version {
        case .two: array(2 * count)
        case .three: header(UInt8(ascii: "%"), Int64(count))
        }
    }

    /// Begins a set; `count` values follow. An array in RESP2.
    public mutating func set(_ count: Int) {
        header(version == .two ? UInt8(ascii: "*") : UInt8(ascii: "~"), Int64(count))
    }

    /// Appends a complete reply that another node wrote.
    public mutating func raw(_ reply: Span<UInt8>) {
        guard fits(reply.count) else { return }
        bytes.append(reply)
    }

    /// The maximum size of a header: its type, 20 characters and a line end, plus the line end
    /// after a bulk string.
    private static let headerBytesMax = 32

    mutating func header(_ type: UInt8, _ value: Int64) {
        guard fits(Self.headerBytesMax) else { return }
        bytes.append(header: type, value)
    }

    mutating func endLine() { bytes.append("\r\n") }
}

extension ByteBuffer {
    /// Appends a header: the type's byte, `value`, and the line end. Reserves memory only once,
    /// because nearly every reply has a header.
    fileprivate mutating func append(header type: UInt8, _ value: Int64) {
        let count = IntegerText.decimalCount(value)
        let free = unsafe unsafeTail(minimum: 23)
        unsafe free[0] = type
        unsafe IntegerText.write(value, count: count, to: free, at: 1)
        unsafe free[count + 1] = 0x0D
        unsafe free[count + 2] = 0x0A
        commit(count + 3)
    }
}

// Errors. The text begins with the error code: "ERR syntax error", "WRONGTYPE Operation ...".
extension ReplyWriter {
    /// An error with a constant text.
    public mutating func error(_ text: StaticString) {
        bytes.append(UInt8(ascii: "-"))
        bytes.append(text)
        endLine()
    }

    /// An error with a text composed at run time; line ends in it become blanks.
    public mutating func error(text: String) {
        openError("")
        errorText(text)
        closeError()
    }

    /// An error that quotes a name or an argument between two constant texts.
    public mutating func error(
        _ start: StaticString, _ quote: Span<UInt8>, _ end: StaticString = ""
    ) {
        openError(start)
        errorText(quote)
        errorText(end)
        closeError()
    }

    /// Begins an error composed of parts: call `errorText` any number of times, then `closeError`.
    public mutating func openError(_ text: StaticString) {
        invariant(errorStart < 0, "an error within an error")
        bytes.append(UInt8(ascii: "-"))
        errorStart = bytes.count
        bytes.append(text)
    }

    /// Adds a literal to the open error.
    public mutating func errorText(_ text: StaticString) { bytes.append(text) }

    /// Adds bytes from a client to the open error.
    public mutating func errorText(_ text: Span<UInt8>) { bytes.append(text) }

    /// Adds text to the open error.
    public mutating func errorText(_ text: String) { bytes.append(text) }

    /// Ends the open error. Trailing line ends are removed, others become blanks, as in Redis.
    public mutating func closeError() {
        invariant(errorStart >= 0, "no error is open")
        let start = errorStart
        bytes.truncate(to: Self.trimmedEnd(bytes.readable, from: start))
        blankLineEnds(from: start)
        errorStart = -1
        endLine()
    }

    private static func trimmedEnd(_ written: Span<UInt8>, from start: Int) -> Int {
        var end = written.count
        while end > start, written[end - 1] == 0x0D || written[end - 1] == 0x0A { end -= 1 }
        return end
    }

    private mutating func blankLineEnds(from start: Int) {
        var written = bytes.mutableReadable
        for i in start..<written.count where written[i] == 0x0D || written[i] == 0x0A {
            written[i] = 0x20
        }
    }

    /// A name and a number in a map.
    public mutating func field(_ name: StaticString, _ value: Int) {
        bulk(name)
        integer(Int64(value))
    }

    /// Writes the reply to a HELP subcommand.
    public mutating func help(_ lines: [String]) {
        array(lines.count)
        for line in lines { simple(Array(line.utf8).span) }
    }
}
