internal import Bytes
internal import CSearch
public import RESP
internal import Store

/// A value in a row of a query or an aggregation.
public enum Value {
    /// The field is missing.
    case null
    case number(Double)
    /// A number of a document, which is returned as it was written.
    case numeral(Double, [UInt8])
    case text([UInt8])
    case list([Value])

    public init(_ text: String) { self = .text(Array(text.utf8)) }

    public var isNull: Bool { if case .null = self { true } else { false } }

    /// Nil unless it is a number, or a text that is one.
    public var number: Double? {
        switch self {
        case .number(let number), .numeral(let number, _): number
        case .text(let text): FloatText.parse(text.span)
        case .null, .list: nil
        }
    }

    /// Nil for null and lists. As in Redis, a computed number has twelve digits unless it is an integer.
    public var text: [UInt8]? {
        switch self {
        case .text(let text), .numeral(_, let text): return text
        case .null, .list: return nil
        case .number(let number):
            if let integer = Int64(exactly: number) { return Array(String(integer).utf8) }
            if number.isNaN { return Array("nan".utf8) }
            return unsafe [UInt8](unsafeUninitializedCapacity: 32) { space, count in
                count = unsafe space.withMemoryRebound(to: CChar.self) {
                    Int(unsafe skein_format_general($0.baseAddress, 32, number))
                }
            }
        }
    }

    /// About its size in memory.
    public var byteCount: Int {
        switch self {
        case .null, .number: 24
        case .text(let text), .numeral(_, let text): 72 + text.count
        case .list(let values): values.reduce(72) { $0 + $1.byteCount }
        }
    }

    /// A total order: numbers, NaN, texts by their bytes, lists, and null. Negative if this value comes first.
    public func compare(to other: Value) -> Int {
        switch (self, other) {
        case (.number(let a), .number(let b)), (.numeral(let a, _), .numeral(let b, _)),
            (.number(let a), .numeral(let b, _)), (.numeral(let a, _), .number(let b)):
            return a < b ? -1 : a > b ? 1 : (a.isNaN ? 1 : 0) - (b.isNaN ? 1 : 0)
        case (.text(let a), .text(let b)): return a.span.compare(to: b.span)
        case (.list(let a), .list(let b)):
            return zip(a, b).lazy.map { $0.compare(to: $1) }.first { $0 != 0 } ?? a.count - b.count
        default: return typeOrder - other.typeOrder
        }
    }

    /// The same in either direction, but null always comes last.
    public func compare(to other: Value, isDescending: Bool) -> Int {
        isDescending && !isNull && !other.isNull ? other.compare(to: self) : compare(to: other)
    }

    private var typeOrder: Int {
        switch self {
        case .number, .numeral: 0
        case .text: 1
        case .list: 2
        case .null: 3
        }
    }

    /// A bulk string, an array or null.
    public func write(to reply: inout ReplyWriter) {
        if case .list(let values) = self {
            reply.array(values.count)
            for value in values { value.write(to: &reply) }
        } else if let text {
            reply.bulk(text.span)
        } else {
            reply.null()
        }
    }
}

extension Value: Comparable, Hashable {
    public static func == (one: Value, other: Value) -> Bool { one.compare(to: other) == 0 }
    public static func < (one: Value, other: Value) -> Bool { one.compare(to: other) < 0 }

    public func hash(into hasher: inout Hasher) {
        // Unequal values must never collide, or their combinations in a GROUPBY would, too.
        hasher.combine(typeOrder)
        switch self {
        case .null: break
        case .number(let number), .numeral(let number, _):
            hasher.combine(number.isNaN ? nil : number)
        case .text(let text): hasher.combine(text)
        case .list(let values): hasher.combine(values)
        }
    }
}

extension Value {
    /// Groups send no lists.
    func encode(into bytes: inout ByteBuffer) {
        switch self {
        case .null, .list: bytes.append(0)
        case .number(let number):
            bytes.append(1)
            bytes.append(double: number)
        case .numeral(let number, let text):
            bytes.append(2)
            bytes.append(double: number)
            bytes.append(string: text)
        case .text(let text):
            bytes.append(3)
            bytes.append(string: text)
        }
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        switch try reader.read(UInt8.self) {
        case 0: self = .null
        case 1: self = .number(try reader.readDouble())
        case 2: self = .numeral(try reader.readDouble(), try reader.readString())
        case 3: self = .text(try reader.readString())
        default: throw .invalid("value")
        }
    }
}

extension Span<UInt8> {
    /// Negative if these bytes come first, and 0 if they are equal.
    public func compare(to other: Span<UInt8>) -> Int {
        switch ContentOrder.compare(self, other) {
        case .before: -1
        case .equal: 0
        case .after: 1
        }
    }
}
