internal import Commands

extension Lists {
    /// The list commands, with the facts of Redis 7.4.
    static let commands: [CommandSpec] = [
        CommandSpec("lpush", arity: -3, [.write, .denyoom, .fast], .list, keys: .insert, lpush),
        CommandSpec("rpush", arity: -3, [.write, .denyoom, .fast], .list, keys: .insert, rpush),
        CommandSpec("lpushx", arity: -3, [.write, .denyoom, .fast], .list, keys: .insert, lpushx),
        CommandSpec("rpushx", arity: -3, [.write, .denyoom, .fast], .list, keys: .insert, rpushx),
        CommandSpec("lpop", arity: -2, [.write, .fast], .list, keys: .readAndDelete, lpop),
        CommandSpec("rpop", arity: -2, [.write, .fast], .list, keys: .readAndDelete, rpop),
        CommandSpec(
            "lmpop", arity: -4, [.write, .movablekeys], .list,
            keys: .one(.counted(at: 1, [.rw, .access, .delete])), crossGroup: .pop, lmpop),
        CommandSpec("llen", arity: 2, [.readonly, .fast], .list, keys: .inspect, llen),
        CommandSpec("lindex", arity: 3, [.readonly], .list, keys: .read, lindex),
        CommandSpec("lrange", arity: 4, [.readonly], .list, keys: .read, lrange),
        CommandSpec("lset", arity: 4, [.write, .denyoom], .list, keys: .update, lset),
        CommandSpec("ltrim", arity: 4, [.write], .list, keys: .delete, ltrim),
        CommandSpec("lrem", arity: 4, [.write], .list, keys: .delete, lrem),
        CommandSpec("linsert", arity: 5, [.write, .denyoom], .list, keys: .insert, linsert),
        CommandSpec("lpos", arity: -3, [.readonly], .list, keys: .read, lpos),
        CommandSpec(
            "lmove", arity: 5, [.write, .denyoom], .list,
            keys: .two(.at(1, [.rw, .access, .delete]), .at(2, [.rw, .insert])),
            crossGroup: .moveElement(namesEnds: true), lmove),
        CommandSpec(
            "rpoplpush", arity: 3, [.write, .denyoom], .list,
            keys: .two(.at(1, [.rw, .access, .delete]), .at(2, [.rw, .insert])),
            crossGroup: .moveElement(namesEnds: false), rpoplpush),
    ]
}
