public import Access
internal import Bytes
public import Commands
internal import Cryptography
public import NodeCore
public import RESP

/// The subcommands of ACL that change nothing in the cluster.
extension Gatekeeper {
    /// Writes the reply for the user with this name.
    public mutating func write(
        _ command: NodeCommand.AccessCommand, _ request: NodeRequest, of name: Word,
        _ context: borrowing NodeContext, to reply: inout ReplyWriter
    ) {
        let users = context.access.users
        let words: [Word]
        switch command {
        case .categories where request.count == 2:
            words = CommandCategories.names.map { Array($0.description.utf8) }
        case .categories where request.count == 3:
            guard let category = CommandCategories(named: request.word(2)) else {
                return reply.error(text: "ERR Unknown category '\(request.shown(2).prefix(128))'")
            }
            let version = context.cluster.clusterVersion
            words = CommandTable.all.filter {
                $0.categories.contains(category) && $0.since <= version
            }.map { Array($0.name.description.utf8) }
        case .list: words = users.listing
        case .users: words = users.all.map(\.name)
        case .whoAmI:
            return reply.bulk(name.span)
        case .getUser: return Self.describe(users[request.arguments[2]], to: &reply)
        case .dryRun: return dryRun(request, context, to: &reply)
        case .generatePassword where request.count <= 3:
            return generatePassword(request, context, to: &reply)
        case .log where request.count <= 3: return showDenials(request, context, to: &reply)
        case .categories, .generatePassword, .log:
            return reply.error(
                text:
                    "ERR unknown subcommand or wrong number of arguments for '\(request.shown(1))'. Try ACL HELP."
            )
        case .help:
            let lines = [
                "ACL <subcommand>:", "CAT [<category>]", "DELUSER <name> [<name> ...]",
                "DRYRUN <name> <command> [<arg> ...]",
                "GENPASS [<bits>]", "GETUSER <name>", "LIST", "LOAD", "LOG [<count> | RESET]",
                "SAVE", "SETUSER <name> [<rule> ...]",
                "USERS", "WHOAMI",
            ]
            return reply.help(lines)
        case .setUser, .deleteUsers, .load, .save: invariantFailed("the engine changes the users")
        }
        reply.array(words.count)
        for word in words { reply.bulk(word.span) }
    }

    private static func describe(_ user: User?, to reply: inout ReplyWriter) {
        guard let rules = user?.rules else { return reply.null() }
        func write(_ selector: Selector) {
            let fields = selector.fields
            for (name, rules) in [
                ("commands", fields.commands), ("keys", fields.keys), ("channels", fields.channels),
            ] {
                let line = rules.line
                reply.bulk(name)
                reply.bulk(line.span)
            }
        }
        reply.map(6)
        reply.bulk("flags")
        reply.set(rules.flags.count)
        for flag in rules.flags { reply.bulk(flag) }
        reply.bulk("passwords")
        reply.array(rules.passwords.count)
        for digest in rules.passwords { reply.bulk(digest.hexadecimal) }
        write(rules.selectors[0])
        reply.bulk("selectors")
        reply.array(rules.selectors.count - 1)
        for selector in rules.selectors.dropFirst() {
            reply.map(3)
            write(selector)
        }
    }

    private func dryRun(
        _ request: NodeRequest, _ context: borrowing NodeContext, to reply: inout ReplyWriter
    ) {
        guard let user = context.access.users[request.arguments[2]] else {
            return reply.error(text: "ERR User '\(request.shown(2))' not found")
        }
        let packed = PackedRequest(Array(request.arguments[3...]))
        switch CommandTable.resolve(packed.request) {
        case .unknown, .unknownSubcommand:
            return reply.error(text: "ERR Command '\(request.shown(3))' not found")
        case .wrongArity(let spec):
            return reply.error(text: "ERR wrong number of arguments for '\(spec.name)' command")
        case .found(let spec):
            guard let denial = user.denial(of: packed.request, spec), !denial.isLate else {
                return reply.ok()
            }
            let (verb, noun) =
                denial.kind == .command
                ? ("run", "command") : ("access", denial.kind == .channel ? "channel" : "key")
            let text =
                Array("User \(request.text(2)) has no permissions to \(verb) the '".utf8)
                + denial.object
                + Array("' \(noun)".utf8)
            return reply.bulk(text.span)
        }
    }

    private mutating func generatePassword(
        _ request: NodeRequest, _ context: borrowing NodeContext, to reply: inout ReplyWriter
    ) {
        guard let bits = request.count == 3 ? request.integer(2) : 256 else {
            return reply.error(text: "ERR value is not an integer or out of range")
        }
        guard 1...4096 ~= bits else {
            return reply.error(
                text:
                    "ERR ACL GENPASS argument must be the number of bits, from 1 to 4096"
            )
        }
        guard !context.access.secrets.seed.isEmpty else {
            return reply.error(text: "ERR This node has no source of random numbers")
        }
        var text = ""
        while text.utf8.count * 4 < bits {
            generatedPasswords += 1
            text +=
                Digest.derive("password \(generatedPasswords)", from: context.access.secrets.seed)
                .hexadecimal
        }
        return reply.bulk(String(text.prefix(Int(bits + 3) / 4)))
    }

    private mutating func showDenials(
        _ request: NodeRequest, _ context: borrowing NodeContext, to reply: inout ReplyWriter
    ) {
        if request.count == 3, request.word(2) == "reset" {
            denials.removeAll()
            return reply.ok()
        }
        guard let limit = request.count == 3 ? request.integer(2) : 10 else {
            return reply.error(text: "ERR value is not an integer or out of range")
        }
        denials.write(max(0, Int(limit)), now: context.now.boot, to: &reply)
    }
}
