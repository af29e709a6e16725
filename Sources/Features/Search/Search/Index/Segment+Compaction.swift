extension Segment {
    /// A segment with those current documents of `sources` that are in `range`. O(their bytes).
    init(range: Range<UInt64>, copying sources: ArraySlice<Segment>, _ definition: IndexDefinition)
    {
        self.init(range: range, isScanned: true)
        for source in sources {
            append(source, definition)
            if let start = source.unscanned, start < range.upperBound {
                unscanned = unscanned ?? max(start, range.lowerBound)
            }
        }
        measure()
    }

    /// The position that divides its current documents into halves; nil if they all have the same.
    var median: UInt64? {
        let positions = (Array(live) + failed).map { documents[$0].position }.sorted()
        return positions[(positions.count / 2)...].first { $0 > positions[0] }
    }

    private mutating func append(_ source: Segment, _ definition: IndexDefinition) {
        let numbers = appendDocuments(of: source, attributes: definition.attributes.count)
        let terms = appendTerms(of: source, documents: numbers)
        for (old, new) in numbers.enumerated() where new >= 0 {
            for token in source.tokens[source.tokens(of: old)] {
                tokens.appendModestly(token >= Self.valueMark ? token : terms[Int(token)])
            }
            documents[new].tokensEnd = UInt32(tokens.count)
        }
        for (attribute, column) in source.columns.enumerated() where !columns.isEmpty {
            columns[attribute].numbers.append(column.numbers, renumbered: numbers)
            let isNumeric = definition.attributes[attribute].kind == .numeric
            for (key, new) in zip(column.sortKeys, numbers) where new >= 0 && !key.isNaN {
                setSortKey(isNumeric ? key : Double(terms[Int(key)]), attribute, of: new)
            }
            for (vectors, new) in zip(column.vectors, numbers) where new >= 0 && !vectors.isEmpty {
                setVectors(vectors, attribute, of: new)
            }
        }
    }

    /// Returns each document's new number, or -1.
    private mutating func appendDocuments(of source: Segment, attributes: Int) -> [Int] {
        source.documents.enumerated().map { number, old in
            let hasFailed = source.failed.contains(number)
            guard hasFailed || source.live.contains(number), range.contains(old.position) else {
                return -1
            }
            let new = begin(
                source.key(of: number), position: old.position, digest: old.digest,
                score: old.score, expiry: old.expiry, hasFailed: hasFailed, attributes: attributes)
            documents[new].length = old.length
            documents[new].frequencyMax = old.frequencyMax
            wordCount += Int(old.length)
            setWeight(Int(old.weight), of: new)
            return new
        }
    }

    /// Returns each term's new number, or `none`.
    private mutating func appendTerms(of source: Segment, documents numbers: [Int]) -> [UInt32] {
        var renumbered = [UInt32](repeating: Self.none, count: source.terms.count)
        var kept: [Posting] = []
        for old in renumbered.indices {
            kept.removeAll(keepingCapacity: true)
            source.forEachPosting(of: old) { if numbers[Int($0.document)] >= 0 { kept.append($0) } }
            guard !kept.isEmpty else { continue }
            let new = intern(source.terms[old], hash: source.terms.hash(of: old))
            renumbered[old] = UInt32(new)
            // In their old order, so that sums of frequencies are rounded as before.
            for posting in kept.reversed() {
                post(
                    new, in: numbers[Int(posting.document)], attribute: Int(posting.attribute),
                    weight: posting.frequency)
            }
        }
        for (old, new) in zip(source.links, renumbered)
        where new != Self.none && old.stem != Self.none && links[Int(new)].stem == Self.none {
            links[Int(new)].stem = renumbered[Int(old.stem)]
        }
        return renumbered
    }
}
