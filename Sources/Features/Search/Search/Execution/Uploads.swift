/// Selections that arrive in parts, each right before the slice that uses it. If one is lost, the client's node sends it again.
struct Uploads {
    /// Beyond these, the oldest are dropped. The slices of slow queries wait for some time with theirs.
    private static let countMax = 512, bytesMax = 32 << 20

    private var list: [(id: UInt64, bytes: [UInt8])] = []

    var byteCount: Int { list.reduce(0) { $0 + $1.bytes.count } }

    /// Offset 0 begins an upload. A part that does not continue it ends it.
    mutating func add(_ part: [UInt8], at offset: Int, of id: UInt64) {
        var bytes = take(id) ?? []
        if offset == 0 { bytes = [] }
        guard offset == bytes.count, offset <= 4 * SearchLimits.queryBytesMax else { return }
        bytes += part
        while list.count == Self.countMax || byteCount + bytes.count > Self.bytesMax {
            list.removeFirst()
        }
        list.append((id, bytes))
    }

    subscript(id: UInt64) -> [UInt8]? { list.first { $0.id == id }?.bytes }

    @discardableResult
    mutating func take(_ id: UInt64) -> [UInt8]? {
        list.firstIndex { $0.id == id }.map { list.remove(at: $0).bytes }
    }
}
