internal import Bytes

extension StreamTrees: CompositeValue {
    static var kind: ValueKind { .stream }
    static var name: StaticString { "stream" }
    static var handle: any CompositeHandle.Type { StreamValue.self }
    /// Commands do not request streams ahead of time, so each load would block.
    static var isSpillable: Bool { false }
    static var treeCount: Int { 2 }

    mutating func withTree<R>(_ index: Int, _ body: (inout RankedTree) -> R) -> R {
        index == 0 ? body(&blocks) : body(&records)
    }

    static func isValid(key: Span<UInt8>, value: Span<UInt8>, inTree index: Int) -> Bool {
        index > 0 || key.count == 8 && StreamBlock.isValid(value)
    }

    func copyHead() -> StreamTrees { StreamTrees(head: head) }
    func encodeHead(into bytes: inout ByteBuffer) {
        for word in head.words { bytes.append(varint: word) }
    }
    init(head reader: inout ByteReader) throws(DecodeError) {
        self.init(head: try StreamHead(&reader))
    }
    func feedHead(into hash: inout StateHash) { for word in head.words { hash.feed(word) } }

    var headBytes: Int { 0 }
    /// The records of groups count, too.
    var elementCount: Int { head.count + records.count }
}

extension StreamHead {
    fileprivate var words: [UInt64] {
        [
            UInt64(count), lastID.milliseconds, lastID.sequence, firstID.milliseconds,
            firstID.sequence, maxDeletedID.milliseconds, maxDeletedID.sequence,
            UInt64(bitPattern: entriesAdded), nextNumber,
        ]
    }

    init(_ reader: inout ByteReader) throws(DecodeError) {
        count = try reader.readCount()
        lastID = StreamID(try reader.readVarint(), try reader.readVarint())
        firstID = StreamID(try reader.readVarint(), try reader.readVarint())
        maxDeletedID = StreamID(try reader.readVarint(), try reader.readVarint())
        entriesAdded = Int64(bitPattern: try reader.readVarint())
        nextNumber = try reader.readVarint()
    }
}
