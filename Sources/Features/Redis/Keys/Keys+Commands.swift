internal import Commands
internal import RDB

extension Keys {
    /// The commands on keys of any type, with the facts of Redis 7.4.
    static let commands: [CommandSpec] = [
        CommandSpec(
            "del", arity: -2, [.write], .keyspace, keys: .one(.from(1, to: -1, [.rm, .delete])),
            crossGroup: .count, tips: [.requestMultiShard, .responseSum], del),
        CommandSpec(
            "unlink", arity: -2, [.write, .fast], .keyspace,
            keys: .one(.from(1, to: -1, [.rm, .delete])), crossGroup: .count,
            tips: [.requestMultiShard, .responseSum], del),
        CommandSpec(
            "exists", arity: -2, [.readonly, .fast], .keyspace, keys: .one(.from(1, to: -1, .ro)),
            crossGroup: .count, tips: [.requestMultiShard, .responseSum], exists),
        CommandSpec(
            "touch", arity: -2, [.readonly, .fast], .keyspace, keys: .one(.from(1, to: -1, .ro)),
            crossGroup: .count, tips: [.requestMultiShard, .responseSum], touch),
        CommandSpec("type", arity: 2, [.readonly, .fast], .keyspace, keys: .inspect, type),
        CommandSpec(
            "rename", arity: 3, [.write], .keyspace,
            keys: .two(.at(1, [.rw, .access, .delete]), .at(2, [.ow, .update])),
            crossGroup: .rename, rename),
        CommandSpec(
            "renamenx", arity: 3, [.write, .fast], .keyspace,
            keys: .two(.at(1, [.rw, .access, .delete]), .at(2, [.ow, .insert])),
            crossGroup: .rename, renamenx),
        CommandSpec(
            "copy", arity: -3, [.write, .denyoom], .keyspace,
            keys: .two(.at(1, [.ro, .access]), .at(2, [.ow, .update])),
            crossGroup: .combine(into: .second), copy
        ).with(.charged),
        CommandSpec("move", arity: 3, [.write, .fast], .keyspace, keys: .readAndUpdate, move),
        CommandSpec(
            "dump", arity: 2, [.readonly], .keyspace, keys: .read, tips: [.nondeterministicOutput],
            dump),
        CommandSpec(
            "restore", arity: -4, [.write, .denyoom], [.keyspace, .dangerous],
            keys: .one(.at(1, [.ow, .update])), restore
        ).with(.charged),
        CommandSpec(
            "restore-asking", arity: -4, [.write, .denyoom, .asking], [.keyspace, .dangerous],
            keys: .one(.at(1, [.ow, .update])), restore),
        CommandSpec(
            "migrate", arity: -6, [.write, .noscript, .noMulti, .movablekeys],
            [.keyspace, .dangerous], scope: .node(.migrate), keys: .one(.ofMigrate),
            tips: [.nondeterministicOutput]),
        CommandSpec(
            "skein.delifsame", arity: 3, [.write, .noscript], .keyspace,
            keys: .one(.at(1, [.rm, .access, .delete])), deleteIfSame),
        CommandSpec(
            "skein.load", arity: 7, [.write, .denyoom, .admin, .noscript, .noMulti], .keyspace,
            keys: .two(.at(1, [.rw, .update]), .at(2, [.rw, .delete])), load
        ).with([.charged, .followerOnly]),
        CommandSpec(
            "skein.digest", arity: 3, [.readonly, .noscript, .noMulti], .keyspace, keys: .read,
            digest),
        .container("object"),
        CommandSpec(
            "object|encoding", arity: 3, [.readonly], .keyspace, keys: .one(.at(2, .ro)),
            tips: [.nondeterministicOutput], objectEncoding),
        CommandSpec(
            "object|freq", arity: 3, [.readonly], .keyspace, keys: .one(.at(2, .ro)),
            tips: [.nondeterministicOutput], objectFreq),
        CommandSpec("object|help", arity: 2, [.loading, .stale], .keyspace, objectHelp),
        CommandSpec(
            "object|idletime", arity: 3, [.readonly], .keyspace, keys: .one(.at(2, .ro)),
            tips: [.nondeterministicOutput], objectIdletime),
        CommandSpec(
            "object|refcount", arity: 3, [.readonly], .keyspace, keys: .one(.at(2, .ro)),
            tips: [.nondeterministicOutput], objectRefcount),
    ]
}
