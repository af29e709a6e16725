/// Skein's own commands for clients that need every command executed exactly once. They use a
/// group's state besides its keys, so the engine executes them; this file has only their facts.
enum Once {
    static let commands: [CommandSpec] = [
        // Its keys are those of the command that it wraps.
        CommandSpec(
            "skein.once", arity: -4, [.write, .denyoom, .movablekeys], [], scope: .node(.once)),
        CommandSpec("skein.session", arity: -2, [], [], scope: .container),
        CommandSpec(
            "skein.session|open", arity: -2, [.write, .fast, .noMulti], [],
            scope: .node(.openSession)),
        CommandSpec(
            "skein.session|help", arity: 2, [.loading, .stale], [], scope: .node(.sessionHelp)),
    ]
}

extension CommandTable {
    /// The index of SKEIN.ONCE in the table.
    public static let onceID = all.first { $0.name.description == "skein.once" }!.id
    /// The position of the wrapped command among the arguments of SKEIN.ONCE.
    public static let onceCommandStart = 3
}
