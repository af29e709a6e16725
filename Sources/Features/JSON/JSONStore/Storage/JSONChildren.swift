/// An element of an array, or a member of an object.
public struct JSONChild {
    /// An element's index. The positions of members ascend too, but may have gaps.
    public let position: Int
    public let value: JSONNode
    let packedName: Packed?

    /// A member's name as a string; null for an element.
    public var key: JSONNode { packedName.map { JSONNode($0, below: value) } ?? .null }

    /// A member's name.
    public var name: Span<UInt8> {
        @_lifetime(immortal) @inline(__always) get { key.string }
    }
}

/// Iterates over a container without allocating. Valid as long as the container's node.
public struct JSONChildren: Sequence, IteratorProtocol {
    private let parent: JSONNode
    private let isObject: Bool
    private let isPaged: Bool
    /// What is left of the packed container, or of the current leaf.
    private var rest: Run
    private var index = 0

    @inline(__always)
    init(of parent: JSONNode, from position: Int) {
        let packed = parent.packed
        self.parent = parent
        isObject = packed.shape == .object
        isPaged = packed.isContainer && packed.isReference
        rest = packed.isContainer && !isPaged ? packed.body : Run(start: packed, end: packed)
        guard position > 0 else { return }
        if isPaged {
            (rest, index) = Self.seek(Page.Target(position, in: packed), in: parent)
        } else {
            rest.skip(isObject ? 2 * position : position)
            index = position
        }
    }

    @inline(never)
    private static func seek(_ target: Page.Target, in parent: JSONNode) -> (items: Run, index: Int)
    {
        parent.withOverflow { $0.pages.seek(target, in: parent.packed.page) }
    }

    @inline(__always)
    public mutating func next() -> JSONChild? {
        if rest.isEmpty {
            if isPaged { rest = Self.seek(.index(index), in: parent).items }
            if rest.isEmpty { return nil }
        }
        let position = isObject && isPaged ? Int(rest.take().integer) : index
        let name = isObject ? rest.take() : nil
        index += 1
        return JSONChild(
            position: position, value: JSONNode(rest.take(), below: parent), packedName: name)
    }
}
