/// Evaluates a plan's clauses in one segment.
struct Matcher {
    struct Matches {
        var set = DocumentSet()
        /// By document, and only meaningful for those in `set`. Empty if all are 0.
        var scores: [Double] = []
    }

    let plan: Plan
    let segment: Segment
    let computesScores: Bool

    /// Returns the candidates that match the clause. All candidates must be live.
    func evaluate(_ clause: Clause, among candidates: DocumentSet, _ work: inout Work)
        throws(SearchError) -> Matches
    {
        try work.charge(200)
        guard !candidates.isEmpty else { return Matches() }
        switch clause {
        case .nothing: return Matches()
        case .all:
            return Matches(set: candidates, scores: computesScores ? try scores(1, &work) : [])
        case .text(let leaf): return try text(leaf, among: candidates, &work)
        case .terms(let patterns):
            return Matches(set: try terms(patterns, among: candidates, &work))
        case .range(let attribute, let range):
            guard let range = range.closed else { return Matches() }
            return Matches(
                set: try numbers(of: attribute, in: range, among: candidates, 4, &work) { _ in
                    true
                })
        case .circle(let attribute, let center, let metres):
            let band = center.band(within: metres)
            return Matches(
                set: try numbers(of: attribute, in: band, among: candidates, 80, &work) {
                    center.distance(to: Place(packed: $0)) <= metres
                })
        case .near(let query, let radius):
            try work.charge(query.work(for: candidates.count, in: segment))
            return Matches(
                set: candidates.filter { query.distance(to: $0, in: segment) ?? .nan <= radius })
        case .and(let clauses, let proximity):
            return try intersection(clauses, proximity, among: candidates, &work)
        case .or(let clauses): return try union(clauses, among: candidates, &work)
        case .not(let clause):
            let excluded = try Matcher(plan: plan, segment: segment, computesScores: false)
                .evaluate(clause, among: candidates, &work)
            return Matches(set: candidates.subtracting(excluded.set))
        case .optional(let clause):
            var result = Matches(set: candidates)
            if computesScores {
                try add(try evaluate(clause, among: candidates, &work), to: &result, &work, +)
            }
            return result
        case .weighted(let clause, let weight):
            var result = try evaluate(clause, among: candidates, &work)
            try work.charge(result.scores.count)
            for at in result.scores.indices { result.scores[at] *= weight }
            return result
        }
    }

    private func intersection(
        _ clauses: [Clause], _ proximity: Proximity, among candidates: DocumentSet,
        _ work: inout Work
    ) throws(SearchError) -> Matches {
        var result = Matches(set: candidates)
        for clause in clauses {
            let own = try evaluate(clause, among: result.set, &work)
            guard !own.set.isEmpty else { return Matches() }
            result.set = own.set
            try add(own, to: &result, &work, +)
        }
        if proximity.words.count > 1 {
            result.set = try proximity.filter(result.set, in: segment, leaves: plan.leaves, &work)
        }
        return result
    }

    private func union(_ clauses: [Clause], among candidates: DocumentSet, _ work: inout Work)
        throws(SearchError) -> Matches
    {
        var result = Matches()
        for clause in clauses {
            let own = try evaluate(clause, among: candidates, &work)
            result.set.formUnion(own.set)
            try add(own, to: &result, &work) {
                plan.selection.scorer == .dismax ? max($0, $1) : $0 + $1
            }
        }
        return result
    }

    /// Combines the scores of the documents in `matches` with those in `result`.
    private func add(
        _ matches: Matches, to result: inout Matches, _ work: inout Work,
        _ combine: (Double, Double) -> Double
    ) throws(SearchError) {
        guard !matches.scores.isEmpty else { return }
        if result.scores.isEmpty { result.scores = try scores(0, &work) }
        try work.charge(3 * matches.set.count)
        for document in matches.set {
            result.scores[document] = combine(result.scores[document], matches.scores[document])
        }
    }

    private func scores(_ value: Double, _ work: inout Work) throws(SearchError) -> [Double] {
        try work.charge(100 + segment.documents.count / 2)
        return Array(repeating: value, count: segment.documents.count)
    }

    // MARK: Leaves

    private func text(_ number: Int, among candidates: DocumentSet, _ work: inout Work)
        throws(SearchError) -> Matches
    {
        let leaf = plan.leaves[number]
        var (result, visited) = (Matches(), 0)
        try leaf.pattern?.forEachMatch(in: segment.terms, &work) { term in
            if computesScores, result.scores.isEmpty {
                result.scores = Array(repeating: 0, count: segment.documents.count)
                visited += segment.documents.count / 20
            }
            visited += segment.forEachPosting(of: term) { posting in
                let document = Int(posting.document)
                guard candidates.contains(document), leaf.includes(Int(posting.attribute)) else {
                    return
                }
                result.set.insert(document)
                if computesScores { result.scores[document] += Double(posting.frequency) }
            }
        }
        try work.charge(15 * visited)
        guard !result.scores.isEmpty else { return result }
        let score = plan.selection.scorer.function(ofLeaf: number, plan.selection.statistics)
        for document in result.set {
            result.scores[document] = score(
                result.scores[document], Double(segment.documents[document].length))
        }
        return result
    }

    private func terms(_ patterns: [TermPattern], among candidates: DocumentSet, _ work: inout Work)
        throws(SearchError) -> DocumentSet
    {
        var set = DocumentSet()
        for pattern in patterns {
            var visited = 0
            try pattern.forEachMatch(in: segment.terms, &work) { term in
                visited += segment.forEachPosting(of: term) {
                    if candidates.contains(Int($0.document)) { set.insert(Int($0.document)) }
                }
            }
            try work.charge(10 * visited)
        }
        return set
    }

    /// - Parameter cost: the work for each value in the range.
    @inline(__always)
    private func numbers(
        of attribute: Int, in range: ClosedRange<Double>, among candidates: DocumentSet,
        _ cost: Int,
        _ work: inout Work, where isIncluded: (Double) -> Bool
    ) throws(SearchError) -> DocumentSet {
        var set = DocumentSet()
        let visited = segment.columns[attribute].numbers.forEach(
            from: range.lowerBound, through: range.upperBound
        ) { value, document in
            if candidates.contains(document), isIncluded(value) { set.insert(document) }
        }
        try work.charge(cost * visited)
        return set
    }
}
