public import Bytes
internal import RESP
public import Store

/// A value of Redis, Valkey or Skein outside any keyspace, for `skein import`.
public struct DumpedValue {
    let value: RestoredValue

    static let order = SipHash(key0: 0, key1: 0)

    init(_ value: RestoredValue) { self.value = value }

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

    public var kind: ValueKind { value.kind }
    /// About the memory that it takes in a node, in bytes.
    public var logicalBytes: Int { value.logicalBytes }
    /// The bytes of a string; nil for other types.
    public var string: [UInt8]? { if case .string(let text) = value { text } else { nil } }

    /// A digest that is equal for equal values. Fields that expire by `time`, in milliseconds since 1970, are left out; if
    /// all do, the result is nil.
    public func digest(at time: Int64) -> UInt64? { value.digest(at: time) }

    /// Commands of about `bytes` each that build the value at a missing key. Nil for a stream: no commands can restore all
    /// of its state.
    public func commands(building key: [UInt8], of bytes: Int) -> [[[UInt8]]]? {
        var commands: [[[UInt8]]] = []
        var size = Int.max
        func add(_ name: String, _ words: [UInt8]...) -> Bool {
            if size >= bytes {
                commands.append([Array(name.utf8), key])
                size = 0
            }
            commands[commands.count - 1] += words
            for word in words { size += word.count + 16 }
            return true
        }
        switch value {
        case .stream: return nil
        case .string(let text):
            return stride(from: 0, to: max(1, text.count), by: bytes).map {
                [Array("APPEND".utf8), key, Array(text[$0...].prefix(bytes))]
            }
        case .list(let list): list.forEach { add("RPUSH", $0.copied) }
        case .set(let set): set.forEach { add("SADD", $0.copied) }
        case .sortedSet(let set):
            set.forEach(in: 0..<set.count) { add("ZADD", Array($1.description.utf8), $0.copied) }
        case .hash(let hash):
            var expiries: [[[UInt8]]] = []
            hash.forEach { field, value in
                if let time = hash.time(of: field) {
                    let words = ["HPEXPIREAT", "\(time)", "FIELDS", "1"].map { Array($0.utf8) }
                    expiries.append([words[0], key] + words[1...] + [field.copied])
                }
                return add("HSET", field.copied, value.copied)
            }
            commands += expiries
        }
        return commands
    }
}
