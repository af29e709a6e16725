internal import Commands
internal import RESP

// Commands are charged before they change anything, and so for the worst case: that an item needs all probes in all layers.
// Work is in the unit of `mayLookAt`. Each function writes the error reply if it returns false.
extension CommandContext {
    /// For sizing a layer, and for allocating a page.
    private static let allocationWork = 512

    mutating func mayCreate(_ layout: BloomLayout) -> Bool {
        mayLookAt(layout.layers.count * Self.allocationWork) && mayAllocate(layout.storedBytes)
    }

    /// Reads are bounded too, because one item can take a million probes.
    mutating func mayLookUp(_ count: Int, in layout: BloomLayout) -> Bool {
        mayWork(count * layout.lookupWork)
    }

    mutating func mayAdd(
        _ items: borrowing Request, to filter: BloomValue, at key: Span<UInt8>, isNew: Bool
    ) -> Bool {
        let before = filter.layout
        guard mayLookUp(items.count, in: before) else { return false }
        var count = items.count
        var after = before
        if count > before.freeCapacity {
            // Items that are present must not be refused for a layer that they do not need.
            for at in 0..<items.count where filter.contains(items[at]) { count -= 1 }
            after = before.adding(count)
        }
        let bits = count * after.last.hashCount
        let missingBytes = filter.missingBytes + after.byteCount - before.byteCount
        let allocations =
            min(bits, missingBytes / BloomBitmaps.pageBytes) + after.layers.count
            - (isNew ? 0 : before.layers.count)
        let work =
            items.count * (after.lookupWork - before.lookupWork) + count * after.last.probingWork
        return mayWork(work + allocations * Self.allocationWork)
            && mayCopy(pages: min(bits, before.last.byteCount / BloomBitmaps.pageBytes), of: key)
            && mayAllocate(after.storedBytes - (isNew ? 0 : before.storedBytes))
    }

    mutating func mayLoad(_ chunk: BloomChunk, at key: Span<UInt8>) -> Bool {
        let pages = chunk.range.count / BloomBitmaps.pageBytes + 1
        return mayLookAt(pages * Self.allocationWork) && mayCopy(pages: pages, of: key)
    }

    /// `SpeculationMeter` allows 8 KB for an element.
    private mutating func mayCopy(pages: Int, of key: Span<UInt8>) -> Bool {
        mayChange(pages / 3, ofKey: key)
    }

    private mutating func mayWork(_ work: Int) -> Bool {
        guard work > Self.lookedAtMax else { return mayLookAt(work) }
        // The refusal has taken work, too.
        if mode == .apply { lookedAt += Self.lookedAtMax / 64 }
        reply.error("ERR Too many items for one command on this filter: send fewer at a time")
        return false
    }
}

extension BloomLayout {
    fileprivate var lookupWork: Int { layers.reduce(0) { $0 + $1.probingWork } }
    fileprivate var storedBytes: Int { byteCount + byteCount / 16 + 128 * layers.count }
}

extension BloomLayer {
    /// In a large bitmap each probe misses the CPU's caches several times.
    fileprivate var probingWork: Int {
        hashCount * (byteCount > 4 << 20 ? 128 : byteCount > 64 << 10 ? 32 : 12)
    }
}
