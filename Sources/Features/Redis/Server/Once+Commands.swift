internal import Commands

/// Skein's own commands for clients that need every command executed exactly once. They use a
/// group's state besides its keys, so the engine executes them; this file has only their facts.
enum Once {
    /// They are in no ACL category.
    static let commands: [CommandSpec] = [
        // Its keys are those of the command that it wraps.
        CommandSpec(
            "skein.once", arity: -4, [.write, .denyoom, .movablekeys], scope: .node(.once)),
        .container("skein.session"),
        CommandSpec(
            "skein.session|open", arity: -2, [.write, .fast, .noMulti], scope: .node(.openSession)),
        .help("skein.session|help", .sessionHelp),
    ].map { $0.excluded(from: $0.categories) }
}
