internal import Bytes

extension Keyspace {
    /// Sets `name` in `database` to a copy of a key's value, with the same encoding and expiry,
    /// replacing any value. All handles are stale afterwards.
    ///
    /// O(n): the trees of two keys cannot share nodes, because each accounts for its own memory.
    public mutating func copy(_ handle: KeyHandle, to name: Span<UInt8>, in database: Int) {
        let source = item(of: handle)
        let target = site(of: name, in: database)
        invariant(
            database != handle.site.database || ContentOrder.compare(source.key, name) != .equal,
            "copied a key to itself")
        let headroom = source.form == .embedded ? source.embeddedBytes.count : 0
        let expiry: ExpiryChange = source.hasExpiry ? .set(source.expiry) : .remove
        core.put(name, at: target, headroom: headroom, expiry: expiry, now: logTime) {
            $0.copyValue(of: source)
        }
    }

    /// The work of `copy`: the number of elements, and of pieces of 64 bytes. O(n) for large
    /// collections.
    public func copyingEffort(_ handle: KeyHandle) -> Int {
        guard kind(of: handle) != .string else { return length(ofString: handle) / 64 }
        let item = value(of: handle)
        return item.elementCount + item.treeBytes / 64
    }

    /// What an element takes in a tree besides its bytes, with half-full nodes.
    public static let elementOverheadBytes = 24

    /// Roughly the memory of a key's value, in bytes. Unlike `bytes(of:)` it depends only on the
    /// content, so all replicas agree on it. O(n) for large collections.
    public func logicalBytes(_ handle: KeyHandle) -> Int {
        kind(of: handle) == .string ? length(ofString: handle) : value(of: handle).logicalBytes
    }

    /// The length of a string in bytes. A cold one is not loaded.
    public func length(ofString handle: KeyHandle) -> Int {
        let item = item(of: handle)
        return item.form == .cold ? item.coldBytes : string(handle).count
    }
}

// The logical size of a collection that is not stored under a key yet.
extension CollectionHandle { public var logicalBytes: Int { item.logicalBytes } }

extension Item {
    fileprivate var logicalBytes: Int {
        switch form {
        case .hashPack, .sortedSetPack: return pack.byteCount
        case .intset: return 8 * elementCount
        case .sortedSetTrees:
            var bytes = 0
            unsafe sortedSetTrees.pointee.byMember.forEach(in: 0..<elementCount) { _, key, _ in
                bytes += key.count + Keyspace.elementOverheadBytes
                return true
            }
            // Each member is in two trees.
            return 2 * bytes
        default: return treeBytes + elementCount * Keyspace.elementOverheadBytes
        }
    }

    /// Bytes of the elements in trees; 0 for small collections. A short list may be a pack on one replica and a tree on
    /// another, so both forms count alike.
    fileprivate var treeBytes: Int {
        var bytes = 0
        switch form {
        case .listPack:
            _ = pack.lendRun(from: 0, atMost: .max) {
                bytes += $0.count
                return true
            }
        case .listTree:
            unsafe listTree.pointee.forEach(in: 0..<elementCount) {
                bytes += $0.count
                return true
            }
        case .hashTree, .setTree: bytes = unsafe tree.pointee.contentBytes
        case .timedHash: bytes = timedHash.fields.treeBytes + timedHash.times.elementCount * 64
        case .composite:
            bytes =
                compositeType.headBytes(of: self)
                + compositeType.sumOverTrees(of: self) { $0.contentBytes }
        default: break
        }
        return bytes
    }
}

extension RankedTree {
    /// The bytes of keys and values. Unlike those of the nodes, they do not depend on the tree's history.
    fileprivate var contentBytes: Int {
        var bytes = 0
        forEach(in: 0..<count) { _, key, value in
            bytes += key.count + value.count
            return true
        }
        return bytes
    }
}

extension OpenItem {
    func copyValue(of source: Item) {
        switch source.form {
        case .integer: setInteger(source.integer)
        case .embedded: setEmbedded(source.embeddedBytes)
        case .buffer, .shared:
            setBoxed(ByteBuffer(copying: source.stringBytes), form: .buffer)
        case .listPack, .hashPack, .sortedSetPack:
            setEmpty(source.form)
            setPack(source.pack.copied())
        case .intset:
            setEmpty(.intset)
            setIntegers(source.integers.copied())
        case .listTree:
            var tree = ListTree()
            unsafe source.listTree.pointee.forEach(in: 0..<source.elementCount) {
                tree.insert($0, at: tree.count)
                return true
            }
            setBoxed(tree, form: .listTree)
            shrinkListTree()
        case .hashTree, .setTree:
            setBoxed(unsafe Self.copy(source.tree.pointee), form: source.form)
        case .sortedSetTrees:
            var trees = SortedSetTrees()
            trees.byScore = unsafe Self.copy(source.sortedSetTrees.pointee.byScore)
            trees.byMember = unsafe Self.copy(source.sortedSetTrees.pointee.byMember)
            setBoxed(trees, form: .sortedSetTrees)
        case .timedHash: setTimedHash(like: source) { $0.copyValue(of: $1.item) }
        case .composite: source.compositeType.copy(source, to: self) { Self.copy($0) }
        case .cold: setBoxed(unsafe ColdValue(sharing: source.cold.pointee), form: .cold)
        }
        isRaw = source.isRaw
    }

    private static func copy(_ tree: borrowing RankedTree) -> RankedTree {
        var copy = RankedTree()
        tree.forEach(in: 0..<tree.count) { prefix, key, value in
            let isNew = copy.insert(prefix, key, value)
            invariant(isNew, "a tree held a key twice")
            return true
        }
        return copy
    }
}
