public import Commands
internal import JSONStore
internal import RESP
public import Store

extension JSONCommands: Feature {
    public static var module: (name: String, category: CommandCategories)? { ("ReJSON", .json) }
    public static var valueTypes: [CompositeType] { [StoredJSON.self] }

    /// The JSON commands, with the facts of Redis 8.
    public static let commands: [CommandSpec] = [
        write("json.set", arity: -4, .denyoom) { run(set, &$0, $1) }.with(.charged),
        write("json.merge", arity: -4, .denyoom) { run(merge, &$0, $1) }.with(.charged),
        write("json.strappend", arity: -3, .denyoom) { run(strappend, &$0, $1) }.with(.charged),
        write("json.arrappend", arity: -4, .denyoom) { run(arrappend, &$0, $1) }.with(.charged),
        write("json.arrinsert", arity: -5, .denyoom) { run(arrinsert, &$0, $1) }.with(.charged),
        write("json.del", arity: -2) { run(del, &$0, $1) },
        write("json.forget", arity: -2) { run(del, &$0, $1) },
        write("json.clear", arity: -2) { run(clear, &$0, $1) },
        write("json.toggle", arity: 3) { run(toggle, &$0, $1) },
        write("json.numincrby", arity: 4) { run(numincrby, &$0, $1) }.with(.charged),
        write("json.nummultby", arity: 4) { run(nummultby, &$0, $1) }.with(.charged),
        write("json.numpowby", arity: 4) { run(numpowby, &$0, $1) }.with(.charged),
        write("json.arrpop", arity: -2) { run(arrpop, &$0, $1) },
        write("json.arrtrim", arity: 5) { run(arrtrim, &$0, $1) },
        read("json.get", arity: -2) { run(get, &$0, $1) },
        read("json.resp", arity: -2) { run(resp, &$0, $1) },
        read("json.type", arity: -2) { run(typeNames, &$0, $1) },
        read("json.strlen", arity: -2) { run(strlen, &$0, $1) },
        read("json.arrlen", arity: -2) { run(arrlen, &$0, $1) },
        read("json.arrindex", arity: -4) { run(arrindex, &$0, $1) },
        read("json.objlen", arity: -2) { run(objlen, &$0, $1) },
        read("json.objkeys", arity: -2) { run(objkeys, &$0, $1) },
        CommandSpec(
            "json.mget", arity: -3, [.readonly, .module], .json,
            keys: .one(.from(1, to: -2, [.ro, .access])), crossGroup: .collect
        ) { run(mget, &$0, $1) },
        CommandSpec(
            "json.mset", arity: -4, [.write, .denyoom, .module], .json,
            keys: .one(.from(1, to: -1, step: 3, [.rw, .access, .update])), crossGroup: .assignPaths
        ) { run(mset, &$0, $1) }.with(.charged),
        CommandSpec("json.debug", arity: -2, [.module], .json, scope: .container),
        CommandSpec(
            "json.debug|memory", arity: -3, [.readonly, .module], .json,
            keys: .one(.at(2, [.ro, .access]))
        ) { run(debugMemory, &$0, $1) },
        CommandSpec("json.debug|help", arity: 2, [.module, .loading, .stale], .json, debugHelp),
    ]

    // A filter lets every command reveal a document's contents, so all need the permission to read the key.

    private static func read(_ name: StaticString, arity: Int, _ handler: @escaping CommandHandler)
        -> CommandSpec
    {
        CommandSpec(name, arity: arity, [.readonly, .module], .json, keys: .read, handler)
    }

    private static func write(
        _ name: StaticString, arity: Int, _ flags: CommandFlags = [],
        _ handler: @escaping CommandHandler
    ) -> CommandSpec {
        CommandSpec(
            name, arity: arity, flags.union([.write, .module]), .json, keys: .readAndUpdate, handler
        )
    }

    private static func debugHelp(_ context: inout CommandContext, _: borrowing Request) {
        context.reply.help([
            "MEMORY <key> [<path>]: estimate the bytes that the values at the path take.",
            "HELP: show this text.",
        ])
    }
}

extension JSONCommands {
    public static let documentation = """
        @json
        json.arrappend key path value...: Appends values to the arrays at a path.
        json.arrindex key path value [start [stop]]: Finds a value in the arrays at a path.
        json.arrinsert key path index value...: Inserts values into the arrays at a path.
        json.arrlen key [path]: Counts the elements of the arrays at a path.
        json.arrpop key [path [index]]: Removes and returns an element of the arrays at a path.
        json.arrtrim key path start stop: Keeps only a range of the arrays at a path.
        json.clear key [path]: Empties the containers at a path, and sets the numbers to zero.
        json.debug: Describes how documents are stored.
        json.debug|memory key [path]: Estimates the bytes that the values at a path take.
        json.del key [path]: Deletes the values at a path.
        json.forget key [path]: The same as JSON.DEL.
        json.get key [INDENT indent] [NEWLINE newline] [SPACE space] [path...]: Returns the values at paths as JSON text.
        json.merge key path value: Applies a merge patch to the values at a path.
        json.mget key... path: Returns the values at a path of several documents as of one moment.
        json.mset (key path value)...: Sets values in several documents atomically.
        json.numincrby key path amount: Adds to the numbers at a path.
        json.nummultby key path amount: Multiplies the numbers at a path.
        json.numpowby key path amount: Raises the numbers at a path to a power.
        json.objkeys key [path]: Lists the member names of the objects at a path.
        json.objlen key [path]: Counts the members of the objects at a path.
        json.resp key [path]: Returns the values at a path as nested replies.
        json.set key path value [NX | XX] [FPHA (BF16 | FP16 | FP32 | FP64)]: Sets a document, or the values at a path.
        json.strappend key [path] value: Appends to the strings at a path.
        json.strlen key [path]: Counts the bytes of the strings at a path.
        json.toggle key path: Inverts the booleans at a path.
        json.type key [path]: Returns the types of the values at a path.
        """
}
