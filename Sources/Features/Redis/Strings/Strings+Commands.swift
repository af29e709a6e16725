internal import Commands

extension Strings {
    /// The string commands, with the facts of Redis 7.4, or of the server that has them.
    static let commands: [CommandSpec] = [
        CommandSpec("get", arity: 2, [.readonly, .fast], .string, keys: .read, get),
        CommandSpec("set", arity: -3, [.write, .denyoom], .string, keys: .one(.ofSet), set).with(
            .cheap),
        CommandSpec(
            "setnx", arity: 3, [.write, .denyoom, .fast], .string,
            keys: .one(.at(1, [.ow, .insert])), setnx),
        CommandSpec(
            "setex", arity: 4, [.write, .denyoom], .string, keys: .one(.at(1, [.ow, .update])),
            setex
        ).with(.cheap),
        CommandSpec(
            "psetex", arity: 4, [.write, .denyoom], .string, keys: .one(.at(1, [.ow, .update])),
            psetex
        ).with(.cheap),
        CommandSpec(
            "getset", arity: 3, [.write, .denyoom, .fast], .string, keys: .readAndUpdate, getset),
        CommandSpec("getdel", arity: 2, [.write, .fast], .string, keys: .readAndDelete, getdel),
        CommandSpec("getex", arity: -2, [.write, .fast], .string, keys: .one(.ofGetex), getex),
        CommandSpec(
            "mget", arity: -2, [.readonly, .fast], .string,
            keys: .one(.from(1, to: -1, [.ro, .access])), crossGroup: .collect,
            tips: [.requestMultiShard], mget),
        CommandSpec(
            "mset", arity: -3, [.write, .denyoom], .string,
            keys: .one(.from(1, to: -1, step: 2, [.ow, .update])),
            crossGroup: .assign(onlyIfAbsent: false),
            tips: [.requestMultiShard, .responseAllSucceeded], mset),
        CommandSpec(
            "msetnx", arity: -3, [.write, .denyoom], .string,
            keys: .one(.from(1, to: -1, step: 2, [.ow, .insert])),
            crossGroup: .assign(onlyIfAbsent: true), msetnx),
        // From Redis 8.4.
        CommandSpec(
            "msetex", arity: -4, [.write, .denyoom, .movablekeys], .string,
            keys: .one(.counted(at: 1, step: 2, [.ow, .update])), crossGroup: .assignWithOptions,
            tips: [.requestMultiShard, .responseAllSucceeded], msetex),
        CommandSpec("append", arity: 3, [.write, .denyoom, .fast], .string, keys: .insert, append),
        CommandSpec("strlen", arity: 2, [.readonly, .fast], .string, keys: .inspect, strlen),
        CommandSpec(
            "incr", arity: 2, [.write, .denyoom, .fast], .string, keys: .readAndUpdate, incr),
        CommandSpec(
            "decr", arity: 2, [.write, .denyoom, .fast], .string, keys: .readAndUpdate, decr),
        CommandSpec(
            "incrby", arity: 3, [.write, .denyoom, .fast], .string, keys: .readAndUpdate, incrby),
        CommandSpec(
            "decrby", arity: 3, [.write, .denyoom, .fast], .string, keys: .readAndUpdate, decrby),
        CommandSpec(
            "incrbyfloat", arity: 3, [.write, .denyoom, .fast], .string, keys: .readAndUpdate,
            incrbyfloat),
        CommandSpec(
            "increx", arity: -2, [.write, .denyoom, .fast], .string, keys: .readAndUpdate, increx),
        CommandSpec("getrange", arity: 4, [.readonly], .string, keys: .read, getrange),
        CommandSpec("substr", arity: 4, [.readonly], .string, keys: .read, getrange),
        CommandSpec(
            "delifeq", arity: 3, [.write], .string, keys: .one(.at(1, [.rm, .access, .delete])),
            delifeq),
        CommandSpec("delex", arity: -2, [.write, .fast], .string, keys: .delete, delex),
        CommandSpec("digest", arity: 2, [.readonly, .fast], .string, keys: .read, digest),
        CommandSpec(
            "lcs", arity: -3, [.readonly], .string, keys: .one(.from(1, to: 1, [.ro, .access])),
            crossGroup: .combine(into: nil), lcs),
        CommandSpec("setrange", arity: 4, [.write, .denyoom], .string, keys: .update, setrange)
            .with([.charged, .unbounded]),
    ]
}
