internal import Bytes
internal import Store

/// Finds the members of a document's large objects by name.
///
/// An entry's prefix is the hash of the name, and its key is the object's root page and the member's position, as varints. The
/// hash needs no secret: the tree orders by all 64 bits, and finding more than a few names that agree in them is infeasible.
struct MemberIndex: ~Copyable {
    /// Roughly the memory of an entry.
    static var entryBytes: Int { 32 }

    var tree = RankedTree()

    static func hash(_ name: Span<UInt8>, in object: Page.ID) -> UInt64 {
        SipHash(key0: UInt64(object), key1: 0).hash(name)
    }

    mutating func insert(_ hash: UInt64, at position: Int, in object: Page.ID) {
        let isNew = Self.withKey(object, position) { tree.insert(hash, $0, Span()) }
        invariant(isNew, "a member is indexed twice")
    }

    mutating func remove(_ hash: UInt64, at position: Int, in object: Page.ID) {
        let existed = Self.withKey(object, position) { tree.remove(hash, $0) }
        invariant(existed, "a member was not indexed")
    }

    /// Calls `body` with the positions at which the object may have the name, until it returns false.
    func forEachCandidate(for name: Span<UInt8>, in object: Page.ID, _ body: (Int) -> Bool) {
        let hash = Self.hash(name, in: object)
        for rank in tree.rank(hash, Span()).rank..<tree.count {
            let continues = tree.withEntry(at: rank) { prefix, key, _ in
                guard prefix == hash, let entry = Self.decode(key) else { return false }
                return entry.object != object || body(entry.position)
            }
            guard continues else { return }
        }
    }

    static func decode(_ key: Span<UInt8>) -> (object: Page.ID, position: Int)? {
        var reader = ByteReader(key)
        guard let object = try? reader.readVarint(), let position = try? reader.readVarint(),
            max(object, position) < Page.numberMax, reader.remaining == 0
        else { return nil }
        return (Int(object), Int(position))
    }

    private static func withKey(_ object: Page.ID, _ position: Int, _ body: (Span<UInt8>) -> Bool)
        -> Bool
    {
        var key = InlineArray<20, UInt8>(repeating: 0)
        var count = 0
        for field in 0..<2 {
            var rest = field == 0 ? object : position
            repeat {
                key[count] = UInt8(rest & 0x7F) | (rest > 0x7F ? 0x80 : 0)
                count += 1
                rest >>= 7
            } while rest > 0
        }
        return body(key.span.extracting(first: count))
    }
}
