internal import Bytes
internal import Commands
internal import RESP
internal import Store

// Iteration over a hash, and random fields.
extension Hashes {
    static func hscan(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let cursor = context.scanCursor(request),
            let hash = context.hash(request[1], orElse: Missing.emptyScan)?.value,
            let options = ScanOptions(
                parsing: request, from: 3, takesType: false, takesNoValues: true, &context)
        else { return }
        context.replyScan(options, of: hash.count) { context, options in
            var written = 0
            let next = hash.scan(from: cursor, wanted: options.count) { field, value in
                guard options.matches(field) else { return }
                context.reply.bulk(field)
                if !options.omitsValues { context.reply.bulk(value) }
                written += options.omitsValues ? 1 : 2
            }
            return (next, written)
        }
    }

    static func hrandfield(_ context: inout CommandContext, _ request: borrowing Request) {
        guard request.count > 2 else {
            guard let hash = context.hash(request[1], orElse: Missing.null)?.value else {
                return
            }
            let rank = hash.randomRank(&context.random)
            hash.withEntry(at: rank) { field, _ in
                context.reply.bulk(field)
            }
            return
        }
        guard let picks = PairPicks(&context, request, option: "withvalues") else { return }
        guard let hash = context.hash(request[1], orElse: Missing.emptyArray)?.value else {
            return
        }
        guard context.mayLookAt(hash.dueCount) else { return }
        let due = hash.dueRanks()
        picks.reply(&context, of: hash.count) { context, rank in
            hash.withEntry(at: rank, skipping: due) { field, value in
                context.reply.bulk(field)
                if picks.withSecond { context.reply.bulk(value) }
            }
        }
    }
}

/// The arguments of HRANDFIELD and ZRANDMEMBER with a count; also writes the frame of the reply.
struct PairPicks {
    /// The number of repeatable picks is not bounded by the number of elements. Redis writes
    /// replies of any length until memory runs out; Skein refuses more than this, about a second's
    /// work.
    static let repeatedMax = 1 << 22

    private let count: Int
    /// Whether each pick is followed by its value or score.
    let withSecond: Bool

    /// Writes the error reply and returns nil for invalid arguments.
    init?(
        _ context: inout CommandContext, _ request: borrowing Request, option: StaticString
    ) {
        guard let count = context.signedCount(request, 2) else { return nil }
        guard request.count == 3 || (request.count == 4 && request.matches(3, option)) else {
            context.reply.error(ErrorText.syntax)
            return nil
        }
        withSecond = request.count == 4
        guard count >= -Self.repeatedMax, !withSecond || count <= Int.max / 2 else {
            context.reply.error("ERR value is out of range")
            return nil
        }
        self.count = count
    }

    /// Replies with picks from `size` elements: different ones, or repeatable ones for a negative
    /// count.
    func reply(
        _ context: inout CommandContext, of size: Int,
        _ body: (inout CommandContext, _ rank: Int) -> Void
    ) {
        let picks = count < 0 ? Int(count.magnitude) : min(count, size)
        let isNested = withSecond && context.reply.version == .three
        context.reply.array(withSecond && !isNested ? picks * 2 : picks)
        func pick(_ rank: Int) {
            if isNested { context.reply.array(2) }
            body(&context, rank)
        }
        if count < 0 {
            for _ in 0..<picks where !context.reply.isCut {
                pick(Int(context.random.below(UInt64(size))))
            }
        } else if picks == size {
            for rank in 0..<size { pick(rank) }
        } else {
            var random = context.random
            RandomPicks.distinct(picks, below: size, &random, pick)
            context.random = random
        }
    }
}
