// CONFIG GET and CONFIG SET, with the behaviour and texts of redis-server 7.0.

internal import Bytes
public import Settings

/// Why CONFIG SET changed nothing; the texts are Redis's.
public enum ConfigSetError: Error, Equatable, Sendable {
    /// A name without a value.
    case syntax
    /// No directive has this name.
    case unknown(String)
    case failed(directive: String, reason: String)

    /// The text of the error reply, with its code.
    public var reply: String {
        switch self {
        case .syntax: "ERR syntax error"
        case .unknown(let name):
            "ERR Unknown option or number of arguments for CONFIG SET - '\(name)'"
        case .failed(let directive, let reason):
            "ERR CONFIG SET failed (possibly related to argument '\(directive)') - \(reason)"
        }
    }
}

extension Configuration {
    /// The values whose names match one of `patterns` (globs, in any case), each once, in the
    /// table's order. Names without wildcards come first and keep the client's spelling.
    public func get(_ patterns: [String]) -> [(name: String, value: String)] {
        var found: [(name: String, value: String)] = []
        var globs: [Glob] = []
        var named: [String] = []
        for pattern in patterns {
            if pattern.utf8.contains(where: Self.isWildcard) {
                globs.append(Glob(Array(pattern.utf8).span, ignoringCase: true))
            } else if let directive = Directive.named(pattern), !named.contains(directive.name) {
                named.append(directive.name)
                found.append((pattern, directive.read(self)))
            }
        }
        for directive in Directive.all where !named.contains(directive.name) {
            let name = Array(directive.name.utf8)
            guard globs.indices.contains(where: { globs[$0].matches(name.span) }) else { continue }
            found.append((directive.name, directive.read(self)))
        }
        return found
    }

    /// Whether `byte` makes CONFIG GET treat a name as a pattern; a backslash does not.
    private static func isWildcard(_ byte: UInt8) -> Bool {
        byte == UInt8(ascii: "*") || byte == UInt8(ascii: "?") || byte == UInt8(ascii: "[")
    }

    /// Whether a directive already has this value, possibly written differently. Setting it again
    /// is allowed even for immutable directives, because some tools write the whole configuration.
    private func isSet(_ directive: Directive, to value: String) -> Bool {
        var changed = self
        let words = directive.takesWords ? Self.words(of: value) : [value]
        guard (try? directive.write(&changed, words)) != nil else { return false }
        return directive.read(changed) == directive.read(self)
    }

    /// Throws if a list among `arguments` (name, value, name, value ...) seems to end in a comment that was pasted from a file.
    /// These lists have no quotes, so words with a comment marker are values if no plain word follows them.
    /// Values that the cluster has stored are not checked, since all nodes must adopt them alike.
    public static func refuseComments(in arguments: [String]) throws(ConfigSetError) {
        for at in stride(from: 1, to: arguments.count, by: 2) {
            guard let directive = Directive.named(arguments[at - 1]), directive.takesWords else {
                continue
            }
            let marked = words(of: arguments[at]).map {
                ConfigurationLine.resemblesComment(Array($0.utf8))
            }
            guard marked.drop(while: { !$0 }).contains(false) else { continue }
            throw .failed(
                directive: directive.name,
                reason:
                    "the value seems to include a comment. Put values last if they contain #, or begin with ; or //"
            )
        }
    }

    /// Sets all of `arguments` (name, value, name, value ...), or none if one is refused.
    public mutating func set(_ arguments: [String]) throws(ConfigSetError) {
        guard arguments.count % 2 == 0 else { throw .syntax }
        var changed = self
        var directives: [Directive] = []
        for i in stride(from: 0, to: arguments.count, by: 2) {
            guard let directive = Directive.named(arguments[i]) else {
                throw .unknown(arguments[i])
            }
            guard !directives.contains(where: { $0.name == directive.name }) else {
                throw .failed(directive: arguments[i], reason: "duplicate parameter")
            }
            if !directive.isMutable, !isSet(directive, to: arguments[i + 1]) {
                throw .failed(directive: arguments[i], reason: "can't set immutable config")
            }
            directives.append(directive)
        }
        for (i, directive) in directives.enumerated() where directive.isMutable {
            let value = arguments[2 * i + 1]
            let words = directive.takesWords ? Self.words(of: value) : [value]
            do {
                try directive.write(&changed, words)
            } catch {
                throw .failed(directive: directive.name, reason: error.reason)
            }
        }
        // Ignore conflicts that existed before.
        let known = conflicts.map(\.reason)
        if let conflict = changed.conflicts.first(where: { !known.contains($0.reason) }) {
            let blamed = directives.last { conflict.directives.contains($0.name) }
            throw .failed(directive: blamed?.name ?? "", reason: conflict.reason)
        }
        self = changed
    }
}
