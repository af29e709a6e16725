public import Bytes
public import Store

/// How a composite value leaves and enters Skein in the format of Redis: for DUMP, RESTORE, MIGRATE, imports and exports.
/// The handle of every registered `CompositeValue` conforms.
public protocol DumpableValue: CompositeHandle {
    static var dumpType: DumpFormat.ValueType { get }
    /// Appends what follows the type. It may stop beyond `bytesMax`.
    func dump(to writer: inout DumpWriter, bytesMax: Int)

    /// Whether a value in a payload is of this type. That of a module begins with its id.
    static func recognizes(_ type: DumpFormat.ValueType, _ reader: DumpReader) -> Bool
    /// Reads a value from outside, which may be damaged in any way.
    init(_ reader: inout DumpReader, _ type: DumpFormat.ValueType) throws(DecodeError)

    /// Hashes the content, alike for equal values of Skein and Redis.
    func feedContent(into digest: inout StateHash)
}

/// A value that is dumped as text, which takes more work than a copy and may be much larger than its memory.
public protocol TextualValue: DumpableValue {
    /// The work of dumping or digesting it, in elements.
    var dumpingEffort: Int { get }
    func hasText(longerThan bytes: Int) -> Bool
    /// Calls `send` with commands of about `bytes` each that build it in Skein, until that returns false.
    func build(at key: [UInt8], inPiecesOf bytes: Int, _ send: ([[UInt8]]) -> Bool)
}

/// A value that is mostly one long array of bytes, which can be sent in chunks while the value changes.
public protocol ChunkedValue: DumpableValue {
    /// The length of that array. It may be sparse, and so much longer than its memory.
    var chunkedBytes: Int { get }
    /// The payload is the head, all chunks, and the tail.
    func appendHead(to writer: inout DumpWriter)
    /// Stops when the writer has `limit` bytes, and returns the next offset.
    func appendChunks(_ range: Range<Int>, to writer: inout DumpWriter, upTo limit: Int) -> Int
    func appendTail(to writer: inout DumpWriter)
    /// Returns the commands that copy the chunk at `offset` to a key, and advances the offset. Those at 0 create the value.
    func commands(at offset: inout Int, bytesMax: Int, for key: [UInt8]) -> [[[UInt8]]]
}

extension DumpReader {
    /// The text of a `TextualValue` is invalid. The reader is then behind the value, so an import can continue.
    public static let refusedText = DecodeError.invalid("JSON document")
    /// A `TextualValue` takes more work than one RESTORE may.
    public static let tooMuchText = DecodeError.invalid("size of JSON document")
}

extension DumpableValue {
    func payload(bytesMax: Int) -> ByteBuffer {
        var writer = DumpWriter(Self.dumpType)
        dump(to: &writer, bytesMax: bytesMax)
        return writer.finish()
    }
}

extension Keyspace {
    func dumpable(_ handle: KeyHandle) -> any DumpableValue {
        composite(handle) as! any DumpableValue
    }

    /// Nil for other types, whose cold values are not loaded.
    func textual(_ handle: KeyHandle) -> (any TextualValue)? {
        handleType(of: handle) is any TextualValue.Type
            ? composite(handle) as? any TextualValue : nil
    }

    /// The key's value as a `ChunkedValue`. Nil for other types, whose cold values are not loaded.
    public func chunked(_ handle: KeyHandle) -> (any ChunkedValue)? {
        handleType(of: handle) is any ChunkedValue.Type
            ? composite(handle) as? any ChunkedValue : nil
    }

    private func handleType(of handle: KeyHandle) -> (any CompositeHandle.Type)? {
        kind(of: handle).isComposite ? extensions.valueType(of: kind(of: handle))?.handle : nil
    }

    /// Whether Redis has the key's type in a module.
    public func hasModuleValue(_ handle: KeyHandle) -> Bool {
        (handleType(of: handle) as? any DumpableValue.Type)?.dumpType == .module
    }

    /// The work of dumping or digesting a value.
    public func dumpingEffort(_ handle: KeyHandle) -> Int {
        textual(handle)?.dumpingEffort ?? copyingEffort(handle)
    }

    /// Whether the value is textual, and its text exceeds `bytes`.
    public func hasText(_ handle: KeyHandle, longerThan bytes: Int) -> Bool {
        textual(handle)?.hasText(longerThan: bytes) ?? false
    }
}

extension Extensions {
    func dumpable(_ type: DumpFormat.ValueType, _ reader: DumpReader) -> (any DumpableValue.Type)? {
        for each in valueTypes {
            let handle = each.handle as! any DumpableValue.Type
            if handle.recognizes(type, reader) { return handle }
        }
        return nil
    }
}
