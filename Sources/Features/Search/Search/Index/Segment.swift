internal import Bytes

/// A self-contained index of the documents in one range of key positions.
///
/// Queries, compaction and freeing work on one segment at a time, so its size bounds how long they block the loop. Positions
/// are equal on all replicas, so a query can continue on another one, and a group splits or merges by handing over segments.
///
/// A segment only grows, like one of Lucene. A new version of a document gets a new number, and the old one is merely taken out of
/// `live`. `append(_:)` copies what is live into a fresh segment.
///
/// At a segment's size, a plain bitmap is as good as a compressed one, and a scan of the terms is as good as a trie.
struct Segment {
    struct Document {
        let position: UInt64
        let digest: UInt64
        /// The log time at which the key or one of its fields expires.
        var expiry: Int64
        /// Its number in `keys`.
        let key: UInt32
        /// Where its part of `tokens` ends.
        var tokensEnd: UInt32 = 0
        /// The number of its words, without stopwords.
        var length: UInt32 = 0
        /// The highest frequency among its postings.
        var frequencyMax: Float = 0
        let score: Float
        /// About the bytes that a compaction copies for it.
        var weight: UInt32 = 0
    }

    /// The occurrences of a term in one field of one document.
    struct Posting {
        let document: UInt16
        let attribute: UInt16
        /// Their number, times the field's weight.
        var frequency: Float
        /// The term's next posting.
        let next: UInt32
    }

    struct TermLinks {
        /// Its newest posting.
        var first = Segment.none
        /// For a word: the term of its stem, the word itself if it has no other, or `none` before that is known.
        var stem = Segment.none
    }

    /// What one attribute has besides terms. The arrays are indexed by document, and may end early.
    struct Column {
        var numbers = NumberColumn()
        /// The first number of a NUMERIC field, or the term of a sort key. NaN if there is none.
        var sortKeys: [Double] = []
        var vectors: [[UInt8]] = []
    }

    static let none = UInt32.max
    /// In `tokens`, marks the start of a value. The lower bits are its attribute.
    static let valueMark: UInt32 = 1 << 31
    /// Marks a document that the index's filter excludes. It is kept only so that the expiry of its fields is noticed.
    static let deferredDigest: UInt64 = 1

    var range: Range<UInt64>
    /// The keys from this position on have yet to be scanned. Nil if the segment is complete.
    var unscanned: UInt64?
    /// It may have documents outside `range`, because its group was split. It must be rewritten before it is used.
    var isShared = false

    var documents: [Document] = []
    /// The current documents that queries can find.
    var live = DocumentSet()
    /// The current documents without values: they could not be indexed, or have `deferredDigest`.
    var failed = DocumentSet()
    var (liveCount, failedCount, deferredCount) = (0, 0, 0)
    /// The sum of the lengths of the live documents.
    var wordCount = 0
    /// The sums of `Document.weight`.
    private var currentWeight = 0, removedWeight = 0
    /// No document expires earlier.
    var nextExpiry = Int64.max

    var keys = TermTable()
    /// By key: its newest document.
    var newest: [UInt16] = []
    var terms = TermTable()
    var links: [TermLinks] = []
    var postings: [Posting] = []
    /// The terms of each document's words in order, for phrases.
    var tokens: [UInt32] = []
    /// By attribute; empty until there is a document.
    var columns: [Column] = []
    var vectorBytes = 0
    /// As of the last `measure`.
    private(set) var heapBytes = 0
    /// The part of `heapBytes` that counts towards `maxmemory`: about what a compaction would leave. Updates of a constant
    /// amount of data must not cause evictions, and `isSparse` bounds the rest.
    private(set) var chargedBytes = 0

    init(range: Range<UInt64>, isScanned: Bool) {
        self.range = range
        unscanned = isScanned ? nil : range.lowerBound
    }

    var currentCount: Int { liveCount + failedCount }

    /// How full its current documents make it: 1 at its limit.
    var load: Double {
        max(
            Double(currentCount) / Double(SearchLimits.segmentDocumentsMax),
            Double(chargedBytes) / Double(SearchLimits.segmentBytesMax))
    }

    /// Whether compaction would free enough to be worth its time.
    var isSparse: Bool {
        // Beside one large document, many small ones can be removed until their numbers run out.
        documents.count == 2 * SearchLimits.segmentDocumentsMax
            || 8 * removedWeight > currentWeight
                && (currentCount == 0 || heapBytes - chargedBytes > 2048)
    }

    mutating func measure() {
        heapBytes = documents.heapBytes + live.heapBytes + failed.heapBytes + keys.heapBytes
        heapBytes += newest.heapBytes + terms.heapBytes + links.heapBytes + postings.heapBytes
        heapBytes += tokens.heapBytes + columns.heapBytes + vectorBytes
        for at in columns.indices {
            heapBytes += columns[at].numbers.heapBytes + columns[at].sortKeys.heapBytes
            heapBytes += columns[at].vectors.heapBytes
        }
        let removedShare = Double(removedWeight) / Double(max(1, removedWeight + currentWeight))
        chargedBytes = heapBytes - Int(Double(heapBytes - vectorBytes) * removedShare)
    }

    /// The segment narrowed to its positions within `bounds`; nil if there are none. It shares its arrays, and counts a part
    /// of their bytes.
    func part(in bounds: Range<UInt64>) -> Segment? {
        guard range.overlaps(bounds) else { return nil }
        var part = self
        part.range = range.clamped(to: bounds)
        if part.range != range { part.isShared = true }
        let width = Double(part.range.upperBound - part.range.lowerBound)
        let share = width / Double(range.upperBound - range.lowerBound)
        part.heapBytes = Int(Double(heapBytes) * share)
        part.chargedBytes = Int(Double(chargedBytes) * share)
        part.unscanned = unscanned.flatMap {
            $0 < part.range.upperBound ? max($0, part.range.lowerBound) : nil
        }
        return part
    }

    // MARK: Reading

    /// The current document of a key.
    func find(_ key: Span<UInt8>, position: UInt64) -> Int? {
        guard let number = keys.find(key, hash: position) else { return nil }
        let document = Int(newest[number])
        return live.contains(document) || failed.contains(document) ? document : nil
    }

    @_lifetime(borrow self)
    func key(of document: Int) -> Span<UInt8> {
        unsafe _overrideLifetime(keys[Int(documents[document].key)], borrowing: self)
    }

    func tokens(of document: Int) -> Range<Int> {
        (document == 0 ? 0 : Int(documents[document - 1].tokensEnd))..<Int(
            documents[document].tokensEnd)
    }

    /// Includes the postings of removed documents. Returns their number.
    @inline(__always)
    @discardableResult
    func forEachPosting(of term: Int, _ body: (Posting) -> Void) -> Int {
        var (at, count) = (links[term].first, 0)
        while at != Self.none {
            let posting = postings[Int(at)]
            body(posting)
            at = posting.next
            count += 1
        }
        return count
    }

    /// See `Column.sortKeys`.
    func sortKey(_ attribute: Int, of document: Int) -> Double {
        document < columns[attribute].sortKeys.count ? columns[attribute].sortKeys[document] : .nan
    }

    // MARK: Changing

    mutating func remove(_ document: Int) {
        currentWeight -= Int(documents[document].weight)
        removedWeight += Int(documents[document].weight)
        guard live.contains(document) else {
            failed.remove(document)
            if documents[document].digest == Self.deferredDigest { deferredCount -= 1 }
            return failedCount -= 1
        }
        live.remove(document)
        liveCount -= 1
        wordCount -= Int(documents[document].length)
        for at in columns.indices where document < columns[at].vectors.count {
            vectorBytes -= exchange(&columns[at].vectors[document], with: []).heapBytes
        }
    }

    mutating func setExpiry(_ expiry: Int64, of document: Int) {
        documents[document].expiry = expiry
        nextExpiry = min(nextExpiry, expiry)
    }

    /// Call it once for each document.
    mutating func setWeight(_ weight: Int, of document: Int) {
        documents[document].weight = UInt32(weight)
        currentWeight += weight
    }

    /// Adds a document without values, and returns its number. The key must have no current document.
    mutating func begin(
        _ key: Span<UInt8>, position: UInt64, digest: UInt64, score: Float, expiry: Int64,
        hasFailed: Bool, attributes: Int
    ) -> Int {
        let document = documents.count
        invariant(document < 2 * SearchLimits.segmentDocumentsMax, "a segment is overfull")
        let number = keys.intern(key, hash: position)
        if number == newest.count { newest.appendModestly(0) }
        newest[number] = UInt16(document)
        documents.appendModestly(
            Document(
                position: position, digest: digest, expiry: expiry, key: UInt32(number),
                tokensEnd: UInt32(tokens.count), score: score))
        nextExpiry = min(nextExpiry, expiry)
        if columns.isEmpty { columns = Array(repeating: Column(), count: attributes) }
        if hasFailed {
            failed.insert(document)
            failedCount += 1
            if digest == Self.deferredDigest { deferredCount += 1 }
        } else {
            live.insert(document)
            liveCount += 1
        }
        return document
    }

    mutating func intern(_ term: Span<UInt8>, hash: UInt64) -> Int {
        let number = terms.intern(term, hash: hash)
        if number == links.count { links.appendModestly(TermLinks()) }
        return number
    }

    /// Counts an occurrence of a term, and returns its frequency in this field. A field's occurrences must come in a row.
    @discardableResult
    mutating func post(_ term: Int, in document: Int, attribute: Int, weight: Float) -> Float {
        let first = links[term].first
        if first != Self.none, postings[Int(first)].document == document,
            postings[Int(first)].attribute == attribute
        {
            postings[Int(first)].frequency += weight
            return postings[Int(first)].frequency
        }
        links[term].first = UInt32(postings.count)
        postings.appendModestly(
            Posting(
                document: UInt16(document), attribute: UInt16(attribute), frequency: weight,
                next: first))
        return weight
    }

    /// Does nothing if the document has a sort key for this attribute.
    mutating func setSortKey(_ key: Double, _ attribute: Int, of document: Int) {
        while columns[attribute].sortKeys.count <= document {
            let isOwn = columns[attribute].sortKeys.count == document
            columns[attribute].sortKeys.appendModestly(isOwn ? key : .nan)
        }
    }

    /// - Parameter vectors: one or more, behind each other.
    mutating func setVectors(_ vectors: [UInt8], _ attribute: Int, of document: Int) {
        while columns[attribute].vectors.count <= document {
            columns[attribute].vectors.appendModestly([])
        }
        columns[attribute].vectors[document] = vectors
        vectorBytes += vectors.heapBytes
    }
}
