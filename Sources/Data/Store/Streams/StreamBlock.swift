internal import Bytes

/// A block of up to about a hundred entries of a stream, for reading. The format is Redis's, so that
/// memory, trimming with `~` and DUMP agree. It is a listpack (`PackedElement`) of these elements:
///
///     block = count | deleted | fields' count | field* | 0 | entry*
///     entry = flags | milliseconds | sequence | [fields' count | (field value)*] or value* | size
///
/// The entry's id is relative to the block's. An entry with `sameFieldsFlag` has the block's fields,
/// and stores only its values. A deleted entry stays, with a flag. `size` is the number of elements
/// before it, so that entries can be read backwards.
struct StreamBlock: ~Escapable {
    static let deletedFlag: Int64 = 1
    static let sameFieldsFlag: Int64 = 2

    let bytes: Span<UInt8>
    /// The id of the entry that began the block.
    let id: StreamID
    /// Entries that are not deleted.
    let count: Int
    let deleted: Int
    let fieldCount: Int
    /// Where the elements after `deleted` begin.
    let rest: Int
    let fields: Int

    @_lifetime(copy bytes)
    init(_ bytes: Span<UInt8>, _ id: StreamID) {
        self.bytes = bytes
        self.id = id
        var at = PackedElement.headerBytes
        count = Int(Self.number(bytes, &at))
        deleted = Int(Self.number(bytes, &at))
        rest = at
        fieldCount = Int(Self.number(bytes, &at))
        fields = at
    }

    private static func element(_ bytes: Span<UInt8>, _ at: Int) -> PackedElement {
        guard let element = PackedElement(bytes, at: at) else {
            invariantFailed("a stream's block is damaged")
        }
        return element
    }

    fileprivate static func number(_ bytes: Span<UInt8>, _ at: inout Int) -> Int64 {
        let element = element(bytes, at)
        guard let number = element.number else { invariantFailed("a stream's block has no number") }
        at = element.end
        return number
    }

    static func skip(_ bytes: Span<UInt8>, _ at: Int, elements: Int) -> Int {
        var at = at
        for _ in 0..<elements { at = element(bytes, at).end }
        return at
    }

    /// Calls `body` with the bytes of an element, and returns the offset of the next.
    fileprivate static func lend(
        _ bytes: Span<UInt8>, _ at: Int, _ body: (Span<UInt8>) -> Void
    ) -> Int {
        let element = element(bytes, at)
        if let number = element.number {
            body(DecimalText(number).span)
        } else {
            body(bytes.extracting(element.text))
        }
        return element.end
    }

    // MARK: Entries

    /// The offset of the first entry, and the one after the last.
    var start: Int { Self.skip(bytes, fields, elements: fieldCount + 1) }
    var end: Int { bytes.count - 1 }

    /// The entry at `offset`.
    @_lifetime(copy self)
    func entry(at offset: Int) -> StreamEntry {
        var at = offset
        let flags = Self.number(bytes, &at)
        let milliseconds = Self.number(bytes, &at)
        let sequence = Self.number(bytes, &at)
        let id = StreamID(
            id.milliseconds &+ UInt64(bitPattern: milliseconds),
            id.sequence &+ UInt64(bitPattern: sequence))
        let hasOwnFields = flags & Self.sameFieldsFlag == 0
        let count = hasOwnFields ? Int(Self.number(bytes, &at)) : fieldCount
        return StreamEntry(
            bytes: bytes, id: id, count: count, offset: offset, flags: flags,
            fields: hasOwnFields ? nil : fields, values: at)
    }

    /// The offset of the entry that ends before `offset`; `offset` is not the first entry's.
    func entry(before offset: Int) -> Int {
        var at = PackedElement.start(bytes, before: offset)
        var size = at
        for _ in 0..<Self.number(bytes, &size) { at = PackedElement.start(bytes, before: at) }
        return at
    }

    /// The id of the last entry, deleted or not.
    var lastID: StreamID { entry(at: entry(before: end)).id }

    // MARK: Checks

    /// Whether the bytes are a block that Redis or Skein may have written.
    static func isValid(_ bytes: Span<UInt8>) -> Bool {
        var at = PackedElement.headerBytes
        func next(_ at: inout Int) -> PackedElement? {
            let element = PackedElement(bytes, at: at)
            if let element { at = element.end }
            return element
        }
        func skip(_ count: Int64, _ at: inout Int) -> Bool {
            // Each element takes two bytes, so a false count ends soon.
            guard count >= 0, count <= bytes.count else { return false }
            for _ in 0..<count where next(&at) == nil { return false }
            return true
        }
        guard bytes.count > at, bytes[bytes.count - 1] == PackedElement.terminator,
            PackedElement.bytes(of: bytes) == bytes.count,
            let count = next(&at)?.number, let deleted = next(&at)?.number,
            let fields = next(&at)?.number, skip(fields, &at), next(&at)?.number == 0
        else { return false }
        var found: (alive: Int64, deleted: Int64) = (0, 0)
        while at < bytes.count - 1 {
            // One byte, in which a deletion sets a bit.
            let flags = Int64(bytes[at])
            guard flags < 4, next(&at) != nil, next(&at)?.number != nil, next(&at)?.number != nil
            else { return false }
            var size = 3 + fields
            if flags & sameFieldsFlag == 0 {
                guard let own = next(&at)?.number, 0..<Int64(bytes.count) ~= own else {
                    return false
                }
                size = 4 + 2 * own
            }
            guard skip(size - (flags & sameFieldsFlag == 0 ? 4 : 3), &at),
                next(&at)?.number == size
            else { return false }
            if flags & deletedFlag == 0 { found.alive += 1 } else { found.deleted += 1 }
        }
        return at == bytes.count - 1 && found == (count, deleted) && count + deleted > 0
    }
}

/// An entry of a stream, for reading.
public struct StreamEntry: ~Escapable {
    private let bytes: Span<UInt8>
    public let id: StreamID
    /// The number of fields.
    public let count: Int
    /// Where the entry begins in its block.
    let offset: Int
    let flags: Int64
    /// Where the block's fields begin; nil if the entry has its own.
    private let fields: Int?
    private let values: Int

    @_lifetime(copy bytes)
    fileprivate init(
        bytes: Span<UInt8>, id: StreamID, count: Int, offset: Int, flags: Int64, fields: Int?,
        values: Int
    ) {
        self.bytes = bytes
        self.id = id
        self.count = count
        self.offset = offset
        self.flags = flags
        self.fields = fields
        self.values = values
    }

    var isDeleted: Bool { flags & StreamBlock.deletedFlag != 0 }

    /// The offset of the next entry.
    var end: Int {
        StreamBlock.skip(bytes, values, elements: (fields == nil ? 2 * count : count) + 1)
    }

    /// Calls `body` with each field, then with its value.
    public func forEach(_ body: (Span<UInt8>) -> Void) {
        var field = fields ?? values
        var value = values
        for _ in 0..<count {
            let next = StreamBlock.lend(bytes, field, body)
            value = StreamBlock.lend(bytes, fields == nil ? next : value, body)
            field = fields == nil ? value : next
        }
    }
}
