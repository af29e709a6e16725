internal import Bytes
internal import CSkein

/// The keys that the next commands will use, with their slots and hashes.
///
/// A lookup loads from memory about five times, and each address depends on the load before. For
/// several keys at once, step by step, these loads overlap. The lookups then take the slot and the hash from here, which depend only on
/// the key's bytes. So a wrong guess costs time, and cannot change a result.
struct ExpectedKeys: ~Copyable {
    private static let keyBytesMax = 128

    private var keys: [(name: Range<Int>, site: Keyspace.Site)] = []
    private var names = ByteBuffer()
    /// The first key that has not been looked up, and the first that has not been prefetched.
    private var (next, prefetched) = (0, 0)

    fileprivate mutating func add(_ key: Span<UInt8>, at site: Keyspace.Site) {
        if prefetched > 0 {
            keys.clear()
            names.truncate(to: 0)
            (next, prefetched) = (0, 0)
        }
        guard keys.count < Keyspace.expectedKeysMax else { return }
        let start = names.count
        if key.count <= Self.keyBytesMax { names.append(key) }
        keys.append((start..<names.count, site))
    }

    /// The site of a key, if it is one of the next two that are expected.
    @inline(__always)
    mutating func take(_ key: Span<UInt8>) -> Keyspace.Site? {
        next < prefetched && !key.isEmpty ? search(key) : nil
    }

    private mutating func search(_ key: Span<UInt8>) -> Keyspace.Site? {
        for at in next..<min(next + 2, prefetched)
        where ContentOrder.equal(names.readable.extracting(keys[at].name), key) {
            next = at + 1
            return keys[at].site
        }
        return nil
    }

    fileprivate mutating func prefetch(from databases: borrowing DatabaseArray) {
        guard prefetched == 0 else { return }
        @inline(__always) func load(_ step: LookupStep) {
            for at in keys.indices {
                let site = keys[at].site
                databases[site.database].prefetch(step, slot: site.slot, hash: site.hash)
            }
        }
        load(.table)
        load(.segment)
        load(.entry)
        load(.item)
        prefetched = keys.count
    }
}

/// What a lookup loads, in this order.
private enum LookupStep { case table, segment, entry, item }

extension Keyspace {
    /// More keys would push each other out of the nearest cache.
    public static var expectedKeysMax: Int { 16 }

    /// Announces a key that will be looked up soon, after those announced before it. Keys beyond `expectedKeysMax` are ignored.
    public func expect(_ key: Span<UInt8>, in database: Int) {
        let site = computeSite(of: key, in: database)
        core.state.expected.add(key, at: site)
    }

    /// Loads the keys announced since the last call into the CPU's caches.
    public func prefetchExpected() { core.state.expected.prefetch(from: core.state.databases) }
}

extension Database {
    fileprivate func prefetch(_ step: LookupStep, slot: Int, hash: UInt64) {
        guard let table = unsafe table(ofSlot: slot) else { return }
        if step == .table {
            unsafe skein_prefetch(table)
        } else {
            unsafe table.pointee.prefetch(step, hash)
        }
    }
}

extension Table {
    fileprivate func prefetch(_ step: LookupStep, _ hash: UInt64) {
        guard let segment = segment(for: hash) else { return }
        switch step {
        case .table: return
        case .segment: unsafe skein_prefetch(UnsafeRawPointer(bitPattern: segment.address))
        case .entry: unsafe skein_prefetch(segment.likelyPlace(of: hash))
        case .item:
            let index = segment.lowerBound(hash)
            guard segment.hasPrefix(of: hash, at: index) else { return }
            unsafe skein_prefetch(UnsafeRawPointer(bitPattern: segment.item(at: index).address))
        }
    }
}

extension Segment {
    /// For a caller that reads the items in order. An item's header is requested first, because it holds the size of the rest.
    func prefetchItems(after index: Int) {
        if index + 8 < count { prefetchMemory(at: item(at: index + 8).address, bytes: 1) }
        guard index + 2 < count else { return }
        let item = item(at: index + 2)
        prefetchMemory(at: item.address, bytes: min(item.blockBytes, 2 * Item.embeddedBytesMax))
    }
}

/// Requests cache lines without waiting for them. The memory need not be valid.
@inline(__always)
func prefetchMemory(at address: UInt, bytes: Int) {
    for line in stride(from: address & ~63, to: address + UInt(bytes), by: 64) {
        unsafe skein_prefetch(UnsafeRawPointer(bitPattern: line))
    }
}
