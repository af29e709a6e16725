internal import Bytes
public import Commands
internal import Cryptography
public import RESP

/// An ACL user, as of one version of the cluster's settings.
public final class User: Sendable {
    /// What ACL SETUSER changes.
    public struct Rules: Sendable {
        public private(set) var isEnabled = false
        /// `nopass`: any password will do.
        public private(set) var needsNoPassword = false
        /// SHA-256 digests.
        public private(set) var passwords: [[UInt8]] = []
        /// `sanitize-payload` or its opposite. It has no effect: RESTORE always checks its payload.
        public private(set) var payloadFlag = "sanitize-payload"
        /// The root selector first.
        public private(set) var selectors: [Selector]

        /// - Parameter hasAllChannels: `acl-pubsub-default`.
        init(hasAllChannels: Bool) { selectors = [Selector(hasAllChannels: hasAllChannels)] }

        /// - Parameter rule: a selector is one rule, with its parentheses.
        mutating func apply(_ rule: Word, hasAllChannels: Bool) throws(AccessError) {
            let word = rule.span.text.asciiLowercased()
            switch word {
            case "": break
            case "on", "off": isEnabled = word == "on"
            case "nopass", "resetpass": (needsNoPassword, passwords) = (word == "nopass", [])
            case "sanitize-payload", "skip-sanitize-payload": payloadFlag = word
            case "clearselectors": selectors = [selectors[0]]
            case "reset": self = Rules(hasAllChannels: hasAllChannels)
            default:
                switch rule[0] {
                case UInt8(ascii: ">"), UInt8(ascii: "#"):
                    let digest = try Self.digest(in: rule)
                    if !passwords.contains(digest) { passwords.append(digest) }
                    needsNoPassword = false
                case UInt8(ascii: "<"), UInt8(ascii: "!"):
                    guard let at = passwords.firstIndex(of: try Self.digest(in: rule)) else {
                        throw AccessError(
                            "The password you are trying to remove from the user does not exist")
                    }
                    passwords.remove(at: at)
                case UInt8(ascii: "(") where rule.last == UInt8(ascii: ")"):
                    var selector = Selector(hasAllChannels: hasAllChannels)
                    for inner in rule.dropFirst().dropLast().split(separator: 0x20) {
                        // In an ACL file this would end the selector.
                        guard inner.last != UInt8(ascii: ")") else { throw .syntax }
                        try selector.apply(Array(inner))
                    }
                    selectors.append(selector)
                default: try selectors[0].apply(rule)
                }
            }
        }

        private static func digest(in rule: Word) throws(AccessError) -> [UInt8] {
            guard rule[0] == UInt8(ascii: "#") || rule[0] == UInt8(ascii: "!") else {
                return Digest.sha256(Array(rule.dropFirst()))
            }
            let text = String(decoding: rule.dropFirst(), as: UTF8.self)
            guard let digest = [UInt8](hexadecimal: text), digest.count == Digest.byteCount,
                digest.hexadecimal == text
            else {
                throw AccessError(
                    "The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters"
                )
            }
            return digest
        }

        /// The flags of ACL GETUSER.
        public var flags: [String] {
            [isEnabled ? "on" : "off"] + (needsNoPassword ? ["nopass"] : []) + [payloadFlag]
        }

        /// Rules that make a new user equal to this one. They hold no password, only digests.
        public var words: [Word] {
            (flags + passwords.map { "#" + $0.hexadecimal }).map { Array($0.utf8) }
                + selectors[0].rules
                + selectors.dropFirst().map {
                    [UInt8(ascii: "(")] + $0.rules.line + [UInt8(ascii: ")")]
                }
        }
    }

    public static let defaultName = Array("default".utf8)

    public let name: Word
    public let rules: Rules
    /// Stands for the name in commands that run scripts on another node: 56 bits, never 0.
    public let number: UInt64
    /// Whether no command needs a check.
    public let isUnrestricted: Bool
    /// The user's line in `UserTable.encoded`.
    public let encoded: [UInt8]

    init(_ name: Word, _ rules: Rules) {
        self.name = name
        self.rules = rules
        encoded = Array(([name] + rules.words).joined(separator: [0x09]))
        number = max(1, Digest.sha256(name).prefix(7).reduce(0) { $0 << 8 | UInt64($1) })
        isUnrestricted = rules.selectors.contains(where: \.permitsEverything)
    }

    /// A user outside the table, who may run only these commands. A blank in its name keeps it apart from all others.
    public convenience init(builtIn name: String, commands: [String], rules others: [String] = []) {
        var rules = Rules(hasAllChannels: false)
        for rule in commands.map({ "+\($0)" }) + others {
            guard (try? rules.apply(Array(rule.utf8), hasAllChannels: false)) != nil else {
                invariantFailed("\(rule) is no rule")
            }
        }
        self.init(Array(name.utf8), rules)
    }

    /// Whether a client can log in with the password that has this SHA-256 digest.
    public func accepts(digest: [UInt8]) -> Bool {
        let isKnown = rules.passwords.count { Digest.areEqual($0, digest) } > 0
        return rules.isEnabled && (isKnown || rules.needsNoPassword)
    }

    /// Why the user may not run the command; nil if it may. For SKEIN.ONCE and SKEIN.ASK, that includes the command inside.
    public func denial(of request: Request, _ spec: CommandSpec) -> Denial? {
        guard !isUnrestricted, !spec.flags.contains(.noAuth) else { return nil }
        switch spec.scope {
        case .node(.sessionHelp): return nil
        case _ where spec.traits.contains(.needsNoPermission): return nil
        case .keyed where spec.hasOwnNamespace:
            return spec.namespace!.denial(of: request, spec, for: self)
        // They touch no data themselves, and client libraries and the gateway use them without being asked to. So they need
        // no rule that permits them.
        case .node(.openSession), .node(.once), .node(.ask):
            if !permits(command: spec),
                rules.selectors.contains(where: { $0.deniedByName.contains(spec.id) })
            {
                return Denial(.command, Array(spec.name.description.utf8))
            }
            if spec.carriedCommandStart == nil { return nil }
        default: break
        }
        if let start = spec.carriedCommandStart {
            let inner = request.dropFirst(start)
            // A carried command cannot carry another: that is refused when it is executed.
            guard case .found(let carried) = CommandTable.resolve(inner),
                carried.carriedCommandStart == nil
            else { return nil }
            return denial(of: inner, carried)
        }
        var furthest: Denial?
        for selector in rules.selectors {
            guard let denial = selector.denial(of: request, spec) else { return nil }
            if furthest.map({
                ($0.kind.rawValue, $0.position) < (denial.kind.rawValue, denial.position)
            }) ?? true {
                furthest = denial
            }
        }
        return furthest
    }

    /// Whether the user may run the command with some arguments.
    public func permits(command spec: CommandSpec) -> Bool {
        rules.selectors.contains { $0.commands[spec.id] }
    }

    /// Whether one selector permits the command, and to read all keys with these prefixes, or also to change them.
    public func permits(
        _ spec: CommandSpec, firstArgument: Word, onKeysBeginningWith prefixes: [Word], writes: Bool
    ) -> Bool {
        let argument = firstArgument.map(asciiLowercase)
        return rules.selectors.contains { selector in
            (selector.commands[spec.id]
                || selector.firstArguments[spec.id]?.contains(argument) == true)
                && prefixes.allSatisfy { selector.permitsAll(beginningWith: $0, writes: writes) }
        }
    }

    /// Like `denial(of:_:)`, for a command that was copied; nil too if it is not a command.
    public func denial(of words: [Word]) -> Denial? {
        let packed = PackedRequest(words)
        guard case .found(let spec) = CommandTable.resolve(packed.request) else { return nil }
        return denial(of: packed.request, spec)
    }
}

extension User {
    /// A user of the same name who may do nothing.
    public var withoutPermissions: User { User(name, Rules(hasAllChannels: false)) }

    /// Whether this user may read every key that `other` may. Patterns are compared literally, so it errs toward false.
    public func mayReadAllKeys(of other: User) -> Bool {
        let own = readPatterns
        return own.contains([UInt8(ascii: "*")]) || own.isSuperset(of: other.readPatterns)
    }

    private var readPatterns: Set<Word> {
        var patterns: Set<Word> = []
        for selector in rules.selectors {
            if selector.hasAllKeys { patterns.insert([UInt8(ascii: "*")]) }
            for pattern in selector.keys where pattern.reads { patterns.insert(pattern.text) }
        }
        return patterns
    }

    /// Whether some selector lets the user read a key, and so know its name.
    public func mayRead(_ key: Span<UInt8>) -> Bool {
        for selector in rules.selectors {
            if selector.hasAllKeys || selector.permits(key: key, reads: true, writes: false) {
                return true
            }
        }
        return false
    }
}
