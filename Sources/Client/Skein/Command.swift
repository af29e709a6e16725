internal import NIOCore

/// What can be an argument of a command: text, bytes and numbers.
public protocol CommandArgument: Sendable {
    /// The bytes that the server gets.
    var argumentBytes: [UInt8] { get }
}

extension String: CommandArgument {
    public var argumentBytes: [UInt8] { Array(utf8) }
}

extension Substring: CommandArgument {
    public var argumentBytes: [UInt8] { Array(utf8) }
}

extension [UInt8]: CommandArgument {
    public var argumentBytes: [UInt8] { self }
}

extension Int: CommandArgument {
    public var argumentBytes: [UInt8] { Array(String(self).utf8) }
}

extension Int64: CommandArgument {
    public var argumentBytes: [UInt8] { Array(String(self).utf8) }
}

extension Double: CommandArgument {
    public var argumentBytes: [UInt8] { Array(String(self).utf8) }
}

/// What a stored string can be read as.
public protocol CommandResult: Sendable {
    /// Nil if the bytes spell no such value.
    init?(storedBytes: [UInt8])
}

extension String: CommandResult {
    /// Repairs invalid UTF-8.
    public init?(storedBytes: [UInt8]) { self.init(decoding: storedBytes, as: UTF8.self) }
}

extension [UInt8]: CommandResult {
    public init?(storedBytes: [UInt8]) { self = storedBytes }
}

extension Int: CommandResult {
    public init?(storedBytes: [UInt8]) { self.init(String(decoding: storedBytes, as: UTF8.self)) }
}

extension Double: CommandResult {
    public init?(storedBytes: [UInt8]) { self.init(String(decoding: storedBytes, as: UTF8.self)) }
}

/// A command with its arguments, for `SkeinClient.pipeline` and `SkeinClient.transaction`.
public struct Command: Sendable, Hashable {
    /// The name and all arguments.
    public let words: [[UInt8]]

    public init(_ name: String, _ arguments: any CommandArgument...) {
        self.init(name, arguments)
    }

    public init(_ name: String, _ arguments: [any CommandArgument]) {
        words = [Array(name.utf8)] + arguments.map(\.argumentBytes)
    }

    init(words: [[UInt8]]) { self.words = words }

    /// In upper case. Bytes beyond ASCII become `?`: by Unicode's rules, such a name could pass for another command's.
    var name: String {
        String(decoding: words[0].map { $0 < 0x80 ? $0 : UInt8(ascii: "?") }, as: UTF8.self)
            .uppercased()
    }

    /// Appends the command in RESP.
    func encode(into output: inout ByteBuffer) { Self.encode([], words, into: &output) }

    /// - Parameter prefix: words that come before the command.
    static func encode(_ prefix: [String], _ words: [[UInt8]], into output: inout ByteBuffer) {
        output.writeString("*\(prefix.count + words.count)\r\n")
        for word in prefix { output.writeString("$\(word.utf8.count)\r\n\(word)\r\n") }
        for word in words {
            output.writeString("$\(word.count)\r\n")
            output.writeBytes(word)
            output.writeString("\r\n")
        }
    }
}
