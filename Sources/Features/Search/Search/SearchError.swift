/// Why an `FT.*` command fails.
public struct SearchError: Error, Equatable {
    /// The whole error reply.
    public let reply: String

    /// For an error with its own code, or for one of Redis's that clients compare. Those have no code.
    public init(reply: String) { self.reply = reply }
    public init(_ message: String) { reply = "ERR " + message }

    /// For a feature of Redis that Skein lacks.
    public static func unsupported(_ feature: String) -> Self {
        Self("\(feature) is not supported")
    }

    public static let tooMuchWork = Self("The query is too complex")
    public static let tooLarge = Self("The result is too large; return fewer rows or fields")
}

extension [UInt8] {
    /// The first bytes as text, for an error message.
    public var excerpt: String { String(decoding: prefix(100), as: UTF8.self) }

    /// The bytes in upper case, for comparing with keywords. Empty if they are longer than any keyword.
    public var keyword: String {
        guard count <= 32 else { return "" }
        return String(decoding: map { $0 &- 0x61 < 26 ? $0 - 0x20 : $0 }, as: UTF8.self)
    }
}
