internal import Bytes
internal import Commands
internal import RESP
internal import Store

// Random members, and iteration. Members are picked by rank in content order, so that all replicas
// agree.
extension Sets {
    static func spop(_ context: inout CommandContext, _ request: borrowing Request) {
        guard request.count <= 3 else {
            return context.reply.error(ErrorText.syntax)
        }
        guard request.count == 3 else {
            guard let (handle, set) = context.set(request[1], orElse: Missing.null) else {
                return
            }
            context.popRandom(from: set)
            context.note(.set, "spop", request[1])
            context.removeIfEmpty(handle, request[1])
            return
        }
        guard let wanted = context.count(request, 2) else { return }
        guard let (handle, set) = context.set(request[1], orElse: Missing.emptySet) else {
            return
        }
        if wanted >= set.count {
            context.replyMembers(of: set)
            context.note(.set, "spop", request[1])
            context.remove(handle, request[1])
            return
        }
        guard context.mayChange(wanted, ofKey: request[1]) else { return }
        context.reply.set(wanted)
        for _ in 0..<wanted { context.popRandom(from: set) }
        if wanted > 0 { context.note(.set, "spop", request[1]) }
    }

    static func srandmember(_ context: inout CommandContext, _ request: borrowing Request) {
        guard request.count <= 3 else {
            return context.reply.error(ErrorText.syntax)
        }
        guard request.count == 3 else {
            guard let set = context.set(request[1], orElse: Missing.null)?.value else {
                return
            }
            let rank = Int(context.random.below(UInt64(set.count)))
            set.withMember(at: rank) { context.reply.bulk($0) }
            return
        }
        guard let picks = PairPicks(&context, request, option: "") else { return }
        guard let set = context.set(request[1], orElse: Missing.emptyArray)?.value else {
            return
        }
        picks.reply(&context, of: set.count) { context, rank in
            set.withMember(at: rank) { context.reply.bulk($0) }
        }
    }

    static func sscan(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let cursor = context.scanCursor(request),
            let set = context.set(request[1], orElse: Missing.emptyScan)?.value,
            let options = ScanOptions(parsing: request, from: 3, takesType: false, &context)
        else { return }
        context.replyScan(options, of: set.count) { context, options in
            var written = 0
            let next = set.scan(from: cursor, wanted: options.count) { member in
                guard options.matches(member) else { return }
                context.reply.bulk(member)
                written += 1
            }
            return (next, written)
        }
    }
}

extension CommandContext {
    /// Replies with a random member and removes it.
    fileprivate mutating func popRandom(from set: SetValue) {
        let rank = Int(random.below(UInt64(set.count)))
        set.withMember(at: rank) { reply.bulk($0) }
        set.remove(at: rank)
    }
}
