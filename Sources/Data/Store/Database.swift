internal import Bytes
internal import Slots

/// One of the 16 databases: a table for each hash slot, and the expiry index.
///
/// The array of tables (16 bytes per slot) is allocated with the first key. Counts for blocks of
/// slots let random picks and SCAN skip empty slots. As everything is counted by blocks, whole blocks
/// can leave at once, however many keys they have (`takeSlots`).
///
/// Invariant: a block's count is the sum of its tables' counts, and `count` the sum of all.
@safe
struct Database: ~Copyable {
    static let slotsPerBlock = HashSlot.perBlock
    static let blockCount = HashSlot.count / slotsPerBlock

    private struct Block {
        var count = 0
        /// Heap bytes of its slots' tables and items.
        var bytes = 0
        /// Bytes of its values in the cold tier.
        var coldBytes = 0
        /// The part of `bytes` that is decoded copies of those values.
        var cachedBytes = 0
    }

    private var tables: UnsafeMutablePointer<Table>?
    /// Allocated together with `tables`.
    private var blocks: UnsafeMutablePointer<Block>?
    private(set) var count: Int
    var expiries = BlockedExpiries()
    /// The earliest times of hashes whose fields expire; see `TimedHash`.
    var fieldExpiries = BlockedExpiries()
    /// The names of all keys in order, if the node keeps them (`ordered-index`).
    private(set) var names = NameIndex()
    /// Older indexes, while `names` is being filled after a split or merge.
    private(set) var inheritedNames: [InheritedNames] = []
    private var inheritedBytes = 0
    let isOrdered: Bool
    /// Heap bytes of the tables and their items.
    private(set) var bytes: Int
    private(set) var coldBytes = 0

    init(isOrdered: Bool = false) {
        self.isOrdered = isOrdered
        unsafe tables = nil
        unsafe blocks = nil
        count = 0
        bytes = 0
    }

    deinit {
        guard let tables = unsafe tables else { return }
        var ignored = 0
        for slot in 0..<HashSlot.count {
            var position = Int.max
            draining: while true {
                switch unsafe tables[slot].drain(position: &position, &ignored) {
                case .item(let item): OpenItem(removed: item).destroy()
                case .structure: continue
                case .nothing: break draining
                }
            }
        }
        unsafe tables.deinitialize(count: HashSlot.count)
        unsafe tables.deallocate()
        unsafe blocks?.deallocate()
    }

    /// Heap bytes of the array of tables and the block counts.
    private static let tablesBytes =
        HeapBlock.bytes(HashSlot.count * MemoryLayout<Table>.stride)
        + HeapBlock.bytes(blockCount * MemoryLayout<Block>.stride)

    /// Heap bytes of this database's array of tables and block counts; 0 if it has no tables yet.
    var tablesBytes: Int { unsafe tables == nil ? 0 : Self.tablesBytes }

    private mutating func makeTables() -> UnsafeMutablePointer<Table> {
        if let tables = unsafe tables { return unsafe tables }
        let made = UnsafeMutablePointer<Table>.allocate(capacity: HashSlot.count)
        for slot in 0..<HashSlot.count { unsafe (made + slot).initialize(to: Table()) }
        unsafe tables = made
        let blocks = UnsafeMutablePointer<Block>.allocate(capacity: Self.blockCount)
        unsafe blocks.initialize(repeating: Block(), count: Self.blockCount)
        unsafe self.blocks = blocks
        bytes += Self.tablesBytes
        return unsafe made
    }

    /// Heap bytes of everything.
    var heapBytes: Int {
        bytes + expiries.bytes + fieldExpiries.bytes + names.bytes + inheritedBytes
    }

    /// Adds a change in the size of a slot's keys.
    mutating func charge(_ bytes: Int, slot: Int) {
        guard let blocks = unsafe blocks else { invariantFailed("keys without tables") }
        self.bytes += bytes
        unsafe blocks[slot / Self.slotsPerBlock].bytes += bytes
    }

    /// Adds a change in the bytes that a slot's keys have in the cold tier, and in the bytes of their decoded copies in
    /// memory.
    mutating func charge(cold bytes: Int, cached: Int, slot: Int) {
        guard let blocks = unsafe blocks else { invariantFailed("keys without tables") }
        coldBytes += bytes
        unsafe blocks[slot / Self.slotsPerBlock].coldBytes += bytes
        unsafe blocks[slot / Self.slotsPerBlock].cachedBytes += cached
    }

    /// Bytes of the tables, items, cold values and expiries of a block of slots, and its keys' share of the ordered names.
    /// Decoded copies do not count, or reads would make groups split and move.
    func bytes(inBlock block: Int) -> Int {
        invariant(block >= 0 && block < Self.blockCount, "no such block")
        guard let own = unsafe blocks.map({ unsafe $0[block] }) else { return 0 }
        return own.bytes - own.cachedBytes + own.coldBytes + expiries.bytes(inBlock: block)
            + fieldExpiries.bytes(inBlock: block)
            + names.bytes / max(1, count) * own.count
    }

    /// The number of keys in a slot.
    func count(ofSlot slot: Int) -> Int {
        checkSlot(slot)
        return unsafe tables.map { unsafe $0[slot].count } ?? 0
    }

    private func checkSlot(_ slot: Int) {
        invariant(slot >= 0 && slot < HashSlot.count, "no such slot")
    }

    /// Where a slot's table is; nil as long as the database is empty.
    @unsafe
    func table(ofSlot slot: Int) -> UnsafePointer<Table>? {
        checkSlot(slot)
        return unsafe tables.map { unsafe UnsafePointer($0 + slot) }
    }

    func find(_ key: Span<UInt8>, slot: Int, hash: UInt64) -> Item? {
        checkSlot(slot)
        guard let tables = unsafe tables else { return nil }
        return unsafe tables[slot].find(key, hash: hash)?.item
    }

    /// - Parameter defersName: the caller passes the item to `indexNames` before anything else uses the database.
    mutating func insert(
        _ item: Item, slot: Int, hash: UInt64, _ order: SipHash, defersName: Bool = false,
        _: ChangePermit
    ) {
        checkSlot(slot)
        let tables = unsafe makeTables()
        var grown = 0
        unsafe tables[slot].insert(item, hash: hash, order, &grown)
        charge(grown, slot: slot)
        unsafe blocks![slot / Self.slotsPerBlock].count += 1
        count += 1
        if isOrdered, !defersName { names.insert(item.key) }
    }

    /// See `NameIndex.insert(namesOf:)`.
    mutating func indexNames(of items: [Item]) {
        if isOrdered { names.insert(namesOf: items) }
    }

    /// Removes an item from its table, but not from the expiry index.
    mutating func remove(
        _ key: Span<UInt8>, slot: Int, hash: UInt64, _: ChangePermit
    ) -> Item? {
        checkSlot(slot)
        var grown = 0
        guard let tables = unsafe tables,
            let item = unsafe tables[slot].remove(key, hash: hash, &grown)
        else { return nil }
        charge(grown, slot: slot)
        unsafe blocks![slot / Self.slotsPerBlock].count -= 1
        count -= 1
        if isOrdered, inheritedNames.isEmpty || names.contains(key) { names.remove(key) }
        return item
    }

    /// Updates the table after an item has moved in memory.
    mutating func replace(
        _ old: Item, with item: Item, slot: Int, hash: UInt64, _: ChangePermit
    ) {
        checkSlot(slot)
        guard let tables = unsafe tables else { invariantFailed("a moved item has no table") }
        unsafe tables[slot].replace(old, with: item, hash: hash)
    }

    /// The first slot at or after `slot` that has keys.
    func firstOccupied(from slot: Int) -> Int? {
        guard let tables = unsafe tables, let blocks = unsafe blocks, count > 0 else { return nil }
        var slot = slot
        while slot < HashSlot.count {
            if slot % Self.slotsPerBlock == 0, unsafe blocks[slot / Self.slotsPerBlock].count == 0 {
                slot += Self.slotsPerBlock
                continue
            }
            if unsafe tables[slot].count > 0 { return slot }
            slot += 1
        }
        return nil
    }

    /// Visits a slot's entries in content order; see `Table.visit`.
    @discardableResult
    func visit(slot: Int, _ body: (Item) -> Bool) -> Bool {
        unsafe table(ofSlot: slot)?.pointee.visit(body) ?? true
    }

    @discardableResult
    func visit(slot: Int, from start: UInt64, _ order: SipHash, _ body: (Item) -> Bool) -> Bool {
        unsafe table(ofSlot: slot)?.pointee.visit(from: start, order, body) ?? true
    }

    /// The entry at `rank` among all slots: O(blocks + slots of a block + segments of a table).
    func item(atRank rank: Int) -> (slot: Int, item: Item) {
        invariant(rank >= 0 && rank < count, "no such rank")
        guard let tables = unsafe tables, let blocks = unsafe blocks else {
            invariantFailed("keys without tables")
        }
        var rest = rank
        var block = 0
        while unsafe rest >= blocks[block].count {
            unsafe rest -= blocks[block].count
            block += 1
        }
        var slot = block * Self.slotsPerBlock
        while true {
            let count = unsafe tables[slot].count
            if rest < count { break }
            rest -= count
            slot += 1
        }
        return unsafe (slot, tables[slot].item(atRank: rest))
    }

    /// The first item of a slot after (hash, key), or the slot's first item if `hash` is nil.
    func next(inSlot slot: Int, after hash: UInt64?, _ key: Span<UInt8>, _ order: SipHash) -> Item?
    {
        guard count(ofSlot: slot) > 0, let tables = unsafe tables else { return nil }
        guard let hash else { return unsafe tables[slot].item(atRank: 0) }
        return unsafe tables[slot].next(after: hash, key, order)
    }

    /// Takes out the keys of the slots from `slot` on, which must be the first of a block. What that takes does not
    /// depend on the number of keys.
    mutating func takeSlots(from slot: Int) -> Database {
        invariant(slot % Self.slotsPerBlock == 0, "a block of slots is cut")
        var taken = Database(isOrdered: isOrdered)
        guard let tables = unsafe tables, let blocks = unsafe blocks else { return taken }
        let target = unsafe taken.makeTables()
        for slot in slot..<HashSlot.count { unsafe swap(&tables[slot], &target[slot]) }
        for block in slot / Self.slotsPerBlock..<Self.blockCount {
            let moved = unsafe blocks[block]
            unsafe swap(&blocks[block], &taken.blocks![block])
            count -= moved.count
            bytes -= moved.bytes
            taken.count += moved.count
            taken.bytes += moved.bytes
            coldBytes -= moved.coldBytes
            taken.coldBytes += moved.coldBytes
        }
        taken.expiries = expiries.takeBlocks(from: slot / Self.slotsPerBlock)
        taken.fieldExpiries = fieldExpiries.takeBlocks(from: slot / Self.slotsPerBlock)
        if names.count > 0 {
            var old = NameIndex()
            swap(&old, &names)
            inheritedNames.append(InheritedNames(old))
        }
        for at in inheritedNames.indices {
            taken.inheritedNames.append(inheritedNames[at].divide())
        }
        inheritedBytes = inheritedNames.reduce(0) { $0 + $1.bytes }
        taken.inheritedBytes = inheritedBytes
        return taken
    }

    /// Takes over the keys of a database whose slots begin at `slot`, behind all of this one's. `upper` can only be
    /// dropped afterwards.
    mutating func append(_ upper: inout Database, from slot: Int) {
        guard let source = unsafe upper.tables, let added = unsafe upper.blocks else { return }
        let tables = unsafe makeTables()
        for slot in slot..<HashSlot.count { unsafe swap(&tables[slot], &source[slot]) }
        for block in slot / Self.slotsPerBlock..<Self.blockCount {
            let moved = unsafe added[block]
            unsafe blocks![block].count += moved.count
            count += moved.count
            charge(moved.bytes, slot: block * Self.slotsPerBlock)
            charge(
                cold: moved.coldBytes, cached: moved.cachedBytes, slot: block * Self.slotsPerBlock)
        }
        expiries.absorb(&upper.expiries)
        fieldExpiries.absorb(&upper.fieldExpiries)
        if upper.names.count > names.count { swap(&names, &upper.names) }
        if upper.names.count > 0 {
            var smaller = NameIndex()
            swap(&smaller, &upper.names)
            inheritedNames.append(InheritedNames(smaller))
        }
        inheritedNames += upper.inheritedNames
        inheritedBytes = inheritedNames.reduce(0) { $0 + $1.bytes }
    }

    /// Moves names from the inherited indexes to this database's own, as far as the budget allows.
    mutating func adoptNames(budget: inout Int, order: SipHash) {
        while budget > 0, var inherited = inheritedNames.popLast() {
            inherited.takeNext(budget: &budget) { name in
                let slot = Int(HashSlot.of(key: name).raw)
                guard count(ofSlot: slot) > 0,
                    find(name, slot: slot, hash: order.hash(name)) != nil, !names.contains(name)
                else { return }
                names.insert(name)
            }
            while budget > 0, inherited.freeNode() { budget -= 1 }
            if budget > 0 {
                inheritedBytes -= inherited.bytes
            } else {
                inheritedNames.append(inherited)
            }
        }
    }

    /// Lets a pass move the keys and the indexes.
    mutating func defragment(_ pass: inout Defragmentation) -> Bool {
        guard count > 0 else { return true }
        return pass.each(Self.blockCount + 1) { pass, block in
            guard block < Self.blockCount else { return names.defragment(&pass) }
            guard unsafe blocks![block].count > 0 else { return true }
            return pass.each(3) { pass, part in
                switch part {
                case 0: defragmentKeys(of: block, &pass)
                case 1: expiries.defragment(block: block, &pass)
                default: fieldExpiries.defragment(block: block, &pass)
                }
            }
        }
    }

    private mutating func defragmentKeys(of block: Int, _ pass: inout Defragmentation) -> Bool {
        guard let tables = unsafe tables else { invariantFailed("keys without tables") }
        return pass.each(Self.slotsPerBlock) { pass, offset in
            let slot = block * Self.slotsPerBlock + offset
            return unsafe tables[slot].defragment(&pass) { item, pass in
                let open = OpenItem(part: item).moved(&pass)
                if open.item != item, open.item.hasExpiry {
                    expiries.moved(to: open, at: open.item.heapIndex, slot: slot)
                }
                item = open.item
                if item.form == .timedHash, let times = open.moveParts(&pass) {
                    fieldExpiries.moved(to: times, at: times.item.heapIndex, slot: slot)
                }
                return open.defragmentValue(&pass)
            }
        }
    }

    /// The progress of draining a whole database.
    struct DrainPosition {
        var slot = 0
        var directory = Int.max
    }

    /// Removes one item or frees one emptied block, in slot order; `.nothing` at the end. The
    /// counts and expiries of a database being drained are invalid. Each `slotsPerBlock` empty
    /// slots count as one step.
    mutating func drain(position: inout DrainPosition) -> Table.Drained {
        guard let tables = unsafe tables else { return .nothing }
        var skipped = 0
        while position.slot < HashSlot.count {
            switch unsafe tables[position.slot].drain(position: &position.directory, &bytes) {
            case .item(let item): return .item(item)
            case .structure: return .structure
            case .nothing: break
            }
            position.slot += 1
            position.directory = .max
            skipped += 1
            if skipped == Self.slotsPerBlock { return .structure }
        }
        return .nothing
    }

    /// Frees one block of the indexes of a database being drained; returns false at the end.
    mutating func drainIndexes() -> Bool {
        if inheritedNames.isEmpty {
            return expiries.freeChunk() || fieldExpiries.freeChunk() || names.freeNode()
        }
        if !inheritedNames[0].freeNode() { inheritedBytes -= inheritedNames.removeFirst().bytes }
        return true
    }

    func checkInvariants() {
        expiries.checkInvariants()
        fieldExpiries.checkInvariants()
        names.checkInvariants()
        invariant(
            !inheritedNames.isEmpty || names.count == (isOrdered ? count : 0),
            "the index of names misses keys")
        guard let tables = unsafe tables, let blocks = unsafe blocks else {
            invariant(count == 0 && bytes == 0, "keys without tables")
            return
        }
        var found = Self.tablesBytes
        var sum = 0
        var expiring = 0
        var timed = 0
        var cold = 0
        for block in 0..<Self.blockCount {
            var (inBlock, cached) = (0, 0)
            let (before, coldBefore) = (found, cold)
            for slot in block * Self.slotsPerBlock..<(block + 1) * Self.slotsPerBlock
            where unsafe !tables[slot].isUnused {
                unsafe tables[slot].checkInvariants(&found)
                inBlock += unsafe tables[slot].count
                unsafe tables[slot].visit { item in
                    if item.hasExpiry { expiring += 1 }
                    if item.form == .timedHash {
                        timed += 1
                        let name = item.timedHash.times.key
                        invariant(ContentOrder.equal(name, item.key), "times of another hash")
                    }
                    found += item.heapBytes
                    cold += item.coldBytes
                    cached += item.cachedBytes
                    item.checkValue()
                    invariant(
                        !isOrdered || names.contains(item.key)
                            || inheritedNames.contains { $0.contains(item.key) },
                        "a key without its name")
                    return true
                }
            }
            invariant(unsafe inBlock == blocks[block].count, "a block miscounts")
            invariant(unsafe found - before == blocks[block].bytes, "a block miscounts its bytes")
            invariant(
                unsafe cold - coldBefore == blocks[block].coldBytes, "a block miscounts cold bytes")
            invariant(unsafe cached == blocks[block].cachedBytes, "a block miscounts cached bytes")
            sum += inBlock
        }
        invariant(cold == coldBytes, "the database miscounts its cold bytes")
        invariant(sum == count, "the database miscounts")
        invariant(found == bytes, "the database miscounts its bytes: \(bytes) for \(found)")
        invariant(expiring == expiries.count, "the expiry index misses keys")
        invariant(timed == fieldExpiries.count, "the index of fields' times misses hashes")
    }
}

/// The databases of a keyspace, behind one pointer: stored inline, they would make a keyspace
/// several kilobytes large, and the compiler copies a noncopyable struct of that size to borrow it
/// (measured: several hundred nanoseconds per GET).
@safe
struct DatabaseArray: ~Copyable {
    private let base: UnsafeMutablePointer<Database>
    let count: Int

    init(count: Int, isOrdered: Bool = false) {
        self.count = count
        unsafe base = .allocate(capacity: count)
        for index in 0..<count {
            unsafe (base + index).initialize(to: Database(isOrdered: isOrdered))
        }
    }

    deinit {
        unsafe base.deinitialize(count: count)
        unsafe base.deallocate()
    }

    subscript(index: Int) -> Database {
        @inline(__always)
        unsafeAddress {
            invariant(index >= 0 && index < count, "no such database")
            return unsafe UnsafePointer(base + index)
        }
        @inline(__always)
        unsafeMutableAddress {
            invariant(index >= 0 && index < count, "no such database")
            return unsafe base + index
        }
    }

    /// Replaces a database and returns the old one.
    mutating func exchange(_ database: consuming Database, at index: Int) -> Database {
        invariant(index >= 0 && index < count, "no such database")
        let old = unsafe (base + index).move()
        unsafe (base + index).initialize(to: database)
        return old
    }
}
