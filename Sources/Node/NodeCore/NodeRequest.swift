internal import Bytes
public import RESP

/// The arguments of a command about the connection or the node. They are copied, because these
/// commands are rare and may access all of the engine.
public struct NodeRequest {
    public let arguments: [[UInt8]]

    public init(_ request: Request) { arguments = request.copied }

    public init(arguments: [[UInt8]]) { self.arguments = arguments }

    public init(words: [String]) { arguments = words.map { Array($0.utf8) } }

    public var count: Int { arguments.count }

    public func text(_ position: Int) -> String {
        String(decoding: arguments[position], as: UTF8.self)
    }

    /// The argument with ASCII letters in lower case, for comparisons with names. Unicode's rules would turn the Kelvin sign
    /// into `k`, and so find keywords where the permission check has found none.
    public func word(_ position: Int) -> String {
        String(decoding: arguments[position].map(asciiLowercase), as: UTF8.self)
    }

    /// The argument as Redis prints it in errors: up to the first zero byte.
    public func shown(_ position: Int) -> String {
        let argument = arguments[position]
        return argument.span.beforeZero.text
    }

    public func integer(_ position: Int) -> Int64? {
        let argument = arguments[position]
        return IntegerText.parse(argument.span)
    }
}

extension ReplyWriter {
    /// One entry of a map.
    public mutating func field(_ name: String, _ value: String) {
        bulk(name)
        bulk(value)
    }

    /// One entry of a map.
    public mutating func field(_ name: String, integer value: Int64) {
        bulk(name)
        integer(value)
    }

    /// A whole map of texts.
    public mutating func map(_ fields: [(String, String)]) {
        map(fields.count)
        for (name, value) in fields { field(name, value) }
    }
}
