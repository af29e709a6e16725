internal import Access
internal import Bytes
internal import Commands
internal import Directives
public import RESP

/// Finds the arguments that MONITOR, the slow log and the audit log must not show.
///
/// A mistyped command may have its password anywhere. So where a command takes one, only the arguments that are known to be
/// something else are shown.
public enum Redaction {
    private static let ruleKeywords: Set<String> = [
        "on", "off", "nopass", "resetpass", "reset", "clearselectors", "sanitize-payload",
        "skip-sanitize-payload", "allkeys", "resetkeys", "allchannels", "resetchannels",
        "allcommands", "nocommands",
    ]

    /// The positions of the arguments that may be passwords, tokens, or values of etcd keys, among which Kubernetes keeps its secrets.
    public static func secrets(in request: Request) -> Set<Int> {
        var start = 0
        while let offset = carriedCommandOffset(in: request, at: start),
            start + offset < request.count
        {
            start += offset
        }
        return Set(ownSecrets(in: request.dropFirst(start)).map { start + $0 })
    }

    /// The arguments with their `secrets` replaced.
    public static func redacted(_ arguments: [[UInt8]]) -> [[UInt8]] {
        let packed = PackedRequest(arguments)
        let secrets = secrets(in: packed.request)
        return arguments.indices.map {
            secrets.contains($0) ? Array("(redacted)".utf8) : arguments[$0]
        }
    }

    private static func carriedCommandOffset(in request: Request, at start: Int) -> Int? {
        guard start + 1 < request.count else { return nil }
        if request.matches(start, "skein.once") { return CommandTable.onceCommandStart }
        if request.matches(start, "skein.ask") { return 2 }
        if request.matches(start, "acl"), request.matches(start + 1, "dryrun") { return 3 }
        let listsKeys =
            request.matches(start + 1, "getkeys") || request.matches(start + 1, "getkeysandflags")
        return request.matches(start, "command") && listsKeys ? 2 : nil
    }

    private static func ownSecrets(in request: Request) -> [Int] {
        guard request.count > 0 else { return [] }
        let arguments = 1..<request.count
        // A whole command line that was sent as one word.
        func hasBlank(_ at: Int) -> Bool {
            request[at].extracting(first: 256).copied.contains(0x20)
        }
        switch CommandTable.resolve(request) {
        case .unknown: return (hasBlank(0) ? [0] : []) + arguments
        case .unknownSubcommand: return arguments.filter { $0 > 1 || hasBlank($0) }
        case .found, .wrongArity: break
        }
        guard request.count > 1 else { return [] }
        if request.matches(0, "auth") || request.matches(0, "skein.proxy") {
            return Array(arguments)
        }
        if request.matches(0, "skein.standby") { return Array(arguments.dropFirst()) }
        if let namespace = CommandTable.lookup(request[0])?.namespace {
            return namespace.valuePositions(in: request)
        }
        if request.matches(0, "hello") { return secrets(inHello: request) }
        if request.matches(0, "migrate") { return secrets(inMigrate: request) }
        if request.matches(0, "config"), request.matches(1, "set") {
            return secrets(inConfigSet: request)
        }
        guard request.matches(0, "acl") else { return [] }
        var secrets: [Int] = []
        for at in arguments where !request[at].isEmpty {
            let isRule = at > 2 && request.matches(1, "setuser")
            let isSecret =
                isRule
                ? !isPlainRule(request[at].copied)
                : "><#!".utf8.contains(request[at][0]) || at == 2 && hasBlank(at)
            if isSecret {
                secrets.append(at)
            }
        }
        return secrets
    }

    private static func secrets(inHello request: Request) -> [Int] {
        var secrets: [Int] = []
        var at = request.integer(at: 1) == nil ? 1 : 2
        while at < request.count {
            if request.matches(at, "auth") {
                secrets += [at + 1, at + 2]
                at += 3
            } else if request.matches(at, "setname") {
                at += 2
            } else {
                secrets.append(at)
                at += 1
            }
        }
        return secrets
    }

    private static func secrets(inMigrate request: Request) -> [Int] {
        var secrets: [Int] = []
        for at in 1..<request.count {
            if request.matches(at, "auth") { secrets.append(at + 1) }
            if request.matches(at, "auth2") { secrets += [at + 1, at + 2] }
        }
        return secrets
    }

    private static func secrets(inConfigSet request: Request) -> [Int] {
        var secrets: [Int] = []
        for at in stride(from: 2, to: request.count, by: 2) {
            let name = request[at].extracting(first: 128).text
            if Directive.named(name) == nil {
                // Behind a secret, this may be the rest of a password with a blank.
                let isName =
                    secrets.isEmpty
                    && name.utf8.allSatisfy { $0 == 0x2D || asciiLowercase($0) &- 0x61 < 26 }
                secrets += isName ? [at + 1] : [at, at + 1]
            } else if Directive.isSecret(name) {
                secrets.append(at + 1)
            }
        }
        return secrets
    }

    /// Whether it consists of ACL rules other than passwords, perhaps in the parentheses of a selector.
    private static func isPlainRule(_ rule: [UInt8]) -> Bool {
        rule.split(separator: 0x20).allSatisfy { part in
            var word = part.drop { $0 == UInt8(ascii: "(") }
            if word.last == UInt8(ascii: ")") { word.removeLast() }
            guard let first = word.first else { return true }
            return "+-~%&".utf8.contains(first)
                || ruleKeywords.contains(String(decoding: word, as: UTF8.self).asciiLowercased())
        }
    }
}
