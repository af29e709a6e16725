import Bytes
import Store

@testable import Commands
@testable import RDB

/// A value type that only the tests know: a set of names, and how often one was added.
struct Tally: ~Copyable {
    var additions: UInt64 = 0
    var names = RankedTree()
}

extension Tally: CompositeValue {
    static var kind: ValueKind { ValueKind(23) }
    static var name: StaticString { "tally" }
    static var handle: any CompositeHandle.Type { TallyValue.self }
    static var isSpillable: Bool { true }
    static var treeCount: Int { 1 }

    mutating func withTree<R>(_ index: Int, _ body: (inout RankedTree) -> R) -> R { body(&names) }
    static func isValid(key: Span<UInt8>, value: Span<UInt8>, inTree index: Int) -> Bool {
        value.isEmpty
    }

    func copyHead() -> Tally { Tally(additions: additions) }
    func encodeHead(into bytes: inout ByteBuffer) { bytes.append(varint: additions) }
    init(head reader: inout ByteReader) throws(DecodeError) {
        self.init(additions: try reader.readVarint())
    }
    func feedHead(into hash: inout StateHash) { hash.feed(additions) }

    var headBytes: Int { 0 }
    var elementCount: Int { names.count }
    func checkInvariants() { names.checkInvariants() }
}

/// What commands would use.
struct TallyValue: CompositeHandle {
    let place: CollectionPlace

    init(_ place: CollectionPlace) { self.place = place }
    init() { place = CollectionPlace(Tally()) }

    var additions: UInt64 { place.read(as: Tally.self) { $0.additions } }

    func add(_ name: Span<UInt8>) {
        place.change(as: Tally.self) {
            $0.additions += 1
            _ = $0.names.insert(0, name, Span())
        }
    }

    func forEach(_ body: (Span<UInt8>) -> Void) {
        place.read(as: Tally.self) { tally in
            tally.names.forEach(in: 0..<tally.names.count) { _, name, _ in
                body(name)
                return true
            }
        }
    }
}

// In the format of a module: its id, and fields that are tagged as a number (2), a string (5) or the end (0).
extension TallyValue: DumpableValue {
    private static let moduleID: UInt64 = 0x7A11 << 48
    static var dumpType: DumpFormat.ValueType { .module }

    func dump(to writer: inout DumpWriter, bytesMax: Int) {
        for number in [Self.moduleID, 2, additions] { writer.append(number: number) }
        forEach {
            writer.append(number: 5)
            writer.append($0)
        }
        writer.append(number: 0)
    }

    static func recognizes(_ type: DumpFormat.ValueType, _ reader: DumpReader) -> Bool {
        var reader = reader
        return type == .module && (try? reader.readNumber()) == moduleID
    }

    init(_ reader: inout DumpReader, _ type: DumpFormat.ValueType) throws(DecodeError) {
        self.init()
        _ = try reader.readNumber()
        guard try reader.readNumber() == 2 else { throw .invalid("tally") }
        let additions = try reader.readNumber()
        var name = ByteBuffer()
        while try reader.readNumber() == 5 {
            try reader.countElement()
            try reader.readString(into: &name)
            add(name.readable)
        }
        place.change(as: Tally.self) { $0.additions = additions }
    }

    func feedContent(into digest: inout StateHash) { forEach { digest.feed($0) } }
}
