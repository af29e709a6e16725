internal import Bytes
internal import CDocuments

/// Why some bytes are not a document.
public struct TextError: Error, Equatable {
    /// The whole error reply.
    public let message: String
}

/// What parsers may still produce. Each parse subtracts its share, also if it fails.
public struct ParseBudget {
    /// Scalars, names, and both ends of containers.
    public internal(set) var tokensLeft: Int
    /// For the builder's `byteCount`.
    let bytesMax: Int
    /// Whether a parse has failed for lack of bytes.
    public internal(set) var isOutOfBytes = false

    /// `bytesMax` is at most half of `JSONLimits.valueBytesMax`.
    public init(tokensMax: Int = .max, bytesMax: Int = .max) {
        tokensLeft = tokensMax
        self.bytesMax = min(bytesMax, JSONLimits.valueBytesMax / 2)
    }
}

/// Reads JSON by RFC 8259, in valid UTF-8, with at most `JSONLimits.depthMax` nested containers.
public enum JSONParser {
    /// Appends one value to `builder`, which must be reset after an error. Needs memory for a copy of the text meanwhile.
    public static func parse(
        _ text: Span<UInt8>, into builder: inout JSONBuilder, budget: inout ParseBudget
    ) throws(TextError) {
        guard let (reason, offset) = unsafe TokenSink.run(skein_parse_json, text, &builder, &budget)
        else { return }
        var (line, start) = (1, 0)
        for at in 0..<offset where text[at] == UInt8(ascii: "\n") {
            (line, start) = (line + 1, at + 1)
        }
        let column = min(offset + 1, text.count) - start
        throw TextError(message: "ERR \(reason) at line \(line) column \(column)")
    }

    /// Parses one JSON value into `builder`, with the largest budget.
    public static func parse(_ text: Span<UInt8>, into builder: inout JSONBuilder) throws(TextError)
    {
        var budget = ParseBudget()
        try parse(text, into: &builder, budget: &budget)
    }
}

/// Reads the CBOR in which Redis 8.8 saves documents. It yields only values that `JSONParser` could yield.
public enum CBORParser {
    /// Appends one value to `builder`, which must be reset after an error.
    public static func parse(
        _ bytes: Span<UInt8>, into builder: inout JSONBuilder, budget: inout ParseBudget
    ) throws(TextError) {
        if let (reason, offset) = unsafe TokenSink.run(skein_parse_cbor, bytes, &builder, &budget) {
            throw TextError(message: "ERR \(reason) at byte \(offset)")
        }
    }

    /// Parses one CBOR value into `builder`, with the largest budget.
    public static func parse(_ bytes: Span<UInt8>, into builder: inout JSONBuilder)
        throws(TextError)
    {
        var budget = ParseBudget()
        try parse(bytes, into: &builder, budget: &budget)
    }
}

/// The context of the libraries' callback. All pointers are valid only during `run`.
@unsafe
private struct TokenSink {
    typealias Parser = (UnsafePointer<UInt8>?, Int, SkeinTokenHandler?, UnsafeMutableRawPointer?) ->
        SkeinParseResult

    let builder: UnsafeMutablePointer<JSONBuilder>
    let budget: UnsafeMutablePointer<ParseBudget>

    /// Returns nil on success.
    static func run(
        _ parser: Parser, _ input: Span<UInt8>, _ builder: UnsafeMutablePointer<JSONBuilder>,
        _ budget: UnsafeMutablePointer<ParseBudget>
    ) -> (reason: String, offset: Int)? {
        invariant(SKEIN_DOCUMENT_DEPTH_MAX == JSONLimits.depthMax, "two limits of depth")
        var sink = unsafe TokenSink(builder: builder, budget: budget)
        let handler: SkeinTokenHandler = {
            unsafe $0!.load(as: TokenSink.self).add($1, $2, $3)
        }
        let result = unsafe input.withUnsafeBufferPointer {
            unsafe parser($0.baseAddress, $0.count, handler, &sink)
        }
        guard let reason = unsafe result.error else { return nil }
        return unsafe (String(cString: reason), result.offset)
    }

    @inline(__always)
    func add(_ token: SkeinToken, _ word: UInt64, _ start: UnsafePointer<UInt8>?) -> Bool {
        let bytes = unsafe UnsafeBufferPointer(start: start, count: start == nil ? 0 : Int(word))
        guard unsafe budget.pointee.admit(upTo: builder.pointee.byteCount + bytes.count) else {
            return false
        }
        unsafe builder.pointee.append(token, word, Span(_unsafeElements: bytes))
        return true
    }
}

extension ParseBudget {
    fileprivate mutating func admit(upTo byteCount: Int) -> Bool {
        tokensLeft -= 1
        if byteCount > bytesMax { isOutOfBytes = true }
        return tokensLeft >= 0 && !isOutOfBytes
    }
}

extension JSONBuilder {
    @inline(__always)
    fileprivate mutating func append(_ token: SkeinToken, _ word: UInt64, _ text: Span<UInt8>) {
        switch token {
        case .null: appendNull()
        case .boolean: append(boolean: word != 0)
        case .integer: append(integer: Int64(bitPattern: word))
        case .unsigned: append(unsigned: word)
        case .double: append(double: Double(bitPattern: word))
        case .string: append(string: text)
        case .name: append(name: text)
        case .array: beginArray()
        case .object: beginObject()
        case .end: end()
        }
    }
}
