internal import Commands
internal import Scripting

extension Scripts {
    /// The commands for scripts and functions, with the facts of Redis 7.4.
    static let commands: [CommandSpec] =
        [
            run("eval", .evaluate), run("evalsha", .evaluateKnown, hasNotes: false),
            run("eval_ro", .evaluate, reads: true),
            run("evalsha_ro", .evaluateKnown, reads: true, hasNotes: false),
            run("fcall", .call), run("fcall_ro", .call, reads: true),
        ] + scriptCommands + functionCommands

    private static func run(
        _ name: StaticString, _ script: ScriptCommand, reads: Bool = false, hasNotes: Bool = true
    ) -> CommandSpec {
        CommandSpec(
            name, arity: -3,
            reads
                ? [.readonly, .noscript, .stale, .skipMonitor, .noMandatoryKeys, .movablekeys]
                : [.noscript, .stale, .skipMonitor, .noMandatoryKeys, .movablekeys],
            .scripting, keys: .one(.ofScript(reads: reads, hasNotes: hasNotes)),
            script: script, notRun)
    }

    private static let scriptCommands: [CommandSpec] = [
        .container("script"),
        CommandSpec("script|debug", arity: 3, [.noscript], .scripting, scope: .node(.scriptDebug)),
        .help("script|help", .scriptHelp, .scripting),
        CommandSpec(
            "script|flush", arity: -2, [.noscript], .scripting,
            scope: .everyGroup(.scripts(.change)), tips: [.requestAllNodes, .responseAllSucceeded],
            isLogged: true, flush),
        CommandSpec(
            "script|kill", arity: 2, [.noscript, .allowBusy], .scripting,
            scope: .everyGroup(.scripts(.kill)), tips: [.requestAllShards, .responseOneSucceeded],
            kill),
        CommandSpec(
            "script|load", arity: 3, [.noscript, .stale], .scripting,
            scope: .everyGroup(.scripts(.change)), tips: [.requestAllNodes, .responseAllSucceeded],
            script: .loadScript, notRun),
        CommandSpec(
            "script|exists", arity: -3, [.noscript], .scripting,
            scope: .everyGroup(.scripts(.exists)), tips: [.requestAllShards, .responseLogicalAnd],
            exists),
        // From Valkey 8.
        CommandSpec(
            "script|show", arity: 3, [.noscript], .scripting, scope: .everyGroup(.scripts(.show)),
            show),
    ]

    private static let functionCommands: [CommandSpec] = [
        .container("function"),
        CommandSpec(
            "function|kill", arity: 2, [.noscript, .allowBusy], .scripting,
            scope: .everyGroup(.scripts(.kill)), tips: [.requestAllShards, .responseOneSucceeded],
            kill),
        CommandSpec(
            "function|flush", arity: -2, [.write, .noscript], .scripting,
            scope: .everyGroup(.scripts(.change)),
            tips: [.requestAllShards, .responseAllSucceeded], Functions.flush),
        .help("function|help", .functionHelp, .scripting),
        CommandSpec(
            "function|load", arity: -3, [.write, .denyoom, .noscript], .scripting,
            scope: .everyGroup(.scripts(.change)),
            tips: [.requestAllShards, .responseAllSucceeded], script: .loadLibrary, notRun),
        CommandSpec(
            "function|list", arity: -2, [.noscript], .scripting,
            scope: .everyGroup(.scripts(.list)), tips: [.nondeterministicOutputOrder],
            Functions.list),
        CommandSpec(
            "function|dump", arity: 2, [.noscript], .scripting, scope: .everyGroup(.scripts(.list)),
            Functions.dump),
        CommandSpec(
            "function|delete", arity: 3, [.write, .noscript], .scripting,
            scope: .everyGroup(.scripts(.change)),
            tips: [.requestAllShards, .responseAllSucceeded], Functions.delete),
        CommandSpec(
            "function|restore", arity: -3, [.write, .denyoom, .noscript], .scripting,
            scope: .everyGroup(.scripts(.change)),
            tips: [.requestAllShards, .responseAllSucceeded], script: .restoreLibraries, notRun),
        CommandSpec(
            "function|stats", arity: 2, [.noscript, .allowBusy], .scripting,
            scope: .everyGroup(.scripts(.list)),
            tips: [.nondeterministicOutput, .requestAllShards, .responseSpecial], Functions.stats),
    ]
}
