internal import Commands
internal import RESP
internal import Store

/// MEMORY USAGE. The other subcommands concern the node, and the engine serves them.
enum Memory {
    static let commands: [CommandSpec] = [
        .container("memory"),
        CommandSpec(
            "memory|doctor", arity: 2, [], scope: .node(.memory(.doctor)),
            tips: [.nondeterministicOutput, .requestAllShards, .responseSpecial]),
        .help("memory|help", .memory(.help)),
        CommandSpec(
            "memory|malloc-stats", arity: 2, [], scope: .node(.memory(.allocatorStatistics)),
            tips: [.nondeterministicOutput, .requestAllShards, .responseSpecial]),
        CommandSpec(
            "memory|purge", arity: 2, [], scope: .node(.memory(.purge)),
            tips: [.requestAllShards, .responseAllSucceeded]),
        CommandSpec(
            "memory|stats", arity: 2, [], scope: .node(.memory(.statistics)),
            tips: [.nondeterministicOutput, .requestAllShards, .responseSpecial]),
        CommandSpec("memory|usage", arity: -3, [.readonly], keys: .one(.at(2, .ro)), usage),
    ]

    /// `MEMORY USAGE key [SAMPLES count]`. Sizes are always up to date, so no sampling is needed.
    static func usage(_ context: inout CommandContext, _ request: borrowing Request) {
        var position = 3
        while position < request.count {
            guard request.matches(position, "samples"), position + 1 < request.count else {
                return context.reply.error(ErrorText.syntax)
            }
            guard let samples = context.integer(request, position + 1) else { return }
            guard samples >= 0 else {
                return context.reply.error(ErrorText.syntax)
            }
            position += 2
        }
        guard let handle = context.peek(request[2]) else {
            return context.reply.null()
        }
        context.reply.integer(Int64(context.keyspace.bytes(of: handle)))
    }
}
