public import Bytes

/// All of a scalable Bloom filter (Almeida et al., 2007) but its bits. Items go into the last layer. When that is full, one
/// follows with `expansion` times its capacity and half its error rate.
///
/// The *header* is RedisBloom's first chunk of BF.SCANDUMP, in little-endian order. Images contain it too.
///
///     header = items 8 | layers 4 | options 4 | expansion 4 | layer ...
///     layer  = bytes 8 | bits 8 | items 8 | error rate 8 | bits per item 8 | hashes 4 | capacity 8 | exponent 1
public struct BloomLayout: Equatable, Sendable {
    /// With RedisBloom's numbers. Only filters from its old versions lack the first two.
    public struct Options: OptionSet, Sendable {
        public let rawValue: Int
        public init(rawValue: Int) { self.rawValue = rawValue }

        public static var exactSize: Self { Self(rawValue: 1) }
        public static var wideHashes: Self { Self(rawValue: 4) }
        public static var nonScaling: Self { Self(rawValue: 8) }
    }

    /// Of all bitmaps together.
    public static let bytesMax = 4 << 30
    /// RedisBloom loads no more.
    public static let layersMax = 999

    public let options: Options
    public let expansion: Int
    /// Never empty.
    public private(set) var layers: [BloomLayer]
    /// Of all bitmaps together.
    public private(set) var byteCount: Int

    /// An empty filter; nil beyond the limits.
    public init?(capacity: Int, errorRate: Double, expansion: Int, isScaling: Bool) {
        // The rates of all layers add up to less than twice that of the first.
        let rate = isScaling ? errorRate / 2 : errorRate
        guard let first = BloomLayer(capacity: capacity, errorRate: rate, isPowerOfTwo: false)
        else { return nil }
        let options: Options = [.exactSize, .wideHashes, isScaling ? [] : .nonScaling]
        try? self.init([first], itemCount: 0, options: options, expansion: expansion)
    }

    /// Throws unless the fields agree with each other and are within the limits.
    public init(_ layers: [BloomLayer], itemCount: Int, options: Options, expansion: Int)
        throws(DecodeError)
    {
        guard 1...Self.layersMax ~= layers.count, layers.allSatisfy({ $0.isValid }),
            options.isSubset(of: [.exactSize, .wideHashes, .nonScaling]),
            UInt32(exactly: expansion) != nil
        else { throw .invalid("Bloom filter") }
        self.layers = layers
        self.options = options
        self.expansion = expansion
        byteCount = layers.reduce(0) { $0 + $1.byteCount }
        guard byteCount <= Self.bytesMax, itemCount == self.itemCount else {
            throw .invalid("size of a Bloom filter")
        }
    }

    public var last: BloomLayer { layers[layers.count - 1] }
    /// O(layers), like `capacity`.
    public var itemCount: Int { layers.reduce(0) { $0 + $1.itemCount } }
    public var capacity: Int { layers.reduce(0) { $0 + $1.capacity } }
    /// How many more items fit without another layer.
    public var freeCapacity: Int { max(0, last.capacity - last.itemCount) }

    /// The layout after this many new items, or after as many as fit.
    public func adding(_ count: Int) -> BloomLayout {
        var layout = self
        var left = count
        while left > 0, layout.freeCapacity > 0 || layout.grow() {
            let taken = min(left, layout.freeCapacity)
            layout.count(taken)
            left -= taken
        }
        return layout
    }

    mutating func count(_ items: Int) { layers[layers.count - 1].itemCount += items }

    /// Adds a layer. Returns false if the filter does not scale, or has reached a limit.
    mutating func grow() -> Bool {
        let (capacity, overflows) = last.capacity.multipliedReportingOverflow(by: expansion)
        guard !options.contains(.nonScaling), !overflows, layers.count < Self.layersMax,
            let next = BloomLayer(
                capacity: capacity, errorRate: last.errorRate / 2,
                isPowerOfTwo: !options.contains(.exactSize)),
            byteCount + next.byteCount <= Self.bytesMax
        else { return false }
        layers.append(next)
        byteCount += next.byteCount
        return true
    }

    /// The chunk at an offset into the concatenated bitmaps, up to the end of its layer at most; nil outside of them.
    public func chunk(at offset: Int, bytesMax: Int) -> BloomChunk? {
        guard 0..<byteCount ~= offset else { return nil }
        var layer = 0
        var start = offset
        while start >= layers[layer].byteCount {
            start -= layers[layer].byteCount
            layer += 1
        }
        let count = min(bytesMax, layers[layer].byteCount - start)
        return BloomChunk(layer: layer, range: start..<start + count, end: offset + count)
    }

    // MARK: The header

    public var header: [UInt8] {
        var bytes = ByteBuffer()
        encodeHeader(into: &bytes)
        return bytes.copyBytes()
    }

    public func encodeHeader(into bytes: inout ByteBuffer) {
        bytes.append(littleEndian: Int64(itemCount))
        bytes.append(littleEndian: UInt32(layers.count))
        bytes.append(littleEndian: UInt32(options.rawValue))
        bytes.append(littleEndian: UInt32(expansion))
        for layer in layers {
            bytes.append(littleEndian: Int64(layer.byteCount))
            bytes.append(littleEndian: Int64(layer.bitCount))
            bytes.append(littleEndian: Int64(layer.itemCount))
            bytes.append(littleEndian: layer.errorRate.bitPattern)
            bytes.append(littleEndian: layer.bitsPerItem.bitPattern)
            bytes.append(littleEndian: UInt32(layer.hashCount))
            bytes.append(littleEndian: Int64(layer.capacity))
            bytes.append(UInt8(layer.exponent))
        }
    }

    /// Reads a header, which may be damaged in any way.
    public init(header: Span<UInt8>) throws(DecodeError) {
        var reader = ByteReader(header)
        try self.init(from: &reader)
        guard reader.remaining == 0 else { throw .invalid("length of the header") }
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        let itemCount = Int(try reader.read(Int64.self))
        let layerCount = Int(try reader.read(UInt32.self))
        let options = Options(rawValue: Int(try reader.read(UInt32.self)))
        let expansion = Int(try reader.read(UInt32.self))
        guard layerCount <= Self.layersMax else { throw .invalid("number of layers") }
        var layers = [BloomLayer](repeating: BloomLayer(), count: layerCount)
        for at in layers.indices {
            layers[at].byteCount = Int(try reader.read(Int64.self))
            layers[at].bitCount = Int(try reader.read(Int64.self))
            layers[at].itemCount = Int(try reader.read(Int64.self))
            layers[at].errorRate = Double(bitPattern: try reader.read(UInt64.self))
            layers[at].bitsPerItem = Double(bitPattern: try reader.read(UInt64.self))
            layers[at].hashCount = Int(try reader.read(UInt32.self))
            layers[at].capacity = Int(try reader.read(Int64.self))
            layers[at].exponent = Int(try reader.read(UInt8.self))
        }
        try self.init(layers, itemCount: itemCount, options: options, expansion: expansion)
    }
}

/// A part of one layer's bitmap.
public struct BloomChunk {
    public let layer: Int
    /// In bytes, within the layer.
    public let range: Range<Int>
    /// The offset after it in the concatenated bitmaps.
    public let end: Int

    /// The number that accompanies it in BF.SCANDUMP and BF.LOADCHUNK. That of the header is 1.
    public var cursor: Int { end + 1 }
}
