internal import Bytes

/// A list of byte strings. This is a handle to the value of a key, or to a value without a key; it
/// is valid until the key is removed or gets another value.
///
/// A short list is one listpack; beyond `ListTree.nodeBytesMax` it is a tree of them. Access to
/// both ends and by index takes O(log n) in the number of leaves.
public struct ListValue: CollectionHandle {
    public let place: CollectionPlace

    public init() { place = CollectionPlace(empty: .listPack) }

    init(_ place: CollectionPlace) { self.place = place }

    /// The number of elements.
    public var count: Int { item.elementCount }

    /// Heap bytes of the list. O(1).
    public var allocatedBytes: Int { item.heapBytes }

    /// Changes the list as a tree; a list of one leaf is turned into a tree for the duration of
    /// `body`.
    private func change<R>(_ body: (inout ListTree) -> R) -> R {
        place.change { open in
            guard open.item.form == .listPack else {
                return unsafe body(&open.item.listTree.pointee)
            }
            var tree = ListTree(open.item.pack)
            let result = body(&tree)
            if tree.height == 0 {
                open.setPack(tree.takeLeaf())
            } else {
                open.set(.integer, payload: 0)
                open.setBoxed(tree, form: .listTree)
            }
            return result
        }
    }

    /// The leaf that holds the element at `rank`, and the element's index in that leaf.
    private func leaf(ofRank rank: Int) -> (pack: Listpack, entry: Int) {
        let item = item
        if item.form == .listPack { return (item.pack, rank) }
        return unsafe item.listTree.pointee.leaf(ofRank: rank)
    }

    // MARK: Ends

    /// Adds an element at the front.
    public func pushFirst(_ bytes: Span<UInt8>) { insert(bytes, at: 0) }

    /// Adds an element at the end.
    public func pushLast(_ bytes: Span<UInt8>) { insert(bytes, at: count) }

    /// Calls `body` with the first element, then removes it; nil if the list is empty. `body` must
    /// not access the list.
    @discardableResult
    public func popFirst<R>(_ body: (Span<UInt8>) -> R) -> R? { pop(at: 0, body) }

    /// Calls `body` with the last element, then removes it; nil if the list is empty. `body` must
    /// not access the list.
    @discardableResult
    public func popLast<R>(_ body: (Span<UInt8>) -> R) -> R? { pop(at: count - 1, body) }

    private func pop<R>(at rank: Int, _ body: (Span<UInt8>) -> R) -> R? {
        guard let result = withElement(at: rank, body) else { return nil }
        if place.hasEditLog { place.record { .list(.kept(rank == 0 ? 1..<count : 0..<rank)) } }
        remove(at: rank, joins: false)
        return result
    }

    // MARK: Reading

    /// Calls `body` with the element at `index`; nil if there is none.
    public func withElement<R>(at index: Int, _ body: (Span<UInt8>) -> R) -> R? {
        guard index >= 0 && index < count else { return nil }
        let place = leaf(ofRank: index)
        return place.pack.lend(at: place.pack.offset(ofEntry: place.entry), body)
    }

    /// Calls `body` with the elements of `range` in order, until it returns false.
    public func forEach(in range: Range<Int>, _ body: (Span<UInt8>) -> Bool) {
        invariant(range.lowerBound >= 0 && range.upperBound <= count, "list range out of bounds")
        if range.isEmpty { return }
        let item = item
        guard item.form == .listPack else {
            return unsafe item.listTree.pointee.forEach(in: range, body)
        }
        let start = item.pack.offset(ofEntry: range.lowerBound)
        _ = item.pack.lendRun(from: start, atMost: range.count, body)
    }

    /// Calls `body` with all elements in order, until it returns false.
    public func forEach(_ body: (Span<UInt8>) -> Bool) { forEach(in: 0..<count, body) }

    /// Finds the indices of elements equal to `bytes`, as LPOS does.
    ///
    /// - Parameters:
    ///   - rank: 1 for the first match from the front, -1 for the first from the back; matches
    ///     before it are skipped. Not zero.
    ///   - maximum: the number of matches to find, 0 for all.
    ///   - comparisons: the number of elements to examine, 0 for no limit.
    public func indices(
        of bytes: Span<UInt8>, rank: Int, maximum: Int, comparisons: Int,
        _ body: (Int) -> Void
    ) {
        invariant(rank != 0, "LPOS ranks count from one")
        let limit = comparisons == 0 ? count : min(comparisons, count)
        let backwards = rank < 0
        var skip = rank.magnitude - 1
        var found = 0
        var step = 0
        while step < limit {
            let place = leaf(ofRank: backwards ? count - 1 - step : step)
            var offset = place.pack.offset(ofEntry: place.entry)
            let run = min(
                backwards ? place.entry + 1 : place.pack.count - place.entry, limit - step)
            for inLeaf in 0..<run {
                if inLeaf > 0 {
                    offset =
                        backwards
                        ? place.pack.offset(before: offset) : place.pack.offset(after: offset)
                }
                guard place.pack.holds(bytes, at: offset) else { continue }
                if skip > 0 {
                    skip -= 1
                    continue
                }
                body(backwards ? count - 1 - step - inLeaf : step + inLeaf)
                found += 1
                if found == maximum { return }
            }
            step += run
        }
    }

    // MARK: The middle

    /// Replaces the element at `index`. Returns false if there is none.
    public func set(_ bytes: Span<UInt8>, at index: Int) -> Bool {
        guard index >= 0 && index < count else { return false }
        if self.place.hasEditLog {
            self.place.record(size: bytes.count) { .list(.replaced(at: index, by: bytes.copied)) }
        }
        let place = leaf(ofRank: index)
        let offset = place.pack.offset(ofEntry: place.entry)
        let rest = place.pack.byteCount - (place.pack.offset(after: offset) - offset)
        let fits = rest + Listpack.entrySize(bytes.count) <= ListTree.nodeBytesMax
        guard fits || place.pack.count == 1 else {
            remove(at: index, joins: false)
            change { $0.insert(bytes, at: index) }
            return true
        }
        change { tree in
            tree.edit(leafOfRank: index, joins: false) { pack, entry in
                pack.replace(at: pack.offset(ofEntry: entry), with: bytes)
            }
        }
        return true
    }

    /// Inserts an element at `index`, which is at most `count`.
    public func insert(_ bytes: Span<UInt8>, at index: Int) {
        if place.hasEditLog {
            place.record(size: bytes.count) {
                .list(.inserted(bytes.copied, at: index, pivot: nil))
            }
        }
        change { $0.insert(bytes, at: index) }
    }

    private func remove(at index: Int, joins: Bool) {
        change { tree in
            tree.edit(leafOfRank: index, joins: joins) { pack, entry in
                pack.remove(at: pack.offset(ofEntry: entry))
            }
        }
    }

    /// Inserts `bytes` next to the first element equal to `pivot`. Returns false if there is none.
    public func insert(_ bytes: Span<UInt8>, beside pivot: Span<UInt8>, after: Bool) -> Bool {
        var position = -1
        indices(of: pivot, rank: 1, maximum: 1, comparisons: 0) { position = $0 }
        if position < 0 { return false }
        let index = after ? position + 1 : position
        if place.hasEditLog {
            place.record(size: bytes.count + pivot.count) {
                .list(.inserted(bytes.copied, at: index, pivot: (pivot.copied, isBefore: after)))
            }
        }
        change { $0.insert(bytes, at: index) }
        return true
    }

    /// Removes elements equal to `bytes`, as LREM does: at most `limit` from the front, at most
    /// -`limit` from the back if it is negative, all if it is 0. Returns the number removed.
    public func remove(equalTo bytes: Span<UInt8>, limit: Int) -> Int {
        let most = limit == 0 ? Int.max : Int(clamping: limit.magnitude)
        let backwards = limit < 0
        if place.hasEditLog { recordRemoval(of: bytes, atMost: most, backwards: backwards) }
        var removed = 0
        // Elements examined and kept so far, counted from where the search began.
        var seen = 0
        while removed < most, seen < count {
            let rank = backwards ? count - 1 - seen : seen
            let place = leaf(ofRank: rank)
            guard place.pack.contains(bytes) else {
                seen += backwards ? place.entry + 1 : place.pack.count - place.entry
                continue
            }
            let unseen = backwards ? place.entry + 1 : place.pack.count - place.entry
            var gone = 0
            change { tree in
                tree.edit(leafOfRank: rank, joins: true) { pack, _ in
                    gone = pack.remove(
                        equalTo: bytes, atMost: most - removed, backwards: backwards)
                }
            }
            removed += gone
            seen += unseen - gone
        }
        return removed
    }

    private func recordRemoval(of bytes: Span<UInt8>, atMost most: Int, backwards: Bool) {
        var found: [Int] = []
        // With as many as that the edit is too large, and closes the logs.
        let maximum = min(most, EditLogs.bytesMax / 8)
        indices(of: bytes, rank: backwards ? -1 : 1, maximum: maximum, comparisons: 0) {
            found.append($0)
        }
        guard !found.isEmpty else { return }
        place.record(size: bytes.count + 8 * found.count) {
            .list(.removed(bytes.copied, at: found, areLast: backwards))
        }
    }

    /// Keeps only the elements of `range`, as LTRIM does. The removed parts are freed in slices.
    public func trim(to range: Range<Int>) {
        invariant(range.lowerBound >= 0 && range.upperBound <= count, "list range out of bounds")
        if place.hasEditLog { place.record { .list(.kept(range)) } }
        var front = ListTree()
        var back = ListTree()
        change { tree in
            back = tree.split(at: range.upperBound)
            var kept = tree.split(at: range.lowerBound)
            swap(&tree, &kept)
            // Bytes copied because of an image are charged through the part that stays.
            tree.copiedBytes += kept.copiedBytes
            kept.copiedBytes = 0
            swap(&front, &kept)
        }
        place.dispose(of: front)
        place.dispose(of: back)
    }

    /// Checks the whole structure against its counts. O(n), for tests and the simulator.
    public func checkInvariants() { item.checkValue() }
}
