public import CommandTasks
public import Commands
internal import RESP
internal import Search
public import Store

extension Indexes: NodeFeature {
    public static var module: (name: String, category: CommandCategories)? { ("search", .search) }
    public static var parts: [any StatePart] { [IndexCatalog()] }
    public static func makeService() -> any NodeService { SearchService() }

    /// The `FT.*` commands run on the client's node, which sends the `SKEIN.*` ones to the groups.
    public static let commands: [CommandSpec] = [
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
        client("ft.tagvals", arity: 3, .readonly, .tagValues, .dangerous),
        client("ft.explain", arity: -3, .readonly, .explain),
        client("ft.explaincli", arity: -3, .readonly, .explainAsLines),
        .container("ft.cursor"),
        client("ft.cursor|read", arity: -4, .readonly, .readCursor),
        client("ft.cursor|del", arity: 4, .readonly, .deleteCursor),

        group("skein.query", arity: -3, [.readonly, .admin], query).with(.query),
        .container("skein.index"),
        group("skein.index|put", arity: 5, [.write, .denyoom], put),
        group("skein.index|drop", arity: 4, .write, drop),
        group("skein.index|alias", arity: 5, .write, alias),
        // Not a change of keys, so a standby's queries may send it.
        group("skein.index|adopt", arity: -3, [.write, .admin], adopt),
        CommandSpec(
            "skein.index|delete", arity: 4, [.write, .noscript, .noMulti], [.keyspace, .dangerous],
            keys: .one(.at(3, [.rm, .delete])), delete),
    ]

    private static func client(
        _ name: StaticString, arity: Int, _ flags: CommandFlags,
        _ command: SearchCommand, _ categories: CommandCategories = []
    ) -> CommandSpec {
        CommandSpec(
            name, arity: arity, flags.union([.module, .noscript]), categories.union(.search),
            scope: .node(.feature(command.rawValue)))
    }

    private static func group(
        _ name: StaticString, arity: Int, _ flags: CommandFlags, _ handler: @escaping CommandHandler
    ) -> CommandSpec {
        CommandSpec(
            name, arity: arity, flags.union([.noscript, .noMulti]), scope: .everyGroup(.feed),
            handler)
    }
}

extension Indexes {
    public static let documentation = """
        @search
        ft._list: Lists the indexes that the user may query.
        ft.aggregate index query [argument]...: Groups, computes, filters and sorts the documents that match a query.
        ft.aliasadd alias index: Gives an index another name.
        ft.aliasdel alias: Removes an alias.
        ft.aliasupdate alias index: Points an alias at an index, whether it exists or not.
        ft.alter index SCHEMA ADD field...: Adds fields to an index, and rebuilds it.
        ft.create index [ON (HASH | JSON)] [PREFIX count prefix...] SCHEMA field...: Creates an index of hashes or JSON documents.
        ft.cursor: Continues or ends an aggregation.
        ft.cursor|read index cursor [COUNT count]: Returns the next rows of an aggregation.
        ft.cursor|del index cursor: Discards the remaining rows of an aggregation.
        ft.dropindex index [DD]: Drops an index, and with DD deletes its documents.
        ft.explain index query [argument]...: Shows how a query is parsed.
        ft.explaincli index query [argument]...: Shows how a query is parsed, as an array of lines.
        ft.info index: Describes an index.
        ft.search index query [argument]...: Counts the documents that match a query, and returns a page of them.
        ft.tagvals index field: Lists the distinct values of a TAG field.
        @cluster
        skein.query verb argument...: Only nodes send this.
        skein.index: Serves the nodes that execute FT.* commands.
        skein.index|put name id definition: Only nodes send this.
        skein.index|drop name id: Only nodes send this.
        skein.index|alias alias id target: Only nodes send this.
        skein.index|adopt update [id-to-confirm]: Only nodes send this.
        skein.index|delete id key: Deletes a key if the index with this id covers it.
        """
}

/// The `FT.*` commands.
enum SearchCommand: UInt8 {
    case create, alter, drop, addAlias, updateAlias, deleteAlias
    case list, info, search, aggregate, readCursor, deleteCursor
    case tagValues, explain, explainAsLines

    /// Redis words this differently for each command, and clients compare the texts.
    func error(forUnknownIndex name: [UInt8]) -> SearchError {
        switch self {
        case .drop, .tagValues: SearchError(reply: "Unknown Index name")
        case .info, .alter: SearchError(reply: "Unknown index name")
        case .addAlias, .updateAlias:
            SearchError(reply: "Unknown index name (or name is an alias itself)")
        default:
            // The first word of an error counts as its code, so a client's name must not begin the reply.
            SearchError("\(name.excerpt): no such index")
        }
    }
}
