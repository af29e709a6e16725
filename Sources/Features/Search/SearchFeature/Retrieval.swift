internal import Bytes
internal import Search
internal import Slots
internal import Store

/// Gets the rows of a selection from the groups, in up to three rounds:
///
/// 1. the statistics, if scores need them;
/// 2. the best rows of each slice, or all matches if the selection has no count;
/// 3. the content of the rows that are on the page, which the groups match and rank again.
///
/// If a document has lost its place between 2 and 3, round 2 is repeated with content. So each row is of one moment. If the page
/// is a small part of the best rows, only the documents that have changed get it, or all others would be loaded in vain.
struct Retrieval {
    private enum Phase { case start, counting, ranking, ordering, fetching, done }

    /// The most rows whose content is requested before it is known which of them are on the page.
    private static let eagerRowsMax = 100
    /// How often such a page is ranked again.
    private static let repetitionsMax = 32
    /// The rows that are put in order in one slice of work.
    private static let rowsPerSlice = 1000

    private let index: UInt64
    private var selection: Selection
    let ranking: Plan.Ranking
    private let offset: Int
    private var phase = Phase.start
    private var isContentRequired = false
    private var repetitions = 0
    /// The rows by `Row.rank`, and for KNN with `SORTBY` then by their sort keys.
    private var best: TopRows?
    private var resorted: TopRows?
    /// The place in `rows` of each key whose content is awaited.
    private var awaited: [[UInt8]: Int] = [:]
    /// The number of matches, or of the nearest rows.
    private(set) var total = 0
    /// Once it is done, the page in order. Without a count, the matches that have not been taken.
    private var rows: [Row] = []
    private var rowBytes = 0
    /// Whether a selection without a count gets its matches in the order of their positions.
    var isOrdered = false
    /// Then, the first position whose matches have not arrived.
    private var position: UInt64 = 0
    /// The round that has brought them has ended with its command, and another must continue it.
    var needsRound = false

    /// - Parameter offset: where the page begins. It ends at the selection's count.
    init(_ selection: Selection, _ ranking: Plan.Ranking, index: UInt64, offset: Int = 0) {
        self.index = index
        self.selection = selection
        self.ranking = ranking
        self.offset = offset
    }

    var byteCount: Int { rowBytes + (best?.byteCount ?? 0) + (resorted?.byteCount ?? 0) }
    private var isStreaming: Bool { ranking.bestCount == nil }
    private var wantsContent: Bool { selection.loadsAll || !selection.loads.isEmpty }
    /// A slice cannot pause while it loads its best rows, and highlighting them all could take too long.
    private var mayLoadWhileRanking: Bool { selection.highlights.isEmpty }

    /// The rows that are final.
    mutating func takeRows() -> [Row] {
        guard isStreaming || phase == .done else { return [] }
        rowBytes = 0
        return exchange(&rows, with: [])
    }

    mutating func take(_ slice: SliceReply) {
        switch phase {
        case .counting: selection.statistics.add(slice.statistics)
        case .ranking:
            total &+= slice.total
            if isStreaming { rows += slice.rows }
            position = slice.next
            for row in slice.rows { best?.insert(row) }
        case .fetching:
            for row in slice.rows {
                guard let at = awaited[row.key], row.rank == rows[at].rank,
                    row.sortKey == rows[at].sortKey
                else { continue }
                awaited[row.key] = nil
                rowBytes += row.byteCount - exchange(&rows[at], with: row).byteCount
            }
        case .start, .ordering, .done: break
        }
    }

    /// Nil when it is done.
    ///
    /// - Parameter isCheapToLoad: there is one group, and all values are in memory.
    mutating func next(isRoundOver: Bool, isCheapToLoad: Bool) throws(SearchError) -> JobStep? {
        if exchange(&needsRound, with: false), position < SlotRange.all.positions.upperBound {
            return .begin(round(hasContent: wantsContent, from: position))
        }
        guard isRoundOver else { return .proceed }
        switch phase {
        case .start where ranking.needsStatistics:
            phase = .counting
            return .begin(Round(.statistics, of: index, selection))
        case .start, .counting: return rank(isCheapToLoad: isCheapToLoad)
        case .ranking:
            if ranking.isNearest { total = best?.count ?? 0 }
            phase = .ordering
            fallthrough
        case .ordering: return order() ? fetch() : .yield
        case .fetching where !awaited.isEmpty:
            repetitions += 1
            guard repetitions <= Self.repetitionsMax else {
                throw SearchError(reply: "TRYAGAIN The rows of this page keep changing")
            }
            isContentRequired =
                mayLoadWhileRanking
                && ranking.bestCount ?? 0 <= max(Self.eagerRowsMax, 2 * rows.count)
            if !isContentRequired {
                selection.contentKeys += awaited.keys.sorted { $0.lexicographicallyPrecedes($1) }
            }
            return rank(isCheapToLoad: false)
        case .fetching, .done:
            phase = .done
            return nil
        }
    }

    private mutating func rank(isCheapToLoad: Bool) -> JobStep {
        phase = .ranking
        (total, rowBytes) = (0, 0)
        rows = []
        awaited = [:]
        best = ranking.bestCount.map { TopRows(capacity: $0, isDescending: ranking.isDescending) }
        if ranking.isNearest, selection.sortBy != nil {
            resorted = TopRows(
                capacity: selection.count ?? .max, isDescending: selection.isDescending)
        }
        let isEager =
            isCheapToLoad && mayLoadWhileRanking && offset == 0
            && ranking.bestCount ?? .max <= Self.eagerRowsMax
        let hasContent = wantsContent && (isStreaming || isContentRequired || isEager)
        var round = round(hasContent: hasContent, from: 0)
        round.isContentOptional = isEager
        return .begin(round)
    }

    private func round(hasContent: Bool, from start: UInt64) -> Round {
        var round = Round(
            hasContent ? .rowsWithContent : .rows, of: index, selection, isStreaming: isStreaming,
            from: start)
        round.isOrdered = isOrdered && isStreaming
        return round
    }

    /// Moves some rows to the page, from its end. Returns whether it is complete.
    private mutating func order() -> Bool {
        guard !isStreaming else { return true }
        for _ in 0..<Self.rowsPerSlice {
            if resorted != nil, let row = best?.popLast() {
                resorted?.insert(row.withRanksSwapped)
                continue
            }
            let place = resorted?.count ?? best?.count ?? 0
            guard place > offset, let row = resorted?.popLast()?.withRanksSwapped ?? best?.popLast()
            else {
                rows.reverse()
                (best, resorted) = (nil, nil)
                return true
            }
            guard place <= selection.count ?? .max else { continue }
            rows.append(row)
            rowBytes += row.byteCount
        }
        return false
    }

    private mutating func fetch() -> JobStep? {
        for (at, row) in rows.enumerated() where wantsContent && row.content == nil {
            awaited[row.key] = at
        }
        phase = awaited.isEmpty ? .done : .fetching
        guard phase == .fetching else { return nil }
        var round = Round(.rowsWithContent, of: index, selection)
        round.positions = Set(awaited.values.map { rows[$0].position }).sorted()
        return .begin(round)
    }
}

extension Row {
    fileprivate var withRanksSwapped: Row {
        var row = self
        (row.rank, row.sortKey) = (sortKey, rank)
        return row
    }
}
