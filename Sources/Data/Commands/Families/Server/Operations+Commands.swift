/// Commands with which operators inspect and control a node, and those of Redis's replication. The client's node executes
/// them, so this file has only their facts: those of redis-server 7.0, and for COMMANDLOG of Valkey 8.1.
enum Operations {
    static let commands: [CommandSpec] =
        [CommandSpec.container("slowlog")]
        + administration(
            [
                ("slowlog|get", -2, .commandLog(.get)), ("slowlog|len", 2, .commandLog(.length)),
                ("slowlog|reset", 2, .commandLog(.reset)),
            ], [.loading, .stale])
        + [CommandSpec.help("slowlog|help", .commandLog(.help)), .container("commandlog")]
        + administration(
            [
                ("commandlog|get", -4, .commandLog(.get)),
                ("commandlog|len", 3, .commandLog(.length)),
                ("commandlog|reset", 3, .commandLog(.reset)),
            ], [.loading, .stale])
        + [CommandSpec.help("commandlog|help", .commandLog(.help)), .container("latency")]
        + administration(
            [
                ("latency|doctor", 2, .latency(.doctor)), ("latency|graph", 3, .latency(.graph)),
                ("latency|histogram", -2, .latency(.histogram)),
                ("latency|history", 3, .latency(.history)),
                ("latency|latest", 2, .latency(.latest)), ("latency|reset", -2, .latency(.reset)),
            ], [.noscript, .loading, .stale])
        + [CommandSpec.help("latency|help", .latency(.help)), .container("module")]
        + administration(
            [
                ("module|list", 2, .module(.list)), ("module|load", -3, .module(.change)),
                ("module|loadex", -3, .module(.change)), ("module|unload", 3, .module(.change)),
            ], [.noscript])
        + [CommandSpec.help("module|help", .module(.help))]
        + others

    private static let others: [CommandSpec] =
        administration(
            [("save", 1, .save), ("sync", 1, .sync), ("psync", -3, .sync)],
            [.noscript, .noAsyncLoading, .noMulti])
        + administration([("bgrewriteaof", 1, .rewriteLog)], [.noscript, .noAsyncLoading])
        + administration(
            [("replicaof", 3, .replicaOf), ("slaveof", 3, .replicaOf)],
            [.noscript, .stale, .noAsyncLoading])
        + administration([("failover", -1, .failover)], [.noscript, .stale])
        + administration(
            [("replconf", -1, .configureReplica)],
            [.noscript, .loading, .stale, .noMulti, .allowBusy])
        + administration(
            [("shutdown", -1, .shutdown)], [.noscript, .loading, .stale, .noMulti, .allowBusy])
        + [
            CommandSpec("lolwut", arity: -1, [.readonly, .fast], scope: .node(.lolwut))
        ]

    private static func administration(
        _ rows: [(name: StaticString, arity: Int, command: NodeCommand)], _ flags: CommandFlags
    ) -> [CommandSpec] {
        rows.map {
            CommandSpec($0.name, arity: $0.arity, flags.union(.admin), scope: .node($0.command))
        }
    }
}
