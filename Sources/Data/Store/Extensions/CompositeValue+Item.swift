internal import Bytes

// The box of an item of form `.composite` holds a `CompositeType`, and behind it a value of that type.

extension Item {
    var compositeType: CompositeType {
        invariant(form == .composite, "not a composite value")
        return unsafe box(of: CompositeType.self).pointee
    }

    var reservedBytes: Int { form == .composite ? compositeType.reservedBytes(of: self) : 0 }
}

extension OpenItem {
    func releaseReservation() {
        if item.form == .composite { item.compositeType.releaseReservation(of: item) }
    }

    /// A new item without a key.
    init<T: CompositeValue & ~Copyable>(composite value: consuming T) {
        self.init(key: Span(), headroom: 0, hasExpiry: false)
        T.store(value, in: self)
    }
}

extension CompositeValue where Self: ~Copyable {
    static var boxBytes: Int { MemoryLayout<CompositeType>.size + MemoryLayout<Self>.size }

    static func value(of item: Item) -> UnsafeMutablePointer<Self> {
        invariant(item.compositeType.kind == kind, "another type of value than expected")
        return unsafe UnsafeMutableRawPointer(item.box(of: CompositeType.self) + 1)
            .assumingMemoryBound(to: Self.self)
    }

    fileprivate static func store(_ value: consuming Self, in open: OpenItem) {
        let box = UnsafeMutableRawPointer.allocate(byteCount: boxBytes, alignment: 16)
        let type = unsafe box.initializeMemory(as: CompositeType.self, to: Self.self)
        unsafe UnsafeMutableRawPointer(type + 1).initializeMemory(as: Self.self, to: value)
        open.clearValue()
        open.set(.composite, payload: UInt64(UInt(bitPattern: box)))
    }

    static func destroy(_ item: Item) {
        unsafe value(of: item).deinitialize(count: 1)
        unsafe item.box(of: CompositeType.self).deallocate()
    }

    static func withTree<R>(_ index: Int, of item: Item, _ body: (inout RankedTree) -> R) -> R {
        unsafe value(of: item).pointee.withTree(index, body)
    }

    static func moveHead(of item: Item, _ pass: inout Defragmentation) {
        unsafe value(of: item).pointee.withHeadBuffer { buffer in
            unsafe buffer.moveMemory { unsafe pass.move($0, bytes: $1) }
        }
    }

    static func sumOverTrees(of item: Item, _ body: (inout RankedTree) -> Int) -> Int {
        var sum = 0
        for index in 0..<treeCount { sum += withTree(index, of: item, body) }
        return sum
    }

    static func elementCount(of item: Item) -> Int { unsafe value(of: item).pointee.elementCount }
    static func headBytes(of item: Item) -> Int { unsafe value(of: item).pointee.headBytes }
    static func reservedBytes(of item: Item) -> Int { unsafe value(of: item).pointee.reservedBytes }
    static func releaseReservation(of item: Item) {
        unsafe value(of: item).pointee.releaseReservation()
    }
    static func check(_ item: Item) { unsafe value(of: item).pointee.checkInvariants() }

    static func heapBytesWithoutTrees(of item: Item) -> Int {
        HeapBlock.bytes(boxBytes) + HeapBlock.bytes(headBytes(of: item))
    }

    static func copy(
        _ source: Item, to open: OpenItem, _ copyTree: (borrowing RankedTree) -> RankedTree
    ) {
        store(unsafe value(of: source).pointee.copyHead(), in: open)
        for index in 0..<treeCount {
            withTree(index, of: open.item) { tree in
                withTree(index, of: source) { tree = copyTree($0) }
            }
        }
    }

    static func encodeHead(of item: Item, into bytes: inout ByteBuffer) {
        bytes.append(varint: UInt64(sumOverTrees(of: item) { $0.count }))
        unsafe value(of: item).pointee.encodeHead(into: &bytes)
    }

    /// Exchanges the heads of two values. Each keeps its trees.
    static func swapHeads(_ item: Item, _ other: Item) {
        unsafe swap(&value(of: item).pointee, &value(of: other).pointee)
        for index in 0..<treeCount {
            withTree(index, of: item) { tree in withTree(index, of: other) { swap(&tree, &$0) } }
        }
    }

    /// An item without a key, whose trees are still empty.
    static func decodeHead(_ reader: inout ByteReader) throws(DecodeError) -> OpenItem {
        OpenItem(composite: try Self(head: &reader))
    }

    static func feed(_ item: Item, into hash: inout StateHash) {
        unsafe value(of: item).pointee.feedHead(into: &hash)
        for index in 0..<treeCount {
            withTree(index, of: item) { tree in
                hash.feed(tree.count)
                tree.forEach(in: 0..<tree.count) { prefix, key, value in
                    hash.feed(prefix)
                    hash.feed(key)
                    hash.feed(value)
                    return true
                }
            }
        }
    }
}
