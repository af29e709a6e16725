/// A set of a segment's documents, as a bitmap. An empty one needs no memory.
struct DocumentSet {
    private var words: [UInt64] = []

    var isEmpty: Bool { words.allSatisfy { $0 == 0 } }
    var count: Int { words.reduce(0) { $0 + $1.nonzeroBitCount } }
    var heapBytes: Int { words.heapBytes }

    @inline(__always)
    func contains(_ document: Int) -> Bool {
        document >> 6 < words.count && words[document >> 6] >> UInt64(document & 63) & 1 != 0
    }

    @inline(__always)
    mutating func insert(_ document: Int) {
        if document >> 6 >= words.count { extend(to: document >> 6 + 1) }
        words[document >> 6] |= 1 << UInt64(document & 63)
    }

    mutating func remove(_ document: Int) {
        if contains(document) { words[document >> 6] &= ~(1 << UInt64(document & 63)) }
    }

    mutating func formUnion(_ other: DocumentSet) {
        extend(to: other.words.count)
        for at in other.words.indices { words[at] |= other.words[at] }
    }

    func subtracting(_ other: DocumentSet) -> DocumentSet {
        var rest = self
        for at in 0..<Swift.min(words.count, other.words.count) {
            rest.words[at] &= ~other.words[at]
        }
        return rest
    }

    func filter(_ isIncluded: (Int) -> Bool) -> DocumentSet {
        var kept = DocumentSet()
        for document in self where isIncluded(document) { kept.insert(document) }
        return kept
    }

    private mutating func extend(to count: Int) {
        if count > words.count { words += repeatElement(0, count: count - words.count) }
    }
}

extension DocumentSet: Sequence {
    /// Ascending.
    struct Iterator: IteratorProtocol {
        fileprivate let words: [UInt64]
        fileprivate var at = -1
        fileprivate var rest: UInt64 = 0

        @inline(__always)
        mutating func next() -> Int? {
            while rest == 0 {
                guard at + 1 < words.count else { return nil }
                at += 1
                rest = words[at]
            }
            defer { rest &= rest - 1 }
            return at << 6 + rest.trailingZeroBitCount
        }
    }

    func makeIterator() -> Iterator { Iterator(words: words) }
}
