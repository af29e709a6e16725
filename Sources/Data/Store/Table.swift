internal import Bytes

/// The keys of one hash slot of one database, in content order.
///
/// Content order is (SipHash of the key under the cluster's seed, key bytes). It does not depend on
/// the table's size or history, so all replicas iterate, SCAN and pick random keys alike.
///
/// The table uses extendible hashing over the *leading* bits of the hash: a directory of 2^depth
/// references, each to a sorted `Segment` of at most about 256 entries that share their leading
/// `segment.depth <= depth` bits. So reading the directory from front to back gives content order.
/// Growth splits one segment (some 128 moved entries, about a microsecond) and occasionally doubles
/// the directory (8 bytes per segment: 320 kB for ten million keys in one slot); no step touches
/// all entries. A small table, the usual case with 16384 slots, is one segment without a directory.
/// Rejected: one array with gaps (ordered linear probing), because its growth moves everything at
/// once, which hurts when hash tags put millions of keys into one slot.
///
/// Functions that allocate or free memory update the caller's count of heap bytes, `bytes`.
///
/// Invariants:
/// 1. `root` is nil iff `count` is 0.
/// 2. If `depth` is 0, `root` is a segment of depth 0. Otherwise it is a directory, and each
///    segment of depth d has 2^(depth - d) adjacent references, which start at a multiple of that
///    number.
/// 3. `deepest` in the directory's header counts the segments with d == depth.
@safe
struct Table: ~Copyable {
    private var root: UInt
    private var entries: UInt32
    private var directoryBits: UInt32

    /// The location of an entry; valid until the table changes.
    struct Place {
        let segment: Segment
        let index: Int

        var item: Item { segment.item(at: index) }
    }

    /// The directory stays smaller than count / this. Uniform hashes never reach that limit. With
    /// other hashes (forging them would require the cluster's seed) a segment grows instead of
    /// splitting.
    private static let entriesPerReferenceMin = 16

    /// Neighbouring segments with fewer entries in total are merged.
    private static let mergeBelow = Segment.countMax / 4

    init() {
        root = 0
        entries = 0
        directoryBits = 0
    }

    /// Whether it is as `init` made it.
    var isUnused: Bool { root == 0 && entries == 0 && directoryBits == 0 }

    private(set) var count: Int {
        get { Int(entries) }
        set { entries = UInt32(newValue) }
    }

    private var depth: Int {
        get { Int(directoryBits) }
        set { directoryBits = UInt32(newValue) }
    }

    deinit {
        invariant(root == 0, "a table was dropped with its items")
    }

    // The directory: | deepest 8 | references 8 x 2^depth |

    private var directory: UnsafeMutablePointer<UInt> {
        unsafe UnsafeMutablePointer(bitPattern: root)! + 1
    }

    private var deepest: Int {
        get { unsafe Int(UnsafeMutablePointer<UInt>(bitPattern: root)!.pointee) }
        // Assign instead of using `+=`, for which Swift 6.3.1 generates invalid code under the
        // thread sanitizer.
        nonmutating set {
            unsafe UnsafeMutablePointer<UInt>(bitPattern: root)!.pointee = UInt(newValue)
        }
    }

    private static func allocateDirectory(depth: Int) -> UInt {
        let block = UnsafeMutablePointer<UInt>.allocate(capacity: 1 + 1 << depth)
        return UInt(bitPattern: block)
    }

    private static func directoryBytes(depth: Int) -> Int { HeapBlock.bytes(8 + 8 << depth) }

    private func directoryIndex(of hash: UInt64) -> Int {
        depth == 0 ? 0 : Int(hash >> UInt64(64 - depth))
    }

    private var directoryCount: Int { 1 << depth }

    private func segment(at index: Int) -> Segment {
        invariant(index >= 0 && index < directoryCount, "no such segment")
        return Segment(address: depth == 0 ? root : unsafe directory[index])
    }

    /// Redirects all references to a segment to its successor.
    private mutating func replace(_ segment: Segment, with successor: Segment, at index: Int) {
        guard successor != segment else { return }
        guard depth > 0 else {
            root = successor.address
            return
        }
        let span = 1 << (depth - successor.depth)
        let start = index & ~(span - 1)
        for reference in start..<start + span {
            unsafe directory[reference] = successor.address
        }
    }

    // Lookup.

    /// The segment that would hold a key with this hash; nil if the table is empty.
    func segment(for hash: UInt64) -> Segment? {
        root == 0 ? nil : segment(at: directoryIndex(of: hash))
    }

    /// The place of `key`; nil if it does not exist.
    func find(_ key: Span<UInt8>, hash: UInt64) -> Place? {
        guard let segment = segment(for: hash), let index = segment.find(hash, key) else {
            return nil
        }
        return Place(segment: segment, index: index)
    }

    /// Replaces an item with another one of the same key. The old item may already be freed: only
    /// its address is compared.
    mutating func replace(_ old: Item, with item: Item, hash: UInt64) {
        invariant(root != 0, "a moved item has no table")
        let segment = segment(at: directoryIndex(of: hash))
        var index = segment.lowerBound(hash)
        while segment.hasPrefix(of: hash, at: index) {
            if segment.item(at: index) == old {
                segment.setItem(item, at: index)
                return
            }
            index += 1
        }
        invariantFailed("a moved item is not in its table")
    }

    // Change.

    /// Adds an item whose key does not exist yet.
    mutating func insert(_ item: Item, hash: UInt64, _ order: some KeyOrder, _ bytes: inout Int) {
        if root == 0 {
            let first = Segment(capacity: 0, depth: 0)
            root = first.address
            bytes += first.heapBytes
        }
        var directoryIndex = directoryIndex(of: hash)
        var segment = segment(at: directoryIndex)
        while segment.count >= Segment.countMax, maySplit(segment) {
            split(segment, &bytes)
            directoryIndex = self.directoryIndex(of: hash)
            segment = self.segment(at: directoryIndex)
        }
        let (index, found) = segment.search(hash, item.key, order)
        invariant(!found, "inserted a key twice")
        bytes -= segment.heapBytes
        let changed = segment.inserting(item, hash: hash, at: index)
        bytes += changed.heapBytes
        replace(segment, with: changed, at: directoryIndex)
        count += 1
    }

    /// Removes an item, which the caller then owns.
    mutating func remove(_ key: Span<UInt8>, hash: UInt64, _ bytes: inout Int) -> Item? {
        guard root != 0 else { return nil }
        let directoryIndex = directoryIndex(of: hash)
        let segment = segment(at: directoryIndex)
        guard let index = segment.find(hash, key) else { return nil }
        let item = segment.item(at: index)
        bytes -= segment.heapBytes
        let rest = segment.removing(at: index)
        bytes += rest.heapBytes
        replace(segment, with: rest, at: directoryIndex)
        count -= 1
        if count == 0 {
            freeStructure(&bytes)
        } else {
            mergeAround(directoryIndex, &bytes)
        }
        return item
    }

    private func maySplit(_ segment: Segment) -> Bool {
        if segment.depth < depth { return true }
        return depth < 32 && directoryCount * Self.entriesPerReferenceMin <= count
    }

    private mutating func split(_ segment: Segment, _ bytes: inout Int) {
        invariant(segment.count > 0, "an empty segment is not split")
        if segment.depth == depth { deepen(&bytes) }
        let span = 1 << (depth - segment.depth)
        let start = directoryIndex(of: segment.lowestHash(at: 0)) & ~(span - 1)
        bytes -= segment.heapBytes
        let (lower, upper) = segment.split()
        bytes += lower.heapBytes + upper.heapBytes
        for reference in 0..<span {
            unsafe directory[start + reference] =
                (reference < span / 2 ? lower : upper).address
        }
        if lower.depth == depth { deepest = deepest + 2 }
    }

    /// Doubles the directory; each segment then has twice as many references.
    private mutating func deepen(_ bytes: inout Int) {
        let successor = Self.allocateDirectory(depth: depth + 1)
        let target = unsafe UnsafeMutablePointer<UInt>(bitPattern: successor)!
        unsafe target[0] = 0  // no segment is that deep yet
        for index in 0..<directoryCount {
            let address = segment(at: index).address
            unsafe target[1 + 2 * index] = address
            unsafe target[2 + 2 * index] = address
        }
        if depth > 0 { freeDirectory(&bytes) }
        bytes += Self.directoryBytes(depth: depth + 1)
        root = successor
        depth += 1
    }

    /// Merges the segment at `index` with its other half as long as both are small.
    private mutating func mergeAround(_ index: Int, _ bytes: inout Int) {
        var index = index
        while depth > 0 {
            let segment = segment(at: index)
            guard segment.depth > 0, segment.count < Self.mergeBelow else { return }
            let span = 1 << (depth - segment.depth)
            let start = index & ~(span - 1)
            let other = self.segment(at: start ^ span)
            guard other.depth == segment.depth, segment.count + other.count < Self.mergeBelow
            else { return }
            if segment.depth == depth { deepest = deepest - 2 }
            let isLower = start & span == 0
            bytes -= segment.heapBytes + other.heapBytes
            let merged =
                isLower ? Segment.merged(segment, other) : Segment.merged(other, segment)
            bytes += merged.heapBytes
            let first = min(start, start ^ span)
            for reference in first..<first + 2 * span {
                unsafe directory[reference] = merged.address
            }
            index = first
            while depth > 0, deepest == 0 {
                flatten(&bytes)
                index >>= 1
            }
        }
    }

    /// Halves the directory when no segment needs the last bit.
    private mutating func flatten(_ bytes: inout Int) {
        invariant(depth > 0 && deepest == 0, "the directory is needed")
        if depth == 1 {
            let only = unsafe directory[0]
            freeDirectory(&bytes)
            root = only
            depth = 0
            return
        }
        let successor = Self.allocateDirectory(depth: depth - 1)
        let target = unsafe UnsafeMutablePointer<UInt>(bitPattern: successor)!
        var deep: UInt = 0
        for index in 0..<directoryCount / 2 {
            let address = unsafe directory[2 * index]
            unsafe target[1 + index] = address
            if Segment(address: address).depth == depth - 1 { deep += 1 }
        }
        unsafe target[0] = deep
        freeDirectory(&bytes)
        bytes += Self.directoryBytes(depth: depth - 1)
        root = successor
        depth -= 1
    }

    private mutating func freeDirectory(_ bytes: inout Int) {
        bytes -= Self.directoryBytes(depth: depth)
        unsafe UnsafeMutablePointer<UInt>(bitPattern: root)!.deallocate()
    }

    /// Frees the empty segments and the directory.
    private mutating func freeStructure(_ bytes: inout Int) {
        invariant(count == 0, "freed a table with entries")
        var index = 0
        while root != 0, index < directoryCount {
            let segment = segment(at: index)
            index += 1 << (depth - segment.depth)
            bytes -= segment.heapBytes
            segment.deallocate()
        }
        if depth > 0 { freeDirectory(&bytes) }
        root = 0
        depth = 0
    }

    /// Lets a pass move the directory, the segments, and the items, which `body` exchanges.
    mutating func defragment(
        _ pass: inout Defragmentation, _ body: (inout Item, inout Defragmentation) -> Bool
    ) -> Bool {
        guard root != 0 else { return true }
        if depth > 0 {
            root = unsafe UInt(bitPattern: pass.move(directory - 1, count: 1 + directoryCount))
        }
        return pass.each(directoryCount) { pass, index in
            let old = segment(at: index)
            guard index % (1 << (depth - old.depth)) == 0 else { return true }
            let segment = old.moved(&pass)
            replace(old, with: segment, at: index)
            return pass.each(segment.count) { pass, entry in
                var item = segment.item(at: entry)
                defer { segment.setItem(item, at: entry) }
                return body(&item, &pass)
            }
        }
    }

    // Order.

    /// Calls `body` with the items in content order until it returns false. `body` must not change the table. Returns whether the
    /// end was reached.
    @discardableResult
    func visit(_ body: (Item) -> Bool) -> Bool { visit(segment: 0, entry: 0, body) }

    /// Calls `body` with the items in content order until it returns false, starting at the first item whose hash is
    /// not below `start`. Returns whether the end was reached.
    @discardableResult
    func visit(from start: UInt64, _ order: some KeyOrder, _ body: (Item) -> Bool) -> Bool {
        guard let segment = segment(for: start) else { return true }
        let entry = segment.search(start, Span(), order).index
        return visit(segment: directoryIndex(of: start), entry: entry, body)
    }

    private func visit(segment index: Int, entry first: Int, _ body: (Item) -> Bool) -> Bool {
        guard root != 0 else { return true }
        var (index, first) = (index, first)
        while true {
            let segment = segment(at: index)
            for entry in first..<segment.count {
                guard body(segment.item(at: entry)) else { return false }
            }
            let span = 1 << (depth - segment.depth)
            index = (index & ~(span - 1)) + span
            if index >= directoryCount { return true }
            first = 0
        }
    }

    /// The entry at `rank` in content order: O(number of segments).
    func item(atRank rank: Int) -> Item {
        invariant(rank >= 0 && rank < count, "no such rank")
        var rest = rank
        var index = 0
        while true {
            let segment = segment(at: index)
            if rest < segment.count { return segment.item(at: rest) }
            rest -= segment.count
            index += 1 << (depth - segment.depth)
        }
    }

    /// The first entry after (hash, key), whether or not that key exists; for continuing an
    /// iteration.
    func next(after hash: UInt64, _ key: Span<UInt8>, _ order: some KeyOrder) -> Item? {
        guard root != 0 else { return nil }
        var index = directoryIndex(of: hash)
        // The key usually still exists, and then no hash must be computed.
        var entry =
            segment(at: index).find(hash, key).map { $0 + 1 }
            ?? segment(at: index).search(hash, key, order).index
        while true {
            let segment = segment(at: index)
            if entry < segment.count {
                segment.prefetchItems(after: entry)
                return segment.item(at: entry)
            }
            let span = 1 << (depth - segment.depth)
            index = (index & ~(span - 1)) + span
            if index >= directoryCount { return nil }
            entry = 0
        }
    }

    /// The result of one step of draining.
    enum Drained {
        /// An item, which the caller now owns.
        case item(Item)
        /// A segment or the directory was freed.
        case structure
        case nothing
    }

    /// Removes the last item in order, or frees one emptied segment; for freeing in slices.
    ///
    /// `position` stores the progress between steps, `.max` at first: everything from that
    /// reference on is freed. A table that is being drained can only be drained further.
    mutating func drain(position: inout Int, _ bytes: inout Int) -> Drained {
        guard root != 0 else { return .nothing }
        let index = min(position, directoryCount) - 1
        guard index >= 0 else {
            invariant(count == 0, "a drained table has items")
            if depth > 0 { freeDirectory(&bytes) }
            root = 0
            depth = 0
            return .structure
        }
        let segment = segment(at: index)
        if segment.count > 0 {
            count -= 1
            return .item(segment.removeLast())
        }
        position = index & ~((1 << (depth - segment.depth)) - 1)
        bytes -= segment.heapBytes
        segment.deallocate()
        return .structure
    }

    /// Checks the whole structure, and adds its heap bytes to `bytes`; for tests and the simulator.
    func checkInvariants(_ bytes: inout Int) {
        invariant((root == 0) == (count == 0), "an empty table keeps memory")
        guard root != 0 else { return }
        var index = 0
        var found = 0
        var deep = 0
        if depth > 0 { bytes += Self.directoryBytes(depth: depth) }
        while index < directoryCount {
            let segment = segment(at: index)
            invariant(segment.depth <= depth, "a segment deeper than the directory")
            let span = 1 << (depth - segment.depth)
            invariant(index % span == 0, "a segment at an unaligned index")
            for reference in index..<index + span {
                invariant(self.segment(at: reference) == segment, "a reference is missing")
            }
            segment.checkInvariants(prefix: depth == 0 ? 0 : UInt64(index) << UInt64(64 - depth))
            found += segment.count
            bytes += segment.heapBytes
            if segment.depth == depth { deep += 1 }
            index += span
        }
        invariant(found == count, "the table miscounts")
        invariant(depth == 0 || deepest == deep, "the directory miscounts its deepest segments")
    }
}
