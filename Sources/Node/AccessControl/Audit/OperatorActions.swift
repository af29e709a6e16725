public import Commands
public import NodeCore
internal import RESP

/// Logs who has flushed data, or changed settings, users or the cluster. Unlike the audit log's, these lines are always
/// written, and become events. They never have passwords, ACL rules or keys.
public enum OperatorActions {
    private static let wordBytesMax = 64
    private static let wordsMax = 8

    private static let isFlushByID: [Bool] = CommandTable.all.map {
        [
            "flushall", "flushdb", "swapdb", "script|flush", "function|flush", "function|delete",
            "function|restore",
        ].contains($0.name.description)
    }

    /// Whether the command at this position of the command table discards keys, scripts or functions wholesale.
    static func isFlush(_ id: Int) -> Bool { isFlushByID[id] }

    /// Logs a flush that is about to be sent to the groups, or that a script has called.
    ///
    /// - Parameter client: nil if it has gone.
    private static func logFlush(
        _ id: Int, at site: CallSite, of client: AuditTrail.Client?, _ context: inout NodeContext
    ) {
        context.log(
            .notice,
            "flush-requested command=\(CommandTable.all[id].name) context=\(site.rawValue)"
                + (client.map { " " + fields(of: $0) } ?? ""))
    }

    /// Logs a script's calls of a command, if they are flushes.
    static func log(
        _ count: CallReport.Count, of client: AuditTrail.Client?, _ context: inout NodeContext
    ) {
        guard isFlush(count.command), count.calls > count.failed else { return }
        logFlush(count.command, at: .lua, of: client, &context)
    }

    /// Logs the flushes among a transaction's commands, given by their ids.
    public static func logFlushes(
        among commands: [UInt16], of client: @autoclosure () -> AuditTrail.Client,
        _ context: inout NodeContext
    ) {
        for id in commands where isFlush(Int(id)) {
            logFlush(Int(id), at: .multi, of: client(), &context)
        }
    }

    /// Logs a command that has succeeded or begun, if it is of interest.
    public static func log(
        _ request: NodeRequest, _ spec: CommandSpec,
        of client: @autoclosure () -> AuditTrail.Client,
        _ context: inout NodeContext
    ) {
        guard case .node(let command) = spec.scope else {
            // `skein import` probes with `SWAPDB 0 0`, which changes nothing.
            var isProbe: Bool {
                request.word(0) == "swapdb" && request.integer(1) == request.integer(2)
            }
            if isFlush(spec.id), !isProbe {
                logFlush(spec.id, at: .toplevel, of: client(), &context)
            }
            return
        }
        let (event, words): (String, ArraySlice<[UInt8]>)
        var arguments: [[UInt8]] { Redaction.redacted(request.arguments) }
        switch command {
        case .config(.set) where request.changesStoredDirectives:
            (event, words) = ("change-requested", arguments[2...])
        case .config(.set): return logSettings(request, by: fields(of: client()), &context)
        case .access(.setUser): (event, words) = ("users-changed", arguments[2...2])
        case .access(.deleteUsers), .access(.load):
            (event, words) = ("users-changed", arguments[2...])
        case .meet, .forget, .drain, .split, .merge, .transfer, .failover:
            (event, words) = ("change-requested", arguments[1...])
        default: return
        }
        let shown = words.prefix(wordsMax).map(escaped) + (words.count > wordsMax ? ["..."] : [])
        context.log(
            .notice,
            "\(event) command=\(spec.name) \(fields(of: client())) arguments=\"\(shown.joined(separator: " "))\""
        )
    }

    /// Logs a CONFIG SET that has succeeded for SKEIN.ASK. The client's address does not reach this node.
    public static func logSettings(
        _ request: NodeRequest, askedBy user: [UInt8], _ context: inout NodeContext
    ) {
        logSettings(request, by: "user=\"\(escaped(user))\"", &context)
    }

    private static func logSettings(
        _ request: NodeRequest, by client: String, _ context: inout NodeContext
    ) {
        let packed = PackedRequest(request.arguments)
        let secrets = Redaction.secrets(in: packed.request)
        for at in stride(from: 3, to: request.count, by: 2) {
            let (name, value) = (request.word(at - 1), request.arguments[at])
            // Only numbers and keywords are shown. A URL may have a password, and a prefix is part of a key.
            let isPlain =
                !secrets.contains(at) && !name.hasSuffix("pass") && !name.hasSuffix("prefixes")
                && value.allSatisfy { plainBytes.contains($0) }
            context.log(
                .notice,
                "setting-changed directive=\(escaped(Array(name.utf8))) \(client)"
                    + (isPlain ? " value=\"\(escaped(value))\"" : ""))
        }
    }

    private static let plainBytes = Set(
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789 .-%$".utf8)

    private static func fields(of client: AuditTrail.Client) -> String {
        "user=\"\(escaped(client.user))\" addr=\(client.address)"
    }

    /// Printable ASCII without quotes, so that a name can neither forge a field nor pass for another.
    private static func escaped(_ bytes: [UInt8]) -> String {
        var text = ""
        for byte in bytes.prefix(wordBytesMax) {
            if 0x20..<0x7F ~= byte, byte != 0x22, byte != 0x5C {
                text.unicodeScalars.append(UnicodeScalar(byte))
            } else {
                text += "\\x" + String(0x100 + Int(byte), radix: 16).dropFirst()
            }
        }
        return bytes.count > wordBytesMax ? text + "..." : text
    }
}

extension NodeRequest {
    /// Whether this CONFIG SET has the form `STORE directive ...` or `UNSET directive ...`.
    public var changesStoredDirectives: Bool { ["store", "unset"].contains(word(2)) }
}
