internal import Commands

extension SortedSets {
    /// The sorted set commands, with the facts of Redis 7.4.
    static let commands: [CommandSpec] = [
        CommandSpec("zadd", arity: -4, [.write, .denyoom, .fast], .sortedset, keys: .update, zadd),
        CommandSpec("zscore", arity: 3, [.readonly, .fast], .sortedset, keys: .read, zscore),
        CommandSpec("zmscore", arity: -3, [.readonly, .fast], .sortedset, keys: .read, zmscore),
        CommandSpec("zrange", arity: -4, [.readonly], .sortedset, keys: .read, zrange),
        CommandSpec("zrevrange", arity: -4, [.readonly], .sortedset, keys: .read, zrevrange),
        CommandSpec(
            "zrangebyscore", arity: -4, [.readonly], .sortedset, keys: .read, zrangebyscore),
        CommandSpec(
            "zrevrangebyscore", arity: -4, [.readonly], .sortedset, keys: .read, zrevrangebyscore),
        CommandSpec("zrangebylex", arity: -4, [.readonly], .sortedset, keys: .read, zrangebylex),
        CommandSpec(
            "zrevrangebylex", arity: -4, [.readonly], .sortedset, keys: .read, zrevrangebylex),
        CommandSpec(
            "zrangestore", arity: -5, [.write, .denyoom], .sortedset,
            keys: .two(.at(1, [.ow, .update]), .at(2, [.ro, .access])),
            crossGroup: .combine(into: .first), zrangestore
        ).with(.charged),
        CommandSpec("zrem", arity: -3, [.write, .fast], .sortedset, keys: .delete, zrem),
        CommandSpec(
            "zremrangebyrank", arity: 4, [.write], .sortedset, keys: .delete, zremrangebyrank),
        CommandSpec(
            "zremrangebyscore", arity: 4, [.write], .sortedset, keys: .delete, zremrangebyscore),
        CommandSpec(
            "zremrangebylex", arity: 4, [.write], .sortedset, keys: .delete, zremrangebylex),
        CommandSpec("zcard", arity: 2, [.readonly, .fast], .sortedset, keys: .inspect, zcard),
        CommandSpec("zcount", arity: 4, [.readonly, .fast], .sortedset, keys: .read, zcount),
        CommandSpec("zlexcount", arity: 4, [.readonly, .fast], .sortedset, keys: .read, zlexcount),
        CommandSpec("zrank", arity: -3, [.readonly, .fast], .sortedset, keys: .read, zrank),
        CommandSpec("zrevrank", arity: -3, [.readonly, .fast], .sortedset, keys: .read, zrevrank),
        CommandSpec(
            "zincrby", arity: 4, [.write, .denyoom, .fast], .sortedset, keys: .readAndUpdate,
            zincrby),
        CommandSpec(
            "zpopmin", arity: -2, [.write, .fast], .sortedset, keys: .readAndDelete, zpopmin),
        CommandSpec(
            "zpopmax", arity: -2, [.write, .fast], .sortedset, keys: .readAndDelete, zpopmax),
        CommandSpec(
            "zunion", arity: -3, [.readonly, .movablekeys], .sortedset,
            keys: .one(.counted(at: 1, [.ro, .access])), crossGroup: .combine(into: nil), zunion),
        CommandSpec(
            "zinter", arity: -3, [.readonly, .movablekeys], .sortedset,
            keys: .one(.counted(at: 1, [.ro, .access])), crossGroup: .combine(into: nil), zinter),
        CommandSpec(
            "zdiff", arity: -3, [.readonly, .movablekeys], .sortedset,
            keys: .one(.counted(at: 1, [.ro, .access])), crossGroup: .combine(into: nil), zdiff),
        CommandSpec(
            "zintercard", arity: -3, [.readonly, .movablekeys], .sortedset,
            keys: .one(.counted(at: 1, [.ro, .access])), crossGroup: .combine(into: nil), zintercard
        ),
        CommandSpec(
            "zunionstore", arity: -4, [.write, .denyoom, .movablekeys], .sortedset,
            keys: .two(.at(1, [.ow, .update]), .counted(at: 2, [.ro, .access])),
            crossGroup: .combine(into: .first), zunionstore
        ).with(.charged),
        CommandSpec(
            "zinterstore", arity: -4, [.write, .denyoom, .movablekeys], .sortedset,
            keys: .two(.at(1, [.ow, .update]), .counted(at: 2, [.ro, .access])),
            crossGroup: .combine(into: .first), zinterstore
        ).with(.charged),
        CommandSpec(
            "zdiffstore", arity: -4, [.write, .denyoom, .movablekeys], .sortedset,
            keys: .two(.at(1, [.ow, .update]), .counted(at: 2, [.ro, .access])),
            crossGroup: .combine(into: .first), zdiffstore
        ).with(.charged),
        CommandSpec(
            "zmpop", arity: -4, [.write, .movablekeys], .sortedset,
            keys: .one(.counted(at: 1, [.rw, .access, .delete])), crossGroup: .pop, zmpop),
        CommandSpec(
            "zrandmember", arity: -2, [.readonly], .sortedset, keys: .read,
            tips: [.nondeterministicOutput], zrandmember),
        CommandSpec(
            "zscan", arity: -3, [.readonly], .sortedset, keys: .read,
            tips: [.nondeterministicOutput], zscan),
    ]
}
