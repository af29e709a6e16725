/// A server's reply to one command.
public enum Reply: Sendable, Hashable {
    case null
    /// A string: any bytes.
    case bytes([UInt8])
    case integer(Int64)
    case double(Double)
    case boolean(Bool)
    /// An array or a set.
    case array([Reply])
    /// A map, in the server's order.
    case map([Field])
    /// An error within an array, such as that of one command in a transaction. An error for a whole command is
    /// thrown.
    case error(ServerError)

    public struct Field: Sendable, Hashable {
        public var name: Reply
        public var value: Reply

        public init(name: Reply, value: Reply) {
            self.name = name
            self.value = value
        }
    }

    /// The bytes of a string; nil for any other reply.
    public var bytes: [UInt8]? { if case .bytes(let bytes) = self { bytes } else { nil } }

    /// A string or number as text, with invalid UTF-8 repaired; nil for any other reply.
    public var string: String? {
        switch self {
        case .bytes(let bytes): String(decoding: bytes, as: UTF8.self)
        case .integer(let number): String(number)
        case .double(let number): String(number)
        default: nil
        }
    }

    /// An integer, or a string that spells one; nil for any other reply.
    public var integer: Int64? {
        switch self {
        case .integer(let number): number
        case .bytes: string.flatMap { Int64($0) }
        default: nil
        }
    }

    /// The elements of an array or a set; nil for any other reply.
    public var array: [Reply]? { if case .array(let elements) = self { elements } else { nil } }

    /// The value of the map's field whose name has exactly these bytes; nil if there is none.
    public subscript(name: String) -> Reply? {
        guard case .map(let fields) = self else { return nil }
        return fields.first {
            ($0.name.bytes ?? $0.name.string?.argumentBytes) == name.argumentBytes
        }?.value
    }
}

/// An error that a server replied with.
public struct ServerError: Error, Sendable, Hashable, CustomStringConvertible {
    /// The whole text, for example `WRONGTYPE Operation against a key holding the wrong kind of value`.
    public var message: String

    public init(message: String) { self.message = message }

    /// The first word: `ERR`, `WRONGTYPE`, `OOM` ...
    public var code: String { String(message.prefix { $0 != " " }) }

    public var description: String { message }
}
