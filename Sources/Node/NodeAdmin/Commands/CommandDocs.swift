internal import Commands
internal import RESP

/// COMMAND DOCS, from which redis-cli makes its help and its hints.
///
/// In a syntax, upper-case words and signs are literal. `[a]` is optional, `(a b)` a group, `a | b` a choice, and `a...` repeats.
enum CommandDocs {
    struct Entry: Sendable {
        let group: String
        let summary: String
        let arguments: [Argument]
    }

    struct Argument: Sendable {
        var name: String
        var type: String
        var token: String?
        var flags: [String] = []
        var parts: [Argument] = []
    }

    /// By the name in the command table.
    static let entries: [String: Entry] = {
        var entries = [String: Entry]()
        var group = ""
        for line in CommandTable.features.flatMap({ $0.documentation.split(separator: "\n") }) {
            guard let colon = line.firstIndex(of: ":") else {
                group = String(line.dropFirst())
                continue
            }
            let name = line.prefix { $0 != " " && $0 != ":" }
            var words = tokens(line[name.endIndex..<colon])[...]
            entries[String(name)] = Entry(
                group: group, summary: String(line[colon...].dropFirst(2)),
                arguments: sequence(&words))
        }
        return entries
    }()

    static func write(_ specs: [CommandSpec], to reply: inout ReplyWriter) {
        reply.map(specs.count)
        for spec in specs {
            let name = spec.name.description
            let container = entries[String(name.prefix { $0 != "|" })]
            let entry =
                entries[name]
                ?? Entry(
                    group: container?.group ?? "server", summary: "Explains the subcommands.",
                    arguments: [])
            reply.bulk(name)
            reply.map(2 + (entry.arguments.isEmpty ? 0 : 1) + (spec.subcommands.isEmpty ? 0 : 1))
            for word in ["summary", entry.summary, "group", entry.group] { reply.bulk(word) }
            write(entry.arguments, to: &reply)
            guard !spec.subcommands.isEmpty else { continue }
            reply.bulk("subcommands")
            write(Array(CommandTable.all[spec.subcommands]), to: &reply)
        }
    }

    /// Writes the field `arguments`, unless there are none.
    private static func write(_ arguments: [Argument], to reply: inout ReplyWriter) {
        guard !arguments.isEmpty else { return }
        reply.bulk("arguments")
        reply.array(arguments.count)
        for argument in arguments {
            reply.map(
                2
                    + [argument.token != nil, !argument.flags.isEmpty, !argument.parts.isEmpty]
                    .count { $0 })
            for word in ["name", argument.name, "type", argument.type]
                + (argument.token.map { ["token", $0] } ?? [])
            { reply.bulk(word) }
            if !argument.flags.isEmpty {
                reply.bulk("flags")
                reply.set(argument.flags.count)
                for flag in argument.flags.map({ Array($0.utf8) }) { reply.simple(flag.span) }
            }
            write(argument.parts, to: &reply)
        }
    }

    // MARK: Parsing a syntax

    private static func tokens(_ syntax: Substring) -> [String] {
        let spaced = syntax.map { "[]().".contains($0) ? " \($0) " : String($0) }.joined()
        return spaced.split(separator: " ").map(String.init)
    }

    /// The arguments up to the next bar or closing bracket.
    private static func sequence(_ words: inout ArraySlice<String>) -> [Argument] {
        var arguments: [Argument] = []
        while let word = words.first, !["|", "]", ")"].contains(word) {
            words.removeFirst()
            var argument = word == "[" || word == "(" ? choice(&words) : leaf(word)
            if word == "[" { argument.flags.insert("optional", at: 0) }
            if words.first == "." {
                words = words.drop { $0 == "." }
                argument.flags +=
                    argument.token == nil || argument.type == "pure-token"
                    ? ["multiple"] : ["multiple", "multiple_token"]
            }
            // A literal word introduces the mandatory argument behind it.
            if let last = arguments.last, last.type == "pure-token", last.flags.isEmpty,
                argument.token == nil, word != "["
            {
                argument.token = arguments.removeLast().token
            }
            arguments.append(argument)
        }
        return arguments
    }

    /// What follows an opening bracket, up to and including the closing one.
    private static func choice(_ words: inout ArraySlice<String>) -> Argument {
        var options: [Argument] = []
        repeat {
            let parts = sequence(&words)
            options.append(
                parts.count == 1
                    ? parts[0]
                    : Argument(
                        name: parts.map(\.name).joined(separator: "-"), type: "block", parts: parts)
            )
        } while words.popFirst() == "|"
        return options.count == 1
            ? options[0]
            : Argument(
                name: options.map(\.name).joined(separator: "-or-"), type: "oneof", parts: options)
    }

    private static func leaf(_ word: String) -> Argument {
        guard word.contains(where: \.isLowercase) else {
            return Argument(name: word.lowercased(), type: "pure-token", token: word)
        }
        let type =
            switch word {
            case "key", "key1", "key2", "newkey", "source", "destination": "key"
            case "pattern": "pattern"
            case "unix-seconds", "unix-milliseconds": "unix-time"
            case "amount", "score", "weight", "longitude", "latitude", "radius", "width", "height":
                "double"
            case "count", "limit", "offset", "index", "start", "stop", "end", "seconds",
                "milliseconds", "increment", "decrement",
                "length", "rank", "cursor", "database", "port", "slot", "ttl", "bit":
                "integer"
            default: word.hasPrefix("num") ? "integer" : "string"
            }
        return Argument(name: word, type: type)
    }
}
