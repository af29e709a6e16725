internal import Bytes
internal import Commands
internal import RESP
internal import Store

/// The sorted set commands for single members. `SortedSets+Add.swift` has ZADD,
/// `SortedSets+Range.swift` the ranges, `SortedSets+Remove.swift` removal by range and the ZPOP
/// commands.
enum SortedSets {
    static func zscore(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let set = context.sortedSet(request[1], orElse: Missing.null)?.value else {
            return
        }
        context.reply.score(set.score(of: request[2]))
    }

    static func zmscore(_ context: inout CommandContext, _ request: borrowing Request) {
        forEachScore(&context, request) { $0.score($1) }
    }

    /// Replies with an array that has a value for each member in the request; `body` writes it and
    /// gets the member's score, if it exists.
    static func forEachScore(
        _ context: inout CommandContext, _ request: borrowing Request,
        _ body: (inout ReplyWriter, Double?) -> Void
    ) {
        let found = context.find(request[1], .sortedSet)
        if case .refused = found { return }
        let set = found.handle.map { context.keyspace.sortedSet($0) }
        context.reply.array(request.count - 2)
        for position in 2..<request.count {
            body(&context.reply, set?.score(of: request[position]))
        }
    }

    static func zcard(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let set = context.sortedSet(request[1], orElse: Missing.zero)?.value else {
            return
        }
        context.reply.integer(Int64(set.count))
    }

    static func zrank(_ context: inout CommandContext, _ request: borrowing Request) {
        rank(&context, request, descending: false)
    }

    static func zrevrank(_ context: inout CommandContext, _ request: borrowing Request) {
        rank(&context, request, descending: true)
    }

    private static func rank(
        _ context: inout CommandContext, _ request: borrowing Request, descending: Bool
    ) {
        guard request.count <= 4 else {
            return context.wrongArity(descending ? "zrevrank" : "zrank")
        }
        let withScore = request.count == 4
        guard !withScore || request.matches(3, "withscore") else {
            return context.reply.error(ErrorText.syntax)
        }
        func missing(_ context: inout CommandContext) {
            if withScore { context.reply.nullArray() } else { context.reply.null() }
        }
        guard let set = context.sortedSet(request[1], orElse: missing)?.value else { return }
        guard let rank = set.rank(of: request[2]) else {
            missing(&context)
            return
        }
        if withScore { context.reply.array(2) }
        context.reply.integer(Int64(descending ? set.count - 1 - rank : rank))
        if withScore { context.reply.double(set.score(of: request[2]) ?? 0) }
    }

    static func zcount(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let bounds = ScoreBounds(&context, request, 2, 3),
            let set = context.sortedSet(request[1], orElse: Missing.zero)?.value
        else { return }
        context.reply.integer(Int64(bounds.ranks(in: set).count))
    }

    static func zlexcount(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let bounds = LexBounds(&context, request, 2, 3),
            let set = context.sortedSet(request[1], orElse: Missing.zero)?.value
        else { return }
        context.reply.integer(Int64(bounds.ranks(in: set, request).count))
    }

    static func zscan(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let cursor = context.scanCursor(request),
            let set = context.sortedSet(request[1], orElse: Missing.emptyScan)?.value,
            let options = ScanOptions(parsing: request, from: 3, takesType: false, &context)
        else { return }
        context.replyScan(options, of: set.count) { context, options in
            var written = 0
            let next = set.scan(from: cursor, wanted: options.count) { member, score in
                guard options.matches(member) else { return }
                context.reply.bulk(member)
                context.reply.scanned(score, isPacked: set.isPacked)
                written += 2
            }
            return (next, written)
        }
    }

    static func zrandmember(_ context: inout CommandContext, _ request: borrowing Request) {
        guard request.count > 2 else {
            guard let set = context.sortedSet(request[1], orElse: Missing.null)?.value else {
                return
            }
            let rank = Int(context.random.below(UInt64(set.count)))
            set.withMember(at: rank) { member, _ in context.reply.bulk(member) }
            return
        }
        guard let picks = PairPicks(&context, request, option: "withscores") else { return }
        guard let set = context.sortedSet(request[1], orElse: Missing.emptyArray)?.value else {
            return
        }
        picks.reply(&context, of: set.count) { context, rank in
            set.withMember(at: rank) { member, score in
                context.reply.bulk(member)
                if picks.withSecond { context.reply.double(score) }
            }
        }
    }
}

extension ReplyWriter {
    /// Replies with a score in the format of ZSCAN: a bulk string even in RESP3, and for a listpack
    /// an integer of any size with all its digits, because Redis stores it there as an integer.
    fileprivate mutating func scanned(_ score: Double, isPacked: Bool) {
        if isPacked, score.magnitude <= 0x1p62, score == score.rounded(.towardZero) {
            bulk(decimal: Int64(score))
        } else {
            bulk(DoubleText(score).bytes)
        }
    }

    /// Replies with a score, or null.
    mutating func score(_ score: Double?) {
        if let score { double(score) } else { null() }
    }
}
