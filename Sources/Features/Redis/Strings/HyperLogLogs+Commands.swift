internal import Commands

extension HyperLogLogs {
    /// The HyperLogLog commands, with the facts of Redis 7.4.
    static let commands: [CommandSpec] = [
        CommandSpec(
            "pfadd", arity: -2, [.write, .denyoom, .fast], .hyperloglog, keys: .insert, pfadd),
        CommandSpec(
            "pfcount", arity: -2, [.readonly, .mayReplicate], .hyperloglog, keys: .one(.ofPfcount),
            crossGroup: .combine(into: nil), pfcount),
        CommandSpec(
            "pfmerge", arity: -2, [.write, .denyoom], .hyperloglog,
            keys: .two(.at(1, [.rw, .access, .insert]), .from(2, to: -1, [.ro, .access])),
            crossGroup: .combine(into: .first), pfmerge
        ).with(.charged),
    ]
}
