internal import Bytes

/// Turns the values of a document into the terms and columns of a segment.
struct Analyzer: ~Copyable {
    /// Shorter words are not stemmed, as in Redis.
    private static let stemmedBytesMin = 4
    /// A sort key has at most this many bytes of its value.
    private static let sortKeyBytesMax = 1024

    private let attributes: [Attribute]
    private let seed: SipHash
    private let stemmer: Stemmer
    private var stopwords = TermTable()
    /// The term that is being added.
    private var term = ByteBuffer()
    /// The attribute and document that are being added.
    private var (number, document) = (0, 0)

    init(_ definition: IndexDefinition, seed: SipHash) {
        attributes = definition.attributes
        self.seed = seed
        stemmer = Stemmer(definition.language)
        for word in definition.stopwords {
            let pattern = TermPattern(.exact, word, in: .word, seed)
            _ = stopwords.intern(pattern.bytes.span, hash: pattern.hash)
        }
    }

    /// Adds the values to the segment's last document.
    mutating func add(_ extract: borrowing Extract, to segment: inout Segment) {
        document = segment.documents.count - 1
        var reader = ByteReader(extract.bytes.readable)
        var next = try? reader.readInteger()
        for attribute in attributes.indices {
            number = attribute
            if next != attribute, attributes[attribute].indexesMissing,
                !extract.valueless.contains(attribute)
            {
                TermSpace.missing(attribute: attribute).begin(&term)
                post(to: &segment)
            }
            var vectors: [UInt8] = []
            while next == attribute, let value = try? reader.readLengthPrefixed() {
                add(value, to: &segment, vectors: &vectors)
                next = try? reader.readInteger()
            }
            if !vectors.isEmpty { segment.setVectors(vectors, attribute, of: document) }
        }
        segment.documents[document].tokensEnd = UInt32(segment.tokens.count)
        segment.wordCount += Int(segment.documents[document].length)
        term.removeAll(keepingCapacityUpTo: 4096)
    }

    private mutating func add(
        _ value: Span<UInt8>, to segment: inout Segment, vectors: inout [UInt8]
    ) {
        let isIndexed = attributes[number].isIndexed
        switch attributes[number].kind {
        case .text(let weight, let isStemmed):
            addSortKey(value, to: &segment)
            if isIndexed { add(text: value, Float(weight), isStemmed: isStemmed, to: &segment) }
        case .tag(let separator, let isCaseSensitive):
            addSortKey(value, to: &segment)
            if isIndexed { add(tags: value, separator, keepsCase: isCaseSensitive, to: &segment) }
        case .numeric, .geo:
            var reader = ByteReader(value)
            guard let value = try? reader.readDouble() else { invariantFailed("a short number") }
            if isIndexed { segment.columns[number].numbers.append(value, of: document) }
            if attributes[number].kind == .numeric {
                segment.setSortKey(value, number, of: document)
            }
        case .vector:
            if vectors.isEmpty { vectors = value.copied } else { vectors += value.copied }
        }
    }

    @discardableResult
    private func post(to segment: inout Segment) -> Int {
        let own = segment.intern(term.readable, hash: seed.hash(term.readable))
        segment.post(own, in: document, attribute: number, weight: 0)
        return own
    }

    private mutating func addSortKey(_ value: Span<UInt8>, to segment: inout Segment) {
        guard attributes[number].isSortable, segment.sortKey(number, of: document).isNaN else {
            return
        }
        TermSpace.sortKey.begin(&term)
        Self.appendSortKey(of: value, isVerbatim: attributes[number].sortsVerbatim, to: &term)
        // The posting keeps the term alive in a compaction.
        segment.setSortKey(Double(post(to: &segment)), number, of: document)
    }

    static func appendSortKey(of value: Span<UInt8>, isVerbatim: Bool, to key: inout ByteBuffer) {
        let start = value.extracting(first: sortKeyBytesMax)
        if isVerbatim { key.append(start) } else { Tokenizer.appendLowercased(start, to: &key) }
    }

    private mutating func add(
        tags: Span<UInt8>, _ separator: UInt8?, keepsCase: Bool, to segment: inout Segment
    ) {
        var start = 0
        while start <= tags.count {
            var end = start
            while end < tags.count, tags[end] != separator { end += 1 }
            let tag = separator == nil ? tags : tags.extracting(start..<end).trimmed
            start = end + 1
            guard !tag.isEmpty || attributes[number].indexesEmpty else { continue }
            TermSpace.tag(attribute: number).begin(&term)
            if keepsCase { term.append(tag) } else { Tokenizer.appendLowercased(tag, to: &term) }
            post(to: &segment)
        }
    }

    private mutating func add(
        text: Span<UInt8>, _ weight: Float, isStemmed: Bool, to segment: inout Segment
    ) {
        if text.isEmpty, attributes[number].indexesEmpty {
            TermSpace.word.begin(&term)
            post(to: &segment)
        }
        segment.tokens.appendModestly(Segment.valueMark | UInt32(number))
        var at = 0
        while Tokenizer.skipSeparators(in: text, &at) {
            TermSpace.word.begin(&term)
            Tokenizer.appendWord(in: text, &at, to: &term)
            let hash = seed.hash(term.readable)
            guard stopwords.find(term.readable, hash: hash) == nil else { continue }
            let word = segment.intern(term.readable, hash: hash)
            let frequency = segment.post(word, in: document, attribute: number, weight: weight)
            segment.tokens.appendModestly(UInt32(word))
            segment.documents[document].length += 1
            segment.documents[document].frequencyMax = max(
                segment.documents[document].frequencyMax, frequency)
            guard isStemmed else { continue }
            if segment.links[word].stem == Segment.none {
                let stem = internStem(in: &segment) ?? word
                segment.links[word].stem = UInt32(stem)
            }
            let stem = Int(segment.links[word].stem)
            if stem != word { segment.post(stem, in: document, attribute: number, weight: weight) }
        }
    }

    /// The term of the current word's stem; nil if that is the word itself.
    private mutating func internStem(in segment: inout Segment) -> Int? {
        guard term.count - TermSpace.headerBytes >= Self.stemmedBytesMin,
            let stem = stemmer.stem(
                of: term.readable.extracting(droppingFirst: TermSpace.headerBytes))
        else { return nil }
        TermSpace.stem.begin(&term)
        term.append(stem)
        return segment.intern(term.readable, hash: seed.hash(term.readable))
    }
}
