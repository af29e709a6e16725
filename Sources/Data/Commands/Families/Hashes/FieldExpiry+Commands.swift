extension FieldExpiry {
    /// The commands on fields that expire, with the facts of Redis 8.
    static let commands: [CommandSpec] = [
        CommandSpec(
            "hexpire", arity: -6, [.write, .fast], [.write, .hash, .fast],
            keys: .one(.at(1, [.rw, .update])), hexpire),
        CommandSpec(
            "hpexpire", arity: -6, [.write, .fast], [.write, .hash, .fast],
            keys: .one(.at(1, [.rw, .update])), hpexpire),
        CommandSpec(
            "hexpireat", arity: -6, [.write, .fast], [.write, .hash, .fast],
            keys: .one(.at(1, [.rw, .update])), hexpireat),
        CommandSpec(
            "hpexpireat", arity: -6, [.write, .fast], [.write, .hash, .fast],
            keys: .one(.at(1, [.rw, .update])), hpexpireat),
        CommandSpec(
            "httl", arity: -5, [.readonly, .fast], [.read, .hash, .fast],
            keys: .one(.at(1, [.ro, .access])), tips: [.nondeterministicOutput], httl),
        CommandSpec(
            "hpttl", arity: -5, [.readonly, .fast], [.read, .hash, .fast],
            keys: .one(.at(1, [.ro, .access])), tips: [.nondeterministicOutput], hpttl),
        CommandSpec(
            "hexpiretime", arity: -5, [.readonly, .fast], [.read, .hash, .fast],
            keys: .one(.at(1, [.ro, .access])), hexpiretime),
        CommandSpec(
            "hpexpiretime", arity: -5, [.readonly, .fast], [.read, .hash, .fast],
            keys: .one(.at(1, [.ro, .access])), hpexpiretime),
        CommandSpec(
            "hpersist", arity: -5, [.write, .fast], [.write, .hash, .fast],
            keys: .one(.at(1, [.rw, .update])), hpersist),
        CommandSpec(
            "hgetdel", arity: -5, [.write, .fast], [.write, .hash, .fast],
            keys: .one(.at(1, [.rw, .access, .delete])), hgetdel),
        CommandSpec(
            "hgetex", arity: -5, [.write, .fast], [.write, .hash, .fast],
            keys: .one(.ofGetex), hgetex),
        CommandSpec(
            "hsetex", arity: -6, [.write, .denyoom, .fast], [.write, .hash, .fast],
            keys: .one(.at(1, [.rw, .update])), hsetex),
    ]
}
