internal import Commands

/// Commands with which operators inspect and control a node, and those of Redis's replication. The client's node executes
/// them, so this file has only their facts: those of redis-server 7.0, or of the server that introduced them.
enum Operations {
    static let commands: [CommandSpec] = [
        .container("slowlog"),
        admin("slowlog|get", arity: -2, [.loading, .stale], .commandLog(.get)),
        admin("slowlog|len", arity: 2, [.loading, .stale], .commandLog(.length)),
        admin("slowlog|reset", arity: 2, [.loading, .stale], .commandLog(.reset)),
        .help("slowlog|help", .commandLog(.help)),
        .container("commandlog"),
        admin("commandlog|get", arity: -4, [.loading, .stale], .commandLog(.get)),
        admin("commandlog|len", arity: 3, [.loading, .stale], .commandLog(.length)),
        admin("commandlog|reset", arity: 3, [.loading, .stale], .commandLog(.reset)),
        .help("commandlog|help", .commandLog(.help)),
        .container("hotkeys"),
        admin("hotkeys|start", arity: -2, [.noscript], .keyProfile(.start)),
        admin("hotkeys|stop", arity: 2, [.noscript], .keyProfile(.stop)),
        admin("hotkeys|get", arity: 2, [.noscript], .keyProfile(.get)),
        admin("hotkeys|reset", arity: 2, [.noscript], .keyProfile(.reset)),
        .help("hotkeys|help", .keyProfile(.help)),
        .container("latency"),
        admin("latency|doctor", arity: 2, [.noscript, .loading, .stale], .latency(.doctor)),
        admin("latency|graph", arity: 3, [.noscript, .loading, .stale], .latency(.graph)),
        admin("latency|histogram", arity: -2, [.noscript, .loading, .stale], .latency(.histogram)),
        admin("latency|history", arity: 3, [.noscript, .loading, .stale], .latency(.history)),
        admin("latency|latest", arity: 2, [.noscript, .loading, .stale], .latency(.latest)),
        admin("latency|reset", arity: -2, [.noscript, .loading, .stale], .latency(.reset)),
        .help("latency|help", .latency(.help)),
        .container("module"),
        admin("module|list", arity: 2, [.noscript], .module(.list)),
        admin("module|load", arity: -3, [.noscript], .module(.change)),
        admin("module|loadex", arity: -3, [.noscript], .module(.change)),
        admin("module|unload", arity: 3, [.noscript], .module(.change)),
        .help("module|help", .module(.help)),
        admin("save", arity: 1, [.noscript, .noAsyncLoading, .noMulti], .save),
        admin("sync", arity: 1, [.noscript, .noAsyncLoading, .noMulti], .sync),
        admin("psync", arity: -3, [.noscript, .noAsyncLoading, .noMulti], .sync),
        admin("bgrewriteaof", arity: 1, [.noscript, .noAsyncLoading], .rewriteLog),
        admin("replicaof", arity: 3, [.noscript, .stale, .noAsyncLoading], .replicaOf),
        admin("slaveof", arity: 3, [.noscript, .stale, .noAsyncLoading], .replicaOf),
        admin("failover", arity: -1, [.noscript, .stale], .failover),
        admin(
            "replconf", arity: -1, [.noscript, .loading, .stale, .noMulti, .allowBusy],
            .configureReplica),
        admin(
            "shutdown", arity: -1, [.noscript, .loading, .stale, .noMulti, .allowBusy], .shutdown),
        CommandSpec("lolwut", arity: -1, [.readonly, .fast], scope: .node(.lolwut)),
    ]

    private static func admin(
        _ name: StaticString, arity: Int, _ flags: CommandFlags, _ command: NodeCommand
    ) -> CommandSpec {
        CommandSpec(name, arity: arity, flags.union(.admin), scope: .node(command))
    }
}
