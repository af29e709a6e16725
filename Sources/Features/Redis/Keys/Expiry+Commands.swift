internal import Commands

extension Expiry {
    /// The expiry commands, with the facts of Redis 7.4.
    static let commands: [CommandSpec] = [
        CommandSpec("expire", arity: -3, [.write, .fast], .keyspace, keys: .update, expire),
        CommandSpec("pexpire", arity: -3, [.write, .fast], .keyspace, keys: .update, pexpire),
        CommandSpec("expireat", arity: -3, [.write, .fast], .keyspace, keys: .update, expireat),
        CommandSpec("pexpireat", arity: -3, [.write, .fast], .keyspace, keys: .update, pexpireat),
        CommandSpec(
            "ttl", arity: 2, [.readonly, .fast], .keyspace, keys: .read,
            tips: [.nondeterministicOutput], ttl),
        CommandSpec(
            "pttl", arity: 2, [.readonly, .fast], .keyspace, keys: .read,
            tips: [.nondeterministicOutput], pttl),
        CommandSpec(
            "expiretime", arity: 2, [.readonly, .fast], .keyspace, keys: .read, expiretime),
        CommandSpec(
            "pexpiretime", arity: 2, [.readonly, .fast], .keyspace, keys: .read, pexpiretime),
        CommandSpec("persist", arity: 2, [.write, .fast], .keyspace, keys: .update, persist),
    ]
}
