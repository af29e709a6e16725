public import Bytes
public import RDB
public import Store

// RedisBloom's format. Options are there since version 2, the expansion since version 4.
//
//     filter = id | items | layers | options | expansion | layer ... | end
//     layer  = capacity | error rate | hashes | bits per item | bits | exponent | bitmap | items
extension BloomValue: ChunkedValue {
    private static let moduleID = ModuleID("MBbloom--", version: 4)
    public static var dumpType: DumpFormat.ValueType { .module }

    public func dump(to writer: inout DumpWriter, bytesMax: Int) {
        appendHead(to: &writer)
        _ = appendChunks(0..<layout.byteCount, to: &writer, upTo: bytesMax)
        appendTail(to: &writer)
    }

    public var chunkedBytes: Int { layout.byteCount }

    public func commands(at offset: inout Int, bytesMax: Int, for key: [UInt8]) -> [[[UInt8]]] {
        var loads = offset == 0 ? [(1, layout.header)] : []
        if let chunk = layout.chunk(at: offset, bytesMax: bytesMax) {
            loads.append((chunk.cursor, bytes(of: chunk).copyBytes()))
            offset = chunk.end
        }
        return loads.map { [Array("BF.LOADCHUNK".utf8), key, Array("\($0)".utf8), $1] }
    }

    public func appendHead(to writer: inout DumpWriter) {
        writer.append(module: Self.moduleID)
        writer.append(field: layout.itemCount)
        writer.append(field: layout.layers.count)
        writer.append(field: layout.options.rawValue)
        writer.append(field: layout.expansion)
    }

    /// Appends the concatenated bitmaps from an offset to the end of a layer, with the fields before each of them, until the
    /// writer has `limit` bytes. Returns the next offset. Adding items changes none of those fields.
    public func appendChunks(_ range: Range<Int>, to writer: inout DumpWriter, upTo limit: Int)
        -> Int
    {
        let layout = layout
        var offset = range.lowerBound
        while offset < range.upperBound, writer.bytes.count <= limit,
            let chunk = layout.chunk(at: offset, bytesMax: 64 << 10)
        {
            if chunk.range.lowerBound == 0 {
                if offset > 0 { writer.append(field: layout.layers[chunk.layer - 1].itemCount) }
                writer.begin(layout.layers[chunk.layer])
            }
            let bytes = bytes(of: chunk)
            writer.append(raw: bytes.readable)
            offset = chunk.end
        }
        return offset
    }

    public func appendTail(to writer: inout DumpWriter) {
        writer.append(field: layout.last.itemCount)
        writer.append(tag: .end)
    }

    public static func recognizes(_ type: DumpFormat.ValueType, _ reader: DumpReader) -> Bool {
        moduleID.begins(type, reader, versions: 1...4)
    }

    public init(_ reader: inout DumpReader, _ type: DumpFormat.ValueType) throws(DecodeError) {
        let version = try reader.readModuleID().version
        let itemCount = try reader.readCountField()
        let layerCount = try reader.readCountField()
        let options = BloomLayout.Options(rawValue: version < 2 ? 0 : try reader.readCountField())
        let expansion = version < 4 ? 2 : try reader.readCountField()
        guard layerCount <= BloomLayout.layersMax else { throw .invalid("number of layers") }
        var layers = [BloomLayer](repeating: BloomLayer(), count: layerCount)
        var bitmaps = BloomBitmaps()
        var bits = ByteBuffer()
        for at in layers.indices {
            layers[at].capacity = try reader.readCountField()
            layers[at].errorRate = try reader.readDoubleField()
            layers[at].hashCount = try reader.readCountField()
            layers[at].bitsPerItem = try reader.readDoubleField()
            layers[at].bitCount = try reader.readCountField()
            layers[at].exponent = try reader.readCountField()
            try reader.expect(.string)
            try reader.readString(into: &bits)
            bitmaps.write(bits.readable, at: 0, in: at, ofBytes: bits.count)
            layers[at].byteCount = bits.count
            layers[at].itemCount = try reader.readCountField()
        }
        try reader.expect(.end)
        let layout = try BloomLayout(
            layers, itemCount: itemCount, options: options, expansion: expansion)
        self.init(layout, bitmaps)
    }

    public func feedContent(into digest: inout StateHash) { feed(&digest) }
}

extension DumpWriter {
    fileprivate mutating func begin(_ layer: BloomLayer) {
        append(field: layer.capacity)
        append(tag: .double)
        append(layer.errorRate)
        append(field: layer.hashCount)
        append(tag: .double)
        append(layer.bitsPerItem)
        append(field: layer.bitCount)
        append(field: layer.exponent)
        append(tag: .string)
        append(length: layer.byteCount)
    }

    fileprivate mutating func append(field count: Int) {
        append(tag: .unsigned)
        append(length: count)
    }
}

extension DumpReader {
    @_lifetime(self: copy self)
    fileprivate mutating func readCountField() throws(DecodeError) -> Int {
        try expect(.unsigned)
        return try readLength()
    }

    @_lifetime(self: copy self)
    fileprivate mutating func readDoubleField() throws(DecodeError) -> Double {
        try expect(.double)
        return try readScore()
    }
}
