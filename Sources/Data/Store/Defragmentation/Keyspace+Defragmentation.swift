internal import Bytes

extension Keyspace {
    /// Whether `defragment` may be called. An image or a speculative execution refers to blocks by their addresses.
    public var canDefragment: Bool { !core.state.isKeeping }

    /// Continues with a pass for about `budget` heap blocks, and returns whether it is done with this keyspace. All handles are
    /// stale afterwards. Nothing that a command can see changes, nor does `memoryBytes`.
    public mutating func defragment(_ pass: inout Defragmentation, budget: Int) -> Bool {
        invariant(canDefragment, "blocks move under an image or a speculative execution")
        core.state.version &+= 1
        pass.beginSlice(budget: budget)
        return pass.each(Self.databaseCount) { [core] in core.state.databases[$1].defragment(&$0) }
    }
}

// Like all functions of this name, these return false if the slice has ended first, and then continue there the next time.

extension OpenItem {
    /// Moves the other blocks of the item's value.
    func defragmentValue(_ pass: inout Defragmentation) -> Bool {
        switch item.form {
        case .integer, .embedded: break
        case .buffer:
            unsafe moveBox(ByteBuffer.self, &pass).pointee.moveMemory {
                unsafe pass.move($0, bytes: $1)
            }
        case .shared: unsafe moveBox(SharedSlice.self, &pass)
        case .cold: unsafe moveBox(ColdValue.self, &pass)
        case .listPack, .hashPack, .sortedSetPack: setPack(item.pack.moved(&pass))
        case .intset: setIntegers(item.integers.moved(&pass))
        case .listTree: return unsafe moveBox(ListTree.self, &pass).pointee.defragment(&pass)
        case .hashTree, .setTree:
            return unsafe moveBox(RankedTree.self, &pass).pointee.defragment(&pass)
        case .sortedSetTrees:
            let trees = unsafe moveBox(SortedSetTrees.self, &pass)
            return pass.each(2) {
                unsafe $1 == 0
                    ? trees.pointee.byScore.defragment(&$0) : trees.pointee.byMember.defragment(&$0)
            }
        case .composite:
            let type = item.compositeType
            unsafe moveBox(CompositeType.self, bytes: type.boxBytes, &pass)
            type.moveHead(of: item, &pass)
            return pass.each(type.treeCount) { pass, index in
                type.withTree(index, of: item) { $0.defragment(&pass) }
            }
        case .timedHash:
            let hash = item.timedHash
            return pass.each(2) {
                OpenItem(part: $1 == 0 ? hash.fields : hash.times).defragmentValue(&$0)
            }
        }
        return true
    }

    @discardableResult
    func moveBox<T: ~Copyable>(
        _: T.Type, bytes: Int = MemoryLayout<T>.size, _ pass: inout Defragmentation
    ) -> UnsafeMutablePointer<T> {
        let box = unsafe pass.move(UnsafeMutableRawPointer(item.box(of: T.self)), bytes: bytes)
        replacePayload(UInt64(UInt(bitPattern: box)))
        return unsafe box.assumingMemoryBound(to: T.self)
    }
}

extension TreeNode {
    /// Moves this node and those below it. What a frozen copy shares stays where it is.
    mutating func defragment(
        height: Int, _ pass: inout Defragmentation,
        leaf: (TreeNode, inout Defragmentation) -> TreeNode
    ) -> Bool {
        guard !isShared else { return true }
        guard height > 0 else {
            self = leaf(self, &pass)
            return true
        }
        let branch = TreeBranch(self).moved(&pass)
        self = branch.node
        return pass.each(branch.count) { pass, index in
            var child = branch.child(index)
            let isDone = child.defragment(height: height - 1, &pass, leaf: leaf)
            branch.update(index, child, prefix: branch.prefix(index), size: branch.size(index))
            return isDone
        }
    }
}
