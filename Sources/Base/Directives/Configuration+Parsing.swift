internal import Bytes
public import Settings

// The configuration file: one directive per line, with a name and values as `QuotedWords` splits
// them; `#` begins a comment line. If a directive is repeated, the last one counts. The command
// line's directives come after the file's.

extension Configuration {
    /// Parses a file and the command line's directives, and checks that they are consistent.
    ///
    /// - Parameters:
    ///   - text: the file's contents; empty if there is no file.
    ///   - name: the file's name, for errors.
    ///   - overrides: directives of the command line; see `overrides(from:)`.
    ///   - include: returns the contents of a file that an `include` line names, nil if it cannot
    ///     be read.
    public static func parse(
        file text: String, name: String, overrides: [(String, String)] = [],
        include: (String) -> String? = { _ in nil }
    ) throws(ConfigurationError) -> Configuration {
        var parser = ConfigurationParser()
        parser.readFile(text, name, depth: 0, include)
        for (name, value) in overrides { parser.override(name, value) }
        parser.checkAgreement()
        guard var error = parser.errors.first else { return parser.configuration }
        error.others = Array(parser.errors.dropFirst())
        throw error
    }

    /// The valid values in a file, without any check of the whole.
    public static func values(inFile text: String, include: (String) -> String?) -> Configuration {
        var parser = ConfigurationParser()
        parser.readFile(text, "", depth: 0, include)
        return parser.configuration
    }

    /// The directives in a command line: `--name value ...` and `--name=value`.
    public static func overrides(
        from arguments: [String]
    ) throws(ConfigurationError) -> [(String, String)] {
        var overrides: [(String, String)] = []
        var hasValue = true
        for argument in arguments {
            if argument.hasPrefix("--") {
                guard hasValue else { throw missingValue(overrides.last!.0) }
                let words = argument.dropFirst(2).split(
                    separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
                overrides.append((String(words[0]), words.count > 1 ? String(words[1]) : ""))
                hasValue = words.count > 1
            } else if overrides.isEmpty {
                throw ConfigurationError(
                    file: "command line", line: 0, directive: argument,
                    reason: "a directive begins with '--'")
            } else {
                let previous = overrides[overrides.count - 1].1
                overrides[overrides.count - 1].1 = hasValue ? "\(previous) \(argument)" : argument
                hasValue = true
            }
        }
        guard hasValue else { throw missingValue(overrides.last!.0) }
        return overrides
    }

    private static func missingValue(_ name: String) -> ConfigurationError {
        ConfigurationError(
            file: "command line", line: 0, directive: "--\(name)", reason: "a value is missing")
    }
}

private struct ConfigurationParser {
    struct Place {
        var file: String
        var line: Int
        var directive: String

        func error(_ reason: String) -> ConfigurationError {
            ConfigurationError(file: file, line: line, directive: directive, reason: reason)
        }
    }

    static let includeDepthMax = 16
    static let errorsMax = 100
    static let lineBytesMax = 64 << 10

    var configuration = Configuration()
    /// Where each directive was last set, in the order of setting.
    private var places: [(name: String, place: Place)] = []
    /// All errors, in the order of the file.
    private(set) var errors: [ConfigurationError] = []
    /// Directives with invalid values; they are not checked against others.
    private var failed: [String] = []

    mutating func readFile(
        _ text: String, _ file: String, depth: Int, _ include: (String) -> String?
    ) {
        var number = 0
        // Split by bytes, because Swift treats "\r\n" as one Character.
        for line in text.utf8.split(separator: 0x0A, omittingEmptySubsequences: false) {
            // Files that include each other would produce the same errors forever.
            guard errors.count < Self.errorsMax else { return }
            number += 1
            let place = Place(file: file, line: number, directive: "")
            do throws(ConfigurationError) {
                try readLine(Array(line), place, depth: depth, include)
            } catch {
                errors.append(error)
            }
        }
    }

    private mutating func readLine(
        _ line: [UInt8], _ linePlace: Place, depth: Int, _ include: (String) -> String?
    ) throws(ConfigurationError) {
        let raw = try Self.words(of: line, linePlace)
        let words = raw.map { String(decoding: $0, as: UTF8.self) }
        var place = linePlace
        guard let first = words.first else { return }
        place.directive = Self.shown(first, Array(words.dropFirst()))
        if first.asciiLowercased() == "user" {
            guard words.count > 1 else { throw place.error("wrong number of arguments") }
            return configuration.access.users.append(raw.dropFirst().map(\.self))
        }
        guard raw.allSatisfy({ String(validating: $0, as: UTF8.self) != nil }) else {
            throw linePlace.error("the line is not UTF-8")
        }
        guard first.asciiLowercased() == "include" else {
            return try set(first, Array(words.dropFirst()), place)
        }
        guard words.count == 2 else { throw place.error("wrong number of arguments") }
        guard depth < Self.includeDepthMax else {
            throw place.error("files include each other too deeply")
        }
        guard let included = include(words[1]) else { throw place.error("the file cannot be read") }
        readFile(included, words[1], depth: depth + 1, include)
    }

    /// A directive as errors quote it. They end up in the service's log.
    private static func shown(_ name: String, _ values: [String]) -> String {
        let isSecret = Directive.isSecret(name) && !values.isEmpty
        return ([name] + (isSecret ? ["(redacted)"] : values)).joined(separator: " ")
    }

    mutating func override(_ name: String, _ value: String) {
        let place = Place(file: "command line", line: 0, directive: Self.shown(name, [value]))
        if name == "user" {
            return configuration.access.users.append(
                Configuration.words(of: value).map { Array($0.utf8) })
        }
        let takesWords = Directive.named(name)?.takesWords ?? false
        do throws(ConfigurationError) {
            try set(name, takesWords ? Configuration.words(of: value) : [value], place)
        } catch {
            errors.append(error)
        }
    }

    private mutating func set(
        _ name: String, _ words: [String], _ place: Place
    ) throws(ConfigurationError) {
        guard let directive = Directive.named(name) else {
            guard Directive.ignored.contains(name.asciiLowercased()) else {
                // The value of a mistyped `requirepass` is a password.
                var place = place
                place.directive = name
                throw place.error("unknown directive")
            }
            if !configuration.ignoredDirectives.contains(name) {
                configuration.ignoredDirectives.append(name)
            }
            return
        }
        failed.append(directive.name)
        guard directive.takesWords ? !words.isEmpty : words.count == 1 else {
            throw place.error("wrong number of arguments")
        }
        // An empty word stands for an empty list.
        var values = directive.takesWords ? words.filter { !$0.isEmpty } : words
        if directive.accumulates, !values.isEmpty {
            values.insert(directive.read(configuration), at: 0)
        }
        do {
            try directive.write(&configuration, values)
        } catch {
            throw place.error(error.reason)
        }
        failed.removeLast()
        places.removeAll { $0.name == directive.name }
        places.append((directive.name, place))
    }

    /// Finds contradictory directives and reports each error where the last of them was set.
    mutating func checkAgreement() {
        for conflict in configuration.conflicts
        where !conflict.directives.contains(where: failed.contains) {
            let place = places.last { conflict.directives.contains($0.name) }?.place
            errors.append(
                (place ?? Place(file: "defaults", line: 0, directive: "")).error(conflict.reason))
        }
    }

    private static func words(of line: [UInt8], _ place: Place) throws(ConfigurationError)
        -> [[UInt8]]
    {
        guard let first = line.first(where: { !QuotedWords.isSpace($0) }),
            first != UInt8(ascii: "#")
        else { return [] }
        guard line.count <= lineBytesMax else { throw place.error("the line is too long") }
        var words: [[UInt8]] = []
        var splitter = QuotedWords(line.span)
        while true {
            var word = ByteBuffer()
            switch splitter.next(into: &word) {
            case .end: return words
            case .unbalancedQuotes: throw place.error("unbalanced quotes")
            case .word: words.append(word.copyBytes())
            }
        }
    }
}
