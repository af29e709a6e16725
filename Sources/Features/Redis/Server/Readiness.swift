internal import Commands
import RESP

/// Checks for load balancers and monitors. They tell nothing about the data, and so need no password.
///
/// SKEIN.READY asks about the node, SKEIN.HEALTH about the cluster; the client's node replies to both. SKEIN.READY keeps a
/// handler because it used to be a read, so older logs may hold it.
enum Readiness {
    static let commands: [CommandSpec] = [
        CommandSpec(
            "skein.ready", arity: 1, [.readonly, .noMulti, .noAuth, .fast], .connection, ready
        )
        .excluded(from: .read),
        CommandSpec(
            "skein.health", arity: -1, [.noMulti, .noAuth, .loading, .stale], .connection,
            scope: .node(.health), tips: [.nondeterministicOutput]),
    ]

    private static func ready(_ context: inout CommandContext, _: borrowing Request) {
        context.reply.ok()
    }
}
