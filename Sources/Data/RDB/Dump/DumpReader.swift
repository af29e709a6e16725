public import Bytes
public import Commands
public import Store

/// Reads the fields of a payload in the format of `DumpFormat`.
public struct DumpReader: ~Escapable {
    private var reader: ByteReader
    /// The bytes to which compressed strings may still expand. Otherwise a short payload could fill
    /// the memory.
    private var expansionLeft: Int
    /// Also bounds a value that takes much more memory than its payload.
    public let expansionMax: Int
    public private(set) var elementsLeft: Int

    /// The error beyond `expansionMax`.
    public static let tooExpanded = DecodeError.invalid("compressed string")

    @_lifetime(copy bytes)
    public init(
        _ bytes: Span<UInt8>, expansionMax: Int = Keyspace.stringBytesMax, elementsMax: Int = .max
    ) {
        reader = ByteReader(bytes)
        self.expansionMax = expansionMax
        expansionLeft = expansionMax
        elementsLeft = elementsMax
    }

    public var isAtEnd: Bool { reader.remaining == 0 }
    /// The bytes read so far.
    var offset: Int { reader.offset }

    @_lifetime(self: copy self)
    mutating func skip(_ count: Int) throws(DecodeError) { _ = try reader.readBytes(count) }

    @_lifetime(self: copy self)
    mutating func readSeconds() throws(DecodeError) -> Int64 { Int64(try reader.read(Int32.self)) }

    @_lifetime(self: copy self)
    mutating func countElement() throws(DecodeError) { try countElements(1) }

    @_lifetime(self: copy self)
    public mutating func countElements(_ count: Int) throws(DecodeError) {
        elementsLeft -= count
        guard elementsLeft >= 0 else { throw .invalid("number of elements") }
    }

    @_lifetime(self: copy self)
    public mutating func readByte() throws(DecodeError) -> UInt8 { try reader.read(UInt8.self) }

    /// A length, or the kind of an encoded string.
    private enum Prefix {
        case length(UInt64)
        case encoded(UInt8)
    }

    @_lifetime(self: copy self)
    private mutating func readPrefix() throws(DecodeError) -> Prefix {
        let first = try reader.read(UInt8.self)
        switch first >> 6 {
        case 0: return .length(UInt64(first))
        case 1: return .length(UInt64(first & 0x3f) << 8 | UInt64(try reader.read(UInt8.self)))
        case 2 where first == 0x80:
            return .length(UInt64(try reader.read(UInt32.self).byteSwapped))
        case 2 where first == 0x81: return .length(try reader.read(UInt64.self).byteSwapped)
        case 3: return .encoded(first & 0x3f)
        default: throw .invalid("length")
        }
    }

    @_lifetime(self: copy self)
    public mutating func readLength() throws(DecodeError) -> Int {
        guard let length = Int(exactly: try readNumber()) else { throw .invalid("length") }
        return length
    }

    /// A number in the format of a length.
    @_lifetime(self: copy self)
    mutating func readNumber() throws(DecodeError) -> UInt64 {
        guard case .length(let number) = try readPrefix() else { throw .invalid("length") }
        return number
    }

    @_lifetime(self: copy self)
    mutating func readWord() throws(DecodeError) -> UInt64 { try reader.read(UInt64.self) }

    /// The length that the next string claims to have once it is expanded; 0 for an integer.
    public func nextStringBytes() throws(DecodeError) -> Int {
        var ahead = self
        switch try ahead.readPrefix() {
        case .length(let length): return Int(clamping: length)
        case .encoded(3):
            _ = try ahead.readLength()
            return try ahead.readLength()
        case .encoded: return 0
        }
    }

    /// Replaces the contents of `text` with the next string.
    @_lifetime(self: copy self)
    public mutating func readString(into text: inout ByteBuffer) throws(DecodeError) {
        try countElement()
        text.removeAll()
        switch try readPrefix() {
        case .length(let length):
            text.append(try reader.readBytes(Int(exactly: length) ?? .max))
        case .encoded(0): text.append(decimal: Int64(try reader.read(Int8.self)))
        case .encoded(1): text.append(decimal: Int64(try reader.read(Int16.self)))
        case .encoded(2): text.append(decimal: Int64(try reader.read(Int32.self)))
        case .encoded(3):
            let compressed = try readLength()
            let length = try readLength()
            guard length <= expansionLeft else { throw Self.tooExpanded }
            expansionLeft -= length
            try LZF.expand(try reader.readBytes(compressed), count: length, into: &text)
        case .encoded: throw .invalid("string")
        }
    }

    @_lifetime(self: copy self)
    mutating func readMilliseconds() throws(DecodeError) -> Int64 { try reader.read(Int64.self) }

    @_lifetime(self: copy self)
    public mutating func readScore() throws(DecodeError) -> Double {
        Double(bitPattern: try reader.read(UInt64.self))
    }

    /// A score as text with a length of one byte, or as a special length.
    @_lifetime(self: copy self)
    mutating func readScoreText() throws(DecodeError) -> Double {
        switch try reader.read(UInt8.self) {
        case 255: return -.infinity
        case 254: return .infinity
        case 253: return .nan
        case let length:
            let text = try reader.readBytes(Int(length))
            guard let score = DumpElements.score(text) else { throw .invalid("score") }
            return score
        }
    }
}
