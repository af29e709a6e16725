public import Store

/// The logical size of a value. It depends only on the content.
public struct JSONSize: Equatable, Sendable {
    /// The value and all values within it.
    public var nodes = 0
    /// Its length in the packed format.
    public var bytes = 0
    /// As for `JSONLimits.depthMax`.
    public var depth = 0
    /// The members of all its objects.
    public var members = 0
    /// The members of objects that are large enough to have an index.
    public var indexedMembers = 0

    public init() {}

    /// Roughly the memory that the value takes in a document, in bytes.
    public var storedBytes: Int { bytes + bytes / 8 + indexedMembers * MemberIndex.entryBytes }

    /// This and the next two return the bytes that a new document has for the value within its parent.
    @inline(__always)
    fileprivate mutating func add(_ node: JSONNode, level: Int, nodesMax: Int) -> Int {
        nodes += 1
        guard node.isContainer else { return add(scalar: node) }
        return add(container: node, level: level, nodesMax: nodesMax)
    }

    @inline(never)
    private mutating func add(container: JSONNode, level: Int, nodesMax: Int) -> Int {
        depth = max(depth, level + 1)
        let start = bytes
        var (names, stored) = (0, 0)
        for child in container.children {
            guard nodes <= nodesMax else { break }
            if child.packedName != nil {
                names += 1
                stored += add(scalar: child.key)
            }
            stored += add(child.value, level: level + 1, nodesMax: nodesMax)
        }
        bytes += Self.headerBytes(for: bytes - start)
        stored += Self.headerBytes(for: stored)
        members += names
        guard stored > Overflow.packedBytesMax else { return stored }
        indexedMembers += names
        return Packed.referenceBytes
    }

    @inline(__always)
    private mutating func add(scalar: JSONNode) -> Int {
        let packed = scalar.packed
        let length =
            packed.isReference ? Packed.longHeaderBytes + scalar.string.count : packed.byteCount
        bytes += length
        return length > Overflow.packedBytesMax ? Packed.referenceBytes : length
    }

    private static func headerBytes(for bodyBytes: Int) -> Int {
        bodyBytes <= UInt8.max ? Packed.shortHeaderBytes : Packed.longHeaderBytes
    }
}

extension JSONNode {
    /// Measures the value in O(nodes). The result is incomplete if it has more than `nodesMax` nodes.
    public func size(nodesMax: Int = .max) -> JSONSize {
        var size = JSONSize()
        _ = size.add(self, level: 0, nodesMax: nodesMax)
        return size
    }

    /// Feeds the content, whatever its division into pages.
    public func feedContent(into hash: inout StateHash) {
        hash.feed(Int(kind.rawValue))
        guard isContainer else { return hash.feed(kind == .string ? string : packed.whole) }
        hash.feed(count)
        for child in children {
            if kind == .object { hash.feed(child.name) }
            child.value.feedContent(into: &hash)
        }
    }
}
