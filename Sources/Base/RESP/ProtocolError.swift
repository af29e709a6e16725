/// Why a client's input cannot be parsed further. The client gets the error reply, then the
/// connection is closed. The texts are those of redis-server 7.0.
public enum ProtocolError: Error, Equatable, Sendable {
    /// An inline command longer than `inlineBytesMax`.
    case inlineTooLong
    /// A quote that is not closed, or is closed in the middle of a word.
    case unbalancedQuotes
    /// A `*...` line longer than `inlineBytesMax`.
    case countLineTooLong
    /// A `$...` line longer than `inlineBytesMax`.
    case bulkLineTooLong
    /// `*` without a number, or with a number above `argumentsMax`.
    case invalidCount
    /// `$` without a number, or with a number that is negative or above `bulkBytesMax`.
    case invalidBulkLength
    /// More arguments, or a longer one, than a client may send before it has authenticated.
    case unauthenticatedCount, unauthenticatedBulkLength
    /// An argument that does not begin with `$`, but with this byte.
    case expectedBulk(UInt8)
}

extension ProtocolError {
    /// The reply's text without `-ERR ` and line end, for logs. Only `write(to:)` reproduces a
    /// non-ASCII byte exactly.
    public var reply: String {
        let cause =
            switch self {
            case .inlineTooLong: "too big inline request"
            case .unbalancedQuotes: "unbalanced quotes in request"
            case .countLineTooLong: "too big mbulk count string"
            case .bulkLineTooLong: "too big bulk count string"
            case .invalidCount: "invalid multibulk length"
            case .invalidBulkLength: "invalid bulk length"
            case .unauthenticatedCount: "unauthenticated multibulk length"
            case .unauthenticatedBulkLength: "unauthenticated bulk length"
            case .expectedBulk(let found):
                "expected '$', got '\(Character(UnicodeScalar(found)))'"
            }
        return "Protocol error: \(cause)"
    }

    /// Appends the complete reply: `-ERR Protocol error: ...` and its line end.
    public func write(to reply: inout ReplyWriter) {
        if case .expectedBulk(let found) = self {
            reply.error("ERR Protocol error: expected '$', got '", [found].span, "'")
        } else {
            reply.error(text: "ERR " + self.reply)
        }
    }
}
