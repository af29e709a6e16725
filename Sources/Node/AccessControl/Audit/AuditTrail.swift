public import Access
internal import Bytes
public import Commands
public import NodeCore
public import RESP
internal import Settings

/// Composes the lines of the audit log: docs/operating/security.md describes them.
public struct AuditTrail {
    private static let wordsMax = 64
    private static let wordBytesMax = 256

    /// The connection that a line is about.
    public struct Client {
        let id: Int64
        let address: String
        let user: Word
        let database: Int
        let isLoggedIn: Bool

        /// - Parameter user: nil if it has not authenticated.
        public init(id: Int64, address: String, user: Word?, database: Int) {
            self.id = id
            self.address = address
            self.user = user ?? User.defaultName
            self.database = database
            isLoggedIn = user != nil
        }

        /// The address without the port.
        var host: Substring { address[..<(address.lastIndex(of: ":") ?? address.endIndex)] }
    }

    public let isOn: Bool
    /// `audit-commands`.
    let categories: CommandCategories
    /// For the host, at the end of the turn.
    private var lines: [String] = []
    private var floods = AuditFloodLimit()

    init(_ directives: AccessDirectives) {
        isOn = !directives.auditFile.isEmpty
        categories = CommandCategories(named: directives.auditedCategories) ?? []
    }

    /// Whether the command is recorded whatever `audit-commands` says.
    static func isAdministrative(_ spec: CommandSpec) -> Bool {
        switch spec.scope {
        case .everyGroup(.flush), .everyGroup(.swapDatabases), .everyGroup(.scripts(.kill)): true
        case .everyGroup(.scripts(.change)): spec.script != .loadScript
        default: spec.flags.contains(.admin)
        }
    }

    /// - Parameter details: further fields, each a name and JSON.
    public mutating func record(
        _ event: String, result: String, user: Word, _ details: [(String, String)] = [],
        of client: Client,
        _ context: borrowing NodeContext
    ) {
        guard isOn else { return }
        // A node with stale users refuses all of its clients' traffic.
        var isOpenToAll: Bool { context.access.users[user]?.rules.needsNoPassword == true }
        let mayFlood =
            event == "login"
            ? result != "ok" || isOpenToAll
            : !client.isLoggedIn || result == "stale users" || event == "denied" && isOpenToAll
        guard mayFlood else {
            return lines.append(Self.line(event, result, user, details, client, context))
        }
        let source = AuditFloodLimit.Source(
            event: event, result: result, host: String(client.host),
            user: context.access.users[user]?.name ?? [])
        guard floods.admits(source, now: context.now) else { return }
        let line = Self.line(event, result, user, details, client, context)
        floods.bytes += line.utf8.count
        lines.append(line)
    }

    /// Records a command that was refused because the client is not authenticated, or the node's users are stale.
    public mutating func recordRefusal(
        _ spec: CommandSpec, of client: Client, _ context: borrowing NodeContext
    ) {
        record(
            "denied", result: client.isLoggedIn ? "stale users" : "no login",
            user: client.isLoggedIn ? client.user : [],
            [("object", Self.json(spec.name.description.utf8))], of: client, context)
    }

    /// Hands the turn's lines to the host, with one for the events of each source that were only counted.
    public mutating func flush(into outbox: inout Outbox, _ context: borrowing NodeContext) {
        guard isOn else { return }
        defer { outbox.auditLines += exchange(&lines, with: []) }
        for tally in floods.takeDue(now: context.now.boot, isFinal: context.isShuttingDown) {
            let source = tally.source
            lines.append(
                Self.line(
                    source.event, source.result, source.user,
                    [("count", "\(tally.count)"), ("since_ms", "\(tally.since)")],
                    Client(id: 0, address: source.host, user: [], database: 0), context))
        }
    }

    private static func line(
        _ event: String, _ result: String, _ user: Word, _ details: [(String, String)],
        _ client: Client, _ context: borrowing NodeContext
    ) -> String {
        let fields =
            [
                ("time_ms", "\(context.now.wall)"),
                ("node", Self.json(context.configuration.nodeName.utf8)),
                ("event", Self.json(event.utf8)), ("user", Self.json(user)),
                ("addr", Self.json(client.address.utf8)),
                ("client", "\(client.id)"), ("result", Self.json(result.utf8)),
            ] + details
        return "{" + fields.map { "\"\($0)\":\($1)" }.joined(separator: ",") + "}"
    }

    /// Records a command if it is administrative or in `categories`: the former with its arguments except passwords, the
    /// latter with its keys.
    public mutating func record(
        _ request: Request, _ spec: CommandSpec, result: String, of client: Client,
        _ context: borrowing NodeContext
    ) {
        if let start = spec.carriedCommandStart {
            let inner = request.dropFirst(start)
            guard case .found(let carried) = CommandTable.resolve(inner),
                carried.carriedCommandStart == nil
            else { return }
            return record(inner, carried, result: result, of: client, context)
        }
        if case .node(.proxy) = spec.scope {
            for namespace in CommandTable.namespaces {
                for name in namespace.periodicCommands where request.matches(2, name) { return }
            }
        }
        // The node's own archiver polls all the time, and can only read.
        if client.user == Login.archiverUser.name { return }
        // A standby's follower only repeats what the primary has audited.
        if client.user == Login.followerUser.name { return }
        // The Kubernetes operator polls these. Its changes are recorded.
        if client.user == Login.operatorUser.name,
            ["config|get", "acl|getuser"].contains(spec.name.description)
        {
            return
        }
        let isAdministrative = Self.isAdministrative(spec)
        guard isAdministrative || !categories.isDisjoint(with: spec.categories) else { return }
        var words: [String] = []
        if isAdministrative {
            let secrets = Redaction.secrets(in: request)
            let isAccess = request.matches(0, "acl")
            var bytesLeft =
                isAccess ? EngineLimits.accessCommandBytesMax : Self.wordsMax * Self.wordBytesMax
            for at in 1..<request.count where bytesLeft > 0 {
                let limit = isAccess ? bytesLeft : Self.wordBytesMax
                let word = request[at].extracting(first: limit + 1).copied
                // A mistyped rule may have a password anywhere.
                let isSecret =
                    secrets.contains(at)
                    || isAccess && result == "error" && word.contains(where: "<>".utf8.contains)
                words.append(isSecret ? "\"(redacted)\"" : Self.json(word, limit: limit))
                bytesLeft -= word.count + 1
            }
        } else if let namespace = spec.namespace, case .keyed = spec.scope {
            words = namespace.auditedKeys(
                of: request, spec, countMax: Self.wordsMax, bytesMax: Self.wordBytesMax
            ).map { Self.json($0) }
        } else {
            spec.keys.forEachKey(of: request) {
                if words.count < Self.wordsMax {
                    words.append(
                        Self.json(request[$0].extracting(first: Self.wordBytesMax + 1).copied))
                }
            }
        }
        record(
            isAdministrative ? "admin" : "command", result: result, user: client.user,
            [
                ("command", Self.json(spec.name.description.utf8)), ("db", "\(client.database)"),
                ("argc", "\(request.count)"),
                (isAdministrative ? "args" : "keys", "[" + words.joined(separator: ",") + "]"),
            ], of: client, context)
    }

    /// Whether a script's calls of the command with this id must be passed to `record`.
    public static func recordsCalls(of command: Int, isOn: Bool) -> Bool {
        isOn || OperatorActions.isFlush(command)
    }

    /// Records that a script has called a command, also as an operator's action. Its arguments do not reach this node.
    ///
    /// - Parameter client: nil if it has gone.
    public mutating func record(
        _ count: CallReport.Count, of client: Client?, _ context: inout NodeContext
    ) {
        OperatorActions.log(count, of: client, &context)
        let spec = CommandTable.all[count.command]
        let isAdministrative = Self.isAdministrative(spec)
        guard count.calls > 0, isAdministrative || !categories.isDisjoint(with: spec.categories)
        else { return }
        let client = client ?? Client(id: 0, address: "", user: [], database: 0)
        record(
            isAdministrative ? "admin" : "command",
            result: count.failed == count.calls ? "error" : "ok", user: client.user,
            [
                ("command", Self.json(spec.name.description.utf8)), ("context", "\"lua\""),
                ("calls", "\(count.calls)"),
            ],
            of: client, context)
    }

    /// A JSON string in which each byte is one character, so that binary names survive. Long ones end in `...`.
    static func json(_ bytes: some Collection<UInt8>, limit: Int = wordBytesMax) -> String {
        var text = "\""
        for byte in bytes.prefix(limit) {
            if 0x20..<0x7F ~= byte, byte != 0x22, byte != 0x5C {
                text.unicodeScalars.append(UnicodeScalar(byte))
            } else {
                text += "\\u00" + String(0x100 + Int(byte), radix: 16).dropFirst()
            }
        }
        return text + (bytes.count > limit ? "...\"" : "\"")
    }
}
