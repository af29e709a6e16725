internal import Bytes
public import Settings

// The configuration file: one directive per line, with a name and values as `ConfigurationLine`
// splits them. If a directive is repeated, the last one counts. The command line's directives come
// after the file's.

extension Configuration {
    /// A file that an `include` line names.
    public typealias IncludedFile = (name: String, text: String)
    /// Reads the files that the name or pattern of an `include` line stands for.
    public typealias Include = (String) throws(ValueError) -> [IncludedFile]

    /// Parses a file and the command line's directives, and checks that they are consistent.
    ///
    /// - Parameters:
    ///   - text: the file's contents; empty if there is no file.
    ///   - name: the file's name, for errors.
    ///   - overrides: directives of the command line; see `overrides(from:)`.
    ///   - include: reads the files of an `include` line.
    public static func parse(
        file text: String, name: String, overrides: [(String, String)] = [],
        include: Include = { (_) throws(ValueError) in throw ValueError("the file cannot be read") }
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
    public static func values(inFile text: String, include: Include) -> Configuration {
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

    var configuration = Configuration()
    /// Where each directive was last set, in the order of setting.
    private var places: [(name: String, place: Place)] = []
    /// All errors, in the order of the file.
    private(set) var errors: [ConfigurationError] = []
    /// Directives with invalid values; they are not checked against others.
    private var failed: [String] = []

    mutating func readFile(
        _ text: String, _ file: String, depth: Int, _ include: Configuration.Include
    ) {
        guard !text.utf8.contains(0) else {
            let reason = "this is UTF-16, or no text at all: save the file as UTF-8"
            return errors.append(Place(file: file, line: 0, directive: "").error(reason))
        }
        for (index, line) in ConfigurationLine.all(in: text).enumerated() {
            // Files that include each other would produce the same errors forever.
            guard errors.count < Self.errorsMax else { return }
            let place = Place(file: file, line: index + 1, directive: "")
            do throws(ConfigurationError) {
                try readLine(line, place, depth: depth, include)
            } catch {
                errors.append(error)
            }
        }
    }

    private mutating func readLine(
        _ bytes: [UInt8], _ linePlace: Place, depth: Int, _ include: Configuration.Include
    ) throws(ConfigurationError) {
        let line: ConfigurationLine
        do { line = try ConfigurationLine(bytes) } catch { throw linePlace.error(error.reason) }
        let words = line.words.map { String(decoding: $0, as: UTF8.self) }
        var place = linePlace
        guard let first = words.first else { return }
        place.directive = Self.shown(first, Array(words.dropFirst()))
        if first.asciiLowercased() == "user" {
            guard words.count > 1 else { throw place.error("wrong number of arguments") }
            return configuration.access.users.append(Array(line.words.dropFirst()))
        }
        guard line.words.allSatisfy({ String(validating: $0, as: UTF8.self) != nil }) else {
            throw linePlace.error("the line is not UTF-8")
        }
        if first.asciiLowercased() == "include" {
            do {
                try line.refuseComment(inList: false)
                return try readIncluded(Array(words.dropFirst()), depth: depth + 1, include)
            } catch { throw place.error(error.reason) }
        }
        if let directive = Directive.named(first) {
            do { try line.refuseComment(inList: directive.takesWords) } catch {
                failed.append(directive.name)
                throw place.error(error.reason)
            }
        }
        try set(first, Array(words.dropFirst()), place)
    }

    private mutating func readIncluded(
        _ words: [String], depth: Int, _ include: Configuration.Include
    ) throws(ValueError) {
        guard words.count == 1 else { throw ValueError("wrong number of arguments") }
        guard depth <= Self.includeDepthMax else {
            throw ValueError("files include each other too deeply")
        }
        for file in try include(words[0]) { readFile(file.text, file.name, depth: depth, include) }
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
            if let reason = RedisDirectives.objection(to: name) {
                // The value of a mistyped `requirepass` is a password.
                var place = place
                place.directive = name
                throw place.error(reason)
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
}
