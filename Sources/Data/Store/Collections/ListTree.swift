internal import Bytes

/// The elements of a long list: a tree of listpacks, indexed by rank.
///
/// Leaves are listpacks of at most `nodeBytesMax` bytes (`list-max-listpack-size -2`); a larger
/// element is alone in its leaf. Branches are `TreeBranch`es whose prefixes are unused. Finding an
/// index takes O(log n), and a push or pop at either end walks down one edge. Leaf boundaries
/// depend on history and are never visible. Nodes are shared with a frozen copy as in `RankedTree`.
/// Rejected: a deque of listpacks, because a frozen copy of it is O(n) and LINDEX walks it.
///
/// Invariants: no node is empty; a root branch has at least two children; `count` and the branches'
/// sizes agree with the leaves' counts.
struct ListTree: ~Copyable {
    private typealias Nodes = TreeNodes<Listpack>

    private(set) var root: TreeNode?
    /// Levels of branches above the leaves.
    private(set) var height = 0
    /// The number of elements.
    private(set) var count = 0
    /// As in `RankedTree`.
    private(set) var bytes = 0
    /// As in `RankedTree`.
    var copiedBytes = 0

    /// Limit of one leaf, as in Redis by default.
    static let nodeBytesMax = 8192

    init() {}

    /// A tree of one leaf, or an empty tree for an empty pack.
    init(_ pack: Listpack) {
        guard !pack.isEmpty else { return }
        root = pack.node
        count = pack.count
        bytes = pack.allocatedBytes
    }

    deinit {
        var all = Int.max
        var ignored = 0
        if let root { Nodes.free(root, height, &all, &ignored) }
    }

    /// Takes the only leaf out of the tree, which is then empty. Returns an empty pack if there is
    /// none.
    mutating func takeLeaf() -> Listpack {
        invariant(height == 0, "a list of several leaves taken as one")
        let pack = root.map { Listpack($0) } ?? Listpack()
        root = nil
        count = 0
        bytes = 0
        return pack
    }

    /// A read-only copy that shares all nodes: O(1).
    func frozenCopy() -> ListTree {
        var copy = ListTree()
        root?.retain()
        copy.root = root
        copy.height = height
        copy.count = count
        return copy
    }

    /// Lets a frozen copy count the bytes of the original, which it is to replace. Returns them.
    mutating func countBytes(of original: borrowing ListTree) -> Int {
        bytes = original.bytes
        return bytes
    }

    /// Frees at most `budget` nodes; returns true when none is left. After the first call the tree
    /// may only be freed further.
    mutating func free(_ budget: inout Int) -> Bool {
        if let root, Nodes.free(root, height, &budget, &bytes) { self.root = nil }
        return root == nil
    }

    /// Lets a pass move the nodes.
    mutating func defragment(_ pass: inout Defragmentation) -> Bool {
        let height = height
        return root?.defragment(height: height, &pass) { Listpack($0).moved(&$1).node } ?? true
    }

    // MARK: Reading

    /// The leaf that holds the element at `rank`, and the element's index in that leaf.
    func leaf(ofRank rank: Int) -> (pack: Listpack, entry: Int) {
        invariant(rank >= 0 && rank < count, "list index out of bounds")
        return Nodes.leaf(ofRank: rank, root!, height)
    }

    /// Calls `body` with the elements of `ranks` in order, until it returns false.
    func forEach(in ranks: Range<Int>, _ body: (Span<UInt8>) -> Bool) {
        var rank = ranks.lowerBound
        while rank < ranks.upperBound {
            let place = leaf(ofRank: rank)
            let lent = place.pack.lendRun(
                from: place.pack.offset(ofEntry: place.entry), atMost: ranks.upperBound - rank,
                body)
            guard let lent else { return }
            rank += lent
        }
    }

    // MARK: Inserting

    /// What replaces a node after an insertion below it.
    private struct Insertion {
        var node: TreeNode
        /// The new right neighbour if the node split.
        var split: TreeNode?
        /// The leaf was only split: the element belongs between the halves, which are both full.
        var isCutOnly = false
    }

    /// Inserts an element at `rank`.
    mutating func insert(_ element: Span<UInt8>, at rank: Int) {
        invariant(rank >= 0 && rank <= count, "list insertion out of bounds")
        guard let root else {
            self = ListTree(Listpack(of: element))
            return
        }
        let change = insert(root, height, element, rank, isFirst: true, isLast: true)
        grow(change.node, change.split)
        if change.isCutOnly { return insert(element, at: rank) }
        count += 1
    }

    /// Adds a branch above the root if the root has split.
    private mutating func grow(_ node: TreeNode, _ split: TreeNode?) {
        root = node
        guard let split else { return }
        let branch = TreeBranch.empty()
        bytes += TreeBranch.allocatedBytes
        branch.insert(node, prefix: 0, size: Nodes.size(node, height), at: 0)
        branch.insert(split, prefix: 0, size: Nodes.size(split, height), at: 1)
        root = branch.node
        height += 1
    }

    /// `isFirst`, `isLast`: whether this node is the first or last of its level.
    private mutating func insert(
        _ node: TreeNode, _ height: Int, _ element: Span<UInt8>, _ rank: Int,
        isFirst: Bool, isLast: Bool
    ) -> Insertion {
        if height == 0 {
            return insert(inLeaf: node, element, rank, isFirst: isFirst, isLast: isLast)
        }
        let node = Nodes.owned(node, height, &copiedBytes)
        let branch = TreeBranch(node)
        let place =
            rank == branch.total
            ? (index: branch.count - 1, rank: branch.size(branch.count - 1))
            : branch.child(ofRank: rank)
        var change = insert(
            branch.child(place.index), height - 1, element, place.rank,
            isFirst: isFirst && place.index == 0,
            isLast: isLast && place.index == branch.count - 1)
        Self.update(branch, place.index, change.node, height - 1)
        change.node = node
        guard let split = change.split else { return change }
        change.split = nil
        branch.insert(split, prefix: 0, size: Nodes.size(split, height - 1), at: place.index + 1)
        guard branch.count == TreeBranch.childrenMax else { return change }
        // Leave full branches behind, because pushes come in runs.
        let cut = isLast ? branch.count - 2 : isFirst ? 2 : branch.count / 2
        bytes += TreeBranch.allocatedBytes
        change.split = branch.split(at: cut).node
        return change
    }

    private mutating func insert(
        inLeaf node: TreeNode, _ element: Span<UInt8>, _ entry: Int, isFirst: Bool, isLast: Bool
    ) -> Insertion {
        let full = Listpack(node)
        let size = Listpack.entrySize(element.count)
        let fits = full.byteCount + size <= Self.nodeBytesMax
        if !fits, entry == 0 || entry == full.count {
            // Leave the full leaf unchanged and start a new one next to it.
            let fresh = Listpack(of: element)
            bytes += fresh.allocatedBytes
            return entry == 0
                ? Insertion(node: fresh.node, split: node)
                : Insertion(node: node, split: fresh.node)
        }
        var left = Listpack(Nodes.owned(node, 0, &copiedBytes))
        let before = left.allocatedBytes
        let offset = left.offset(ofEntry: entry)
        if fits {
            left.insert(element, at: offset)
            bytes += left.allocatedBytes - before
            return Insertion(node: left.node)
        }
        var right = left.split(at: offset, entries: left.count - entry)
        var isCutOnly = false
        if left.byteCount + size <= Self.nodeBytesMax {
            left.append(element)
        } else if right.byteCount + size <= Self.nodeBytesMax {
            right.insert(element, at: 0)
        } else {
            isCutOnly = true
        }
        bytes += left.allocatedBytes + right.allocatedBytes - before
        return Insertion(node: left.node, split: right.node, isCutOnly: isCutOnly)
    }

    // MARK: Editing a leaf

    /// Lets `body` change the leaf that holds the element at `rank`. `body` gets the element's
    /// index in that leaf, and may empty the leaf. With `joins`, small neighbours are merged
    /// afterwards.
    mutating func edit(
        leafOfRank rank: Int, joins: Bool, _ body: (inout Listpack, _ entry: Int) -> Void
    ) {
        invariant(rank >= 0 && rank < count, "list index out of bounds")
        root = edit(root!, height, rank, joins, body)
        collapse()
        count = root.map { Nodes.size($0, height) } ?? 0
    }

    private mutating func edit(
        _ node: TreeNode, _ height: Int, _ rank: Int, _ joins: Bool,
        _ body: (inout Listpack, Int) -> Void
    ) -> TreeNode? {
        let node = Nodes.owned(node, height, &copiedBytes)
        if height == 0 {
            var pack = Listpack(node)
            bytes -= pack.allocatedBytes
            body(&pack, rank)
            bytes += pack.allocatedBytes
            return pack.isEmpty ? nil : pack.node
        }
        let branch = TreeBranch(node)
        let place = branch.child(ofRank: rank)
        guard let child = edit(branch.child(place.index), height - 1, place.rank, joins, body)
        else {
            branch.remove(place.index)
            if branch.count > 0 { return node }
            branch.destroy()
            bytes -= TreeBranch.allocatedBytes
            return nil
        }
        Self.update(branch, place.index, child, height - 1)
        guard joins else { return node }
        if place.index + 1 < branch.count { join(branch, place.index, height - 1) }
        if place.index > 0 { join(branch, place.index - 1, height - 1) }
        return node
    }

    /// Merges child `index` with the next one if both together fill at most half a node.
    private mutating func join(_ branch: TreeBranch, _ index: Int, _ height: Int) {
        let left = branch.child(index)
        let right = branch.child(index + 1)
        let fits =
            height > 0
            ? TreeBranch(left).count + TreeBranch(right).count <= TreeBranch.childrenMax / 2
            : Listpack(left).byteCount + Listpack(right).byteCount <= Self.nodeBytesMax / 2
        guard fits else { return }
        let one = Nodes.owned(left, height, &copiedBytes)
        let other = Nodes.owned(right, height, &copiedBytes)
        let before = Nodes.nodeBytes(one, height) + Nodes.nodeBytes(other, height)
        let joined: TreeNode
        if height > 0 {
            TreeBranch(one).absorb(TreeBranch(other))
            joined = one
        } else {
            var pack = Listpack(one)
            var rest = Listpack(other)
            pack.append(contentsOf: rest)
            rest.destroy()
            joined = pack.node
        }
        bytes += Nodes.nodeBytes(joined, height) - before
        branch.remove(index + 1)
        Self.update(branch, index, joined, height)
    }

    /// Removes root branches that have only one child.
    private mutating func collapse() {
        while height > 0, let root, TreeBranch(root).count == 1 {
            // Only a branch without other owners may give its child away.
            let own = Nodes.owned(root, height, &copiedBytes)
            self.root = TreeBranch(own).child(0)
            TreeBranch(own).destroy()
            bytes -= TreeBranch.allocatedBytes
            height -= 1
        }
        if root == nil { height = 0 }
    }

    // MARK: Cutting

    /// Cuts off the elements from `rank` on and returns them as a tree. O(log n), plus a walk over
    /// the nodes of the shorter part to count its bytes.
    mutating func split(at rank: Int) -> ListTree {
        invariant(rank >= 0 && rank <= count, "list cut out of bounds")
        var right = ListTree()
        if rank == count { return right }
        if rank == 0 {
            swap(&self, &right)
            return right
        }
        let cut = split(root!, height, rank)
        root = cut.left
        right.root = cut.right
        right.height = height
        right.count = count - rank
        count = rank
        let isRightShorter = right.count < count
        let shorter = Nodes.countBytes(isRightShorter ? cut.right : cut.left, height)
        right.bytes = isRightShorter ? shorter : bytes - shorter
        bytes -= right.bytes
        collapse()
        right.collapse()
        return right
    }

    private mutating func split(
        _ node: TreeNode, _ height: Int, _ rank: Int
    ) -> (left: TreeNode, right: TreeNode) {
        let node = Nodes.owned(node, height, &copiedBytes)
        if height == 0 {
            var left = Listpack(node)
            bytes -= left.allocatedBytes
            let right = left.split(at: left.offset(ofEntry: rank), entries: left.count - rank)
            bytes += left.allocatedBytes + right.allocatedBytes
            return (left.node, right.node)
        }
        let branch = TreeBranch(node)
        let place = branch.child(ofRank: rank)
        bytes += TreeBranch.allocatedBytes
        if place.rank == 0 { return (node, branch.split(at: place.index).node) }
        let cut = split(branch.child(place.index), height - 1, place.rank)
        Self.update(branch, place.index, cut.left, height - 1)
        let right = branch.split(at: place.index + 1)
        right.insert(cut.right, prefix: 0, size: Nodes.size(cut.right, height - 1), at: 0)
        return (node, right.node)
    }

    // MARK: Nodes of either kind

    private static func update(
        _ branch: TreeBranch, _ index: Int, _ child: TreeNode, _ childHeight: Int
    ) {
        branch.update(index, child, prefix: 0, size: Nodes.size(child, childHeight))
    }

    /// Checks the whole tree. O(n), for tests and the simulator.
    func checkInvariants() {
        guard let root else {
            invariant(count == 0 && height == 0 && bytes == 0, "an empty list holds something")
            return
        }
        invariant(height == 0 || TreeBranch(root).count > 1, "the root has one child")
        invariant(Self.check(root, height) == count, "a list's count is wrong")
        invariant(Nodes.countBytes(root, height) == bytes, "a list's bytes are wrong")
    }

    private static func check(_ node: TreeNode, _ height: Int) -> Int {
        guard height > 0 else {
            let pack = Listpack(node)
            pack.checkInvariants()
            invariant(!pack.isEmpty, "a list has an empty node")
            invariant(
                pack.byteCount <= nodeBytesMax || pack.count == 1, "a list's node is too large")
            return pack.count
        }
        let branch = TreeBranch(node)
        invariant(branch.count > 0 && branch.count < TreeBranch.childrenMax, "a branch's fill")
        var total = 0
        for child in 0..<branch.count {
            let size = check(branch.child(child), height - 1)
            invariant(size == branch.size(child), "a branch has a wrong size")
            total += size
        }
        invariant(total == branch.total, "a branch's total is wrong")
        return total
    }
}
