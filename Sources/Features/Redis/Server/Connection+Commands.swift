internal import Commands

/// Commands about the session, the node and the command table. The engine's session serves them
/// without a group, so this file has only their facts.
enum Connection {
    /// The flags of most: not for scripts, and served whatever the state of the data.
    private static let ordinary: CommandFlags = [.noscript, .loading, .stale]
    private static let administrative = ordinary.union(.admin)

    /// The facts are those of Redis 7.4.
    static let commands: [CommandSpec] = [
        CommandSpec(
            "ping", arity: -1, [.fast], .connection, scope: .node(.ping),
            tips: [.requestAllShards, .responseAllSucceeded]),
        CommandSpec("echo", arity: 2, [.loading, .stale, .fast], .connection, scope: .node(.echo)),
        CommandSpec(
            "multi", arity: 1, [.noscript, .loading, .stale, .fast, .allowBusy], .transaction,
            scope: .node(.multi)),
        CommandSpec(
            "exec", arity: 1, [.noscript, .loading, .stale, .skipSlowlog], .transaction,
            scope: .node(.exec)),
        CommandSpec(
            "discard", arity: 1, [.noscript, .loading, .stale, .fast, .allowBusy], .transaction,
            scope: .node(.discard)),
        CommandSpec(
            "hello", arity: -1, [.noscript, .loading, .stale, .fast, .noAuth, .allowBusy],
            .connection, scope: .node(.hello)),
        CommandSpec(
            "auth", arity: -2, [.noscript, .loading, .stale, .fast, .noAuth, .allowBusy],
            .connection, scope: .node(.auth)),
        CommandSpec(
            "quit", arity: -1, [.noscript, .loading, .stale, .fast, .noAuth, .allowBusy],
            .connection, scope: .node(.quit)),
        CommandSpec(
            "reset", arity: 1, [.noscript, .loading, .stale, .fast, .noAuth, .allowBusy],
            .connection, scope: .node(.reset)),
        CommandSpec(
            "readonly", arity: 1, [.loading, .stale, .fast], .connection, scope: .node(.readonly)),
        CommandSpec(
            "readwrite", arity: 1, [.loading, .stale, .fast], .connection, scope: .node(.readwrite)),
        CommandSpec(
            "select", arity: 2, [.loading, .stale, .fast], .connection, scope: .node(.select)),
        CommandSpec(
            "command", arity: -1, [.loading, .stale], .connection, scope: .node(.command(.all)),
            tips: [.nondeterministicOutputOrder]),
        CommandSpec(
            "command|count", arity: 2, [.loading, .stale], .connection,
            scope: .node(.command(.count))),
        CommandSpec(
            "command|docs", arity: -2, [.loading, .stale], .connection,
            scope: .node(.command(.docs)), tips: [.nondeterministicOutputOrder]),
        CommandSpec(
            "command|getkeys", arity: -3, [.loading, .stale], .connection,
            scope: .node(.command(.getKeys))),
        CommandSpec(
            "command|getkeysandflags", arity: -3, [.loading, .stale], .connection,
            scope: .node(.command(.getKeysAndFlags))),
        .help("command|help", .command(.help), .connection),
        CommandSpec(
            "command|info", arity: -2, [.loading, .stale], .connection,
            scope: .node(.command(.info)), tips: [.nondeterministicOutputOrder]),
        CommandSpec(
            "command|list", arity: -2, [.loading, .stale], .connection,
            scope: .node(.command(.list)), tips: [.nondeterministicOutputOrder]),
        .container("client"),
        CommandSpec(
            "client|getname", arity: 2, ordinary, .connection, scope: .node(.client(.getName))),
        .help("client|help", .client(.help), .connection),
        CommandSpec("client|id", arity: 2, ordinary, .connection, scope: .node(.client(.id))),
        CommandSpec(
            "client|info", arity: 2, ordinary, .connection, scope: .node(.client(.info)),
            tips: [.nondeterministicOutput]),
        CommandSpec(
            "client|kill", arity: -3, administrative, .connection, scope: .node(.client(.kill))),
        CommandSpec(
            "client|list", arity: -2, administrative, .connection, scope: .node(.client(.list)),
            tips: [.nondeterministicOutput]),
        CommandSpec(
            "client|no-evict", arity: 3, administrative, .connection,
            scope: .node(.client(.noEvict))),
        CommandSpec("client|reply", arity: 3, ordinary, .connection, scope: .node(.client(.reply))),
        CommandSpec(
            "client|setname", arity: 3, ordinary, .connection, scope: .node(.client(.setName)),
            tips: [.requestAllNodes, .responseAllSucceeded]),
        CommandSpec(
            "client|unblock", arity: -3, administrative, .connection,
            scope: .node(.client(.unblock))),
        CommandSpec(
            "client|pause", arity: -3, administrative, .connection, scope: .node(.client(.pause))),
        CommandSpec(
            "client|unpause", arity: 2, administrative, .connection, scope: .node(.client(.unpause))
        ),
        CommandSpec(
            "client|tracking", arity: -3, ordinary, .connection, scope: .node(.client(.tracking))),
        CommandSpec(
            "client|caching", arity: 3, ordinary, .connection, scope: .node(.client(.caching))),
        CommandSpec(
            "client|getredir", arity: 2, ordinary, .connection, scope: .node(.client(.redirection))),
        CommandSpec(
            "client|trackinginfo", arity: 2, ordinary, .connection,
            scope: .node(.client(.trackingInfo))),
        // From Valkey 8.
        CommandSpec(
            "client|capa", arity: -3, ordinary, .connection, scope: .node(.client(.capabilities))),
        CommandSpec(
            "client|import-source", arity: 3, administrative, .connection,
            scope: .node(.client(.importSource))),
        // From 7.2; client libraries send CLIENT SETINFO on every connect.
        CommandSpec(
            "client|no-touch", arity: 3, ordinary, .connection, scope: .node(.client(.noTouch))),
        CommandSpec(
            "client|setinfo", arity: 4, ordinary, .connection, scope: .node(.client(.setInfo)),
            tips: [.requestAllNodes, .responseAllSucceeded]),
        .container("config"),
        CommandSpec("config|get", arity: -3, administrative, scope: .node(.config(.get))),
        .help("config|help", .config(.help)),
        CommandSpec(
            "config|resetstat", arity: 2, administrative, scope: .node(.config(.resetStatistics)),
            tips: [.requestAllNodes, .responseAllSucceeded]),
        CommandSpec(
            "config|rewrite", arity: 2, administrative, scope: .node(.config(.rewrite)),
            tips: [.requestAllNodes, .responseAllSucceeded]),
        CommandSpec(
            "config|set", arity: -4, administrative, scope: .node(.config(.set)),
            tips: [.requestAllNodes, .responseAllSucceeded]),
        .container("acl"),
        CommandSpec("acl|cat", arity: -2, ordinary, scope: .node(.access(.categories))),
        CommandSpec(
            "acl|deluser", arity: -3, administrative, scope: .node(.access(.deleteUsers)),
            tips: [.requestAllNodes, .responseAllSucceeded]),
        CommandSpec("acl|dryrun", arity: -4, administrative, scope: .node(.access(.dryRun))),
        CommandSpec("acl|genpass", arity: -2, ordinary, scope: .node(.access(.generatePassword))),
        CommandSpec("acl|getuser", arity: 3, administrative, scope: .node(.access(.getUser))),
        .help("acl|help", .access(.help)),
        CommandSpec("acl|list", arity: 2, administrative, scope: .node(.access(.list))),
        CommandSpec("acl|load", arity: 2, administrative, scope: .node(.access(.load))),
        CommandSpec("acl|log", arity: -2, administrative, scope: .node(.access(.log))),
        CommandSpec(
            "acl|save", arity: 2, administrative, scope: .node(.access(.save)),
            tips: [.requestAllNodes, .responseAllSucceeded]),
        CommandSpec(
            "acl|setuser", arity: -3, administrative, scope: .node(.access(.setUser)),
            tips: [.requestAllNodes, .responseAllSucceeded]),
        CommandSpec("acl|users", arity: 2, administrative, scope: .node(.access(.users))),
        CommandSpec("acl|whoami", arity: 2, ordinary, scope: .node(.access(.whoAmI))),
        // Skein's own commands.
        CommandSpec(
            "skein.strict", arity: 1, [.noscript, .loading, .stale, .fast, .noAuth], .connection,
            scope: .node(.strictLogin)),
        CommandSpec(
            "skein.proxy", arity: -3,
            [.noscript, .loading, .stale, .noAuth, .noMulti, .skipMonitor, .skipSlowlog],
            .connection, scope: .node(.proxy)),
        CommandSpec(
            "skein.consistency", arity: -1, [.noscript, .loading, .stale, .fast], .connection,
            scope: .node(.consistency)),
        CommandSpec(
            "skein.pipeline", arity: -1, [.noscript, .loading, .stale, .fast, .noAuth], .connection,
            scope: .node(.pipelineOrder), since: 7),
        CommandSpec(
            "skein.tag", arity: -2, [.noscript, .loading, .stale, .fast, .noAuth, .skipMonitor],
            .connection, scope: .node(.tag)),
        CommandSpec(
            "skein.changes", arity: -2, [.readonly, .noscript, .noMulti, .skipSlowlog], .keyspace,
            scope: .node(.changes), tips: [.nondeterministicOutput]),
        CommandSpec(
            "skein.largest", arity: 2, [.readonly, .noscript, .noMulti], .keyspace,
            scope: .node(.largestKeys), tips: [.nondeterministicOutput]),
        CommandSpec(
            "skein.metrics", arity: -1, ordinary, .dangerous, scope: .node(.metrics),
            tips: [.nondeterministicOutput]),
        // Without the flag `admin`, or a console that polls it would fill the audit log.
        CommandSpec(
            "skein.events", arity: -1, [.noscript, .loading, .stale, .skipMonitor],
            [.admin, .dangerous], scope: .node(.events), tips: [.nondeterministicOutput]),
        CommandSpec("skein.scopes", arity: 1, [.loading, .stale], scope: .node(.scopes)),
        CommandSpec(
            "skein.hotkeys", arity: 1, administrative, scope: .node(.hotKeys),
            tips: [.nondeterministicOutput]),
        CommandSpec(
            "skein.ask", arity: -3,
            [.noscript, .loading, .stale, .noMulti, .skipSlowlog, .skipMonitor], scope: .node(.ask),
            tips: [.nondeterministicOutput]),
        CommandSpec(
            "skein.nodes", arity: 1, [.loading, .stale], scope: .node(.nodes),
            tips: [.nondeterministicOutput]),
        CommandSpec(
            "skein.meet", arity: -3, [.admin, .noAsyncLoading, .stale], scope: .node(.meet)),
        CommandSpec(
            "skein.forget", arity: 2, [.admin, .noAsyncLoading, .stale, .noMulti],
            scope: .node(.forget)),
        CommandSpec(
            "skein.transfer", arity: 3, [.admin, .noAsyncLoading, .stale, .noMulti],
            scope: .node(.transfer)),
        CommandSpec(
            "skein.groups", arity: 1, [.loading, .stale], scope: .node(.groups),
            tips: [.nondeterministicOutput]),
        CommandSpec(
            "skein.split", arity: -2, [.admin, .noAsyncLoading, .stale, .noMulti],
            scope: .node(.split)),
        CommandSpec(
            "skein.merge", arity: 3, [.admin, .noAsyncLoading, .stale, .noMulti],
            scope: .node(.merge)),
        CommandSpec(
            "skein.drain", arity: -2, [.admin, .noAsyncLoading, .stale, .noMulti],
            scope: .node(.drain)),
        CommandSpec(
            "skein.import", arity: -2, [.admin, .noscript, .stale, .noMulti],
            scope: .node(.importing)),
        CommandSpec(
            "skein.archive", arity: -2, [.admin, .noscript, .noMulti], scope: .node(.archive)),
        CommandSpec(
            "skein.standby", arity: -2, [.admin, .noscript, .noMulti], scope: .node(.standby)),
        CommandSpec(
            "skein.balance", arity: 1, [.loading, .stale], scope: .node(.balance),
            tips: [.nondeterministicOutput]),
        CommandSpec(
            "skein.status", arity: 1, [.loading, .stale], scope: .node(.status),
            tips: [.nondeterministicOutput]),
        .container("skein.snapshot"),
        CommandSpec(
            "skein.snapshot|sync", arity: 3, [.admin, .noMulti], scope: .node(.snapshot(.sync))),
        CommandSpec("skein.snapshot|take", arity: -3, [.admin], scope: .node(.snapshot(.take))),
        CommandSpec(
            "skein.snapshot|read", arity: 7, [.admin, .noMulti], scope: .node(.snapshot(.read))),
        CommandSpec(
            "skein.snapshot|expect", arity: 4, [.admin, .noMulti], scope: .node(.snapshot(.expect))),
        CommandSpec(
            "skein.snapshot|mark", arity: 3, [.admin, .noMulti], scope: .node(.snapshot(.mark))),
        CommandSpec(
            "skein.snapshot|marked", arity: 4, [.admin, .noMulti], scope: .node(.snapshot(.marked))),
        CommandSpec(
            "skein.snapshot|cut", arity: 2, [.admin, .noMulti], scope: .node(.snapshot(.cut))),
        .help("skein.snapshot|help", .snapshotHelp),
        CommandSpec(
            "info", arity: -1, [.loading, .stale], .dangerous, scope: .node(.info),
            tips: [.nondeterministicOutput, .requestAllShards, .responseSpecial]),
        CommandSpec(
            "bgsave", arity: -1, [.admin, .noscript, .noAsyncLoading], scope: .node(.backgroundSave)
        ),
        CommandSpec(
            "lastsave", arity: 1, [.loading, .stale, .fast], [.admin, .dangerous],
            scope: .node(.lastSave), tips: [.nondeterministicOutput]),
        CommandSpec("debug", arity: -2, administrative, scope: .node(.debug)),
        CommandSpec("monitor", arity: 1, administrative, scope: .node(.monitor)),
        CommandSpec(
            "time", arity: 1, [.loading, .stale, .fast], scope: .node(.time),
            tips: [.nondeterministicOutput]),
    ]
}
