internal import Bytes
internal import Store

/// Executes a `SliceRequest` for rows or statistics, one segment at a time.
struct Slice {
    private let request: SliceRequest
    private let plan: Plan
    private(set) var loader: RowLoader
    private(set) var reply: SliceReply
    /// Nil if all matches are returned.
    private var best: TopRows?
    /// The bytes of the rows, without what `loader` has counted.
    private var rowBytes = 0
    /// `INKEYS`, with their positions.
    private let keys: [(key: [UInt8], position: UInt64)]
    private let contentKeys: Set<[UInt8]>

    init(_ request: SliceRequest, _ loader: RowLoader, _ keyspace: borrowing Keyspace) {
        self.request = request
        self.loader = loader
        plan = loader.plan
        contentKeys = Set(plan.selection.contentKeys)
        reply = SliceReply(.served, next: request.range.lowerBound)
        reply.statistics.matches = request.kind == .statistics ? plan.leaves.map { _ in 0 } : []
        if request.positions.isEmpty, let count = plan.ranking.bestCount {
            best = TopRows(capacity: count, isDescending: plan.ranking.isDescending)
        }
        var keys: [(key: [UInt8], position: UInt64)] = []
        for key in plan.selection.keys { keys.append((key, keyspace.inspect(key.span, in: 0).0)) }
        self.keys = keys
    }

    /// Whether the reply has enough values.
    var isFull: Bool { loader.bytes + rowBytes >= SearchLimits.sliceValueBytes * request.effort }

    /// Skips the positions that the request does not want. Returns false at the end of its range.
    mutating func findWork() -> Bool {
        if !request.positions.isEmpty {
            let wanted = request.positions.first { $0 >= reply.next } ?? .max
            reply.next = min(wanted, request.range.upperBound)
        }
        return reply.next < request.range.upperBound
    }

    /// Continues in the segment that has `reply.next`.
    mutating func visit(_ segment: Segment, _ keyspace: borrowing Keyspace, _ work: inout Work)
        throws(SearchError)
    {
        let range = reply.next..<min(request.range.upperBound, segment.range.upperBound)
        reply.next = range.upperBound
        let candidates = try candidates(in: segment, range, &work)
        guard request.kind != .statistics else { return try count(candidates, in: segment, &work) }
        guard request.kind != .tags else { return try addTags(of: candidates, in: segment, &work) }
        let matcher = Matcher(plan: plan, segment: segment, computesScores: plan.needsScores)
        let matches = try matcher.evaluate(plan.root, among: candidates, &work)
        guard !matches.set.isEmpty else { return }
        if let query = plan.nearest?.query {
            try work.charge(query.work(for: matches.set.count, in: segment))
        } else if plan.ranking.bestCount == 0 {
            return reply.total += matches.set.count
        }
        if best != nil, let query = plan.nearest?.query {
            return try addNearest(to: query, matches, segment, keyspace, &work)
        }
        guard best == nil || loader.sortsByStoredValue else {
            for document in matches.set { try add(document, matches, segment, keyspace, &work) }
            return
        }
        // Values must be read or sent for each match, so the slice may have to end within the segment.
        let ordered = matches.set.map { (segment.documents[$0].position, $0) }.sorted(by: <)
        let end = work.spent + 50 * ordered.count + Work.millisecond * request.effort
        work.spend(50 * ordered.count)
        for (at, (position, document)) in ordered.enumerated() {
            if isFull || work.spent > end, at > 0, position > ordered[at - 1].0 {
                return reply.next = position
            }
            try add(document, matches, segment, keyspace, &work)
        }
    }

    private func candidates(in segment: Segment, _ range: Range<UInt64>, _ work: inout Work)
        throws(SearchError) -> DocumentSet
    {
        var set = segment.live
        try work.charge(300 + 5 * (request.positions.count + keys.count))
        if !request.positions.isEmpty {
            set = DocumentSet()
            for position in request.positions where range.contains(position) {
                for document in segment.keys.find(hash: position).map({ Int(segment.newest[$0]) })
                where segment.live.contains(document)
                    && segment.documents[document].position == position
                {
                    set.insert(document)
                }
            }
        } else if range != segment.range {
            try work.charge(5 * segment.liveCount)
            set = set.filter { range.contains(segment.documents[$0].position) }
        }
        guard !keys.isEmpty, request.kind != .statistics else { return set }
        var named = DocumentSet()
        for (key, position) in keys where range.contains(position) {
            if let document = segment.find(key.span, position: position), set.contains(document) {
                named.insert(document)
            }
        }
        return named
    }

    private mutating func count(_ candidates: DocumentSet, in segment: Segment, _ work: inout Work)
        throws(SearchError)
    {
        let count = candidates.count
        reply.statistics.documents += count
        reply.statistics.words +=
            count == segment.liveCount
            ? segment.wordCount : candidates.reduce(0) { $0 + Int(segment.documents[$1].length) }
        let matcher = Matcher(plan: plan, segment: segment, computesScores: false)
        for leaf in plan.leaves.indices {
            reply.statistics.matches[leaf] +=
                try matcher.evaluate(.text(leaf), among: candidates, &work).set.count
        }
    }

    private mutating func addTags(
        of candidates: DocumentSet, in segment: Segment, _ work: inout Work
    ) throws(SearchError) {
        guard case .stored(let field)? = plan.sources.first, let attribute = field.attribute else {
            return
        }
        var visited = 0
        let all = TermPattern(
            .wildcard, Array("*".utf8), in: .tag(attribute: attribute.number), plan.seed)
        try all.forEachMatch(in: segment.terms, &work) { term in
            var isUsed = false
            visited += segment.forEachPosting(of: term) {
                isUsed = isUsed || candidates.contains(Int($0.document))
            }
            guard isUsed else { return }
            let tag = segment.terms[term].extracting(droppingFirst: TermSpace.headerBytes).copied
            reply.rows.append(Row(key: tag, position: 0, score: 0))
            rowBytes += 32 + tag.count
            visited += 20
        }
        work.spend(10 * visited)
    }

    /// `add` for each match of a KNN query. Nearly all are rejected by their distance alone, which is much cheaper.
    private mutating func addNearest(
        to query: VectorQuery, _ matches: Matcher.Matches, _ segment: Segment,
        _ keyspace: borrowing Keyspace, _ work: inout Work
    ) throws(SearchError) {
        var bound = best?.lastRank?.number ?? .infinity
        for (document, distance) in query.distances(to: matches.set, in: segment) {
            if distance > bound {
                reply.total += 1
            } else {
                try add(document, matches, segment, keyspace, &work)
                bound = best?.lastRank?.number ?? .infinity
            }
        }
    }

    private mutating func add(
        _ document: Int, _ matches: Matcher.Matches, _ segment: Segment,
        _ keyspace: borrowing Keyspace, _ work: inout Work
    ) throws(SearchError) {
        let sum = matches.scores.isEmpty ? 0 : matches.scores[document]
        let score = plan.selection.scorer.score(of: segment.documents[document], sum: sum)
        var rank = Value.number(score)
        if let query = plan.nearest?.query {
            guard let distance = query.distance(to: document, in: segment) else { return }
            rank = .number(distance)
        } else if plan.sortSource != nil {
            rank = try loader.sortKey(of: document, in: segment, keyspace, &work)
        }
        reply.total += 1
        work.spend(40)
        guard best?.admits(rank, key: segment.key(of: document)) ?? true else { return }
        work.spend(400)
        var row = Row(
            key: segment.key(of: document).copied, position: segment.documents[document].position,
            score: score, rank: rank)
        guard best == nil else { return best!.insert(row) }
        try complete(&row, document, segment, keyspace, &work)
        rowBytes += 128 + row.key.count
        reply.rows.append(row)
    }

    /// Adds what only the rows that are returned need.
    private mutating func complete(
        _ row: inout Row, _ document: Int, _ segment: Segment, _ keyspace: borrowing Keyspace,
        _ work: inout Work
    ) throws(SearchError) {
        if plan.nearest != nil {
            row.sortKey = try loader.sortKey(of: document, in: segment, keyspace, &work)
        }
        if request.kind == .rowsWithContent || contentKeys.contains(row.key) {
            row.content = try loader.content(of: row, document, in: segment, keyspace, &work)
        }
    }

    /// Completes the best rows. Call it once, after the last `visit`.
    mutating func finish(_ index: Index, _ keyspace: borrowing Keyspace, _ work: inout Work)
        throws(SearchError)
    {
        for var row in best?.unordered ?? [] {
            let segment = index.segments[index.place(of: row.position)]
            guard let document = segment.find(row.key.span, position: row.position) else {
                invariantFailed("a document vanishes within a slice")
            }
            try complete(&row, document, segment, keyspace, &work)
            reply.rows.append(row)
        }
    }
}
