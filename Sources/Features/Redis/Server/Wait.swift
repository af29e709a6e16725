internal import Commands
internal import RESP

/// WAIT and WAITAOF. The client's node asks every group's leader until enough replicas have the client's writes.
enum Wait {
    static let commands: [CommandSpec] = [
        CommandSpec(
            "wait", arity: 3, [.blocking], .connection, scope: .everyGroup(.replicas),
            tips: [.requestAllShards, .responseMin], countReplicas),
        CommandSpec(
            "waitaof", arity: 4, [.blocking], .connection, scope: .everyGroup(.replicas),
            tips: [.requestAllShards, .responseMin], countReplicas),
    ]

    /// The leader's part: `WAIT index 0` replies with an index of the log and the number of other
    /// replicas that have everything up to there on disk. 0 stands for all that was committed when the
    /// command arrived. `WAITAOF index 0 0` counts the leader's own disk, too.
    static func countReplicas(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let positions = context.positions, let asked = request.integer(at: 1) else {
            return context.reply.error("TRYAGAIN The replicas cannot be counted here")
        }
        let index = asked > 0 ? UInt64(asked) : positions.committed
        context.reply.array(2)
        context.reply.integer(Int64(index))
        let own = request.count == 4 && positions.own >= index ? 1 : 0
        context.reply.integer(Int64(own + positions.followers.count { $0 >= index }))
    }
}
