internal import Bytes
internal import Commands
internal import RESP
internal import Store

/// WATCH and UNWATCH.
enum Watch {
    static let commands: [CommandSpec] = [
        CommandSpec(
            "watch", arity: -2, [.noscript, .loading, .stale, .fast, .allowBusy], .transaction,
            scope: .everyGroup(.watch), keys: .one(.from(1, to: -1, .ro)), watch),
        CommandSpec(
            "unwatch", arity: 1, [.noscript, .loading, .stale, .fast, .allowBusy], .transaction,
            scope: .node(.unwatch)),
    ]

    /// The leader's part: replies with the condition for EXEC, encoded as it will be logged. The
    /// client's node keeps it and replies to the client.
    static func watch(_ context: inout CommandContext, _ request: borrowing Request) {
        guard var mark = context.watchMark, context.mode == .read else {
            return context.reply.error("TRYAGAIN The keys cannot be watched here")
        }
        mark.database = context.database
        mark.anyKeyExists = false
        for position in 1..<request.count {
            guard let handle = context.keyspace.locate(request[position], in: context.database),
                context.isAlive(handle)
            else { continue }
            mark.anyKeyExists = true
            mark.dueAt = min(mark.dueAt, context.keyspace.nextExpiry(of: handle) ?? .max)
        }
        var condition = ByteBuffer()
        mark.encode(request, into: &condition)
        context.reply.bulk(condition.readable)
    }
}
