internal import Bytes
public import Store

extension ValueKind {
    public static var bloom: Self { Self(7) }
}

/// A Bloom filter as it is stored, with the same bits as RedisBloom's.
///
/// A filter is charged in full when it is created, but allocated page by page. Zeroing a gigabyte in one entry would cause an
/// election, and charging by the page would let a reserved filter fail later. The default parameters are constants, because
/// settings would have to be logged.
struct BloomFilter: ~Copyable {
    var layout: BloomLayout
    var bitmaps = BloomBitmaps()
    var hasReservation = true

    /// Derives all of an item's bits from two hashes (Kirsch and Mitzenmacher, 2006).
    struct Probes {
        private let first: UInt64
        private let step: UInt64

        init(_ item: Span<UInt8>, _ options: BloomLayout.Options) {
            if options.contains(.wideHashes) {
                first = MurmurHash2.hash64(item, seed: 0xc6a4_a793_5bd1_e995)
                step = MurmurHash2.hash64(item, seed: first)
            } else {
                first = UInt64(MurmurHash2.hash32(item, seed: 0x9747_b28c))
                step = UInt64(MurmurHash2.hash32(item, seed: UInt32(first)))
            }
        }

        func bit(_ index: Int, of layer: BloomLayer) -> Int {
            Int((first &+ UInt64(index) &* step) % UInt64(layer.modulus))
        }
    }

    func contains(_ probes: Probes) -> Bool {
        // Later layers have more items.
        layers: for at in layout.layers.indices.reversed() {
            let layer = layout.layers[at]
            for index in 0..<layer.hashCount
            where !bitmaps.isSet(probes.bit(index, of: layer), in: at) { continue layers }
            return true
        }
        return false
    }

    /// Adds an absent item. Returns false if the filter is full.
    mutating func insert(_ probes: Probes) -> Bool {
        if layout.freeCapacity == 0, !layout.grow() { return false }
        let layer = layout.last
        let at = layout.layers.count - 1
        for index in 0..<layer.hashCount {
            bitmaps.set(probes.bit(index, of: layer), in: at, ofBytes: layer.byteCount)
        }
        layout.count(1)
        return true
    }

    /// About the bytes of the pages that do not exist yet.
    var missingBytes: Int {
        max(0, layout.byteCount - bitmaps.pages.count * BloomBitmaps.pageBytes)
    }
}

extension BloomFilter: CompositeValue {
    static var kind: ValueKind { .bloom }
    static var name: StaticString { "MBbloom--" }
    static var handle: any CompositeHandle.Type { BloomValue.self }
    static var isSpillable: Bool { true }
    static var treeCount: Int { 1 }

    mutating func withTree<R>(_ index: Int, _ body: (inout RankedTree) -> R) -> R {
        body(&bitmaps.pages)
    }

    static func isValid(key: Span<UInt8>, value: Span<UInt8>, inTree index: Int) -> Bool {
        key.isEmpty && 1...BloomBitmaps.pageBytes ~= value.count
    }

    func copyHead() -> BloomFilter { BloomFilter(layout: layout) }
    func encodeHead(into bytes: inout ByteBuffer) { layout.encodeHeader(into: &bytes) }

    init(head reader: inout ByteReader) throws(DecodeError) {
        self.init(layout: try BloomLayout(from: &reader))
    }

    func feedHead(into hash: inout StateHash) {
        let header = layout.header
        hash.feed(header.span)
    }

    var headBytes: Int {
        32 + layout.layers.count * MemoryLayout<BloomLayer>.stride + reservedBytes
    }
    /// A page takes a sixteenth more in the tree.
    var reservedBytes: Int { hasReservation ? missingBytes + missingBytes / 16 : 0 }
    mutating func releaseReservation() { hasReservation = false }

    /// Hashing a page takes as long as hashing several elements of a collection.
    var elementCount: Int { layout.layers.count + 4 * bitmaps.pages.count }
    func checkInvariants() { bitmaps.checkInvariants(layout.layers) }
}
