/// The condition that some words are near each other in one value of a document. A phrase has slop 0 and is in order.
struct Proximity: Equatable {
    /// The most other words between the first and the last; nil for any number. Stopwords do not count.
    var slop: Int?
    var isInOrder = false
    /// Whether the clause has set it, and not the query's options.
    var isOwn = false
    /// For each word, the leaves that may stand for it. Empty if there is no condition: see `Clause.prepared`.
    var words: [[Int]] = []

    static let phrase = Proximity(slop: 0, isInOrder: true, isOwn: true)

    private typealias Use = (word: Int, leaf: Int)

    /// Returns the candidates that meet the proximity condition.
    func filter(
        _ candidates: DocumentSet, in segment: Segment, leaves: [TextLeaf], _ work: inout Work
    ) throws(SearchError) -> DocumentSet {
        // For each term, a position in `uses`. They list the last word first, so that a token cannot follow itself.
        var places = [UInt32](repeating: 0, count: segment.terms.count)
        var uses: [[Use]] = [[]]
        try work.charge(places.count / 4)
        for (word, ownLeaves) in words.enumerated().reversed() {
            for leaf in ownLeaves {
                var count = 0
                try leaves[leaf].pattern?.forEachMatch(in: segment.terms, &work) { term in
                    if places[term] == 0 {
                        places[term] = UInt32(uses.count)
                        uses.append([])
                    }
                    uses[Int(places[term])].append((word, leaf))
                    count += 1
                }
                try work.charge(100 * count)
            }
        }
        var kept = DocumentSet()
        for document in candidates
        where try isMet(in: segment.tokens(of: document), segment, places, uses, leaves, &work) {
            kept.insert(document)
        }
        return kept
    }

    private func isMet(
        in tokens: Range<Int>, _ segment: Segment, _ places: [UInt32], _ uses: [[Use]],
        _ leaves: [TextLeaf], _ work: inout Work
    ) throws(SearchError) -> Bool {
        // In order: the latest start of a match of the words up to each. Otherwise: the latest position of each.
        var latest = [Int](repeating: -1, count: words.count)
        var (attribute, valueStart) = (0, 0)
        try work.charge(60 + words.count + 4 * tokens.count)
        for at in tokens {
            let token = segment.tokens[at]
            guard token < Segment.valueMark else {
                (attribute, valueStart) = (Int(token - Segment.valueMark), at)
                continue
            }
            let stem = segment.links[Int(token)].stem
            let (own, ofStem) = (
                Int(places[Int(token)]),
                stem == Segment.none || stem == token ? 0 : Int(places[Int(stem)])
            )
            guard own + ofStem > 0 else { continue }
            let both =
                own * ofStem == 0 ? uses[own + ofStem] : (uses[own] + uses[ofStem]).sorted(by: >)
            try work.charge(20 * both.count + words.count)
            for (word, leaf) in both where leaves[leaf].includes(attribute) {
                latest[word] = isInOrder && word > 0 ? latest[word - 1] : at
            }
            let start = (isInOrder ? latest.last : latest.min()) ?? -1
            if start > valueStart, at - start + 1 - words.count <= slop ?? .max { return true }
        }
        return false
    }
}
