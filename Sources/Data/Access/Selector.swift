public import Bytes
internal import Commands
internal import RESP

/// An argument of a command, a name, or a rule.
public typealias Word = [UInt8]

/// Why a user may not run a command.
public struct Denial: Equatable, Sendable {
    /// Ordered by how far the command got. If no selector permits it, the furthest denial is reported.
    public enum Kind: UInt8, Sendable {
        case command, key, channel
        /// SORT's BY and GET can name any key.
        case sortBy, sortGet
    }

    public let kind: Kind
    /// The command's name, the key, the channel or the pattern.
    public let object: Word
    /// The index of `object` among the arguments.
    let position: Int

    public init(_ kind: Kind, _ object: Word, at position: Int = 0) {
        self.kind = kind
        self.object = object
        self.position = position
    }

    /// The error for a client that is authenticated as `user`.
    public func error(for user: Word) -> String {
        (isLate ? "ERR " : "NOPERM ") + reason(for: user)
    }

    private func reason(for user: Word) -> String {
        switch kind {
        case .command:
            "User \(user.span.text) has no permissions to run the '\(object.span.text)' command"
        case .key: "No permissions to access a key"
        case .channel: "No permissions to access a channel"
        case .sortBy: "BY option of SORT denied due to insufficient ACL permissions."
        case .sortGet: "GET option of SORT denied due to insufficient ACL permissions."
        }
    }

    /// Whether Redis finds this only while it executes the command, so that MULTI queues it.
    public var isLate: Bool { kind == .sortBy || kind == .sortGet }

    /// The error for `redis.call`, without its code.
    public func scriptError(for user: Word) -> String {
        "ACL failure in script: " + reason(for: user)
    }

    /// The element of EXEC's reply, for a command that was permitted when it was queued.
    public func transactionError(for user: Word) -> String {
        let reason =
            switch kind {
            case .command: "no permission to execute the command or subcommand"
            case .key: "no permission to touch the specified keys"
            case .channel: "no permission to access one of the channels used as arguments"
            case .sortBy, .sortGet: ""
            }
        return isLate
            ? error(for: user)
            : "NOPERM ACLs rules changed between MULTI and EXEC, and now deny this command: \(reason)"
    }
}

/// One set of permissions: a command is permitted if one selector permits it with all its keys and channels.
public struct Selector: Sendable {
    public struct KeyPattern: Sendable {
        let text: Word
        public let glob: Glob
        public var reads, writes: Bool
    }

    /// By the ids of the command table.
    public var commands = [Bool](repeating: false, count: CommandTable.all.count)
    /// Commands that are permitted only with one of these first arguments (`+select|0`), in lower case.
    var firstArguments: [Int: [Word]] = [:]
    /// The rules that led to `commands`. They are stored instead of it, so that `+@read` covers commands of later versions.
    public var commandRules = [Word("-@all".utf8)]
    /// The commands that a rule denies by name, and not merely by category.
    var deniedByName: Set<Int> = []
    public var hasAllKeys = false
    public var keys: [KeyPattern] = []
    var hasAllChannels: Bool
    var channels: [(text: Word, glob: Glob)] = []

    init(hasAllChannels: Bool) { self.hasAllChannels = hasAllChannels }

    var permitsEverything: Bool {
        hasAllKeys && hasAllChannels && commandRules == [Word("+@all".utf8)]
    }

    func denial(of request: Request, _ spec: CommandSpec) -> Denial? {
        guard
            commands[spec.id]
                || request.count > 1
                    && firstArguments[spec.id]?.contains(request[1].copied.map(asciiLowercase))
                        == true
        else { return Denial(.command, Array(spec.name.description.utf8)) }
        return (hasAllKeys ? nil : keyDenial(of: request, spec))
            ?? (hasAllChannels ? nil : channelDenial(of: request, spec))
    }

    // MARK: Keys

    private func keyDenial(of request: Request, _ spec: CommandSpec) -> Denial? {
        var denied: Int?
        spec.forEachKeyUse(of: request) { position, flags in
            let (reads, writes) = (
                flags.contains(.access), !flags.isDisjoint(with: [.insert, .update, .delete])
            )
            guard denied == nil, !flags.contains(.notKey),
                !permits(key: request[position], reads: reads, writes: writes)
            else { return }
            denied = position
        }
        if let denied { return Denial(.key, request[denied].copied, at: denied) }
        switch spec.scope {
        case .everyGroup(.range):
            return readsAll(from: request[1].copied, upTo: request[2].copied)
                ? nil : Denial(.key, request[1].copied)
        // Filtering would not do: how far a cursor has moved tells whether a key begins with the prefix.
        case .node(.changes):
            let prefix = request[1].copied
            return permitsAll(beginningWith: prefix, writes: false) ? nil : Denial(.key, prefix)
        // A filtered RANDOMKEY would reply nil, which means that the database is empty.
        case .node(.snapshot), .node(.sync), .node(.archive), .everyGroup(.randomKey):
            return readsAllKeys ? nil : Denial(.key, Array("*".utf8))
        case .keyed where spec.crossGroup == .sort:
            return readsAllKeys ? nil : Self.sortDenial(of: request)
        default: return nil
        }
    }

    func permits(key: Span<UInt8>, reads: Bool, writes: Bool) -> Bool {
        for pattern in keys where (pattern.reads || !reads) && (pattern.writes || !writes) {
            if Glob.matchesAll(pattern.text.span) || pattern.glob.matchesAlone(key) { return true }
        }
        return false
    }

    /// Whether it may read every key with this prefix, or also change it.
    func permitsAll(beginningWith prefix: Word, writes: Bool) -> Bool {
        func isCovered(by permits: (_ reads: Bool, _ writes: Bool) -> Bool) -> Bool {
            keys.contains {
                permits($0.reads, $0.writes) && prefix.starts(with: $0.glob.prefix)
                    && (Glob.matchesAll($0.text.span)
                        || $0.text == $0.glob.prefix + [UInt8(ascii: "*")])
            }
        }
        return hasAllKeys
            || isCovered { reads, _ in reads } && (!writes || isCovered { _, writes in writes })
    }

    private var readsAllKeys: Bool { keys.contains { $0.reads && Glob.matchesAll($0.text.span) } }

    /// Whether one pattern `prefix*` covers the range. An empty `end` has no bound.
    private func readsAll(from start: Word, upTo end: Word) -> Bool {
        readsAllKeys
            || keys.contains { pattern in
                let prefix = pattern.glob.prefix
                guard pattern.reads, pattern.text == prefix + [UInt8(ascii: "*")],
                    let last = prefix.last
                else { return false }
                return start.starts(with: prefix)
                    && (end.starts(with: prefix)
                        || last < 0xFF && end == prefix.dropLast() + [last + 1])
            }
    }

    private static func sortDenial(of request: Request) -> Denial? {
        var position = 2
        while position + 1 < request.count {
            let value = request[position + 1].copied
            if request.matches(position, "get") { return Denial(.sortGet, value) }
            if request.matches(position, "by"), value.contains(UInt8(ascii: "*")) {
                return Denial(.sortBy, value)
            }
            position +=
                request.matches(position, "limit")
                ? 3 : request.matches(position, "by") || request.matches(position, "store") ? 2 : 1
        }
        return nil
    }

    // MARK: Channels

    private func channelDenial(of request: Request, _ spec: CommandSpec) -> Denial? {
        let (end, isPattern) =
            switch spec.scope {
            case .node(.publish): (2, false)
            case .node(.subscribe(let kind)): (request.count, kind == .pattern)
            default: (1, false)
            }
        for position in 1..<end where !permits(channel: request[position], isPattern: isPattern) {
            return Denial(.channel, request[position].copied, at: position)
        }
        return nil
    }

    /// A pattern is permitted only if it is one of the selector's, to the letter.
    func permits(channel: Span<UInt8>, isPattern: Bool) -> Bool {
        for (text, glob) in channels
        where isPattern ? channel.hasSameBytes(as: text.span) : glob.matchesAlone(channel) {
            return true
        }
        return hasAllChannels
    }
}
