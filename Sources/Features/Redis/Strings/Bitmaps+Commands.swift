internal import Commands

extension Bitmaps {
    /// The bitmap commands, with the facts of Redis 7.4.
    static let commands: [CommandSpec] = [
        CommandSpec("setbit", arity: 4, [.write, .denyoom], .bitmap, keys: .readAndUpdate, setbit)
            .with([.charged, .unbounded]),
        CommandSpec("getbit", arity: 3, [.readonly, .fast], .bitmap, keys: .read, getbit),
        CommandSpec("bitcount", arity: -2, [.readonly], .bitmap, keys: .read, bitcount),
        CommandSpec("bitpos", arity: -3, [.readonly], .bitmap, keys: .read, bitpos),
        CommandSpec(
            "bitop", arity: -4, [.write, .denyoom], .bitmap,
            keys: .two(.at(2, [.ow, .update]), .from(3, to: -1, [.ro, .access])),
            crossGroup: .combine(into: .first), bitop
        ).with(.charged),
        CommandSpec(
            "bitfield", arity: -2, [.write, .denyoom], .bitmap, keys: .one(.ofBitfield), bitfield
        ).with([.charged, .unbounded]),
        CommandSpec(
            "bitfield_ro", arity: -2, [.readonly, .fast], .bitmap, keys: .read, bitfieldRO),
    ]
}
