internal import Commands

extension Streams {
    /// The stream commands, with the facts of Redis 7.4.
    static let commands: [CommandSpec] =
        [
            CommandSpec(
                "xadd", arity: -5, [.write, .denyoom, .fast], .stream, keys: .one(.ofXadd),
                tips: [.nondeterministicOutput], xadd),
            CommandSpec("xlen", arity: 2, [.readonly, .fast], .stream, keys: .inspect, xlen),
            CommandSpec("xrange", arity: -4, [.readonly], .stream, keys: .read, xrange),
            CommandSpec("xrevrange", arity: -4, [.readonly], .stream, keys: .read, xrevrange),
            CommandSpec(
                "xread", arity: -4, [.readonly, .blocking, .movablekeys], .stream,
                keys: .one(.streams(from: 1)), crossGroup: .readStreams, xread),
            CommandSpec("xdel", arity: -3, [.write, .fast], .stream, keys: .delete, xdel),
            // From Redis 8.2.
            CommandSpec("xdelex", arity: -5, [.write, .fast], .stream, keys: .delete, xdelex),
            CommandSpec(
                "xackdel", arity: -6, [.write, .fast], .stream,
                keys: .one(.at(1, [.rw, .update, .delete])), xackdel),
            CommandSpec(
                "xtrim", arity: -4, [.write], .stream, keys: .delete,
                tips: [.nondeterministicOutput], xtrim),
            CommandSpec(
                "xsetid", arity: -3, [.write, .denyoom, .fast], .stream, keys: .update, xsetid),
            CommandSpec(
                "xreadgroup", arity: -7, [.write, .blocking, .movablekeys], .stream,
                keys: .one(.streams(from: 4)), crossGroup: .readStreams, xreadgroup
            ).with(.charged),
            CommandSpec("xack", arity: -4, [.write, .fast], .stream, keys: .update, xack),
            CommandSpec(
                "xpending", arity: -3, [.readonly], .stream, keys: .read,
                tips: [.nondeterministicOutput], xpending),
            CommandSpec(
                "xclaim", arity: -6, [.write, .fast], .stream, keys: .update,
                tips: [.nondeterministicOutput], xclaim
            ).with(.charged),
            CommandSpec(
                "xautoclaim", arity: -6, [.write, .fast], .stream, keys: .delete,
                tips: [.nondeterministicOutput], xautoclaim
            ).with(.charged),
            // From Redis 8.6 and 8.8.
            CommandSpec("xcfgset", arity: -2, [.write, .fast], .stream, keys: .update, xcfgset),
            CommandSpec(
                "xidmprecord", arity: 5, [.write, .denyoom, .fast], .stream, keys: .update,
                xidmprecord),
            CommandSpec("xnack", arity: -7, [.write, .fast], .stream, keys: .update, xnack).with(
                .charged),
        ] + info + groups

    private static let info: [CommandSpec] = [
        .container("xinfo"),
        CommandSpec(
            "xinfo|stream", arity: -3, [.readonly], .stream, keys: .one(.at(2, [.ro, .access])),
            infoStream),
        CommandSpec(
            "xinfo|consumers", arity: 4, [.readonly], .stream, keys: .one(.at(2, [.ro, .access])),
            tips: [.nondeterministicOutput], infoConsumers),
        CommandSpec(
            "xinfo|groups", arity: 3, [.readonly], .stream, keys: .one(.at(2, [.ro, .access])),
            infoGroups),
        CommandSpec("xinfo|help", arity: 2, [.loading, .stale], .stream, infoHelp),
    ]

    private static let groups: [CommandSpec] = [
        .container("xgroup"),
        CommandSpec(
            "xgroup|destroy", arity: 4, [.write], .stream, keys: .one(.at(2, [.rw, .delete])),
            destroyGroup),
        CommandSpec(
            "xgroup|create", arity: -5, [.write, .denyoom], .stream,
            keys: .one(.at(2, [.rw, .insert])), createGroup),
        CommandSpec(
            "xgroup|createconsumer", arity: 5, [.write, .denyoom], .stream,
            keys: .one(.at(2, [.rw, .insert])), createConsumer),
        CommandSpec(
            "xgroup|delconsumer", arity: 5, [.write], .stream, keys: .one(.at(2, [.rw, .delete])),
            removeConsumer),
        CommandSpec(
            "xgroup|setid", arity: -5, [.write], .stream, keys: .one(.at(2, [.rw, .update])),
            setGroupID),
        CommandSpec("xgroup|help", arity: 2, [.loading, .stale], .stream, groupHelp),
    ]
}
