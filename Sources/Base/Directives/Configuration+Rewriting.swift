internal import Bytes
public import Settings

// CONFIG REWRITE.

extension Configuration {
    /// Changes the text of a configuration file so that it yields this configuration. Comments, the order, and lines whose
    /// values are right already stay as they are.
    ///
    /// - Parameters:
    ///   - current: what `text` yields now, with the files that it includes.
    ///   - users: for each user, the name and the rules; nil to leave the `user` lines alone.
    public func rewriting(_ text: String, of current: Configuration, users: [[[UInt8]]]?) -> String
    {
        var lines = ConfigurationLine.all(in: text).map { String(decoding: $0, as: UTF8.self) }
        if lines.last == "" { lines.removeLast() }
        func name(of line: String) -> String { Self.directiveName(of: line) }
        func replace(_ directive: String, with new: [String]) {
            let last = lines.lastIndex { name(of: $0) == directive }
            // An included file could override a line in front of it.
            let isInPlace =
                last.map { !lines[$0...].contains { name(of: $0) == "include" } } ?? false
            let (before, after) = (
                lines[..<(isInPlace ? last! : lines.count)], isInPlace ? lines[(last! + 1)...] : []
            )
            lines = before.filter { name(of: $0) != directive } + new + after
        }
        for directive in Directive.all
        where directive.name == directive.mainName && directive.name != "acl-reset"
            && directive.read(self) != directive.read(current)
        {
            let value = directive.read(self)
            let words = directive.takesWords ? Self.words(of: value) : [value]
            // The line must not add to those of an included file.
            let resets = directive.accumulates && lines.contains { name(of: $0) == "include" }
            replace(
                directive.name,
                with: (resets ? [directive.name + " \"\""] : []) + [
                    ([directive.name] + words.map { Self.quoted(value: Array($0.utf8)) }).joined(
                        separator: " ")
                ])
        }
        if var users {
            // A second line for a user of an included file would keep the node from starting.
            let included = Set(current.usersIncluded(by: text))
            users.removeAll { included.contains($0.first ?? []) }
            replace(
                "user",
                with: users.map { (["user"] + $0.map { Self.quoted($0) }).joined(separator: " ") })
        }
        return lines.map { $0 + "\n" }.joined()
    }

    /// The names of the users that come from included files, given the text of this configuration's main file.
    public func usersIncluded(by text: String) -> [[UInt8]] {
        var included = access.users.compactMap(\.first)
        for line in ConfigurationLine.all(in: text)
        where Self.directiveName(of: String(decoding: line, as: UTF8.self)) == "user" {
            let own = (try? ConfigurationLine(line))?.words.dropFirst().first
            if let at = included.firstIndex(where: { $0 == own }) { included.remove(at: at) }
        }
        return included
    }

    private static func directiveName(of line: String) -> String {
        let word = words(of: line)[0].asciiLowercased()
        return Directive.named(word)?.mainName ?? word
    }

    private static func quoted(value: [UInt8]) -> String {
        let text = quoted(value)
        return text.hasPrefix("\"") || !ConfigurationLine.resemblesComment(value)
            ? text : "\"\(text)\""
    }

    private static func quoted(_ word: [UInt8]) -> String {
        func isPlain(_ byte: UInt8) -> Bool { 0x20..<0x7F ~= byte && !"\"'\\".utf8.contains(byte) }
        let text = word.map {
            isPlain($0)
                ? String(UnicodeScalar($0)) : "\\x" + String(0x100 + Int($0), radix: 16).dropFirst()
        }.joined()
        return !word.isEmpty && word.allSatisfy(isPlain) && !word.contains(0x20)
            ? text : "\"\(text)\""
    }
}
