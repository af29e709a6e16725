internal import Bytes
internal import Commands
internal import NodeCore
internal import RESP

/// COMMAND and its subcommands.
struct CommandReplies {
    /// The cluster's version. Commands of later versions are unknown.
    let version: UInt32

    func write(
        _ command: NodeCommand.TableCommand, _ request: NodeRequest, to reply: inout ReplyWriter
    ) {
        switch command {
        case .all:
            CommandTable.writeAll(version: version, to: &reply)
        case .count:
            reply.integer(Int64(CommandTable.count(version: version)))
        case .info:
            guard request.count > 2 else {
                return CommandTable.writeAll(version: version, to: &reply)
            }
            reply.array(request.count - 2)
            for at in 2..<request.count {
                if let spec = find(request.word(at)) {
                    CommandTable.writeInfo(spec, version: version, to: &reply)
                } else {
                    reply.null()
                }
            }
        case .docs:
            let named = (2..<request.count).compactMap { find(request.word($0)) }
            CommandDocs.write(
                request.count > 2
                    ? named
                    : CommandTable.all.filter {
                        $0.since <= version && !$0.name.description.contains("|")
                    }, to: &reply)
        case .list:
            list(request, to: &reply)
        case .getKeys: keys(request, withFlags: false, to: &reply)
        case .getKeysAndFlags: keys(request, withFlags: true, to: &reply)
        case .help:
            reply.help([
                "COMMAND [<subcommand>]:", "COUNT", "DOCS [<command-name> ...]",
                "GETKEYS <full-command>",
                "GETKEYSANDFLAGS <full-command>", "INFO [<command-name> ...]",
                "LIST [FILTERBY (MODULE <name>|ACLCAT <category>|PATTERN <pattern>)]",
            ])
        }
    }

    /// Finds a command, or a subcommand by `container|subcommand`.
    private func find(_ name: String) -> CommandSpec? {
        CommandTable.all.first { $0.since <= version && $0.name.description == name }
    }

    private func list(_ request: NodeRequest, to reply: inout ReplyWriter) {
        guard request.count > 2 else { return names(to: &reply) { _ in true } }
        guard request.count == 5, request.word(2) == "filterby" else {
            return reply.error("ERR syntax error")
        }
        switch request.word(3) {
        case "module":
            let module = BuiltInModule.all.first { $0.name.asciiLowercased() == request.word(4) }
            names(to: &reply) { !$0.categories.isDisjoint(with: module?.category ?? []) }
        case "aclcat":
            let category = request.word(4)
            guard
                let bit = CommandCategories.names.firstIndex(where: { $0.description == category })
            else { return names(to: &reply) { _ in false } }
            names(to: &reply) { $0.categories.rawValue >> UInt32(bit) & 1 == 1 }
        case "pattern":
            let pattern = request.arguments[4]
            names(to: &reply) { spec in
                let name = Array(spec.name.description.utf8)
                return Glob.matches(pattern.span, name.span, ignoringCase: true)
            }
        default: reply.error("ERR syntax error")
        }
    }

    private func names(to reply: inout ReplyWriter, where isWanted: (CommandSpec) -> Bool) {
        let wanted = CommandTable.all.filter { $0.since <= version && isWanted($0) }
        reply.array(wanted.count)
        for spec in wanted { reply.bulk(spec.name) }
    }

    private func keys(
        _ request: NodeRequest, withFlags: Bool, to reply: inout ReplyWriter
    ) {
        let packed = PackedRequest(request.arguments)
        CommandTable.writeKeys(
            of: packed.request, from: 2, withFlags: withFlags, version: version, to: &reply)
    }
}
