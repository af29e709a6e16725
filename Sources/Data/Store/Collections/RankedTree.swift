internal import Bytes

/// Byte strings with values, sorted by (64-bit prefix, key) and indexed by rank: the basis of large
/// hashes, sets and sorted sets.
///
/// A hash or set sorts by (SipHash of the member, member): this content order, in which it
/// iterates, does not depend on its history. A sorted set sorts by (score, member) in one tree and
/// finds scores by member in another. Lookup, insertion, removal, the rank of an entry and the
/// entry at a rank are all O(log n). Nothing is ever rehashed, so no single command pays for
/// growth. A change during an image (`frozenCopy`) copies nodes of 4 KB.
///
/// It is a B+tree with packed leaves (`TreeLeaf`) and branches that store sizes (`TreeBranch`). A
/// hash table with open addressing finds a key in one step less, but has no ranks and doubles all
/// at once; a skip list has ranks but needs an allocation per entry.
///
/// Invariants: entries ascend strictly; every branch stores its children's sizes and first
/// prefixes; no node is empty; a root branch has at least two children. Small neighbours are merged
/// when they fit into three quarters of a node, so at least about a third of the space is used.
public struct RankedTree: ~Copyable {
    private typealias Nodes = TreeNodes<TreeLeaf>

    private var root: TreeNode?
    /// Levels of branches above the leaves.
    private var height = 0
    /// The number of entries.
    public private(set) var count = 0
    /// Heap bytes of the nodes, including those shared with a frozen copy. A frozen copy starts at
    /// 0 and goes negative when it frees nodes as their last owner, so the sum over both is always
    /// right.
    private(set) var bytes = 0
    /// Bytes of nodes copied because a frozen copy keeps the old ones. The tree's owner charges
    /// them to the image and resets this.
    var copiedBytes = 0

    public init() {}

    deinit {
        var all = Int.max
        var ignored = 0
        if let root { Nodes.free(root, height, &all, &ignored) }
    }

    /// A read-only copy that shares all nodes: O(1). Later changes of this tree do not affect it.
    func frozenCopy() -> RankedTree {
        var copy = RankedTree()
        root?.retain()
        copy.root = root
        copy.height = height
        copy.count = count
        return copy
    }

    /// Lets a frozen copy count the bytes of the original, which it is to replace. Returns them.
    mutating func countBytes(of original: borrowing RankedTree) -> Int {
        bytes = original.bytes
        return bytes
    }

    /// Frees at most `budget` nodes, last entries first; returns true when none is left. After the
    /// first call the tree may only be freed further.
    mutating func free(_ budget: inout Int) -> Bool {
        if let root, Nodes.free(root, height, &budget, &bytes) { self.root = nil }
        return root == nil
    }

    /// Returns `copiedBytes`, and resets it.
    mutating func takeCopiedBytes() -> Int { exchange(&copiedBytes, with: 0) }

    var isFreed: Bool { root == nil }

    /// Lets a pass move the nodes.
    mutating func defragment(_ pass: inout Defragmentation) -> Bool {
        let height = height
        return root?.defragment(height: height, &pass) { TreeLeaf($0).moved(&$1).node } ?? true
    }

    // MARK: Lookup

    /// Calls `body` with the value of (prefix, key); nil if there is no such entry.
    public func withValue<R>(
        _ prefix: UInt64, _ key: Span<UInt8>, _ body: (Span<UInt8>) -> R
    ) -> R? {
        guard var node = root else { return nil }
        for level in stride(from: height, to: 0, by: -1) {
            let branch = TreeBranch(node)
            node = branch.child(Self.child(of: branch, level, prefix, key))
        }
        let leaf = TreeLeaf(node)
        let place = leaf.search(prefix, key)
        return place.found ? body(leaf.value(place.index)) : nil
    }

    func contains(_ prefix: UInt64, _ key: Span<UInt8>) -> Bool {
        withValue(prefix, key) { _ in true } ?? false
    }

    /// The number of entries before (prefix, key), and whether that entry exists.
    public func rank(_ prefix: UInt64, _ key: Span<UInt8>) -> (rank: Int, found: Bool) {
        guard var node = root else { return (0, false) }
        var before = 0
        for level in stride(from: height, to: 0, by: -1) {
            let branch = TreeBranch(node)
            let child = Self.child(of: branch, level, prefix, key)
            before += branch.entries(before: child)
            node = branch.child(child)
        }
        let place = TreeLeaf(node).search(prefix, key)
        return (before + place.index, place.found)
    }

    /// The child of `branch` that contains (prefix, key) or would contain it.
    private static func child(
        of branch: TreeBranch, _ level: Int, _ prefix: UInt64, _ key: Span<UInt8>
    ) -> Int {
        let high = branch.childrenBeginning(below: prefix, orAt: true)
        if high == 0 { return 0 }
        if branch.prefix(high - 1) < prefix { return high - 1 }
        // Several children begin with exactly this prefix, so compare their first keys.
        let low = branch.childrenBeginning(below: prefix, orAt: false)
        let next = (low..<high).partitionPoint {
            let first = leftmostLeaf(branch.child($0), level - 1)
            return ContentOrder.compare(first.key(0), key) == .after
        }
        return max(next - 1, 0)
    }

    private static func leftmostLeaf(_ node: TreeNode, _ height: Int) -> TreeLeaf {
        var node = node
        for _ in 0..<height { node = TreeBranch(node).child(0) }
        return TreeLeaf(node)
    }

    // MARK: Differences

    /// The entries of a tree that have not been visited, as subtrees with the first one last.
    private struct Remainder {
        var nodes: [(node: TreeNode, height: Int)]
        /// Within the first subtree, which is then a leaf.
        var entry = 0

        var height: Int { nodes.last?.height ?? 0 }
        var leaf: TreeLeaf? { nodes.last.map { TreeLeaf($0.node) } }

        mutating func descend() {
            let (node, height) = nodes.removeLast()
            let branch = TreeBranch(node)
            nodes += (0..<branch.count).reversed().map { (branch.child($0), height - 1) }
        }

        mutating func advance() {
            entry += 1
            guard entry == leaf?.count else { return }
            entry = 0
            nodes.removeLast()
        }
    }

    /// Calls `body` with each entry that was added, changed or removed since `old`, in order. Shared nodes are skipped, so
    /// against a `frozenCopy` the work is in proportion to the changes.
    func forEachDifference(
        from old: borrowing RankedTree,
        _ body: (_ prefix: UInt64, _ key: Span<UInt8>, _ value: Span<UInt8>, _ isRemoved: Bool) ->
            Void
    ) {
        let heights = (old: old.height, new: height)
        var before = Remainder(nodes: old.root.map { [($0, heights.old)] } ?? [])
        var after = Remainder(nodes: root.map { [($0, heights.new)] } ?? [])
        while !before.nodes.isEmpty || !after.nodes.isEmpty {
            if before.entry == 0, after.entry == 0,
                before.nodes.last?.node == after.nodes.last?.node
            {
                before.nodes.removeLast()
                after.nodes.removeLast()
            } else if before.height > after.height {
                before.descend()
            } else if after.height > 0 {
                after.descend()
            } else {
                Self.compareFirst(&before, &after, body)
            }
        }
    }

    /// Consumes the lower one of the two first entries, or both if they have the same key.
    private static func compareFirst(
        _ before: inout Remainder, _ after: inout Remainder,
        _ body: (UInt64, Span<UInt8>, Span<UInt8>, Bool) -> Void
    ) {
        let (was, now) = (before.entry, after.entry)
        var isRemoved = after.leaf == nil
        if let old = before.leaf, let new = after.leaf {
            isRemoved = old.prefix(was) < new.prefix(now)
            if old.prefix(was) == new.prefix(now) {
                let order = ContentOrder.compare(old.key(was), new.key(now))
                isRemoved = order == .before
                if order == .equal {
                    before.advance()
                    if ContentOrder.compare(old.value(was), new.value(now)) == .equal {
                        return after.advance()
                    }
                }
            }
        }
        if isRemoved, let old = before.leaf {
            body(old.prefix(was), old.key(was), Span(), true)
            before.advance()
        } else if let new = after.leaf {
            body(new.prefix(now), new.key(now), new.value(now), false)
            after.advance()
        }
    }

    // MARK: By rank

    /// Calls `body` with the entry at `rank`.
    public func withEntry<R>(
        at rank: Int, _ body: (_ prefix: UInt64, _ key: Span<UInt8>, _ value: Span<UInt8>) -> R
    ) -> R {
        invariant(rank >= 0 && rank < count, "rank out of range")
        let (leaf, entry) = Nodes.leaf(ofRank: rank, root!, height)
        return body(leaf.prefix(entry), leaf.key(entry), leaf.value(entry))
    }

    /// Calls `body` with the entries in `ranks`, in either direction, until it returns false.
    public func forEach(
        in ranks: Range<Int>, descending: Bool = false,
        _ body: (_ prefix: UInt64, _ key: Span<UInt8>, _ value: Span<UInt8>) -> Bool
    ) {
        invariant(ranks.lowerBound >= 0 && ranks.upperBound <= count, "ranks out of range")
        guard let root, !ranks.isEmpty else { return }
        _ = Self.visit(root, height, ranks, descending, body)
    }

    private static func visit(
        _ node: TreeNode, _ height: Int, _ ranks: Range<Int>, _ descending: Bool,
        _ body: (UInt64, Span<UInt8>, Span<UInt8>) -> Bool
    ) -> Bool {
        if height == 0 {
            let leaf = TreeLeaf(node)
            for step in 0..<ranks.count {
                let entry = descending ? ranks.upperBound - 1 - step : ranks.lowerBound + step
                if !body(leaf.prefix(entry), leaf.key(entry), leaf.value(entry)) { return false }
            }
            return true
        }
        let branch = TreeBranch(node)
        let first = branch.child(ofRank: ranks.lowerBound)
        let last = branch.child(ofRank: ranks.upperBound - 1)
        for step in 0...(last.index - first.index) {
            let child = descending ? last.index - step : first.index + step
            let low = child == first.index ? first.rank : 0
            let high = child == last.index ? last.rank + 1 : branch.size(child)
            if !visit(branch.child(child), height - 1, low..<high, descending, body) {
                return false
            }
        }
        return true
    }

    // MARK: Scanning

    /// One step of a scan in prefix order, for the SCAN family.
    ///
    /// A cursor is the upper 48 bits of the next prefix, so that it stays exact in clients that
    /// keep it in a double. Entries that share those bits are passed on together. So an entry that
    /// exists during the whole scan is passed on exactly once, even while the collection grows and
    /// shrinks.
    ///
    /// - Parameters:
    ///   - cursor: 0 to begin. A number that no scan returned ends the scan or continues somewhere.
    ///   - wanted: the minimum number of entries to pass on, unless the end comes first.
    /// - Returns: the next cursor, 0 at the end.
    func scan(
        from cursor: UInt64, wanted: Int, _ body: (_ key: Span<UInt8>, _ value: Span<UInt8>) -> Void
    ) -> UInt64 {
        guard cursor < 1 << 48 else { return 0 }
        var last: UInt64?
        var lent = 0
        var next: UInt64 = 0
        forEach(in: rank(cursor << 16, Span()).rank..<count) { prefix, key, value in
            let position = prefix >> 16
            if lent >= wanted && position != last {
                next = position
                return false
            }
            body(key, value)
            lent += 1
            last = position
            return true
        }
        return next
    }

    // MARK: Insertion

    /// Inserts an entry, or replaces the value of an existing one. Returns true if it is new.
    public mutating func insert(_ prefix: UInt64, _ key: Span<UInt8>, _ value: Span<UInt8>) -> Bool
    {
        guard let root else {
            let leaf = TreeLeaf.empty(reserving: TreeLeaf.entrySize(key, value))
                .inserting(prefix, key, value, at: 0)
            self.root = leaf.node
            bytes += leaf.allocatedBytes
            count = 1
            return true
        }
        let before = count
        let change = insert(root, height, true, prefix, key, value)
        self.root = change.node
        if let split = change.split {
            let branch = TreeBranch.empty()
            bytes += TreeBranch.allocatedBytes
            branch.insert(
                change.node, prefix: Self.prefix(change.node, height),
                size: Nodes.size(change.node, height), at: 0)
            branch.insert(
                split, prefix: Self.prefix(split, height), size: Nodes.size(split, height), at: 1)
            self.root = branch.node
            height += 1
        }
        return count > before
    }

    /// Inserts below `node`. Returns its replacement, and a right neighbour if it split.
    /// `rightmost`: whether this node is the last of its level.
    private mutating func insert(
        _ node: TreeNode, _ height: Int, _ rightmost: Bool,
        _ prefix: UInt64, _ key: Span<UInt8>, _ value: Span<UInt8>
    ) -> (node: TreeNode, split: TreeNode?) {
        let node = Nodes.owned(node, height, &copiedBytes)
        if height == 0 { return insert(inLeaf: TreeLeaf(node), rightmost, prefix, key, value) }
        let branch = TreeBranch(node)
        let child = Self.child(of: branch, height, prefix, key)
        let change = insert(
            branch.child(child), height - 1, rightmost && child == branch.count - 1,
            prefix, key, value)
        Self.update(branch, child, change.node, height - 1)
        guard let split = change.split else { return (node, nil) }
        branch.insert(
            split, prefix: Self.prefix(split, height - 1), size: Nodes.size(split, height - 1),
            at: child + 1)
        guard branch.count == TreeBranch.childrenMax else { return (node, nil) }
        let cut = rightmost ? branch.count - 2 : branch.count / 2
        bytes += TreeBranch.allocatedBytes
        return (node, branch.split(at: cut).node)
    }

    private mutating func insert(
        inLeaf leaf: TreeLeaf, _ rightmost: Bool,
        _ prefix: UInt64, _ key: Span<UInt8>, _ value: Span<UInt8>
    ) -> (node: TreeNode, split: TreeNode?) {
        let place = leaf.search(prefix, key)
        let before = leaf.allocatedBytes
        let changed: TreeLeaf
        if place.found {
            changed = leaf.settingValue(value, at: place.index)
        } else {
            changed = leaf.inserting(prefix, key, value, at: place.index)
            count += 1
        }
        bytes += changed.allocatedBytes - before
        let overfull =
            changed.count > TreeLeaf.entriesMax
            || (changed.used > TreeLeaf.heapMax && changed.count > 1)
        guard overfull else { return (changed.node, nil) }
        // Leave full leaves behind when insertions ascend, as with scores that are times.
        let appended = rightmost && place.index == changed.count - 1
        let right = changed.split(at: appended ? changed.count - 1 : changed.splitIndex)
        bytes += right.allocatedBytes
        guard appended || changed.count == 1 else { return (changed.node, right.node) }
        let full = changed.allocatedBytes
        let left = changed.fitted()
        bytes += left.allocatedBytes - full
        return (left.node, right.node)
    }

    /// Lets `body` change the bytes of a value in place. Returns false if there is no such entry.
    public mutating func updateValue(
        _ prefix: UInt64, _ key: Span<UInt8>, _ body: (inout MutableSpan<UInt8>) -> Void
    ) -> Bool {
        guard let top = root else { return false }
        var node = Nodes.owned(top, height, &copiedBytes)
        root = node
        for level in stride(from: height, to: 0, by: -1) {
            let branch = TreeBranch(node)
            let child = Self.child(of: branch, level, prefix, key)
            node = branch.child(child)
            guard node.isShared else { continue }
            node = Nodes.owned(node, level - 1, &copiedBytes)
            Self.update(branch, child, node, level - 1)
        }
        let leaf = TreeLeaf(node)
        let place = leaf.search(prefix, key)
        if place.found { leaf.updateValue(at: place.index, body) }
        return place.found
    }

    // MARK: Removal

    /// Removes (prefix, key). Returns false if it does not exist.
    public mutating func remove(_ prefix: UInt64, _ key: Span<UInt8>) -> Bool {
        let place = rank(prefix, key)
        if place.found { remove(at: place.rank) }
        return place.found
    }

    /// Removes the entry at `rank`.
    public mutating func remove(at rank: Int) {
        invariant(rank >= 0 && rank < count, "rank out of range")
        root = remove(root!, height, rank)
        count -= 1
        while height > 0, let root, TreeBranch(root).count == 1 {
            self.root = TreeBranch(root).child(0)
            TreeBranch(root).destroy()
            bytes -= TreeBranch.allocatedBytes
            height -= 1
        }
        if root == nil { height = 0 }
        invariant((root == nil) == (count == 0), "a tree's count and root disagree")
    }

    /// Removes an entry below `node`. Returns the replacement of `node`, nil if nothing is left.
    private mutating func remove(_ node: TreeNode, _ height: Int, _ rank: Int) -> TreeNode? {
        let node = Nodes.owned(node, height, &copiedBytes)
        if height == 0 {
            let leaf = TreeLeaf(node)
            let before = leaf.allocatedBytes
            if leaf.count == 1 {
                leaf.destroy()
                bytes -= before
                return nil
            }
            let changed = leaf.removing(at: rank)
            bytes += changed.allocatedBytes - before
            return changed.node
        }
        let branch = TreeBranch(node)
        let place = branch.child(ofRank: rank)
        guard let child = remove(branch.child(place.index), height - 1, place.rank) else {
            branch.remove(place.index)
            if branch.count > 0 { return node }
            branch.destroy()
            bytes -= TreeBranch.allocatedBytes
            return nil
        }
        Self.update(branch, place.index, child, height - 1)
        if Self.isSmall(child, height - 1) {
            if place.index + 1 < branch.count {
                join(branch, place.index, height - 1)
            } else if place.index > 0 {
                join(branch, place.index - 1, height - 1)
            }
        }
        return node
    }

    private static func isSmall(_ node: TreeNode, _ height: Int) -> Bool {
        if height > 0 { return TreeBranch(node).count < TreeBranch.childrenMax / 4 }
        let leaf = TreeLeaf(node)
        return leaf.count < TreeLeaf.entriesMax / 4 && leaf.used < TreeLeaf.heapMax / 4
    }

    /// Merges child `index` with the next one if both together fill at most three quarters of a
    /// node.
    private mutating func join(_ branch: TreeBranch, _ index: Int, _ height: Int) {
        let left = branch.child(index)
        let right = branch.child(index + 1)
        let fits: Bool
        if height > 0 {
            let count = TreeBranch(left).count + TreeBranch(right).count
            fits = count <= TreeBranch.childrenMax * 3 / 4
        } else {
            let (one, other) = (TreeLeaf(left), TreeLeaf(right))
            fits =
                one.count + other.count <= TreeLeaf.entriesMax * 3 / 4
                && one.used + other.used <= TreeLeaf.heapMax * 3 / 4
        }
        guard fits else { return }
        let one = Nodes.owned(left, height, &copiedBytes)
        let other = Nodes.owned(right, height, &copiedBytes)
        let before = Nodes.nodeBytes(one, height) + Nodes.nodeBytes(other, height)
        let joined: TreeNode
        if height > 0 {
            TreeBranch(one).absorb(TreeBranch(other))
            joined = one
        } else {
            joined = TreeLeaf(one).appending(TreeLeaf(other)).node
            TreeLeaf(other).destroy()
        }
        bytes += Nodes.nodeBytes(joined, height) - before
        branch.remove(index + 1)
        Self.update(branch, index, joined, height)
    }

    // MARK: Nodes of either kind

    private static func prefix(_ node: TreeNode, _ height: Int) -> UInt64 {
        height > 0 ? TreeBranch(node).prefix(0) : TreeLeaf(node).prefix(0)
    }

    private static func update(
        _ branch: TreeBranch, _ index: Int, _ child: TreeNode, _ childHeight: Int
    ) {
        branch.update(
            index, child, prefix: prefix(child, childHeight), size: Nodes.size(child, childHeight))
    }

    // MARK: Invariants

    /// Checks the whole tree. O(n), for tests and the simulator.
    public func checkInvariants() {
        guard let root else {
            invariant(count == 0 && height == 0, "an empty tree has a count or a height")
            invariant(bytes == 0, "an empty tree has bytes")
            return
        }
        invariant(Nodes.countBytes(root, height) == bytes, "a tree's bytes are wrong")
        invariant(height == 0 || TreeBranch(root).count > 1, "the root has one child")
        invariant(Self.check(root, height) == count, "a tree's count is wrong")
        var previous = ByteBuffer()
        var previousPrefix: UInt64 = 0
        var first = true
        forEach(in: 0..<count) { prefix, key, _ in
            let ascends =
                prefix > previousPrefix
                || (prefix == previousPrefix
                    && ContentOrder.compare(previous.readable, key) == .before)
            invariant(first || ascends, "a tree's entries do not ascend")
            previous.removeAll()
            previous.append(key)
            previousPrefix = prefix
            first = false
            return true
        }
    }

    private static func check(_ node: TreeNode, _ height: Int) -> Int {
        if height == 0 {
            let leaf = TreeLeaf(node)
            invariant(leaf.count > 0, "a leaf is empty")
            invariant(leaf.count <= TreeLeaf.entriesMax, "a leaf has too many entries")
            return leaf.count
        }
        let branch = TreeBranch(node)
        invariant(branch.count > 0 && branch.count < TreeBranch.childrenMax, "a branch's fill")
        var total = 0
        for child in 0..<branch.count {
            let size = check(branch.child(child), height - 1)
            invariant(size == branch.size(child), "a branch has a wrong size")
            invariant(
                branch.prefix(child) == prefix(branch.child(child), height - 1),
                "a branch has a wrong first prefix")
            total += size
        }
        invariant(total == branch.total, "a branch's total is wrong")
        return total
    }
}
