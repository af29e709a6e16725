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
