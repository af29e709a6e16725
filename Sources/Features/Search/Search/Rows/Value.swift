internal import Bytes
internal import CSearch
public import RESP
internal import Store

/// A value in a row of a query or an aggregation.
public enum Value {
    /// The document lacks the field. Replies leave it out.
    case missing
    /// JSON's null, the key of the group without a value, or a result that is undefined.
    case null
    case number(Double)
    /// A number of a document, with its text.
    case numeral(Double, [UInt8])
    case text([UInt8])
    case list([Value])
    /// In dialect 3, a path's matches are returned as a JSON array, but sorted and computed with by the first one.
    indirect case matches(first: Value, json: [UInt8])

    public init(_ text: String) { self = .text(Array(text.utf8)) }

    public var isMissing: Bool { if case .missing = self { true } else { false } }
    /// Whether it is missing or null.
    public var isNull: Bool { typeOrder == 0 || isMissing }

    /// The value that expressions see.
    public var plain: Value { if case .matches(let first, _) = self { first } else { self } }

    /// Nil unless it is a number, or a text that is one.
    public var number: Double? {
        switch self {
        case .number(let number), .numeral(let number, _): number
        case .text(let text): FloatText.parse(text.span)
        case .matches(let first, _): first.number
        case .missing, .null, .list: nil
        }
    }

    /// Nil for null and lists. As in Redis, a number has twelve digits unless it is an integer. But one of a document is
    /// returned as it was written if that would change its value.
    public var text: [UInt8]? {
        switch self {
        case .text(let text): return text
        case .missing, .null, .list: return nil
        case .matches(let first, _): return first.text
        case .number(let number): return Self.format(number)
        case .numeral(let number, let written):
            guard number.magnitude < 0x1p53 else { return written }
            let short = Self.format(number)
            return short == written || FloatText.parse(short.span) == number ? short : written
        }
    }

    private static func format(_ number: Double) -> [UInt8] {
        if let integer = Int64(exactly: number) { return Array(String(integer).utf8) }
        if number.isNaN { return Array("nan".utf8) }
        return unsafe [UInt8](unsafeUninitializedCapacity: 32) { space, count in
            count = unsafe space.withMemoryRebound(to: CChar.self) {
                Int(unsafe skein_format_general($0.baseAddress, 32, number))
            }
        }
    }

    /// About its size in memory.
    public var byteCount: Int {
        switch self {
        case .missing, .null, .number: 24
        case .matches(let first, let json): 120 + first.byteCount + json.count
        case .text(let text), .numeral(_, let text): 72 + text.count
        case .list(let values): values.reduce(72) { $0 + $1.byteCount }
        }
    }

    /// A total order: null, numbers, NaN, texts by their bytes, lists, and missing. Negative if this value comes first.
    public func compare(to other: Value) -> Int {
        switch (self, other) {
        case (.number(let a), .number(let b)), (.numeral(let a, _), .numeral(let b, _)),
            (.number(let a), .numeral(let b, _)), (.numeral(let a, _), .number(let b)):
            return a < b ? -1 : a > b ? 1 : (a.isNaN ? 1 : 0) - (b.isNaN ? 1 : 0)
        case (.text(let a), .text(let b)): return a.span.compare(to: b.span)
        case (.list(let a), .list(let b)):
            return zip(a, b).lazy.map { $0.compare(to: $1) }.first { $0 != 0 } ?? a.count - b.count
        case (.matches, _), (_, .matches): return plain.compare(to: other.plain)
        default: return typeOrder - other.typeOrder
        }
    }

    /// Compares two values in ascending or descending order. A missing value always comes last.
    public func compare(to other: Value, isDescending: Bool) -> Int {
        isDescending && !isMissing && !other.isMissing
            ? other.compare(to: self) : compare(to: other)
    }

    private var typeOrder: Int {
        switch self {
        case .null: 0
        case .number, .numeral: 1
        case .text: 2
        case .list: 3
        case .missing: 4
        case .matches(let first, _): first.typeOrder
        }
    }

    /// A bulk string, an array or null.
    public func write(to reply: inout ReplyWriter) {
        if case .list(let values) = self {
            reply.array(values.count)
            for value in values { value.write(to: &reply) }
        } else if case .matches(_, let json) = self {
            reply.bulk(json.span)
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
        switch plain {
        case .missing, .null, .matches: break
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
        case .missing, .list: bytes.append(0)
        case .null: bytes.append(4)
        case .matches(let first, let json):
            bytes.append(5)
            bytes.append(string: json)
            first.encode(into: &bytes)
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

    init(from reader: inout ByteReader, isNested: Bool = false) throws(DecodeError) {
        switch try reader.read(UInt8.self) {
        case 0: self = .missing
        case 1: self = .number(try reader.readDouble())
        case 2: self = .numeral(try reader.readDouble(), try reader.readString())
        case 3: self = .text(try reader.readString())
        case 4: self = .null
        case 5 where !isNested:
            let json = try reader.readString()
            self = .matches(first: try Value(from: &reader, isNested: true), json: json)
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
