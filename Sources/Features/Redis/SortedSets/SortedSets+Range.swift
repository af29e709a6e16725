internal import Commands
internal import RESP
internal import Store

// ZRANGE and its older variants.
extension SortedSets {
    static func zrange(_ context: inout CommandContext, _ request: borrowing Request) {
        range(&context, request, .init(source: 1, by: nil, isReverse: nil))
    }

    static func zrevrange(_ context: inout CommandContext, _ request: borrowing Request) {
        range(&context, request, .init(source: 1, by: .rank, isReverse: true))
    }

    static func zrangebyscore(_ context: inout CommandContext, _ request: borrowing Request) {
        range(&context, request, .init(source: 1, by: .score, isReverse: false))
    }

    static func zrevrangebyscore(_ context: inout CommandContext, _ request: borrowing Request) {
        range(&context, request, .init(source: 1, by: .score, isReverse: true))
    }

    static func zrangebylex(_ context: inout CommandContext, _ request: borrowing Request) {
        range(&context, request, .init(source: 1, by: .lex, isReverse: false))
    }

    static func zrevrangebylex(_ context: inout CommandContext, _ request: borrowing Request) {
        range(&context, request, .init(source: 1, by: .lex, isReverse: true))
    }

    static func zrangestore(_ context: inout CommandContext, _ request: borrowing Request) {
        let form = RangeForm(source: 2, by: nil, isReverse: nil)
        guard let query = RangeQuery(&context, request, form) else { return }
        let result = SortedSetValue(order: context.keyspace.order)
        switch context.find(request[2], .sortedSet) {
        case .refused: return
        case .missing: break
        case .found(let handle):
            let set = context.keyspace.sortedSet(handle)
            let ranks = query.ranks(in: set, request)
            // Each member goes into two trees.
            guard context.mayLookAt(2 * ranks.count) else { return }
            var meter = ResultMeter(context)
            set.forEach(in: ranks) { member, score in
                _ = result.set(member, score: score, limits: context.keyspace.limits)
                return meter.add(member, trees: 2)
            }
            guard context.isComplete(meter) else { return }
        }
        context.store(result, count: result.count, at: request[1], .sortedSet, "zrangestore")
    }

    private static func range(
        _ context: inout CommandContext, _ request: borrowing Request, _ form: RangeForm
    ) {
        guard let query = RangeQuery(&context, request, form),
            let set = context.sortedSet(request[1], orElse: Missing.emptyArray)?.value
        else { return }
        context.replyMembers(
            of: set, query.ranks(in: set, request), descending: query.isReverse,
            withScores: query.withScores)
    }
}

extension CommandContext {
    /// Replies with the members in `ranks`; with scores, they are pairs in RESP3.
    mutating func replyMembers(
        of set: SortedSetValue, _ ranks: Range<Int>, descending: Bool = false, withScores: Bool
    ) {
        let isNested = withScores && reply.version == .three
        reply.array(withScores && !isNested ? ranks.count * 2 : ranks.count)
        set.forEach(in: ranks, descending: descending) { member, score in
            if isNested { reply.array(2) }
            reply.bulk(member)
            if withScores { reply.double(score) }
            return !reply.isCut
        }
    }
}

/// The options that a command's name implies; nil if the arguments decide.
private struct RangeForm {
    enum Unit {
        case rank
        case score
        case lex
    }

    /// The position of the key; the two bounds follow it.
    var source: Int
    var by: Unit?
    var isReverse: Bool?
}

/// A range with its options, parsed by Redis's rules and with the same precedence of errors.
private struct RangeQuery {
    private enum Bounds {
        case ranks(Int64, Int64)
        case scores(ScoreBounds)
        case members(LexBounds)
    }

    private var offset: Int64 = 0
    /// A negative number means no limit.
    private var limit: Int64 = -1
    private(set) var withScores = false
    private(set) var isReverse: Bool
    private let bounds: Bounds

    /// Writes the error reply and returns nil for invalid arguments.
    init?(
        _ context: inout CommandContext, _ request: borrowing Request, _ form: RangeForm
    ) {
        var unit = form.by
        var isReverse = form.isReverse
        let isStore = form.source > 1
        var position = form.source + 3
        while position < request.count {
            if !isStore, request.matches(position, "withscores") {
                withScores = true
            } else if position + 2 < request.count, request.matches(position, "limit") {
                guard let offset = context.integer(request, position + 1),
                    let limit = context.integer(request, position + 2)
                else { return nil }
                (self.offset, self.limit) = (offset, limit)
                position += 2
            } else if isReverse == nil, request.matches(position, "rev") {
                isReverse = true
            } else if unit == nil, request.matches(position, "bylex") {
                unit = .lex
            } else if unit == nil, request.matches(position, "byscore") {
                unit = .score
            } else {
                context.reply.error(ErrorText.syntax)
                return nil
            }
            position += 1
        }
        self.isReverse = isReverse ?? false
        if limit != -1, unit ?? .rank == .rank {
            context.reply.error(
                """
                ERR syntax error, LIMIT is only supported in combination with either BYSCORE or \
                BYLEX
                """)
            return nil
        }
        if withScores, unit == .lex {
            context.reply.error(
                "ERR syntax error, WITHSCORES not supported in combination with BYLEX")
            return nil
        }
        let first = form.source + 1
        // A reversed range by score or member starts with the upper bound; a range by rank does
        // not.
        let (min, max) = self.isReverse ? (first + 1, first) : (first, first + 1)
        switch unit ?? .rank {
        case .rank:
            guard let start = context.integer(request, first),
                let end = context.integer(request, first + 1)
            else { return nil }
            bounds = .ranks(start, end)
        case .score:
            guard let scores = ScoreBounds(&context, request, min, max) else { return nil }
            bounds = .scores(scores)
        case .lex:
            guard let members = LexBounds(&context, request, min, max) else { return nil }
            bounds = .members(members)
        }
    }

    /// The ranks in the range, in ascending order; iterate downwards if `isReverse`.
    func ranks(in set: SortedSetValue, _ request: borrowing Request) -> Range<Int> {
        switch bounds {
        case .ranks(let start, let end):
            let range = Ranges.clamp(start, end, count: Int64(set.count)) ?? 0..<0
            return isReverse
                ? set.count - range.upperBound..<set.count - range.lowerBound : range
        case .scores(let scores): return limited(scores.ranks(in: set))
        case .members(let members): return limited(members.ranks(in: set, request))
        }
    }

    /// The part of a range that LIMIT selects, counted from the end at which the iteration starts.
    private func limited(_ range: Range<Int>) -> Range<Int> {
        // A negative offset skips everything, as in Redis.
        let skipped = offset < 0 ? range.count : Int(min(offset, Int64(range.count)))
        let left = range.count - skipped
        let taken = limit < 0 ? left : Int(min(limit, Int64(left)))
        return isReverse
            ? range.upperBound - skipped - taken..<range.upperBound - skipped
            : range.lowerBound + skipped..<range.lowerBound + skipped + taken
    }
}
