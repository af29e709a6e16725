public import Bytes
public import Store

/// Refers to the Bloom filter of a key, or to one without a key.
public struct BloomValue: CompositeHandle {
    /// The result of adding an item. Only `added` means a change.
    public enum Addition { case added, present, full }

    /// What a keyspace must register.
    public static var storedType: CompositeType { BloomFilter.self }

    public let place: CollectionPlace

    public init(_ place: CollectionPlace) { self.place = place }

    /// A filter without a key. The bitmaps must have been written for layers of these sizes.
    public init(_ layout: BloomLayout, _ bitmaps: consuming BloomBitmaps = BloomBitmaps()) {
        place = CollectionPlace(BloomFilter(layout: layout, bitmaps: bitmaps))
    }

    /// A copy that is kept during `add` makes that allocate.
    public var layout: BloomLayout { place.read(as: BloomFilter.self) { $0.layout } }
    /// About the bytes of its bitmaps that are reserved, but not allocated yet.
    public var missingBytes: Int { place.read(as: BloomFilter.self) { $0.missingBytes } }

    /// False if the item was certainly never added.
    public func contains(_ item: Span<UInt8>) -> Bool {
        place.read(as: BloomFilter.self) { $0.contains(.init(item, $0.layout.options)) }
    }

    public func add(_ item: Span<UInt8>) -> Addition {
        let probes = BloomFilter.Probes(item, layout.options)
        if place.read(as: BloomFilter.self, { $0.contains(probes) }) { return .present }
        guard place.edit(as: BloomFilter.self, { $0.insert(probes) }) else { return .full }
        // A partial copy has no bit that the filter lacked, so the item is new there too, and both count and grow alike.
        place.record(bytes: item.count) { .command("BF.ADD", [item.copied]) }
        return .added
    }

    /// Overwrites bytes at an offset into the concatenated bitmaps. Returns false unless they are within one layer.
    @discardableResult
    public func write(_ bytes: Span<UInt8>, at offset: Int) -> Bool {
        guard let chunk = layout.chunk(at: offset, bytesMax: bytes.count),
            chunk.range.count == bytes.count
        else { return false }
        let byteCount = layout.layers[chunk.layer].byteCount
        place.edit(as: BloomFilter.self) {
            $0.bitmaps.write(bytes, at: chunk.range.lowerBound, in: chunk.layer, ofBytes: byteCount)
        }
        place.record(bytes: bytes.count) {
            .command(
                "BF.LOADCHUNK", [Array("\(chunk.cursor)".utf8), bytes.copied], overwrites: true)
        }
        return true
    }

    /// A copy of a chunk of this filter's layout.
    public func bytes(of chunk: BloomChunk) -> ByteBuffer {
        var bytes = ByteBuffer()
        place.read(as: BloomFilter.self) { $0.bitmaps.append(chunk, to: &bytes) }
        return bytes
    }
}
