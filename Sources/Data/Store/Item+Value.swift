internal import Bytes
internal import Tiering

/// The two trees of a large sorted set.
struct SortedSetTrees: ~Copyable {
    /// Prefix: the score's sort key. Value: empty, or one byte for a score of -0.
    var byScore = RankedTree()
    /// Prefix: the member's hash. Value: the score's bits, little-endian.
    var byMember = RankedTree()
}

/// A long string that is a slice of a command's arguments, or that an image shares.
struct SharedSlice {
    private(set) var owner: SharedBytes
    private(set) var range: Range<Int>
    /// Whether the item's `heapBytes` includes the bytes; only one of several slices of the same
    /// bytes does.
    var isCharged = true
    /// Whether only a speculative execution shares the bytes, so that they may change in place: see `StringUndoLog`.
    var isEditable = false

    /// A slice of all of `owner`.
    init(all owner: SharedBytes) {
        self.owner = owner
        range = 0..<owner.count
    }

    /// Returns the bytes as a buffer without copying if nothing else refers to them; the slice is
    /// then empty.
    mutating func takeBack() -> ByteBuffer? {
        guard isCharged, var buffer = SharedBytes.takeBack(&owner) else { return nil }
        buffer.consume(range.lowerBound)
        buffer.truncate(to: range.count)
        return buffer
    }

    /// Appends to an editable slice, which always covers all of its owner.
    mutating func append(_ body: (inout ByteBuffer) -> Void) {
        invariant(isEditable, "a change of a string that is not its own")
        unsafe owner.mutate(body)
        range = 0..<owner.count
    }

    /// Returns this slice without its memory charge, for use in an image.
    func uncharged() -> SharedSlice {
        invariant(
            !isEditable, "an image shares a string that a speculative execution changes in place")
        var slice = self
        slice.isCharged = false
        return slice
    }

    /// Nil if copying is better: the string is short, not part of `owner`, or would keep a buffer
    /// alive that is more than twice as long.
    init?(of value: Span<UInt8>, in owner: SharedBytes?, atLeast minimum: Int) {
        guard let owner, value.count >= minimum, value.count >= owner.count / 2 else { return nil }
        let whole = owner.span
        guard let range = whole.indices(of: value) else { return nil }
        self.owner = owner
        self.range = range
    }
}

// Reading values: the meaning of the payload.
extension Item {
    /// The length of a shared string that `heapBytes` leaves out; 0 for any other value.
    var unchargedBytes: Int {
        guard form == .shared, unsafe !box(of: SharedSlice.self).pointee.isCharged else { return 0 }
        return stringBytes.count
    }

    /// The bytes of a shared string that the speculative execution changes in place; nil for any other value.
    var editableBytes: SharedBytes? {
        guard form == .shared, unsafe box(of: SharedSlice.self).pointee.isEditable else {
            return nil
        }
        return unsafe box(of: SharedSlice.self).pointee.owner
    }

    var kind: ValueKind {
        switch form {
        case .integer, .embedded, .buffer, .shared: .string
        case .listPack, .listTree: .list
        case .hashPack, .hashTree, .timedHash: .hash
        case .intset, .setTree: .set
        case .sortedSetPack, .sortedSetTrees: .sortedSet
        case .composite: compositeType.kind
        case .cold: unsafe cold.pointee.kind
        }
    }

    var integer: Int64 {
        invariant(form == .integer, "not an integer")
        return Int64(bitPattern: payload)
    }

    /// The bytes of a string that is not stored as an integer.
    var stringBytes: Span<UInt8> {
        @_lifetime(borrow self)
        get {
            switch form {
            case .embedded:
                return embeddedBytes
            case .buffer:
                let span = unsafe box(of: ByteBuffer.self).pointee.readable
                return unsafe _overrideLifetime(span, borrowing: self)
            case .shared:
                let slice = unsafe box(of: SharedSlice.self)
                let span = unsafe slice.pointee.owner.span.extracting(slice.pointee.range)
                return unsafe _overrideLifetime(span, borrowing: self)
            default:
                invariantFailed("no bytes in a value of form \(form)")
            }
        }
    }

    /// The separate heap block that `payload` points to.
    func box<T: ~Copyable>(of: T.Type) -> UnsafeMutablePointer<T> {
        unsafe UnsafeMutablePointer(bitPattern: UInt(payload))!
    }

    /// The pack of a small list, hash or sorted set.
    var pack: Listpack {
        invariant(
            form == .listPack || form == .hashPack || form == .sortedSetPack, "not a listpack")
        return Listpack(address: UInt(payload))
    }

    /// The integers of a small set.
    var integers: IntegerRun {
        invariant(form == .intset, "not an intset")
        return IntegerRun(address: UInt(payload))
    }

    /// The tree of a large hash or set.
    var tree: UnsafeMutablePointer<RankedTree> {
        invariant(form == .hashTree || form == .setTree, "not a tree")
        return unsafe box(of: RankedTree.self)
    }

    var listTree: UnsafeMutablePointer<ListTree> {
        invariant(form == .listTree, "not a tree of listpacks")
        return unsafe box(of: ListTree.self)
    }

    var sortedSetTrees: UnsafeMutablePointer<SortedSetTrees> {
        invariant(form == .sortedSetTrees, "not a large sorted set")
        return unsafe box(of: SortedSetTrees.self)
    }

    /// Whether the value is a tree, whose nodes can be shared with a frozen copy.
    var isTree: Bool {
        switch form {
        case .timedHash: timedHash.fields.isTree || timedHash.times.isTree
        case .listTree, .hashTree, .setTree, .sortedSetTrees, .composite: true
        default: false
        }
    }

    /// The number of elements of a collection; 0 for a string.
    var elementCount: Int {
        switch form {
        case .integer, .embedded, .buffer, .shared: 0
        case .listPack, .sortedSetPack: pack.count
        case .hashPack: pack.count / 2
        case .intset: integers.count
        case .listTree: unsafe listTree.pointee.count
        case .hashTree, .setTree: unsafe tree.pointee.count
        case .sortedSetTrees: unsafe sortedSetTrees.pointee.byScore.count
        case .timedHash: timedHash.fields.elementCount
        case .composite: compositeType.elementCount(of: self)
        case .cold: unsafe cold.pointee.elementCount
        }
    }

    /// Heap bytes of the item: its own block and those of its value. O(1).
    var heapBytes: Int {
        let value: Int
        switch form {
        case .integer, .embedded:
            value = 0
        case .buffer:
            value =
                unsafe HeapBlock.box(of: ByteBuffer.self)
                + HeapBlock.bytes(box(of: ByteBuffer.self).pointee.capacity)
        case .shared:
            let slice = unsafe box(of: SharedSlice.self)
            value =
                unsafe HeapBlock.box(of: SharedSlice.self)
                + (slice.pointee.isCharged ? HeapBlock.bytes(slice.pointee.range.count) : 0)
        case .listPack, .hashPack, .sortedSetPack:
            value = pack.allocatedBytes
        case .intset:
            value = integers.allocatedBytes
        case .listTree:
            value = unsafe HeapBlock.box(of: ListTree.self) + listTree.pointee.bytes
        case .hashTree, .setTree:
            value = unsafe HeapBlock.box(of: RankedTree.self) + tree.pointee.bytes
        case .sortedSetTrees:
            let trees = unsafe sortedSetTrees
            value =
                unsafe HeapBlock.box(of: SortedSetTrees.self)
                + trees.pointee.byScore.bytes + trees.pointee.byMember.bytes
        case .timedHash:
            value =
                HeapBlock.box(of: TimedHash.self)
                + timedHash.fields.heapBytes + timedHash.times.heapBytes
        case .composite:
            value =
                compositeType.heapBytesWithoutTrees(of: self)
                + compositeType.sumOverTrees(of: self) { $0.bytes }
        case .cold:
            value = unsafe HeapBlock.box(of: ColdValue.self) + (cold.pointee.loaded?.heapBytes ?? 0)
        }
        return blockBytes + value
    }
}

extension Item {
    /// Checks a collection and counts its bytes anew; for tests and the simulator.
    func checkValue() {
        switch form {
        case .integer, .embedded, .buffer, .shared: break
        case .listPack, .hashPack, .sortedSetPack: pack.checkInvariants()
        case .intset: integers.checkInvariants()
        case .listTree: unsafe listTree.pointee.checkInvariants()
        case .hashTree, .setTree: unsafe tree.pointee.checkInvariants()
        case .sortedSetTrees:
            unsafe sortedSetTrees.pointee.byScore.checkInvariants()
            unsafe sortedSetTrees.pointee.byMember.checkInvariants()
        case .timedHash: timedHash.checkInvariants()
        case .composite: compositeType.check(self)
        case .cold:
            guard let loaded = unsafe cold.pointee.loaded else { break }
            loaded.checkValue()
            invariant(loaded.valueDigest == valueDigest, "a loaded value differs from its stub")
        }
    }
}

// Changing values.
extension OpenItem {
    /// Turns a list tree of at most one leaf back into a listpack.
    func shrinkListTree() {
        guard unsafe item.listTree.pointee.height == 0 else { return }
        var tree = takeBoxed(ListTree.self)
        let pack = tree.takeLeaf()
        setEmpty(.listPack)
        setPack(pack)
    }

    /// Turns a shared string into a buffer, without copying, if nothing else refers to its bytes.
    func unshare() {
        guard item.form == .shared,
            let buffer = unsafe item.box(of: SharedSlice.self).pointee.takeBack()
        else { return }
        let wasRaw = isRaw
        setBoxed(buffer, form: .buffer)
        isRaw = wasRaw
    }

    /// Appends to a buffer or to an editable slice.
    func appendBoxed(_ body: (inout ByteBuffer) -> Void) {
        if item.form == .buffer {
            unsafe body(&item.box(of: ByteBuffer.self).pointee)
        } else {
            unsafe item.box(of: SharedSlice.self).pointee.append(body)
        }
    }

    /// Frees the memory that `payload` owns; the value becomes the integer 0.
    func clearValue() {
        switch item.form {
        case .integer, .embedded: break
        case .buffer: free(ByteBuffer.self)
        case .shared: free(SharedSlice.self)
        case .listPack, .hashPack, .sortedSetPack:
            var pack = item.pack
            pack.destroy()
        case .intset:
            var integers = item.integers
            integers.destroy()
        case .listTree: free(ListTree.self)
        case .hashTree, .setTree: free(RankedTree.self)
        case .sortedSetTrees: free(SortedSetTrees.self)
        case .timedHash: destroyTimedHash()
        case .composite: item.compositeType.destroy(item)
        case .cold: free(ColdValue.self)
        }
        set(.integer, payload: 0)
    }

    private func free<T: ~Copyable>(_: T.Type) {
        let box = unsafe item.box(of: T.self)
        unsafe box.deinitialize(count: 1)
        unsafe box.deallocate()
    }

    /// Takes a value out of its box; the item's value becomes the integer 0.
    func takeBoxed<T: ~Copyable>(_: T.Type) -> T {
        let box = unsafe item.box(of: T.self)
        let value = unsafe box.move()
        unsafe box.deallocate()
        set(.integer, payload: 0)
        return value
    }

    func setInteger(_ value: Int64) {
        clearValue()
        set(.integer, payload: UInt64(bitPattern: value))
    }

    /// Stores a value in a new box.
    func setBoxed<T: ~Copyable>(_ value: consuming T, form: Item.Form) {
        clearValue()
        let box = UnsafeMutablePointer<T>.allocate(capacity: 1)
        unsafe box.initialize(to: value)
        set(form, payload: UInt64(UInt(bitPattern: box)))
    }

    /// Moves another item's value here; the other value becomes the integer 0.
    func takeValue(of other: OpenItem) {
        let wasRaw = other.isRaw
        if other.item.form == .embedded {
            setEmbedded(other.item.embeddedBytes)
        } else {
            clearValue()
            set(other.item.form, payload: other.item.payload)
        }
        isRaw = wasRaw
        other.set(.integer, payload: 0)
    }

    /// Moves this item's value to a new item without a key; the value here becomes the integer 0.
    func movingValue() -> OpenItem {
        let headroom = item.form == .embedded ? item.embeddedBytes.count : 0
        let mover = OpenItem(key: Span(), headroom: headroom, hasExpiry: false)
        mover.takeValue(of: self)
        return mover
    }

    /// Sets the changed pack of a small collection.
    func setPack(_ pack: Listpack) { replacePayload(UInt64(pack.address)) }

    func setIntegers(_ integers: IntegerRun) { replacePayload(UInt64(integers.address)) }

    /// Replaces the value with an empty collection.
    func setEmpty(_ form: Item.Form) {
        invariant(
            form == .listPack || form == .hashPack || form == .intset || form == .sortedSetPack,
            "an empty collection is a small one")
        clearValue()
        set(form, payload: 0)
    }

    /// Sets this value to a copy of `source`'s that later changes of `source` do not affect. Copies
    /// little, whatever the value's size, because long strings and trees are shared.
    func shareValue(of source: OpenItem) {
        let other = source.item
        let wasRaw = other.isRaw
        switch other.form {
        case .integer:
            setInteger(other.integer)
        case .embedded:
            setEmbedded(other.embeddedBytes)
        case .buffer:
            // Both now hold a slice of the same bytes; the next change in place copies them.
            let owner = SharedBytes(source.takeBoxed(ByteBuffer.self))
            source.setBoxed(SharedSlice(all: owner), form: .shared)
            setBoxed(SharedSlice(all: owner).uncharged(), form: .shared)
        case .shared:
            setBoxed(unsafe other.box(of: SharedSlice.self).pointee.uncharged(), form: .shared)
        case .listPack where other.pack.byteCount > ListTree.nodeBytesMax:
            // A pack this large holds one long element; share it as a tree of one node.
            source.makeListTree()
            setBoxed(unsafe other.listTree.pointee.frozenCopy(), form: .listTree)
        case .listPack, .hashPack, .sortedSetPack:
            setEmpty(other.form)
            setPack(other.pack.copied())
        case .intset:
            setEmpty(.intset)
            setIntegers(other.integers.copied())
        case .listTree:
            setBoxed(unsafe other.listTree.pointee.frozenCopy(), form: .listTree)
        case .hashTree, .setTree:
            setBoxed(unsafe other.tree.pointee.frozenCopy(), form: other.form)
        case .sortedSetTrees:
            let trees = unsafe other.sortedSetTrees
            var copy = SortedSetTrees()
            copy.byScore = unsafe trees.pointee.byScore.frozenCopy()
            copy.byMember = unsafe trees.pointee.byMember.frozenCopy()
            setBoxed(copy, form: .sortedSetTrees)
        case .timedHash: setTimedHash(like: other) { $0.shareValue(of: $1) }
        case .composite: other.compositeType.copy(other, to: self) { $0.frozenCopy() }
        case .cold: setBoxed(unsafe ColdValue(sharing: other.cold.pointee), form: .cold)
        }
        source.isRaw = wasRaw
        isRaw = wasRaw
    }

    /// Lets this value, a copy made by `shareValue`, count the memory that it shares with `source`, as if
    /// it were the original.
    ///
    /// - Returns: the bytes of trees, which `source` still counts, too.
    func countShared(with source: OpenItem) -> Int {
        switch item.form {
        case .shared:
            let isCharged = unsafe source.item.box(of: SharedSlice.self).pointee.isCharged
            unsafe item.box(of: SharedSlice.self).pointee.isCharged = isCharged
            return 0
        case .listTree:
            return unsafe item.listTree.pointee.countBytes(of: source.item.listTree.pointee)
        case .hashTree, .setTree:
            return unsafe item.tree.pointee.countBytes(of: source.item.tree.pointee)
        case .sortedSetTrees:
            let (trees, others) = unsafe (item.sortedSetTrees, source.item.sortedSetTrees)
            return unsafe trees.pointee.byScore.countBytes(of: others.pointee.byScore)
                + trees.pointee.byMember.countBytes(of: others.pointee.byMember)
        case .timedHash:
            let (parts, others) = (item.timedHash, source.item.timedHash)
            return OpenItem(part: parts.fields).countShared(with: OpenItem(part: others.fields))
                + OpenItem(part: parts.times).countShared(with: OpenItem(part: others.times))
        case .composite:
            let type = item.compositeType
            return (0..<type.treeCount).reduce(0) { sum, index in
                sum
                    + type.withTree(index, of: item) { tree in
                        type.withTree(index, of: source.item) { tree.countBytes(of: $0) }
                    }
            }
        case .cold:
            // Otherwise the rollback would leave the value on disk, just before the log needs it.
            let tier = unsafe item.cold.pointee.tier
            guard let loaded = unsafe source.item.cold.pointee.loaded,
                tier.pressure.warmingAllowance >= loaded.heapBytes
            else { return 0 }
            tier.pressure.warmingAllowance -= loaded.heapBytes
            let copy = OpenItem(key: Span(), headroom: 0, hasExpiry: false)
            copy.copyValue(of: loaded)
            unsafe item.cold.pointee.cache(copy)
            return 0
        default: return 0
        }
    }

    /// Turns a list of one leaf into a tree.
    func makeListTree() {
        let tree = ListTree(item.pack)
        set(.integer, payload: 0)
        setBoxed(tree, form: .listTree)
    }

    /// The progress of freeing a value in slices.
    struct Freed {
        /// Blocks that may still be freed in this slice.
        var budget: Int
        /// Heap bytes freed.
        var bytes = 0
        /// Bytes that freed trees had counted but not released, because a frozen copy owns those
        /// nodes now. Negative if a frozen copy was the last owner of nodes.
        var residue = 0
    }

    /// Bytes of a string that count as one block, because freeing their pages takes about as long.
    private static let bytesPerUnit = 16 * 1024

    /// Frees at most as many blocks of the value as the budget allows; returns true when nothing is
    /// left. After the first call the value may only be freed further.
    func freeValue(_ freed: inout Freed) -> Bool {
        guard freed.budget > 0 else { return false }
        freed.budget -= 1
        switch item.form {
        case .listTree:
            let tree = unsafe item.listTree
            let before = unsafe tree.pointee.bytes
            let isEmpty = unsafe tree.pointee.free(&freed.budget)
            unsafe freed.bytes += before - tree.pointee.bytes
            guard isEmpty else { return false }
            unsafe freed.residue += tree.pointee.bytes
            freed.bytes += HeapBlock.box(of: ListTree.self)
        case .hashTree, .setTree:
            guard unsafe free(&item.tree.pointee, &freed) else { return false }
            freed.bytes += HeapBlock.box(of: RankedTree.self)
        case .sortedSetTrees:
            let trees = unsafe item.sortedSetTrees
            guard unsafe free(&trees.pointee.byScore, &trees.pointee.byMember, &freed) else {
                return false
            }
            freed.bytes += HeapBlock.box(of: SortedSetTrees.self)
        case .timedHash:
            let hash = item.timedHash
            // The parts count for themselves.
            freed.budget += 1
            guard OpenItem(part: hash.fields).freeValue(&freed),
                OpenItem(part: hash.times).freeValue(&freed)
            else { return false }
            freed.bytes += item.heapBytes - item.blockBytes
        case .composite:
            let type = item.compositeType
            for index in 0..<type.treeCount {
                let isLast = index == type.treeCount - 1
                // Do not count the residue of an already freed tree twice.
                guard type.withTree(index, of: item, { !isLast && $0.isFreed || free(&$0, &freed) })
                else { return false }
            }
            freed.bytes += type.heapBytesWithoutTrees(of: item)
        case .buffer, .shared:
            guard freeString(&freed) else { return false }
        default:
            freed.bytes += item.heapBytes - item.blockBytes
        }
        clearValue()
        return true
    }

    /// Frees a string's bytes from the end. Returns true when the rest is small enough to free at
    /// once.
    private func freeString(_ freed: inout Freed) -> Bool {
        let before = item.heapBytes
        unshare()
        if item.form == .buffer {
            let capacity = unsafe item.box(of: ByteBuffer.self).pointee.capacity
            let rest = capacity - min(freed.budget, capacity) * Self.bytesPerUnit
            if rest >= Self.bytesPerUnit {
                freed.budget = 0
                unsafe item.box(of: ByteBuffer.self).pointee.shrink(toCapacity: rest)
                freed.bytes += before - item.heapBytes
                return false
            }
            freed.budget -= min(freed.budget, capacity / Self.bytesPerUnit)
        }
        // Otherwise something else still refers to the bytes, and nothing is freed here.
        freed.bytes += before - item.blockBytes
        return true
    }

    private func free(
        _ first: inout RankedTree, _ second: inout RankedTree, _ freed: inout Freed
    ) -> Bool {
        // Do not count the residue of an already freed tree twice.
        (first.isFreed || free(&first, &freed)) && free(&second, &freed)
    }

    private func free(_ tree: inout RankedTree, _ freed: inout Freed) -> Bool {
        let before = tree.bytes
        let isEmpty = tree.free(&freed.budget)
        freed.bytes += before - tree.bytes
        if isEmpty { freed.residue += tree.bytes }
        return isEmpty
    }

    /// Bytes of nodes copied since the last call because an image owns the old ones.
    func takeCopiedBytes() -> Int {
        switch item.form {
        case .listTree: return unsafe exchange(&item.listTree.pointee.copiedBytes, with: 0)
        case .hashTree, .setTree: return unsafe item.tree.pointee.takeCopiedBytes()
        case .sortedSetTrees:
            let trees = unsafe item.sortedSetTrees
            return unsafe trees.pointee.byScore.takeCopiedBytes()
                + trees.pointee.byMember.takeCopiedBytes()
        case .timedHash: return sumOfParts { $0.takeCopiedBytes() }
        case .composite: return item.compositeType.sumOverTrees(of: item) { $0.takeCopiedBytes() }
        default: return 0
        }
    }
}
