internal import CSkein

/// Loads the keys that the next commands will use into the processor's caches.
///
/// A lookup loads from memory about five times, and each address depends on the load before. For
/// several keys at once, step by step, these loads overlap.
public struct KeyPrefetch: ~Copyable {
    /// More keys would push each other out of the nearest cache.
    public static let keysMax = 16

    private var sites: [Keyspace.Site] = []

    public init() { sites.reserveCapacity(Self.keysMax) }

    public mutating func add(_ key: Span<UInt8>, in database: Int, of keyspace: borrowing Keyspace)
    {
        if sites.count < Self.keysMax { sites.append(keyspace.site(of: key, in: database)) }
    }

    /// Loads the keys added since the last call.
    public mutating func load(from keyspace: borrowing Keyspace) {
        for at in sites.indices { keyspace.prefetch(.table, sites[at]) }
        for at in sites.indices { keyspace.prefetch(.segment, sites[at]) }
        for at in sites.indices { keyspace.prefetch(.entry, sites[at]) }
        for at in sites.indices { keyspace.prefetch(.item, sites[at]) }
        sites.removeAll(keepingCapacity: true)
    }
}

/// What a lookup loads, in this order.
private enum LookupStep { case table, segment, entry, item }

extension Keyspace {
    fileprivate func prefetch(_ step: LookupStep, _ site: Site) {
        core.state.databases[site.database].prefetch(step, slot: site.slot, hash: site.hash)
    }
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
        case .entry:
            let (hashes, items) = unsafe segment.likelyPlace(of: hash)
            unsafe skein_prefetch(hashes)
            unsafe skein_prefetch(items)
        case .item:
            let index = segment.lowerBound(hash)
            guard index < segment.count, segment.hash(at: index) == hash else { return }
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
