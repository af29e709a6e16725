internal import Commands

/// ROLE and SENTINEL, by which applications find the node to use. Each node represents the cluster as Redis's
/// Sentinels do, also without a password: they have none as a rule, and the replies are only addresses.
enum Sentinel {
    static let commands: [CommandSpec] =
        [
            CommandSpec(
                "role", arity: 1, [.noscript, .loading, .stale, .fast], [.admin, .dangerous],
                scope: .node(.role)),
            CommandSpec("sentinel", arity: -2, [.admin], scope: .container),
            CommandSpec(
                "sentinel|help", arity: 2, [.loading, .stale, .noAuth],
                scope: .node(.sentinel(.help))),
        ]
        + questions.map {
            CommandSpec(
                $0.name, arity: $0.arity, [.admin, .noAuth], scope: .node(.sentinel($0.command)))
        }

    private static let questions:
        [(name: StaticString, arity: Int, command: NodeCommand.SentinelCommand)] = [
            ("sentinel|get-master-addr-by-name", 3, .address), ("sentinel|master", 3, .master),
            ("sentinel|masters", 2, .masters), ("sentinel|replicas", 3, .replicas),
            ("sentinel|slaves", 3, .replicas), ("sentinel|sentinels", 3, .sentinels),
            ("sentinel|ckquorum", 3, .quorum), ("sentinel|myid", 2, .id),
        ]
}
