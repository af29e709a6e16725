internal import Commands
internal import RESP
internal import Store

// Removal by member and by range, and the ZPOP commands.
extension SortedSets {
    static func zrem(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let (handle, set) = context.sortedSet(request[1], orElse: Missing.zero) else {
            return
        }
        var removed: Int64 = 0
        for position in 2..<request.count where set.remove(request[position]) { removed += 1 }
        if removed > 0 { context.note(.sortedSet, "zrem", request[1]) }
        context.removeIfEmpty(handle, request[1])
        context.reply.integer(removed)
    }

    static func zremrangebyrank(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let start = context.integer(request, 2), let end = context.integer(request, 3),
            let (handle, set) = context.sortedSet(request[1], orElse: Missing.zero)
        else { return }
        let ranks = Ranges.clamp(start, end, count: Int64(set.count)) ?? 0..<0
        remove(&context, request, ranks, handle, set, "zremrangebyrank")
    }

    static func zremrangebyscore(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let bounds = ScoreBounds(&context, request, 2, 3),
            let (handle, set) = context.sortedSet(request[1], orElse: Missing.zero)
        else { return }
        remove(
            &context, request, bounds.ranks(in: set), handle, set, "zremrangebyscore")
    }

    static func zremrangebylex(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let bounds = LexBounds(&context, request, 2, 3),
            let (handle, set) = context.sortedSet(request[1], orElse: Missing.zero)
        else { return }
        remove(
            &context, request, bounds.ranks(in: set, request), handle, set, "zremrangebylex")
    }

    private static func remove(
        _ context: inout CommandContext, _ request: borrowing Request, _ ranks: Range<Int>,
        _ handle: KeyHandle, _ set: SortedSetValue, _ event: StaticString
    ) {
        guard context.mayChange(ranks.count, ofKey: request[1]) else { return }
        for rank in ranks.reversed() { set.remove(at: rank) }
        if !ranks.isEmpty { context.note(.sortedSet, event, request[1]) }
        context.removeIfEmpty(handle, request[1])
        context.reply.integer(Int64(ranks.count))
    }

    static func zpopmin(_ context: inout CommandContext, _ request: borrowing Request) {
        pop(&context, request, max: false)
    }

    static func zpopmax(_ context: inout CommandContext, _ request: borrowing Request) {
        pop(&context, request, max: true)
    }

    private static func pop(
        _ context: inout CommandContext, _ request: borrowing Request, max: Bool
    ) {
        guard request.count <= 3 else {
            return context.reply.error(ErrorText.syntax)
        }
        guard let wanted = request.count == 3 ? context.count(request, 2) : 1 else { return }
        guard let (handle, set) = context.sortedSet(request[1], orElse: Missing.emptyArray) else {
            return
        }
        let popped = min(wanted, set.count)
        guard context.mayChange(popped, ofKey: request[1]) else { return }
        // Pairs are nested arrays only in RESP3, and only if a count was given.
        let isNested = context.reply.version == .three && request.count == 3
        context.reply.array(isNested ? popped : popped * 2)
        context.pop(popped, from: set, max: max, nested: isNested)
        if popped > 0 { context.note(.sortedSet, max ? "zpopmax" : "zpopmin", request[1]) }
        context.removeIfEmpty(handle, request[1])
    }

    /// Pops from the first key that exists.
    static func zmpop(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let arguments = MultiPop(&context, request, end: isMax) else { return }
        for position in arguments.keys {
            switch context.find(request[position], .sortedSet) {
            case .refused: return
            case .missing: continue
            case .found(let handle):
                pop(&context, request, position, handle, arguments)
                return
            }
        }
        context.reply.nullArray()
    }

    /// MIN or MAX at `position`; nil for anything else.
    static func isMax(_ request: borrowing Request, _ position: Int) -> Bool? {
        request.matches(position, "max") ? true : request.matches(position, "min") ? false : nil
    }

    /// The part of ZMPOP and BZMPOP after a key was found.
    static func pop(
        _ context: inout CommandContext, _ request: borrowing Request, _ position: Int,
        _ handle: KeyHandle, _ arguments: MultiPop<Bool>
    ) {
        let set = context.keyspace.sortedSet(handle)
        let popped = min(arguments.count, set.count)
        guard context.mayChange(popped, ofKey: request[position]) else { return }
        context.reply.array(2)
        context.reply.bulk(request[position])
        context.reply.array(popped)
        context.pop(popped, from: set, max: arguments.end, nested: true)
        context.note(.sortedSet, arguments.end ? "zpopmax" : "zpopmin", request[position])
        context.removeIfEmpty(handle, request[position])
    }
}

extension CommandContext {
    /// Replies with members and their scores, and removes them.
    mutating func pop(_ count: Int, from set: SortedSetValue, max: Bool, nested: Bool) {
        for _ in 0..<count {
            let rank = max ? set.count - 1 : 0
            set.withMember(at: rank) { member, score in
                if nested { reply.array(2) }
                reply.bulk(member)
                reply.double(score)
            }
            set.remove(at: rank)
        }
    }
}
