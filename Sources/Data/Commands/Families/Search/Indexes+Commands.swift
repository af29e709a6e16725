internal import RESP

extension Indexes {
    /// The `FT.*` commands run on the client's node, which sends the `SKEIN.*` ones to the groups.
    static let commands: [CommandSpec] = [
        client("ft.create", arity: -5, [.write, .denyoom], .create),
        client("ft.alter", arity: -5, [.write, .denyoom], .alter),
        client("ft.dropindex", arity: -2, .write, .drop, .dangerous),
        client("ft.aliasadd", arity: 3, .write, .addAlias),
        client("ft.aliasupdate", arity: 3, .write, .updateAlias),
        client("ft.aliasdel", arity: 2, .write, .deleteAlias),
        client("ft._list", arity: 1, .readonly, .list),
        client("ft.info", arity: 2, .readonly, .info),
        client("ft.search", arity: -3, .readonly, .search),
        client("ft.aggregate", arity: -3, .readonly, .aggregate),
        .container("ft.cursor"),
        client("ft.cursor|read", arity: -4, .readonly, .readCursor),
        client("ft.cursor|del", arity: 4, .readonly, .deleteCursor),

        group("skein.query", arity: -3, [.readonly, .admin], query),
        .container("skein.index"),
        group("skein.index|put", arity: 5, [.write, .denyoom], put),
        group("skein.index|drop", arity: 4, .write, drop),
        group("skein.index|alias", arity: 5, .write, alias),
        // Not a change of keys, so a standby's queries may send it.
        group("skein.index|adopt", arity: 3, [.write, .admin], adopt),
        CommandSpec(
            "skein.index|delete", arity: 4, [.write, .noscript, .noMulti], [.keyspace, .dangerous],
            keys: .one(.at(3, [.rm, .delete])), delete),
    ]

    private static func client(
        _ name: StaticString, arity: Int, _ flags: CommandFlags,
        _ command: NodeCommand.SearchCommand, _ categories: CommandCategories = []
    ) -> CommandSpec {
        CommandSpec(
            name, arity: arity, flags.union([.module, .noscript]), categories.union(.search),
            scope: .node(.search(command)))
    }

    private static func group(
        _ name: StaticString, arity: Int, _ flags: CommandFlags, _ handler: @escaping CommandHandler
    ) -> CommandSpec {
        CommandSpec(
            name, arity: arity, flags.union([.noscript, .noMulti]), scope: .everyGroup(.feed),
            handler)
    }
}
