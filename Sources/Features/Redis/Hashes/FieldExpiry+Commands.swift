internal import Commands

extension FieldExpiry {
    /// The commands on fields that expire, with the facts of Redis 8.
    static let commands: [CommandSpec] = [
        CommandSpec("hexpire", arity: -6, [.write, .fast], .hash, keys: .update, hexpire).with(
            .charged),
        CommandSpec("hpexpire", arity: -6, [.write, .fast], .hash, keys: .update, hpexpire).with(
            .charged),
        CommandSpec("hexpireat", arity: -6, [.write, .fast], .hash, keys: .update, hexpireat).with(
            .charged),
        CommandSpec("hpexpireat", arity: -6, [.write, .fast], .hash, keys: .update, hpexpireat)
            .with(.charged),
        CommandSpec(
            "httl", arity: -5, [.readonly, .fast], .hash, keys: .read,
            tips: [.nondeterministicOutput], httl),
        CommandSpec(
            "hpttl", arity: -5, [.readonly, .fast], .hash, keys: .read,
            tips: [.nondeterministicOutput], hpttl),
        CommandSpec("hexpiretime", arity: -5, [.readonly, .fast], .hash, keys: .read, hexpiretime),
        CommandSpec(
            "hpexpiretime", arity: -5, [.readonly, .fast], .hash, keys: .read, hpexpiretime),
        CommandSpec("hpersist", arity: -5, [.write, .fast], .hash, keys: .update, hpersist),
        CommandSpec("hgetdel", arity: -5, [.write, .fast], .hash, keys: .readAndDelete, hgetdel),
        CommandSpec("hgetex", arity: -5, [.write, .fast], .hash, keys: .one(.ofGetex), hgetex).with(
            .charged),
        CommandSpec("hsetex", arity: -6, [.write, .denyoom, .fast], .hash, keys: .update, hsetex)
            .with(.charged),
    ]
}
