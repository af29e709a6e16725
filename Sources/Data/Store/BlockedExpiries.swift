internal import Bytes

/// The keys of one database that have an expiry, earliest first: an `ExpiryIndex` for each block of slots, and a
/// tournament between the first items of the blocks.
///
/// So the keys of half of the slots can leave at once, however many they are (`takeBlocks`). A change costs more than with
/// a single index only when it changes what expires first in its block. The order is the same: (expiry, key bytes).
///
/// Invariants: `winners[node]` is the block, among those below the node, whose first item expires first. The blocks are
/// the leaves, `blockCount ..< 2 * blockCount`; the children of node n are 2n and 2n + 1.
@safe
struct BlockedExpiries: ~Copyable {
    private static let blockCount = Database.blockCount

    private struct Head: Equatable {
        /// `.max` for an empty block.
        var expiry = Int64.max
        var item: Item?
    }

    /// Allocated with the first expiry, all three together.
    private var blocks: UnsafeMutablePointer<ExpiryIndex>?
    private var heads: UnsafeMutablePointer<Head>?
    private var winners: UnsafeMutablePointer<UInt8>?
    private(set) var count = 0
    /// Heap bytes of all blocks.
    private(set) var bytes = 0

    private static let tablesBytes =
        HeapBlock.bytes(blockCount * MemoryLayout<ExpiryIndex>.stride)
        + HeapBlock.bytes(blockCount * MemoryLayout<Head>.stride) + HeapBlock.bytes(blockCount)

    init() {
        unsafe blocks = nil
        unsafe heads = nil
        unsafe winners = nil
    }

    deinit {
        guard let blocks = unsafe blocks else { return }
        unsafe blocks.deinitialize(count: Self.blockCount)
        unsafe blocks.deallocate()
        unsafe heads?.deallocate()
        unsafe winners?.deallocate()
    }

    /// What expires first.
    var first: Item? {
        guard let heads = unsafe heads, let winners = unsafe winners else { return nil }
        return unsafe heads[Int(winners[1])].item
    }

    /// Heap bytes of one block's index.
    /// One of the `count` items, in no particular order. O(blocks).
    func item(at position: Int) -> Item {
        invariant(position >= 0 && position < count, "no such expiry")
        var block = 0
        var rest = position
        while unsafe rest >= blocks![block].count {
            rest -= unsafe blocks![block].count
            block += 1
        }
        return unsafe blocks![block].item(at: rest)
    }

    func bytes(inBlock block: Int) -> Int { unsafe blocks.map { unsafe $0[block].bytes } ?? 0 }

    // MARK: Changes

    /// Adds an item whose block has an expiry field.
    mutating func insert(_ open: OpenItem, expiry: Int64, slot: Int) {
        count += 1
        change(slot) { $0.insert(open, expiry: expiry) }
    }

    mutating func remove(_ item: Item, slot: Int) {
        count -= 1
        change(slot) { $0.remove(item) }
    }

    /// Changes the expiry of an item.
    mutating func change(_ open: OpenItem, to expiry: Int64, slot: Int) {
        change(slot) { $0.change(open, to: expiry) }
    }

    /// Updates the entry at `index` of the slot's block after its item has moved in memory, and sets the new item's expiry.
    mutating func moved(to open: OpenItem, at index: Int, slot: Int) {
        change(slot) { $0.moved(to: open, at: index) }
    }

    /// Lets a pass move the index of a block, without its items.
    mutating func defragment(block: Int, _ pass: inout Defragmentation) -> Bool {
        guard let blocks = unsafe blocks else { return true }
        return unsafe blocks[block].defragment(&pass)
    }

    @inline(__always)
    private mutating func change(_ slot: Int, _ body: (inout ExpiryIndex) -> Void) {
        let block = slot / Database.slotsPerBlock
        let blocks = unsafe makeBlocks()
        let before = unsafe blocks[block].bytes
        body(&(unsafe blocks[block]))
        bytes += unsafe blocks[block].bytes - before
        settle(block)
    }

    private mutating func makeBlocks() -> UnsafeMutablePointer<ExpiryIndex> {
        if let blocks = unsafe blocks { return unsafe blocks }
        let made = UnsafeMutablePointer<ExpiryIndex>.allocate(capacity: Self.blockCount)
        for block in 0..<Self.blockCount { unsafe (made + block).initialize(to: ExpiryIndex()) }
        unsafe blocks = made
        let heads = UnsafeMutablePointer<Head>.allocate(capacity: Self.blockCount)
        unsafe heads.initialize(repeating: Head(), count: Self.blockCount)
        unsafe self.heads = heads
        let winners = UnsafeMutablePointer<UInt8>.allocate(capacity: Self.blockCount)
        unsafe winners.initialize(repeating: 0, count: Self.blockCount)
        unsafe self.winners = winners
        for node in (1..<Self.blockCount).reversed() { decide(node) }
        bytes += Self.tablesBytes
        return unsafe made
    }

    // MARK: The tournament

    /// Updates the tournament after a change of a block.
    private func settle(_ block: Int) {
        guard let blocks = unsafe blocks, let heads = unsafe heads else { return }
        let first = unsafe blocks[block].first
        let head = Head(expiry: first?.expiry ?? .max, item: first)
        guard unsafe heads[block] != head else { return }
        unsafe heads[block] = head
        var node = (Self.blockCount + block) / 2
        while node > 0 {
            decide(node)
            node /= 2
        }
    }

    private func decide(_ node: Int) {
        let (one, other) = (winner(2 * node), winner(2 * node + 1))
        unsafe winners![node] = UInt8(precedes(one, other) ? one : other)
    }

    private func winner(_ node: Int) -> Int {
        node < Self.blockCount ? unsafe Int(winners![node]) : node - Self.blockCount
    }

    private func precedes(_ one: Int, _ other: Int) -> Bool {
        let (left, right) = unsafe (heads![one], heads![other])
        if left.expiry != right.expiry { return left.expiry < right.expiry }
        guard let item = left.item else { return false }
        guard let rival = right.item else { return true }
        return ContentOrder.compare(item.key, rival.key) == .before
    }

    // MARK: Many at once

    /// Takes out everything from a block on.
    mutating func takeBlocks(from first: Int) -> BlockedExpiries {
        var taken = BlockedExpiries()
        guard let blocks = unsafe blocks else { return taken }
        let target = unsafe taken.makeBlocks()
        for block in first..<Self.blockCount {
            let moved = unsafe (blocks[block].count, blocks[block].bytes)
            guard moved != (0, 0) else { continue }
            unsafe swap(&blocks[block], &target[block])
            count -= moved.0
            bytes -= moved.1
            taken.count += moved.0
            taken.bytes += moved.1
            settle(block)
            taken.settle(block)
        }
        return taken
    }

    /// Takes over everything of `other`, which can only be dropped afterwards. Where both have items in a block, those
    /// of the smaller index are inserted one by one.
    mutating func absorb(_ other: inout BlockedExpiries) {
        guard let source = unsafe other.blocks else { return }
        count += other.count
        for block in 0..<Self.blockCount where unsafe source[block].count > 0 {
            change(block * Database.slotsPerBlock) { index in
                if unsafe source[block].count > index.count { unsafe swap(&index, &source[block]) }
                for position in unsafe 0..<source[block].count {
                    let item = unsafe source[block].item(at: position)
                    index.insert(OpenItem(part: item), expiry: item.expiry)
                }
            }
        }
    }

    /// Frees a chunk of expiries that are no longer needed. Returns false when none is left.
    mutating func freeChunk() -> Bool {
        count = 0
        guard let blocks = unsafe blocks else { return false }
        for block in 0..<Self.blockCount {
            let before = unsafe blocks[block].bytes
            guard unsafe blocks[block].freeChunk() else { continue }
            bytes += unsafe blocks[block].bytes - before
            return true
        }
        return false
    }

    /// Checks the blocks and the tournament; for tests and the simulator.
    func checkInvariants() {
        guard let blocks = unsafe blocks, let heads = unsafe heads else {
            invariant(count == 0 && bytes == 0, "expiries without blocks")
            return
        }
        var items = 0
        var total = Self.tablesBytes
        var first: Int?
        for block in 0..<Self.blockCount {
            unsafe blocks[block].checkInvariants()
            unsafe items += blocks[block].count
            unsafe total += blocks[block].bytes
            let head = unsafe heads[block]
            invariant(unsafe head.item == blocks[block].first, "a block has another first expiry")
            invariant(
                head.expiry == head.item?.expiry ?? .max, "a block's first expiry has changed")
            if head.item != nil, first.map({ precedes(block, $0) }) ?? true { first = block }
        }
        invariant(items == count, "the expiries are miscounted")
        invariant(total == bytes, "the expiries miscount their bytes")
        invariant(
            self.first == first.flatMap { unsafe heads[$0].item },
            "another item expires first than the tournament says")
    }
}
