internal import Bytes
public import RESP

/// All commands, and the lookup of a request's command.
///
/// `docs/CONTRIBUTING.md` says how to add a command. Its row has the facts that redis-server reports
/// for `COMMAND INFO name`. A command without keys also gets a case in `EveryGroupCommand`, or one in
/// `NodeCommand` instead of a handler: the compiler then asks the engine for its reply.
public enum CommandTable {
    /// All commands and subcommands; each container comes right before its subcommands.
    public static let all: [CommandSpec] = build(features.flatMap { $0.commands })

    /// The number of commands without subcommands, as of a cluster version.
    public static func count(version: UInt32) -> Int {
        all.count { !isSubcommand($0) && $0.since <= version }
    }

    /// The result of looking up a request's command.
    public enum Resolution {
        case found(CommandSpec)
        case unknown
        /// A container's subcommand that does not exist.
        case unknownSubcommand(CommandSpec)
        case wrongArity(CommandSpec)
    }

    /// Finds the command or subcommand of a request and checks its arity.
    ///
    /// - Parameters:
    ///   - start: the position of the command's name; not 0 for COMMAND GETKEYS.
    ///   - version: the cluster's version. Commands of later versions are unknown.
    public static func resolve(
        _ request: borrowing Request, from start: Int = 0, version: UInt32 = .max
    ) -> Resolution {
        guard let spec = lookup(request[start]), spec.since <= version else { return .unknown }
        let count = request.count - start
        guard !spec.subcommands.isEmpty, count > 1 else {
            return spec.accepts(argumentCount: count) ? .found(spec) : .wrongArity(spec)
        }
        guard let subcommand = lookup(request[start + 1], in: spec), subcommand.since <= version
        else {
            return .unknownSubcommand(spec)
        }
        return subcommand.accepts(argumentCount: count)
            ? .found(subcommand) : .wrongArity(subcommand)
    }

    /// The command with this name, in any case. Allocates nothing.
    public static func lookup(_ name: Span<UInt8>) -> CommandSpec? {
        guard let place = index.find(name, all) else { return nil }
        return all[place]
    }

    /// The subcommand with this name, without `container|`.
    public static func lookup(_ name: Span<UInt8>, in container: CommandSpec) -> CommandSpec? {
        for place in container.subcommands
        where CommandName.equals(all[place].name, name, from: container.name.utf8CodeUnitCount + 1)
        {
            return all[place]
        }
        return nil
    }

    private static let index = CommandIndex(all)

    /// Whether these arguments, in the encoding of the log, are those of a command with `CommandTraits.query`.
    public static func isQuery(encoded arguments: Span<UInt8>) -> Bool {
        // The count and the length take one byte each.
        guard arguments.count > 2 else { return false }
        let name = arguments.extracting(droppingFirst: 2).extracting(first: Int(arguments[1]))
        for query in queryNames where CommandName.equals(query, name) { return true }
        return false
    }

    private static let queryNames = all.filter { $0.traits.contains(.query) }.map(\.name)

    static func isSubcommand(_ spec: CommandSpec) -> Bool { CommandName.hasBar(spec.name) }

    private static func build(_ rows: [CommandSpec]) -> [CommandSpec] {
        var table: [CommandSpec] = []
        var container: Int?
        for spec in rows {
            unsafe spec.row.pointee.id = table.count
            if isSubcommand(spec) {
                guard let container else { invariantFailed("\(spec.name) has no container") }
                let known = table[container].subcommands
                unsafe table[container].row.pointee.subcommands =
                    (known.isEmpty ? spec.id : known.lowerBound)..<spec.id + 1
            } else {
                container = spec.id
            }
            table.append(spec)
        }
        for spec in table {
            switch spec.scope {
            case .keyed, .everyGroup: invariant(spec.handler != nil, "\(spec.name) has no handler")
            case .node: invariant(spec.handler == nil, "\(spec.name) is executed twice")
            case .container:
                // So `resolve` never finds the container itself.
                invariant(
                    !spec.subcommands.isEmpty && !spec.accepts(argumentCount: 1),
                    "\(spec.name) needs no subcommand")
            }
        }
        return table
    }

    /// The index of SKEIN.ONCE in the table.
    public static let onceID = all.first { $0.name.description == "skein.once" }!.id
    /// The position of the wrapped command among the arguments of SKEIN.ONCE.
    public static let onceCommandStart = 3
}

/// An open-addressing index over the names, so that a lookup is one hash and about one comparison.
struct CommandIndex: Sendable {
    private static let size = 2048
    /// The index in the table plus one; 0 if the slot is free.
    private var places = [UInt16](repeating: 0, count: CommandIndex.size)

    init(_ table: [CommandSpec]) {
        invariant(table.count < Self.size / 2, "too many commands for the index")
        for spec in table where !CommandTable.isSubcommand(spec) {
            var slot = CommandName.hash(spec.name) & (Self.size - 1)
            while places[slot] != 0 { slot = (slot + 1) & (Self.size - 1) }
            places[slot] = UInt16(spec.id + 1)
        }
    }

    func find(_ name: Span<UInt8>, _ table: borrowing [CommandSpec]) -> Int? {
        var slot = CommandName.hash(name) & (Self.size - 1)
        while places[slot] != 0 {
            let place = Int(places[slot]) - 1
            if CommandName.equals(table[place].name, name) { return place }
            slot = (slot + 1) & (Self.size - 1)
        }
        return nil
    }
}

/// Compares names without regard to the case of ASCII letters, and without creating strings.
public enum CommandName {
    /// FNV-1a over the lower-case bytes.
    static func hash(_ name: Span<UInt8>) -> Int {
        var hash: UInt32 = 0x811c_9dc5
        // No name is longer, and a long argument must not cost time.
        for i in 0..<min(name.count, 32) {
            hash = (hash ^ UInt32(asciiLowercase(name[i]))) &* 0x0100_0193
        }
        return Int(hash ^ hash >> 15)
    }

    static func hash(_ name: StaticString) -> Int { hash(bytes(name)) }

    /// Whether `literal` from byte `start` on equals `name`.
    static func equals(_ literal: StaticString, _ name: Span<UInt8>, from start: Int = 0) -> Bool {
        let literal = bytes(literal)
        guard name.count == literal.count - start else { return false }
        for i in 0..<name.count where asciiLowercase(name[i]) != literal[start + i] {
            return false
        }
        return true
    }

    static func hasBar(_ name: StaticString) -> Bool {
        let bytes = bytes(name)
        for i in bytes.indices where bytes[i] == UInt8(ascii: "|") { return true }
        return false
    }

    /// Literals live as long as the process.
    @_lifetime(immortal)
    public static func bytes(_ literal: StaticString) -> Span<UInt8> {
        let buffer = unsafe UnsafeBufferPointer(
            start: literal.utf8Start, count: literal.utf8CodeUnitCount)
        let span = unsafe Span(_unsafeElements: buffer)
        return unsafe _overrideLifetime(span, copying: ())
    }
}
