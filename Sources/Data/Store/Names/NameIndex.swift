internal import Bytes

/// The names of a database's keys in byte order, for listing ranges and prefixes.
///
/// A B+tree of `NameNode`s that holds the names themselves, not references to items: those move when
/// their values grow, and comparing them would load each one from memory. Only new and removed keys
/// change the index. Each change takes O(log n) and touches a few nodes of half a kilobyte, so none
/// takes long.
///
/// Invariants: names ascend strictly; every leaf is at the same depth; no node is empty; a root
/// branch has at least two children. In a branch, the name of a child is a border: the names below
/// are not before it. The first child has the empty name, whatever the border above.
struct NameIndex: ~Copyable {
    private var root: NameNode?
    /// Levels of branches above the leaves.
    private var height = 0
    private(set) var count = 0
    /// Heap bytes of the nodes.
    private(set) var bytes = 0
    /// Where the latest split node's right part begins.
    private var border = ByteBuffer()

    init() {}

    deinit {
        var root = root
        var ignored = 0
        while Self.freeNode(below: &root, height, &ignored) {}
    }

    // MARK: Changes

    /// Adds a name that is not in the index.
    mutating func insert(_ name: Span<UInt8>) {
        count += 1
        guard let root else {
            let leaf = NameNode(capacity: name.count)
            bytes += leaf.heapBytes
            self.root = add(name, nil, to: leaf, at: leaf.search(name, isBranch: false))
            return
        }
        let (left, right) = insert(name, below: root, height)
        self.root = left
        guard let right else { return }
        var branch = NameNode(capacity: 64)
        bytes += branch.heapBytes
        branch = add(Span(), left, to: branch, at: branch.search(Span(), isBranch: true))
        self.root = addBorder(right, to: branch)
        height += 1
    }

    /// The most keys for one call of `insert(namesOf:)`.
    static let batchMax = 16

    /// Adds the names of distinct keys that are not in the index.
    ///
    /// In a large index, a search mostly waits for memory. Here all names descend one level at a time, so their cache misses
    /// overlap (group prefetching; Chen et al., "Improving Hash Join Performance through Prefetching", 2004).
    mutating func insert(namesOf items: [Item]) {
        invariant(items.count <= Self.batchMax, "too many names in a batch")
        guard let root, height > 0 else {
            for item in items { insert(item.key) }
            return
        }
        // For each name, a branch and its entry for the child that the name belongs in.
        var paths = InlineArray<16, (branch: NameNode, at: Int)>(repeating: (root, 0))
        for level in (1...height).reversed() {
            for (index, item) in items.enumerated() {
                let branch = level == height ? root : paths[index].branch.child(paths[index].at)
                let at = branch.childEntry(for: item.key)
                branch.child(at).prefetch(isBranch: level > 1)
                paths[index] = (branch, at)
            }
        }
        // A split would invalidate the paths, so the names that may cause one come last.
        var isPostponed = InlineArray<16, Bool>(repeating: false)
        for (index, item) in items.enumerated() {
            let (branch, at) = paths[index]
            let leaf = branch.child(at)
            let place = leaf.search(item.key, isBranch: false)
            if leaf.hasSpace(for: item.key, at: place) {
                branch.setChild(add(item.key, nil, to: leaf, at: place), at: at)
                count += 1
            } else {
                isPostponed[index] = true
            }
        }
        for (index, item) in items.enumerated() where isPostponed[index] { insert(item.key) }
    }

    private mutating func add(
        _ name: Span<UInt8>, _ child: NameNode?, to node: NameNode, at place: NameNode.Place
    ) -> NameNode {
        bytes -= node.heapBytes
        let node = node.inserting(name, child, at: place)
        bytes += node.heapBytes
        return node
    }

    /// Adds the right part of a split node to the branch above.
    private mutating func addBorder(_ right: NameNode, to branch: NameNode) -> NameNode {
        let name = border.take()
        let place = branch.search(name.readable, isBranch: true)
        return add(name.readable, right, to: branch, at: place)
    }

    /// Returns the replacement of `node`, and a right neighbour that begins at `border` if it split.
    private mutating func insert(_ name: Span<UInt8>, below node: NameNode, _ height: Int)
        -> (left: NameNode, right: NameNode?)
    {
        let isBranch = height > 0
        let place: NameNode.Place
        let isRun: Bool
        var changed = node
        if isBranch {
            let at = node.childEntry(for: name)
            let old = node.child(at)
            let (left, right) = insert(name, below: old, height - 1)
            if left != old { node.setChild(left, at: at) }
            guard let right else { return (node, nil) }
            let border = border.take()
            place = node.search(border.readable, isBranch: true)
            isRun = node.continues(place)
            changed = add(border.readable, right, to: node, at: place)
        } else {
            place = node.search(name, isBranch: false)
            isRun = node.continues(place)
            changed = add(name, nil, to: node, at: place)
        }
        guard changed.used > NameNode.bytesMax(isBranch: isBranch),
            let cut = changed.cut(behind: isRun ? place.at : nil, isBranch: isBranch)
        else { return (changed, nil) }
        bytes -= changed.heapBytes
        let (left, right) = changed.split(at: cut, isBranch: isBranch, first: &border)
        bytes += left.heapBytes + right.heapBytes
        return (left, right)
    }

    /// Removes a name that is in the index.
    mutating func remove(_ name: Span<UInt8>) {
        guard let root else { invariantFailed("a key is missing in an empty index") }
        count -= 1
        self.root = remove(name, below: root, height)
        while height > 0, let root = self.root, let only = root.onlyChild {
            bytes -= root.heapBytes
            root.deallocate()
            self.root = only
            height -= 1
        }
        if self.root == nil { height = 0 }
    }

    /// Returns the replacement of `node`; nil if nothing is left of it.
    private mutating func remove(_ name: Span<UInt8>, below node: NameNode, _ height: Int)
        -> NameNode?
    {
        guard height > 0 else {
            let place = node.search(name, isBranch: false)
            invariant(place.found, "a key is missing in the index")
            return drop(place.at, of: node, isBranch: false)
        }
        let at = node.childEntry(for: name)
        let old = node.child(at)
        guard let child = remove(name, below: old, height - 1) else {
            return drop(at, of: node, isBranch: true)
        }
        if child != old { node.setChild(child, at: at) }
        return child.used < NameNode.bytesMax(isBranch: height > 1) / 4
            ? join(at, in: node, height - 1) : node
    }

    private mutating func drop(_ at: Int, of node: NameNode, isBranch: Bool) -> NameNode? {
        bytes -= node.heapBytes
        let left = isBranch ? node.removingChild(at) : node.removing(at, isBranch: false)
        guard left.used > 0 else {
            left.deallocate()
            return nil
        }
        bytes += left.heapBytes
        return left
    }

    /// Merges a small child with a neighbour if both together fill at most three quarters of a node.
    private mutating func join(_ at: Int, in branch: NameNode, _ height: Int) -> NameNode? {
        guard let (one, other) = branch.neighbours(at) else { return branch }
        let left = branch.child(one)
        var right = branch.child(other)
        guard left.used + right.used <= NameNode.bytesMax(isBranch: height > 0) * 3 / 4 else {
            return branch
        }
        bytes -= left.heapBytes + right.heapBytes
        if height > 0 {
            var name = ByteBuffer()
            branch.readName(
                before: branch.entry(other, isBranch: true).end, isBranch: true, into: &name)
            right = right.renamingFirst(to: name.readable)
        }
        let joined = left.appending(right, isBranch: height > 0)
        bytes += joined.heapBytes
        branch.setChild(joined, at: one)
        return drop(other, of: branch, isBranch: true)
    }

    /// Frees one node; returns false when none is left. After the first call the index may only be
    /// freed further.
    mutating func freeNode() -> Bool { Self.freeNode(below: &root, height, &bytes) }

    private static func freeNode(below root: inout NameNode?, _ height: Int, _ bytes: inout Int)
        -> Bool
    {
        guard var node = root else { return false }
        var parent: NameNode?
        var level = height
        while level > 0, node.used > 0 {
            parent = node
            node = node.child(0)
            level -= 1
        }
        bytes -= node.heapBytes
        node.deallocate()
        if let parent { parent.forgetFirstChild() } else { root = nil }
        return true
    }

    /// Lets a pass move the nodes.
    mutating func defragment(_ pass: inout Defragmentation) -> Bool {
        let height = height
        return root?.defragment(height: height, &pass) ?? true
    }

    // MARK: Reading

    func contains(_ name: Span<UInt8>) -> Bool {
        guard var node = root else { return false }
        for _ in 0..<height { node = node.child(node.childEntry(for: name)) }
        return node.search(name, isBranch: false).found
    }

    /// About how many names begin with `prefix`, counted in leaves; nil if more than `limit`.
    func estimate(_ prefix: Span<UInt8>, atMost limit: Int) -> Int? {
        guard let root else { return 0 }
        // Behind all names with the prefix, but for some that begin with 255 as well.
        var end = ByteBuffer(copying: prefix)
        for _ in 0..<4 { end.append(UInt8.max) }
        let leavesMax = limit / Self.namesPerLeaf + 1
        var leaves = 0
        Self.countLeaves(below: root, height, from: prefix, to: end.readable, &leaves, leavesMax)
        return leaves > leavesMax ? nil : leaves * Self.namesPerLeaf
    }

    /// Typical for keys that end in numbers.
    private static let namesPerLeaf = 32

    private static func countLeaves(
        below node: NameNode, _ height: Int, from start: Span<UInt8>, to end: Span<UInt8>,
        _ leaves: inout Int, _ most: Int
    ) {
        guard height > 0 else {
            leaves += 1
            return
        }
        var at = node.childEntry(for: start)
        let last = node.childEntry(for: end)
        while at <= last, leaves <= most {
            if height == 1 {
                leaves += 1
            } else {
                countLeaves(below: node.child(at), height - 1, from: start, to: end, &leaves, most)
            }
            at = node.entry(at, isBranch: true).end
        }
    }

    /// Calls `body` with the names from `start` on and before `end`, until it returns false. An empty `end` is open.
    func visit(
        from start: Span<UInt8>, before end: Span<UInt8>, descending: Bool,
        _ body: (Span<UInt8>) -> Bool
    ) {
        if descending {
            visitBackwards(before: end.isEmpty ? nil : end) {
                ContentOrder.compare($0, start) != .before && body($0)
            }
        } else {
            visit(from: start) {
                (end.isEmpty || ContentOrder.compare($0, end) == .before) && body($0)
            }
        }
    }

    /// Calls `body` with the names from `start` on, ascending, until it returns false.
    func visit(from start: Span<UInt8>, _ body: (Span<UInt8>) -> Bool) {
        guard let root else { return }
        var name = ByteBuffer()
        _ = Self.visit(root, height, from: start, &name, body)
    }

    private static func visit(
        _ node: NameNode, _ height: Int, from start: Span<UInt8>, _ name: inout ByteBuffer,
        _ body: (Span<UInt8>) -> Bool
    ) -> Bool {
        guard height > 0 else {
            let first = node.search(start, isBranch: false).at
            name.removeAll()
            var at = 0
            while at < node.used {
                let entry = node.entry(at, isBranch: false)
                node.advance(&name, to: entry)
                if at >= first, !body(name.readable) { return false }
                at = entry.end
            }
            return true
        }
        var at = node.childEntry(for: start)
        var isFirst = true
        while at < node.used {
            let isLeft = visit(
                node.child(at), height - 1, from: isFirst ? start : Span(), &name, body)
            guard isLeft else { return false }
            isFirst = false
            at = node.entry(at, isBranch: true).end
        }
        return true
    }

    /// Calls `body` with the names before `end`, or with all if `end` is nil, descending, until it
    /// returns false.
    func visitBackwards(before end: Span<UInt8>?, _ body: (Span<UInt8>) -> Bool) {
        guard let root else { return }
        _ = Self.visitBackwards(root, height, before: end, body)
    }

    private static func visitBackwards(
        _ node: NameNode, _ height: Int, before end: Span<UInt8>?, _ body: (Span<UInt8>) -> Bool
    ) -> Bool {
        // Names can only be read forwards, so this remembers where they are.
        var places: [Int] = []
        var names = ByteBuffer()
        var name = ByteBuffer()
        var stop = node.used
        if let end {
            stop =
                height > 0
                ? node.childEntry(for: end) + 1 : node.search(end, isBranch: false).at
        }
        var at = 0
        while at < stop {
            let entry = node.entry(at, isBranch: height > 0)
            if height > 0 {
                places.append(at)
            } else {
                places.append(names.count)
                node.advance(&name, to: entry)
                names.append(name.readable)
            }
            at = entry.end
        }
        var last = names.count
        var isFirst = true
        while let place = places.popLast() {
            if height > 0 {
                let isLeft = visitBackwards(
                    node.child(place), height - 1, before: isFirst ? end : nil, body)
                guard isLeft else { return false }
                isFirst = false
            } else {
                guard body(names.readable.extracting(place..<last)) else { return false }
                last = place
            }
        }
        return true
    }

    // MARK: Invariants

    /// Checks the whole index; for tests and the simulator.
    func checkInvariants() {
        var found = 0
        var sum = 0
        var previous = ByteBuffer()
        if let root {
            invariant(height == 0 || root.onlyChild == nil, "a root with one child")
            check(root, height, from: Span(), &previous, &found, &sum)
        }
        invariant(found == count, "an index of names miscounts")
        invariant(sum == bytes, "an index of names miscounts its bytes")
    }

    private func check(
        _ node: NameNode, _ height: Int, from border: Span<UInt8>, _ previous: inout ByteBuffer,
        _ found: inout Int, _ sum: inout Int
    ) {
        invariant(node.used > 0, "an empty node of names")
        sum += node.heapBytes
        var name = ByteBuffer()
        var at = 0
        while at < node.used {
            let entry = node.entry(at, isBranch: height > 0)
            let before = ByteBuffer(copying: name.readable)
            node.advance(&name, to: entry)
            let isExact =
                before.count == entry.shared
                || name.count > entry.shared
                    && before.readable[entry.shared] != name.readable[entry.shared]
            invariant(at == 0 ? entry.shared == 0 : isExact, "a name shares more than it says")
            if height > 0 {
                invariant(
                    name.isEmpty == (at == 0)
                        && (at == 0 || ContentOrder.compare(border, name.readable) == .before),
                    "a branch's borders are wrong")
                let low = at == 0 ? ByteBuffer(copying: border) : ByteBuffer(copying: name.readable)
                check(node.child(at), height - 1, from: low.readable, &previous, &found, &sum)
            } else {
                invariant(
                    ContentOrder.compare(name.readable, border) != .before, "a name in a wrong leaf"
                )
                invariant(
                    found == 0 || ContentOrder.compare(previous.readable, name.readable) == .before,
                    "names do not ascend")
                previous.removeAll()
                previous.append(name.readable)
                found += 1
            }
            at = entry.end
        }
    }
}
