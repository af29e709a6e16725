internal import Bytes
public import Commands

/// Why an ACL rule is refused, in the words of redis-server 7.0.
public struct AccessError: Error, Equatable, Sendable, CustomStringConvertible {
    public let description: String

    init(_ description: String) { self.description = description }

    static let syntax = AccessError("Syntax error")
    static let unknownName = AccessError("Unknown command or category name in ACL")

    static func afterAll(_ what: String, _ plural: String) -> AccessError {
        AccessError(
            "Adding a pattern after the * pattern or 'all\(what)' changes nothing. To allow only some \(plural), put 'reset\(what)' first"
        )
    }
}

/// Parsing and printing the rules of ACL SETUSER that concern commands, keys and channels.
extension Selector {
    /// Commands of Redis that Skein lacks. Rules may name them, so that an ACL file written for Redis loads.
    private static let absentCommands: Set<String> = [
        "bgrewriteaof", "failover", "latency", "lolwut", "migrate", "module", "pfdebug",
        "pfselftest", "psync", "replconf",
        "replicaof", "restore-asking", "save", "shutdown", "slaveof", "slowlog", "sync",
        "client|caching", "client|getredir",
        "client|pause", "client|tracking", "client|trackinginfo", "client|unpause", "command|docs",
    ]

    mutating func apply(_ rule: Word) throws(AccessError) {
        guard rule.isOneWord else { throw .syntax }
        let text = rule.span.text.asciiLowercased()
        switch text {
        case "allkeys", "~*": (hasAllKeys, keys) = (true, [])
        case "resetkeys": (hasAllKeys, keys) = (false, [])
        case "allchannels", "&*": (hasAllChannels, channels) = (true, [])
        case "resetchannels": (hasAllChannels, channels) = (false, [])
        case "allcommands", "+@all": setAllCommands(true)
        case "nocommands", "-@all": setAllCommands(false)
        default:
            switch rule.first {
            case UInt8(ascii: "~"), UInt8(ascii: "%"): try addKeys(rule)
            case UInt8(ascii: "&"):
                guard !hasAllChannels else { throw .afterAll("channels", "channels") }
                let pattern = Array(rule.dropFirst())
                if !channels.contains(where: { $0.text == pattern }) {
                    channels.append((pattern, Glob(pattern.span)))
                }
            case UInt8(ascii: "+"), UInt8(ascii: "-"): try setCommands(rule.map(asciiLowercase))
            default: throw .syntax
            }
        }
    }

    private mutating func addKeys(_ rule: Word) throws(AccessError) {
        guard !hasAllKeys else { throw .afterAll("keys", "patterns") }
        guard let tilde = rule.firstIndex(of: UInt8(ascii: "~")) else { throw .syntax }
        let letters =
            tilde == 0 ? "rw" : String(decoding: rule[1..<tilde], as: UTF8.self).asciiLowercased()
        guard !letters.isEmpty, letters.allSatisfy("rw".contains) else { throw .syntax }
        let text = Array(rule[(tilde + 1)...])
        let at = keys.firstIndex { $0.text == text } ?? keys.count
        if at == keys.count {
            keys.append(KeyPattern(text: text, glob: Glob(text.span), reads: false, writes: false))
        }
        if letters.contains("r") { keys[at].reads = true }
        if letters.contains("w") { keys[at].writes = true }
    }

    private mutating func setAllCommands(_ isAllowed: Bool) {
        commands = commands.map { _ in isAllowed }
        firstArguments = [:]
        deniedByName = []
        commandRules = [Word((isAllowed ? "+@all" : "-@all").utf8)]
    }

    /// - Parameter rule: `+` or `-`, then `@category`, `command` or `command|word`, in lower case.
    private mutating func setCommands(_ rule: Word) throws(AccessError) {
        let isAllowed = rule[0] == UInt8(ascii: "+")
        let name = rule.dropFirst()
        let bar = UInt8(ascii: "|")
        let parts = name.split(separator: bar, omittingEmptySubsequences: false)
        func text(_ bytes: some Collection<UInt8>) -> String {
            String(decoding: bytes, as: UTF8.self)
        }
        func command(_ name: some Collection<UInt8>) -> CommandSpec? {
            CommandTable.all.first { $0.name.description.utf8.elementsEqual(name) }
        }
        if name.first == UInt8(ascii: "@") {
            guard let category = CommandCategories(named: text(name.dropFirst())) else {
                throw .unknownName
            }
            for spec in CommandTable.all where spec.categories.contains(category) {
                set(spec, isAllowed)
            }
        } else if let spec = command(name) {
            set(spec, isAllowed)
            for id in [spec.id] + Array(spec.subcommands) {
                if isAllowed { deniedByName.remove(id) } else { deniedByName.insert(id) }
            }
        } else if Self.absentCommands.isDisjoint(with: [text(name), text(parts[0])]) {
            guard isAllowed, let spec = command(Word(parts.dropLast().joined(separator: [bar])))
            else { throw .unknownName }
            guard parts.count == 2 else {
                throw AccessError("Allowing first-arg of a subcommand is not supported")
            }
            guard !parts[1].isEmpty else { throw .syntax }
            guard spec.subcommands.isEmpty else { throw .unknownName }
            if !commands[spec.id] { firstArguments[spec.id, default: []].append(Word(parts[1])) }
        }
        // The new rule overrides earlier ones for the same commands, so the list cannot grow without end.
        commandRules.removeAll { Self.rule($0, names: name) }
        commandRules.append(rule)
    }

    /// Whether a rule is for this command or category, or for one of the command's subcommands.
    private static func rule(_ rule: Word, names name: some Collection<UInt8>) -> Bool {
        let subject = rule.dropFirst()
        return subject.starts(with: name)
            && [nil, UInt8(ascii: "|")].contains(subject.dropFirst(name.count).first)
    }

    private mutating func set(_ spec: CommandSpec, _ isAllowed: Bool) {
        commands[spec.id] = isAllowed
        firstArguments[spec.id] = nil
        for id in spec.subcommands { commands[id] = isAllowed }
    }

    /// A command that a rule names, and that some nodes of a cluster at this version may not know.
    func command(newerThan version: UInt32) -> CommandSpec? {
        CommandTable.all.first { spec in
            spec.since > version
                && commandRules.contains { Self.rule($0, names: spec.name.description.utf8) }
        }
    }

    // MARK: Printing

    /// The fields of ACL GETUSER, as rules.
    public var fields: (commands: [Word], keys: [Word], channels: [Word]) {
        (
            commandRules,
            hasAllKeys
                ? [Array("~*".utf8)]
                : keys.map {
                    Array(($0.reads && $0.writes ? "~" : $0.reads ? "%R~" : "%W~").utf8) + $0.text
                },
            hasAllChannels ? [Array("&*".utf8)] : channels.map { [UInt8(ascii: "&")] + $0.text }
        )
    }

    /// Rules that make a new selector equal to this one, whatever `acl-pubsub-default` is.
    var rules: [Word] {
        let fields = fields
        // No pattern may follow `~*`, but one may follow `%RW~*`.
        let all = Array("~*".utf8)
        let keys = fields.keys.map { $0 == all && !hasAllKeys ? Array("%RW~*".utf8) : $0 }
        return keys + (hasAllChannels ? [] : [Array("resetchannels".utf8)]) + fields.channels
            + fields.commands
    }
}

extension Word {
    /// Whether it has neither white space nor a zero byte.
    var isOneWord: Bool { !contains { $0 == 0 || $0 == 0x20 || 0x09...0x0D ~= $0 } }
}

extension [Word] {
    /// Joined by blanks.
    public var line: Word { Array<UInt8>(joined(separator: [0x20])) }
}

extension CommandCategories {
    /// The category with this lower-case name, without the `@`.
    public init?(named name: some StringProtocol) {
        guard let bit = Self.names.firstIndex(where: { $0.description == name }) else { return nil }
        self.init(rawValue: 1 << bit)
    }

    /// The union of these categories, each with or without `@`; `all` stands for all. Nil if one is unknown.
    public init?(named names: [String]) {
        self = []
        for name in names.map({ $0.drop { $0 == "@" } }) {
            guard let category = name == "all" ? Self(rawValue: .max) : Self(named: name) else {
                return nil
            }
            formUnion(category)
        }
    }
}
