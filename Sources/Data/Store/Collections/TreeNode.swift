internal import Bytes

/// A node of a tree: one allocation, which the tree reads as a leaf, a branch or a listpack.
///
/// Every node begins with the number of its owners (32 bits). A tree and its frozen copy for an
/// image own the same nodes, and a node with several owners is copied before it is changed. So
/// copying the largest collection costs one increment, and each change during an image copies a few
/// nodes.
@safe
struct TreeNode: Equatable {
    // @safe: only the owning trees create and free nodes.
    let raw: UnsafeMutableRawPointer

    init(raw: UnsafeMutableRawPointer) { unsafe self.raw = raw }

    var address: UInt { unsafe UInt(bitPattern: raw) }

    static func == (one: TreeNode, other: TreeNode) -> Bool { one.address == other.address }

    /// The number of owners.
    private var owners: UInt32 {
        get { unsafe raw.load(as: UInt32.self) }
        nonmutating set { unsafe raw.storeBytes(of: newValue, as: UInt32.self) }
    }

    /// Whether the node must be copied before it is changed.
    var isShared: Bool { owners > 1 }

    /// Adds an owner.
    func retain() {
        invariant(owners > 0 && owners < .max, "a tree's node without owners")
        owners += 1
    }

    /// Removes one of several owners.
    func dropOwner() {
        invariant(owners > 1, "the last owner frees a node")
        owners -= 1
    }
}

/// How a tree reads the nodes at height 0.
protocol LeafNode {
    init(_ node: TreeNode)
    var node: TreeNode { get }
    var count: Int { get }
    var allocatedBytes: Int { get }
    func copied() -> Self
    mutating func destroy()
}

/// What `ListTree` and `RankedTree` do alike with a node at some height: a `TreeBranch` or a `Leaf`.
enum TreeNodes<Leaf: LeafNode> {
    /// The number of entries in or below a node.
    static func size(_ node: TreeNode, _ height: Int) -> Int {
        height > 0 ? TreeBranch(node).total : Leaf(node).count
    }

    /// Heap bytes of a node.
    static func nodeBytes(_ node: TreeNode, _ height: Int) -> Int {
        height > 0 ? TreeBranch.allocatedBytes : Leaf(node).allocatedBytes
    }

    /// Heap bytes of a node and all below it, counted anew.
    static func countBytes(_ node: TreeNode, _ height: Int) -> Int {
        var sum = nodeBytes(node, height)
        guard height > 0 else { return sum }
        let branch = TreeBranch(node)
        for child in 0..<branch.count { sum += countBytes(branch.child(child), height - 1) }
        return sum
    }

    /// The leaf that holds the entry at `rank`, and the entry's index in that leaf.
    static func leaf(ofRank rank: Int, _ root: TreeNode, _ height: Int) -> (Leaf, Int) {
        var node = root
        var rank = rank
        for _ in 0..<height {
            let branch = TreeBranch(node)
            let place = branch.child(ofRank: rank)
            node = branch.child(place.index)
            rank = place.rank
        }
        return (Leaf(node), rank)
    }

    /// Returns the node, or a copy of it if a frozen copy of the tree also owns it.
    static func owned(_ node: TreeNode, _ height: Int, _ copiedBytes: inout Int) -> TreeNode {
        guard node.isShared else { return node }
        let copy = height > 0 ? TreeBranch(node).copied().node : Leaf(node).copied().node
        node.dropOwner()
        copiedBytes += nodeBytes(copy, height)
        return copy
    }

    /// Frees the nodes below `node`, then `node`. Returns false if the budget ran out first.
    @discardableResult
    static func free(
        _ node: TreeNode, _ height: Int, _ budget: inout Int, _ bytes: inout Int
    ) -> Bool {
        guard budget > 0 else { return false }
        if node.isShared {
            node.dropOwner()
        } else if height > 0 {
            let branch = TreeBranch(node)
            while branch.count > 0 {
                guard free(branch.child(branch.count - 1), height - 1, &budget, &bytes) else {
                    return false
                }
                branch.forgetLast()
            }
            bytes -= TreeBranch.allocatedBytes
            branch.destroy()
        } else {
            var leaf = Leaf(node)
            bytes -= leaf.allocatedBytes
            leaf.destroy()
        }
        budget -= 1
        return true
    }
}
