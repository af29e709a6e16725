internal import Commands

extension Sets {
    /// The set commands, with the facts of Redis 7.4.
    static let commands: [CommandSpec] = [
        CommandSpec("sadd", arity: -3, [.write, .denyoom, .fast], .set, keys: .insert, sadd),
        CommandSpec("srem", arity: -3, [.write, .fast], .set, keys: .delete, srem),
        CommandSpec(
            "smembers", arity: 2, [.readonly], .set, keys: .read,
            tips: [.nondeterministicOutputOrder], smembers),
        CommandSpec("sismember", arity: 3, [.readonly, .fast], .set, keys: .inspect, sismember),
        CommandSpec("smismember", arity: -3, [.readonly, .fast], .set, keys: .read, smismember),
        CommandSpec("scard", arity: 2, [.readonly, .fast], .set, keys: .inspect, scard),
        CommandSpec(
            "spop", arity: -2, [.write, .fast], .set, keys: .readAndDelete,
            tips: [.nondeterministicOutput], spop),
        CommandSpec(
            "srandmember", arity: -2, [.readonly], .set, keys: .read,
            tips: [.nondeterministicOutput], srandmember),
        CommandSpec(
            "smove", arity: 4, [.write, .fast], .set,
            keys: .two(.at(1, [.rw, .access, .delete]), .at(2, [.rw, .insert])),
            crossGroup: .moveMember, smove),
        CommandSpec(
            "sscan", arity: -3, [.readonly], .set, keys: .read, tips: [.nondeterministicOutput],
            sscan),
        CommandSpec(
            "sinter", arity: -2, [.readonly], .set, keys: .one(.from(1, to: -1, [.ro, .access])),
            crossGroup: .combine(into: nil), tips: [.nondeterministicOutputOrder], sinter),
        CommandSpec(
            "sunion", arity: -2, [.readonly], .set, keys: .one(.from(1, to: -1, [.ro, .access])),
            crossGroup: .combine(into: nil), tips: [.nondeterministicOutputOrder], sunion),
        CommandSpec(
            "sdiff", arity: -2, [.readonly], .set, keys: .one(.from(1, to: -1, [.ro, .access])),
            crossGroup: .combine(into: nil), tips: [.nondeterministicOutputOrder], sdiff),
        CommandSpec(
            "sinterstore", arity: -3, [.write, .denyoom], .set,
            keys: .two(.at(1, [.ow, .update]), .from(2, to: -1, [.ro, .access])),
            crossGroup: .combine(into: .first), sinterstore
        ).with(.charged),
        CommandSpec(
            "sunionstore", arity: -3, [.write, .denyoom], .set,
            keys: .two(.at(1, [.ow, .update]), .from(2, to: -1, [.ro, .access])),
            crossGroup: .combine(into: .first), sunionstore
        ).with(.charged),
        CommandSpec(
            "sdiffstore", arity: -3, [.write, .denyoom], .set,
            keys: .two(.at(1, [.ow, .update]), .from(2, to: -1, [.ro, .access])),
            crossGroup: .combine(into: .first), sdiffstore
        ).with(.charged),
        CommandSpec(
            "sintercard", arity: -3, [.readonly, .movablekeys], .set,
            keys: .one(.counted(at: 1, [.ro, .access])), crossGroup: .combine(into: nil), sintercard
        ),
    ]
}
