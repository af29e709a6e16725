internal import Bytes
internal import Store

/// The bits of all layers, in pages: a change during a snapshot or script copies only the pages that it touches.
///
/// Invariant: a page exists if and only if it has a bit set. So a filter of any size is created at once, and equal bits mean
/// equal pages.
public struct BloomBitmaps: ~Copyable {
    /// More than half of a tree's leaf, so each page has a leaf of just its size. A layer's last page is shorter.
    public static let pageBytes = 2048
    private static let zeros = [UInt8](repeating: 0, count: pageBytes)

    var pages = RankedTree()

    public init() {}

    private static func page(of byte: Int, in layer: Int) -> UInt64 {
        UInt64(layer << 32 | byte / pageBytes)
    }

    func isSet(_ bit: Int, in layer: Int) -> Bool {
        pages.withValue(Self.page(of: bit / 8, in: layer), Span()) {
            $0[bit / 8 % Self.pageBytes] >> UInt8(bit % 8) & 1 == 1
        } ?? false
    }

    mutating func set(_ bit: Int, in layer: Int, ofBytes byteCount: Int) {
        change(pageOf: bit / 8, in: layer, ofBytes: byteCount) {
            $0[bit / 8 % Self.pageBytes] |= 1 << UInt8(bit % 8)
        }
    }

    private mutating func change(
        pageOf byte: Int, in layer: Int, ofBytes byteCount: Int,
        _ body: (inout MutableSpan<UInt8>) -> Void
    ) {
        let page = Self.page(of: byte, in: layer)
        if pages.updateValue(page, Span(), body) { return }
        let zeros = Self.zeros
        let start = byte - byte % Self.pageBytes
        _ = pages.insert(page, Span(), zeros.span.extracting(first: byteCount - start))
        _ = pages.updateValue(page, Span(), body)
    }

    /// Overwrites a part of a layer that has `byteCount` bytes.
    public mutating func write(
        _ bytes: Span<UInt8>, at offset: Int, in layer: Int, ofBytes byteCount: Int
    ) {
        invariant(offset >= 0 && offset + bytes.count <= byteCount, "bytes outside of the layer")
        var done = 0
        while done < bytes.count {
            let start = (offset + done) % Self.pageBytes
            let part = bytes.extracting(done..<min(bytes.count, done + Self.pageBytes - start))
            let page = Self.page(of: offset + done, in: layer)
            if part.count < Self.pageBytes {
                change(pageOf: offset + done, in: layer, ofBytes: byteCount) {
                    for at in part.indices { $0[start + at] = part[at] }
                }
            } else {
                _ = pages.insert(page, Span(), part)
            }
            if pages.withValue(page, Span(), { Self.isZero($0) }) == true {
                _ = pages.remove(page, Span())
            }
            done += part.count
        }
    }

    func append(_ chunk: BloomChunk, to bytes: inout ByteBuffer) {
        bytes.reserve(chunk.range.count)
        var at = chunk.range.lowerBound
        while at < chunk.range.upperBound {
            let start = at % Self.pageBytes
            let count = min(chunk.range.upperBound - at, Self.pageBytes - start)
            let exists = pages.withValue(Self.page(of: at, in: chunk.layer), Span()) {
                bytes.append($0.extracting(start..<start + count))
                return true
            }
            if exists == nil { bytes.append(repeating: 0, count: count) }
            at += count
        }
    }

    private static func isZero(_ page: Span<UInt8>) -> Bool {
        let zeros = zeros
        return ContentOrder.compare(page, zeros.span.extracting(first: page.count)) == .equal
    }

    func checkInvariants(_ layers: [BloomLayer]) {
        pages.checkInvariants()
        pages.forEach(in: 0..<pages.count) { page, _, bytes in
            let rest = layers[Int(page >> 32)].byteCount - Int(page & 0xffff_ffff) * Self.pageBytes
            invariant(bytes.count == min(rest, Self.pageBytes), "a page has a wrong size")
            invariant(!Self.isZero(bytes), "a page has no bit set")
            return true
        }
    }
}
