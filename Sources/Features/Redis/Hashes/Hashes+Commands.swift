internal import Commands

extension Hashes {
    /// The hash commands, with the facts of Redis 7.4.
    static let commands: [CommandSpec] = [
        CommandSpec("hset", arity: -4, [.write, .denyoom, .fast], .hash, keys: .update, hset),
        CommandSpec("hget", arity: 3, [.readonly, .fast], .hash, keys: .read, hget),
        CommandSpec("hmset", arity: -4, [.write, .denyoom, .fast], .hash, keys: .update, hmset),
        CommandSpec("hmget", arity: -3, [.readonly, .fast], .hash, keys: .read, hmget),
        CommandSpec(
            "hgetall", arity: 2, [.readonly], .hash, keys: .read,
            tips: [.nondeterministicOutputOrder], hgetall),
        CommandSpec("hdel", arity: -3, [.write, .fast], .hash, keys: .delete, hdel),
        CommandSpec("hlen", arity: 2, [.readonly, .fast], .hash, keys: .inspect, hlen),
        CommandSpec("hstrlen", arity: 3, [.readonly, .fast], .hash, keys: .inspect, hstrlen),
        CommandSpec("hexists", arity: 3, [.readonly, .fast], .hash, keys: .inspect, hexists),
        CommandSpec(
            "hkeys", arity: 2, [.readonly], .hash, keys: .read,
            tips: [.nondeterministicOutputOrder], hkeys),
        CommandSpec(
            "hvals", arity: 2, [.readonly], .hash, keys: .read,
            tips: [.nondeterministicOutputOrder], hvals),
        CommandSpec(
            "hincrby", arity: 4, [.write, .denyoom, .fast], .hash, keys: .readAndUpdate, hincrby),
        CommandSpec(
            "hincrbyfloat", arity: 4, [.write, .denyoom, .fast], .hash, keys: .readAndUpdate,
            hincrbyfloat),
        CommandSpec("hsetnx", arity: 4, [.write, .denyoom, .fast], .hash, keys: .insert, hsetnx),
        CommandSpec(
            "hrandfield", arity: -2, [.readonly], .hash, keys: .read,
            tips: [.nondeterministicOutput], hrandfield),
        CommandSpec(
            "hscan", arity: -3, [.readonly], .hash, keys: .read, tips: [.nondeterministicOutput],
            hscan),
    ]
}
