internal import Bytes
public import RESP

// COMMAND INFO, LIST and GETKEYS in redis-server 7.0's form. The engine's session calls these.
extension CommandTable {
    /// COMMAND without arguments: every command, with its subcommands inside.
    public static func writeAll(version: UInt32, to reply: inout ReplyWriter) {
        reply.array(count(version: version))
        for spec in all where !isSubcommand(spec) && spec.since <= version {
            writeInfo(spec, version: version, to: &reply)
        }
    }

    /// A command in the format of COMMAND INFO.
    public static func writeInfo(
        _ spec: CommandSpec, version: UInt32 = .max, to reply: inout ReplyWriter
    ) {
        reply.array(10)
        reply.bulk(spec.name)
        reply.integer(Int64(spec.arity))
        let flags = spec.flags.subtracting(.mayReplicate)
        writeFlags(flags.rawValue, CommandFlags.names, to: &reply)
        reply.integer(Int64(spec.firstKey))
        reply.integer(Int64(spec.lastKey))
        reply.integer(Int64(spec.keyStep))
        reply.set(spec.categories.rawValue.nonzeroBitCount)
        for (bit, name) in CommandCategories.names.enumerated()
        where spec.categories.rawValue >> UInt32(bit) & 1 == 1 {
            reply.bytes.append("+@")
            reply.bytes.append(name)
            reply.bytes.append("\r\n")
        }
        reply.set(spec.tips.rawValue.nonzeroBitCount)
        for (bit, name) in CommandTips.names.enumerated()
        where spec.tips.rawValue >> UInt16(bit) & 1 == 1 {
            reply.bulk(name)
        }
        reply.set(spec.keys.count)
        if let keys = spec.keys.first { write(keys, to: &reply) }
        if let keys = spec.keys.second { write(keys, to: &reply) }
        if let keys = spec.keys.third { write(keys, to: &reply) }
        guard !spec.subcommands.isEmpty else {
            reply.set(0)
            return
        }
        // Redis, too, uses an array here, although an empty list of subcommands is a set.
        let subcommands = all[spec.subcommands].filter { $0.since <= version }
        reply.array(subcommands.count)
        for subcommand in subcommands { writeInfo(subcommand, to: &reply) }
    }

    /// How the command uses a key. SET writes without reading unless it has the option GET
    /// or a comparison. BITFIELD reads without writing if it has only GET.
    static func flags(
        of keys: KeySpec, in spec: CommandSpec, _ request: borrowing Request, from start: Int
    ) -> KeyFlags {
        var flags = keys.flags
        if flags.contains(.variableFlags), spec.categories.contains(.bitmap) {
            flags =
                VariableKeyFlags.isRead(bitfield: request.dropFirst(start))
                ? [.ro, .access] : [.rw, .access, .update]
        } else if flags.contains(.variableFlags) {
            var reads = false
            for position in start + 3..<max(start + 3, request.count)
            where VariableKeyFlags.readsOldValue(request, option: position) {
                reads = true
            }
            flags = reads ? [.rw, .access, .update] : [.ow, .update]
        }
        return flags
    }

    public static func writeFlags(
        _ bits: UInt32, _ names: [StaticString], to reply: inout ReplyWriter
    ) {
        reply.set(bits.nonzeroBitCount)
        for (bit, name) in names.enumerated() where bits >> UInt32(bit) & 1 == 1 {
            reply.simple(name)
        }
    }

    private static func write(_ keys: KeySpec, to reply: inout ReplyWriter) {
        func beginStep(_ name: String, type: String) {
            reply.bulk(name)
            reply.map(2)
            reply.bulk("type")
            reply.bulk(type)
            reply.bulk("spec")
        }
        reply.map(keys.notes == nil ? 3 : 4)
        if let notes = keys.notes {
            reply.bulk("notes")
            reply.bulk(notes)
        }
        reply.bulk("flags")
        writeFlags(UInt32(keys.flags.rawValue), KeyFlags.names, to: &reply)
        guard keys.search != .sortStore, keys.search != .derived else {
            for field in ["begin_search", "find_keys"] {
                beginStep(field, type: "unknown")
                reply.map(0)
            }
            return
        }
        beginStep("begin_search", type: keys.search.keyword == nil ? "index" : "keyword")
        if let keyword = keys.search.keyword {
            reply.map(2)
            reply.bulk("keyword")
            reply.bulk(keyword)
            reply.field("startfrom", Int(keys.begin))
        } else {
            reply.map(1)
            reply.field("index", Int(keys.begin))
        }
        beginStep("find_keys", type: keys.search == .counted ? "keynum" : "range")
        reply.map(3)
        if keys.search == .counted {
            reply.field("keynumidx", 0)
            reply.field("firstkey", 1)
            reply.field("keystep", Int(keys.step))
        } else {
            reply.field("lastkey", Int(keys.last))
            reply.field("keystep", Int(keys.step))
            reply.field("limit", keys.search == .streams ? 2 : 0)
        }
    }

    /// COMMAND GETKEYS and GETKEYSANDFLAGS: the keys of the command that starts at argument `start`
    /// of `request`.
    public static func writeKeys(
        of request: borrowing Request, from start: Int, withFlags: Bool = false,
        version: UInt32 = .max, to reply: inout ReplyWriter
    ) {
        let spec: CommandSpec
        switch resolve(request, from: start, version: version) {
        case .found(let found): spec = found
        case .unknown, .unknownSubcommand:
            reply.error("ERR Invalid command specified")
            return
        case .wrongArity(let found):
            reply.error(
                found.keys.count == 0
                    ? "ERR The command has no key arguments"
                    : "ERR Invalid number of arguments specified for command")
            return
        }
        if spec.id == onceID {
            return writeKeys(
                of: request, from: start + onceCommandStart, withFlags: withFlags,
                version: version, to: &reply)
        }
        guard spec.keys.count > 0 else {
            reply.error("ERR The command has no key arguments")
            return
        }
        let list = reply.openArray()
        var found = 0
        let isSound = spec.keys.forEachKey(of: request, from: start) { position, keys in
            if withFlags { reply.array(2) }
            reply.bulk(request[position])
            if withFlags {
                writeFlags(
                    UInt32(flags(of: keys, in: spec, request, from: start).rawValue),
                    KeyFlags.names, to: &reply)
            }
            found += 1
        }
        guard isSound else {
            reply.discard(list)
            if spec.flags.contains(.noMandatoryKeys) { return reply.emptyArray() }
            reply.error("ERR Invalid arguments specified for command")
            return
        }
        reply.closeArray(list, count: found)
    }
}
