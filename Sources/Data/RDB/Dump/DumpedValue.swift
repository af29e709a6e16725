public import Bytes
internal import Commands
internal import Store

/// A value of Redis, Valkey or Skein outside any keyspace, for `skein import`.
public struct DumpedValue {
    let value: RestoredValue

    static let order = SipHash(key0: 0, key1: 0)

    init(_ value: RestoredValue) { self.value = value }

    /// A string.
    public init(string: [UInt8]) { value = .string(string) }

    /// Reads a reply of DUMP. Throws if it is damaged, or of a type that Skein does not have.
    public init(payload: Span<UInt8>) throws(DecodeError) {
        guard let dialect = DumpFormat.dialect(of: payload), let body = DumpFormat.verified(payload)
        else {
            throw .invalid("version or checksum")
        }
        var reader = DumpReader(body, expansionMax: .max)
        value = try RestoredValue(
            dialect, from: &reader, order: Self.order, limits: EncodingLimits(), ahead: 0)
    }

    /// The name for TYPE.
    public var typeName: String { Extensions.standardTypes.name(of: value.kind).description }
    /// About the memory that it takes in a node, in bytes.
    public var logicalBytes: Int { value.logicalBytes }
    /// The bytes of a string; nil for other types.
    public var string: [UInt8]? { if case .string(let text) = value { text } else { nil } }

    /// A digest that is equal for equal values. Fields that expire by `time`, in milliseconds since 1970, are left out; if
    /// all do, the result is nil.
    public func digest(at time: Int64) -> UInt64? { value.digest(at: time) }
}
