internal import Commands

extension Blocking {
    /// The blocking commands, with the facts of Redis 7.4.
    static let commands: [CommandSpec] = [
        CommandSpec(
            "blpop", arity: -3, [.write, .blocking], .list,
            keys: .one(.from(1, to: -2, [.rw, .access, .delete])), crossGroup: .pop, blpop),
        CommandSpec(
            "brpop", arity: -3, [.write, .blocking], .list,
            keys: .one(.from(1, to: -2, [.rw, .access, .delete])), crossGroup: .pop, brpop),
        CommandSpec(
            "blmove", arity: 6, [.write, .denyoom, .blocking], .list,
            keys: .two(.at(1, [.rw, .access, .delete]), .at(2, [.rw, .insert])),
            crossGroup: .moveElement(namesEnds: true), blmove),
        CommandSpec(
            "brpoplpush", arity: 4, [.write, .denyoom, .blocking], .list,
            keys: .two(.at(1, [.rw, .access, .delete]), .at(2, [.rw, .insert])),
            crossGroup: .moveElement(namesEnds: false), brpoplpush),
        CommandSpec(
            "blmpop", arity: -5, [.write, .blocking, .movablekeys], .list,
            keys: .one(.counted(at: 2, [.rw, .access, .delete])), crossGroup: .pop, blmpop),
        CommandSpec(
            "bzpopmin", arity: -3, [.write, .blocking, .fast], .sortedset,
            keys: .one(.from(1, to: -2, [.rw, .access, .delete])), crossGroup: .pop, bzpopmin),
        CommandSpec(
            "bzpopmax", arity: -3, [.write, .blocking, .fast], .sortedset,
            keys: .one(.from(1, to: -2, [.rw, .access, .delete])), crossGroup: .pop, bzpopmax),
        CommandSpec(
            "bzmpop", arity: -5, [.write, .blocking, .movablekeys], .sortedset,
            keys: .one(.counted(at: 2, [.rw, .access, .delete])), crossGroup: .pop, bzmpop),
    ]
}
