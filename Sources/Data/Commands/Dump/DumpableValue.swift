internal import Bytes
internal import Store

/// How a composite value leaves and enters Skein in the format of Redis: for DUMP, RESTORE, MIGRATE, imports and exports.
/// The handle of every registered `CompositeValue` conforms.
protocol DumpableValue: CompositeHandle {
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
