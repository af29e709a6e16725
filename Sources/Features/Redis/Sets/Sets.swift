internal import Bytes
internal import Commands
internal import RESP
internal import Store

/// The commands for a single set. `Sets+Random.swift` has random picks and iteration,
/// `Sets+Algebra.swift` intersections, unions and differences.
enum Sets {
    static func sadd(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let set = context.setOrNew(request[1]) else { return }
        var added: Int64 = 0
        for position in 2..<request.count
        where set.insert(request[position], limits: context.keyspace.limits) {
            added += 1
        }
        if added > 0 { context.note(.set, "sadd", request[1]) }
        context.reply.integer(added)
    }

    static func srem(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let (handle, set) = context.set(request[1], orElse: Missing.zero) else {
            return
        }
        var removed: Int64 = 0
        for position in 2..<request.count where set.remove(request[position]) { removed += 1 }
        if removed > 0 { context.note(.set, "srem", request[1]) }
        context.removeIfEmpty(handle, request[1])
        context.reply.integer(removed)
    }

    static func smembers(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let set = context.set(request[1], orElse: Missing.emptySet)?.value else {
            return
        }
        context.replyMembers(of: set)
    }

    static func sismember(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let set = context.set(request[1], orElse: Missing.zero)?.value else { return }
        context.reply.integer(set.contains(request[2]) ? 1 : 0)
    }

    static func smismember(_ context: inout CommandContext, _ request: borrowing Request) {
        let found = context.find(request[1], .set)
        if case .refused = found { return }
        let set = found.handle.map { context.keyspace.set($0) }
        context.reply.array(request.count - 2)
        for position in 2..<request.count {
            context.reply.integer(set?.contains(request[position]) == true ? 1 : 0)
        }
    }

    static func scard(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let set = context.set(request[1], orElse: Missing.zero)?.value else { return }
        context.reply.integer(Int64(set.count))
    }

    static func smove(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let source = context.set(request[1], orElse: Missing.zero)?.value else {
            return
        }
        if case .refused = context.find(request[2], .set) { return }
        guard !request[1].hasSameBytes(as: request[2]) else {
            return context.reply.integer(source.contains(request[3]) ? 1 : 0)
        }
        guard source.remove(request[3]) else {
            return context.reply.integer(0)
        }
        context.note(.set, "srem", request[1])
        if case .found(let handle) = context.find(request[1], .set) {
            context.removeIfEmpty(handle, request[1])
        }
        guard let target = context.setOrNew(request[2]) else { return }
        if target.insert(request[3], limits: context.keyspace.limits) {
            context.note(.set, "sadd", request[2])
        }
        context.reply.integer(1)
    }
}

extension CommandContext {
    /// Replies with all members, in order.
    mutating func replyMembers(of set: SetValue) {
        reply.set(set.count)
        set.forEach {
            reply.bulk($0)
            return !reply.isCut
        }
    }
}
