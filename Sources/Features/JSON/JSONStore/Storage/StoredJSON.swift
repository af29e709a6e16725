public import Bytes
public import Store

/// A JSON document as the keyspace holds it. Commands use it through `JSONDocument`.
///
/// The head is the packed root value, which for up to 2 KB is the whole document. Larger strings and containers are references
/// to pages (`Overflow`). So an edit rewrites the head or one page, and an image or a script shares everything else.
///
/// The division into pages depends on the order of edits, like the encoding of a collection. It is replicated state: images
/// preserve it, and the state hash covers it.
///
/// With an allocation or a tree entry for each value, an array of small numbers would take ten times the size of its text.
/// Loading validates each page by itself, and relies on the image's checksum for the references, which cannot be followed in
/// slices.
public struct StoredJSON: ~Copyable {
    var head = ByteBuffer()
    var overflow = Overflow()

    var root: Packed { head.packed(at: 0) }

    var byteCount: Int {
        head.count + overflow.pages.byteCount + overflow.index.tree.count * MemberIndex.entryBytes
    }

    func value(at location: Span<Int>) -> Packed {
        var value = root
        for level in location.indices { value = overflow.child(at: location[level], of: value) }
        return value
    }

    /// `headBytes` must be equal on all replicas, so spare capacity would go uncounted.
    mutating func fitHead() { head.trim(toCapacity: 0) }
}

extension ValueKind {
    /// A JSON document.
    public static var json: ValueKind { ValueKind(6) }
}

extension StoredJSON: CompositeValue {
    public static var kind: ValueKind { .json }
    public static var name: StaticString { "ReJSON-RL" }
    public static var handle: any CompositeHandle.Type { JSONDocument.self }
    public static var isSpillable: Bool { true }
    public static var treeCount: Int { 2 }

    public mutating func withTree<R>(_ index: Int, _ body: (inout RankedTree) -> R) -> R {
        index == 0 ? body(&overflow.pages.tree) : body(&overflow.index.tree)
    }

    public mutating func withHeadBuffer(_ body: (inout ByteBuffer) -> Void) { body(&head) }

    public static func isValid(key: Span<UInt8>, value: Span<UInt8>, inTree index: Int) -> Bool {
        if index == 0 { return key.isEmpty && Page.isValid(value) }
        return value.isEmpty && MemberIndex.decode(key) != nil
    }

    private init(root: Span<UInt8>, nextPage: Page.ID, pageBytes: Int) {
        self.init()
        head.append(root)
        fitHead()
        overflow.pages.nextID = nextPage
        overflow.pages.byteCount = pageBytes
    }

    public func copyHead() -> StoredJSON {
        StoredJSON(
            root: head.readable, nextPage: overflow.pages.nextID,
            pageBytes: overflow.pages.byteCount)
    }

    public func encodeHead(into bytes: inout ByteBuffer) {
        bytes.append(varint: UInt64(overflow.pages.nextID))
        bytes.append(varint: UInt64(overflow.pages.byteCount))
        bytes.append(lengthPrefixed: head.readable)
    }

    public init(head reader: inout ByteReader) throws(DecodeError) {
        let nextPage = try reader.readVarint()
        let pageBytes = try reader.readVarint()
        let length = try reader.readCount()
        guard max(nextPage, pageBytes) < Page.numberMax,
            (1...Overflow.packedBytesMax).contains(length)
        else { throw .invalid("size of a JSON document") }
        let root = try reader.readBytes(length)
        var rest = Run(root)
        guard rest.validate() != nil, rest.isEmpty else { throw .invalid("JSON document") }
        self.init(root: root, nextPage: Int(nextPage), pageBytes: Int(pageBytes))
    }

    public func feedHead(into hash: inout StateHash) {
        hash.feed(overflow.pages.nextID)
        hash.feed(overflow.pages.byteCount)
        hash.feed(head.readable)
    }

    public var headBytes: Int { head.count }

    /// Hashing or copying 256 packed bytes costs about as much as one element of a collection.
    public var elementCount: Int {
        1 + (head.count + overflow.pages.byteCount) / 256 + overflow.index.tree.count
    }

    public func checkInvariants() {
        invariant(root.byteCount == head.count, "bytes behind a document's root")
        overflow.checkInvariants(root: root)
    }
}
