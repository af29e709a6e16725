internal import Bytes

/// What kind of text a term is. A term in a `TermTable` is the `header` of its space, followed by the text.
enum TermSpace {
    /// A word of any TEXT field.
    case word
    /// The stem of such a word, if that differs.
    case stem
    case tag(attribute: Int)
    /// Has no text: the document lacks the field.
    case missing(attribute: Int)
    /// The value by which a SORTABLE text or tag is sorted.
    case sortKey

    static let headerBytes = 2

    /// Attribute numbers take ten bits.
    var header: UInt16 {
        switch self {
        case .word: 0
        case .stem: 1
        case .sortKey: 2
        case .tag(let attribute): 1 << 10 | UInt16(attribute)
        case .missing(let attribute): 2 << 10 | UInt16(attribute)
        }
    }

    /// Empties `term`, and begins a term of this space in it.
    @inline(__always)
    func begin(_ term: inout ByteBuffer) {
        term.truncate(to: 0)
        term.append(littleEndian: header)
    }
}

/// The terms that a clause of a query asks for.
struct TermPattern {
    enum Kind: Equatable {
        case exact, prefix, suffix, infix
        /// `?` stands for one character, and `*` for any number.
        case wildcard
        /// Within this Levenshtein distance, in characters.
        case fuzzy(distance: Int)
    }

    /// A shorter prefix, suffix or infix matches nothing. This is the default of Redis's `MINPREFIX`.
    private static let partBytesMin = 2

    let kind: Kind
    let space: TermSpace
    /// With the header.
    let bytes: [UInt8]
    let hash: UInt64

    init(_ kind: Kind = .exact, _ text: [UInt8], in space: TermSpace, _ seed: SipHash) {
        let bytes = [UInt8(space.header & 0xff), UInt8(space.header >> 8)] + text
        self.kind = kind
        self.space = space
        self.bytes = bytes
        hash = seed.hash(bytes.span)
    }

    var text: ArraySlice<UInt8> { bytes.dropFirst(TermSpace.headerBytes) }

    /// Calls `body` with each matching term. Unless the pattern is exact, this scans the table.
    func forEachMatch(in terms: borrowing TermTable, _ work: inout Work, _ body: (Int) -> Void)
        throws(SearchError)
    {
        switch kind {
        case .exact:
            try work.charge(60)
            if let term = terms.find(bytes.span, hash: hash) { body(term) }
        case .prefix, .suffix, .infix:
            if text.count >= Self.partBytesMin { try forEachPartMatch(in: terms, &work, body) }
        case .wildcard, .fuzzy: try forEachApproximateMatch(in: terms, &work, body)
        }
    }

    private func forEachApproximateMatch(
        in terms: borrowing TermTable, _ work: inout Work, _ body: (Int) -> Void
    ) throws(SearchError) {
        try work.charge(10 * (terms.count + bytes.count))
        var pattern = CharacterPattern(Array(text), isWildcard: kind == .wildcard)
        for number in 0..<terms.count {
            let term = terms[number]
            let header = UInt16(term[0]) | UInt16(term[1]) << 8
            let candidate = term.extracting(droppingFirst: TermSpace.headerBytes)
            if case .fuzzy(let distance) = kind {
                // As in Redis, `%walk%` finds "walking": its stem matches, and being a stem counts as one edit.
                let isStem = header == TermSpace.stem.header
                if isStem || header == space.header,
                    try pattern.isWithin(distance, of: candidate, isMarked: isStem, &work)
                {
                    body(number)
                }
            } else if header == space.header, try pattern.matches(candidate, &work) {
                body(number)
            }
        }
    }

    private func forEachPartMatch(
        in terms: borrowing TermTable, _ work: inout Work, _ body: (Int) -> Void
    ) throws(SearchError) {
        try work.charge((kind == .infix ? 35 : 10) * terms.count + terms.textBytes)
        let wanted = bytes.span
        let part = wanted.extracting(droppingFirst: TermSpace.headerBytes)
        for number in 0..<terms.count {
            let term = terms[number]
            guard term.count >= wanted.count, term[0] == wanted[0], term[1] == wanted[1] else {
                continue
            }
            let text = term.extracting(droppingFirst: TermSpace.headerBytes)
            let isMatch =
                switch kind {
                case .suffix: text.extracting(last: part.count).hasSameBytes(as: part)
                case .infix: text.contains(bytes: part)
                default: text.begins(with: part)
                }
            if isMatch { body(number) }
        }
    }
}
