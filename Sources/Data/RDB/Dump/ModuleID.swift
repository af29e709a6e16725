public import Bytes

/// Begins a value of a Redis module in a payload: nine characters of six bits, and a version of ten.
///
///     value = id | (tag field) ... | end
public struct ModuleID: Equatable, Sendable {
    let rawValue: UInt64

    private static let alphabet = Array(
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_".utf8)

    init(rawValue: UInt64) { self.rawValue = rawValue }

    public init(_ name: String, version: Int) {
        let digits = name.utf8.compactMap { Self.alphabet.firstIndex(of: $0) }
        invariant(digits.count == 9 && 0..<1024 ~= version, "not a module type")
        rawValue = UInt64(digits.reduce(0) { $0 << 6 | $1 }) << 10 | UInt64(version)
    }

    var name: String {
        let letters = (0..<9).map { Self.alphabet[Int(rawValue >> UInt64(58 - 6 * $0) & 63)] }
        return String(decoding: letters, as: UTF8.self)
    }

    public var version: Int { Int(rawValue & 1023) }

    /// Whether the next value is of this module type, in one of `versions`.
    public func begins(
        _ type: DumpFormat.ValueType, _ reader: DumpReader, versions: ClosedRange<Int>
    )
        -> Bool
    {
        var reader = reader
        guard type == .module, let id = try? reader.readModuleID() else { return false }
        return id.rawValue >> 10 == rawValue >> 10 && versions.contains(id.version)
    }
}

/// Precedes each field of a module's value.
public enum ModuleTag: UInt64 {
    case end, signed, unsigned, float, double, string
}

extension DumpReader {
    @_lifetime(self: copy self)
    public mutating func readModuleID() throws(DecodeError) -> ModuleID {
        ModuleID(rawValue: try readNumber())
    }

    @_lifetime(self: copy self)
    public mutating func expect(_ tag: ModuleTag) throws(DecodeError) {
        guard try readNumber() == tag.rawValue else { throw .invalid("module data") }
    }

    /// Skips a module's fields and their end.
    @_lifetime(self: copy self)
    mutating func skipModuleData(strings visit: (Span<UInt8>) -> Void = { _ in })
        throws(DecodeError)
    {
        var text = ByteBuffer()
        while true {
            switch ModuleTag(rawValue: try readNumber()) {
            case .end: return
            case .signed, .unsigned: _ = try readNumber()
            case .float: try skip(4)
            case .double: try skip(8)
            case .string:
                try readString(into: &text)
                visit(text.readable)
            case nil: throw .invalid("module data")
            }
        }
    }
}

extension DumpWriter {
    public mutating func append(module id: ModuleID) { append(number: id.rawValue) }
    public mutating func append(tag: ModuleTag) { append(number: tag.rawValue) }
}
