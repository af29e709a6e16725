internal import CSkein

/// A parsed query.
indirect enum Clause {
    /// `*`
    case all
    case nothing
    /// A position in `Plan.leaves`.
    case text(Int)
    /// Tags, or the mark of a missing field: one of them must be there.
    case terms([TermPattern])
    case range(attribute: Int, NumberRange)
    case circle(attribute: Int, center: Place, metres: Double)
    case near(VectorQuery, radius: Double)
    case and([Clause], Proximity)
    case or([Clause])
    case not(Clause)
    /// `~`: matches every document, and adds to the score of those that match the clause.
    case optional(Clause)
    case weighted(Clause, Double)

    /// The clause as `Matcher` needs it: each conjunction begins with its cheap clauses, and its proximity has its words.
    var prepared: Clause {
        switch self {
        case .and(let clauses, var proximity):
            if proximity.slop != nil || proximity.isInOrder {
                proximity.words = clauses.map(\.requiredLeaves).filter { !$0.isEmpty }
            }
            return .and(clauses.map(\.prepared).sorted { $0.cost < $1.cost }, proximity)
        case .or(let clauses): return .or(clauses.map(\.prepared))
        case .not(let clause): return .not(clause.prepared)
        case .optional(let clause): return .optional(clause.prepared)
        case .weighted(let clause, let weight): return .weighted(clause.prepared, weight)
        default: return self
        }
    }

    /// Leaves of which every matching document has at least one; empty if a document can match without a word.
    private var requiredLeaves: [Int] {
        switch self {
        case .text(let leaf): return [leaf]
        case .weighted(let clause, _): return clause.requiredLeaves
        case .and(let clauses, _): return clauses.flatMap(\.requiredLeaves)
        case .or(let clauses):
            let leaves = clauses.map(\.requiredLeaves)
            return leaves.contains([]) ? [] : leaves.flatMap { $0 }
        default: return []
        }
    }

    /// All words cost the same, so that they keep their order.
    private var cost: Int {
        switch self {
        case .nothing, .terms: 0
        case .text, .or, .and: 1
        case .range, .circle: 2
        case .all, .not, .optional: 3
        case .near: 4
        case .weighted(let clause, _): clause.cost
        }
    }
}

/// The bounds of a numeric clause.
struct NumberRange {
    let low: Double
    let high: Double
    let excludes: (low: Bool, high: Bool)

    /// Nil if no number is within the bounds.
    var closed: ClosedRange<Double>? {
        if excludes.low && low == .infinity || excludes.high && high == -.infinity { return nil }
        let (first, last) = (excludes.low ? low.nextUp : low, excludes.high ? high.nextDown : high)
        return first <= last ? first...last : nil
    }
}

/// A word, a stem or a pattern in some TEXT fields. Each has its own part in a score.
struct TextLeaf {
    /// Nil matches nothing.
    let pattern: TermPattern?
    /// By attribute; nil for all.
    let attributes: [Bool]?
    /// Whether it comes from stemming the previous word.
    let isExpansion: Bool

    @inline(__always)
    func includes(_ attribute: Int) -> Bool { attributes?[attribute] ?? true }
}

/// A vector to compare with those of a field.
struct VectorQuery {
    let attribute: Int
    let space: VectorSpace
    /// In its stored form.
    let vector: [UInt8]

    /// Nil if the document has no vector.
    func distance(to document: Int, in segment: borrowing Segment) -> Double? {
        guard document < segment.columns[attribute].vectors.count else { return nil }
        let stored = segment.columns[attribute].vectors[document]
        return stored.isEmpty ? nil : space.distance(from: vector.span, toNearestOf: stored.span)
    }

    /// The distances to the documents that have a vector. Cache misses dominate the cost, so each vector is prefetched
    /// while the previous one is compared.
    func distances(to documents: DocumentSet, in segment: borrowing Segment)
        -> [(document: Int, distance: Double)]
    {
        let (vectors, own) = (segment.columns[attribute].vectors, vector.span)
        var distances: [(document: Int, distance: Double)] = []
        distances.reserveCapacity(documents.count)
        var rest = documents.makeIterator()
        var next = rest.next()
        while let document = next, document < vectors.count {
            next = rest.next()
            if let next, next < vectors.count { prefetch(vectors[next]) }
            let stored = vectors[document]
            guard !stored.isEmpty else { continue }
            distances.append((document, space.distance(from: own, toNearestOf: stored.span)))
        }
        return distances
    }

    private func prefetch(_ bytes: [UInt8]) {
        unsafe bytes.withUnsafeBufferPointer {
            for line in stride(from: 0, to: min($0.count, 4096), by: 64) {
                unsafe skein_prefetch($0.baseAddress?.advanced(by: line))
            }
        }
    }

    /// The work of comparing it with this many documents of a segment.
    func work(for count: Int, in segment: borrowing Segment) -> Int {
        count * (30 + max(vector.count, segment.vectorBytes / max(1, segment.liveCount)) / 6)
    }
}
