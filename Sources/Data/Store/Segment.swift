internal import Bytes

/// A sorted run of a table's entries in a single heap block.
///
/// Entries are sorted by (hash, key bytes) without gaps. Hashes are uniform, so a lookup guesses
/// the position from the hash's leading bits and is off by few entries (about sqrt(count) / 2 on
/// average at most). An insertion moves at most `countMax` entries of 10 bytes.
///
///     | count 4 | capacity 4 | depth 4 | (prefix of the hash 4 | address of the item 6) x capacity |
///
/// An entry keeps only the leading 32 bits of its hash. Where two prefixes are equal, the order needs the whole hash, which is
/// computed again from the key.
///
/// The memory is raw for the reason given in `Item`. Each segment is owned by one `Table`.
@safe
struct Segment: Equatable {
    private let base: UnsafeMutableRawPointer

    private struct Header {
        var count: UInt32
        var capacity: UInt32
        var depth: UInt32
    }

    /// A segment of this size splits (unless its hashes agree in too many bits).
    static let countMax = 256
    private static let capacityMin = 4
    private static let headerBytes = 12
    private static let entryBytes = 10

    /// An empty segment for hashes that share their first `depth` bits.
    init(capacity: Int, depth: Int) {
        let usable = HeapBlock.usable(Self.bytes(for: max(capacity, Self.capacityMin)))
        let capacity = (usable - Self.headerBytes) / Self.entryBytes
        unsafe base = .allocate(byteCount: Self.bytes(for: capacity), alignment: 8)
        unsafe base.storeBytes(
            of: Header(count: 0, capacity: UInt32(capacity), depth: UInt32(depth)),
            as: Header.self)
    }

    private static func bytes(for capacity: Int) -> Int { headerBytes + capacity * entryBytes }

    init(address: UInt) {
        unsafe base = UnsafeMutableRawPointer(bitPattern: address)!
    }

    var address: UInt { unsafe UInt(bitPattern: base) }

    static func == (one: Segment, other: Segment) -> Bool { one.address == other.address }

    /// Frees the segment, but not the items.
    func deallocate() { unsafe base.deallocate() }

    /// Lets a pass move the segment; the returned one replaces it.
    func moved(_ pass: inout Defragmentation) -> Segment {
        let block = unsafe pass.move(base, bytes: Self.bytes(for: capacity))
        return Segment(address: UInt(bitPattern: block))
    }

    private var header: UnsafeMutablePointer<Header> {
        unsafe base.assumingMemoryBound(to: Header.self)
    }

    /// Heap bytes of the segment.
    var heapBytes: Int { HeapBlock.bytes(Self.bytes(for: capacity)) }

    var count: Int { unsafe Int(header.pointee.count) }
    var capacity: Int { unsafe Int(header.pointee.capacity) }

    /// The number of leading bits that all hashes of this segment share.
    var depth: Int {
        get { unsafe Int(header.pointee.depth) }
        nonmutating set { unsafe header.pointee.depth = UInt32(newValue) }
    }

    @inline(__always)
    private func entry(_ index: Int) -> UnsafeMutableRawPointer {
        unsafe base + (Self.headerBytes &+ index &* Self.entryBytes)
    }

    /// The part of a hash that an entry keeps.
    static func prefix(of hash: UInt64) -> UInt32 { UInt32(hash >> 32) }

    private func uncheckedPrefix(at index: Int) -> UInt32 {
        unsafe entry(index).loadUnaligned(as: UInt32.self)
    }

    /// The lowest hash that the entry can have.
    func lowestHash(at index: Int) -> UInt64 {
        invariant(index >= 0 && index < count, "no such entry in the segment")
        return UInt64(uncheckedPrefix(at: index)) << 32
    }

    /// Whether there is an entry at `index`, which must not be negative, and it has the prefix of `hash`.
    func hasPrefix(of hash: UInt64, at index: Int) -> Bool {
        index < count && uncheckedPrefix(at: index) == Self.prefix(of: hash)
    }

    func item(at index: Int) -> Item {
        invariant(index >= 0 && index < count, "no such entry in the segment")
        let low = unsafe entry(index).loadUnaligned(fromByteOffset: 4, as: UInt32.self)
        let high = unsafe entry(index).loadUnaligned(fromByteOffset: 8, as: UInt16.self)
        return Item(address: UInt(high) << 32 | UInt(low))
    }

    func setItem(_ item: Item, at index: Int) {
        invariant(index >= 0 && index < count, "no such entry in the segment")
        // Linux maps memory higher up only if a process asks for that.
        invariant(item.address >> 48 == 0, "an address of more than 48 bits")
        unsafe entry(index).storeBytes(
            of: UInt32(truncatingIfNeeded: item.address), toByteOffset: 4, as: UInt32.self)
        unsafe entry(index).storeBytes(
            of: UInt16(truncatingIfNeeded: item.address >> 32), toByteOffset: 8, as: UInt16.self)
    }

    /// The index of the first entry whose prefix is not below that of `hash`.
    func lowerBound(_ hash: UInt64) -> Int {
        let (count, prefix) = (count, Self.prefix(of: hash))
        guard count > 0 else { return 0 }
        // The hashes of so large a segment are not uniform.
        guard count <= 2 * Self.countMax else {
            return (0..<count).partitionPoint { uncheckedPrefix(at: $0) >= prefix }
        }
        var index = likelyIndex(of: hash, count)
        if uncheckedPrefix(at: index) < prefix {
            repeat { index += 1 } while index < count && uncheckedPrefix(at: index) < prefix
        } else {
            while index > 0 && uncheckedPrefix(at: index - 1) >= prefix { index -= 1 }
        }
        return index
    }

    private func likelyIndex(of hash: UInt64, _ count: Int) -> Int {
        let leading = (hash << UInt64(depth)) >> 32
        return Int((leading &* UInt64(count)) >> 32)
    }

    /// Where the entry for a hash probably is.
    @unsafe
    func likelyPlace(of hash: UInt64) -> UnsafeRawPointer {
        unsafe UnsafeRawPointer(entry(likelyIndex(of: hash, count)))
    }

    /// The index of the key; nil if it does not exist.
    func find(_ hash: UInt64, _ key: Span<UInt8>) -> Int? {
        var index = lowerBound(hash)
        while hasPrefix(of: hash, at: index) {
            let other = item(at: index)
            if ContentOrder.equal(other.key, key) { return index }
            index += 1
        }
        return nil
    }

    /// The index of the first entry that does not come before (hash, key), and whether it has that key.
    func search(_ hash: UInt64, _ key: Span<UInt8>, _ order: some KeyOrder) -> (
        index: Int, found: Bool
    ) {
        var index = lowerBound(hash)
        while hasPrefix(of: hash, at: index) {
            let other = item(at: index)
            let names = ContentOrder.compare(other.key, key)
            let otherHash = order.hash(other.key)
            if otherHash > hash || otherHash == hash && names != .before {
                return (index, otherHash == hash && names == .equal)
            }
            index += 1
        }
        return (index, false)
    }

    /// Inserts at `index`. The segment may move; the returned one replaces it.
    func inserting(_ item: Item, hash: UInt64, at index: Int) -> Segment {
        let count = count
        invariant(index >= 0 && index <= count, "an entry outside of the segment")
        guard count < capacity else {
            let wanted = count + count / 4 + 1
            let target = count < Self.countMax ? min(wanted, Self.countMax) : wanted
            return resized(to: target).inserting(item, hash: hash, at: index)
        }
        unsafe entry(index + 1).copyMemory(
            from: entry(index), byteCount: (count - index) * Self.entryBytes)
        unsafe entry(index).storeBytes(of: Self.prefix(of: hash), as: UInt32.self)
        unsafe header.pointee.count = UInt32(count + 1)
        setItem(item, at: index)
        return self
    }

    /// Removes the entry at `index`. The segment may move; the returned one replaces it.
    func removing(at index: Int) -> Segment {
        invariant(index >= 0 && index < count, "no such entry in the segment")
        let rest = count - 1
        unsafe entry(index).copyMemory(
            from: entry(index + 1), byteCount: (rest - index) * Self.entryBytes)
        unsafe header.pointee.count = UInt32(rest)
        guard capacity > 2 * Self.capacityMin, rest < capacity / 3 else { return self }
        return resized(to: rest + rest / 2)
    }

    /// Moves the entries to a new block with the given capacity, and frees this one.
    private func resized(to capacity: Int) -> Segment {
        let successor = Segment(capacity: max(capacity, count), depth: depth)
        successor.append(self, from: 0, upTo: count)
        deallocate()
        return successor
    }

    /// Appends copies of another segment's entries.
    private func append(_ other: Segment, from start: Int, upTo end: Int) {
        let added = end - start
        let count = count
        invariant(added >= 0 && count + added <= capacity, "entries beyond the capacity")
        unsafe entry(count).copyMemory(from: other.entry(start), byteCount: added * Self.entryBytes)
        unsafe header.pointee.count = UInt32(count + added)
    }

    /// Splits the segment by the next bit of the hashes, and frees it.
    func split() -> (Segment, Segment) {
        let bit = UInt64(1) << UInt64(63 - depth)
        var middle = 0
        // The leading bits are equal and the entries are sorted, so the bit changes from 0 to 1
        // once.
        while middle < count, lowestHash(at: middle) & bit == 0 { middle += 1 }
        func half(_ start: Int, _ end: Int) -> Segment {
            let size = end - start
            let headroom = min(size + size / 4 + 1, Self.countMax)
            let half = Segment(capacity: max(size, headroom), depth: depth + 1)
            half.append(self, from: start, upTo: end)
            return half
        }
        let halves = (half(0, middle), half(middle, count))
        deallocate()
        return halves
    }

    /// Merges two neighbours of equal depth, the lower one first, and frees both.
    static func merged(_ lower: Segment, _ upper: Segment) -> Segment {
        invariant(lower.depth == upper.depth && lower.depth > 0, "these are no halves of one")
        let sum = lower.count + upper.count
        let merged = Segment(capacity: sum + sum / 4, depth: lower.depth - 1)
        merged.append(lower, from: 0, upTo: lower.count)
        merged.append(upper, from: 0, upTo: upper.count)
        lower.deallocate()
        upper.deallocate()
        return merged
    }

    /// Removes the last entry; for emptying a table in slices.
    func removeLast() -> Item {
        let last = item(at: count - 1)
        unsafe header.pointee.count -= 1
        return last
    }

    /// Checks order, prefix and bounds; for tests and the simulator.
    func checkInvariants(prefix: UInt64) {
        invariant(count <= capacity, "more entries than capacity")
        for index in 0..<count {
            let hash = lowestHash(at: index)
            invariant(
                depth == 0 || hash >> UInt64(64 - depth) == prefix >> UInt64(64 - depth),
                "a hash in the wrong segment")
            guard index > 0 else { continue }
            invariant(lowestHash(at: index - 1) <= hash, "hashes out of order")
        }
    }
}

/// The hash function of content order. Tests choose hashes that collide.
protocol KeyOrder {
    func hash(_ key: Span<UInt8>) -> UInt64
}

extension SipHash: KeyOrder {}
