internal import Bytes
public import Settings

/// A setting with its name, and how to read and write it. The table is `Directive.all`.
public struct Directive: Sendable {
    /// When the value can change.
    public enum Change: Sendable {
        /// At run time, with CONFIG SET on this node.
        case atRunTime
        /// At run time, with CONFIG SET on any node. The configuration file gives only the first value.
        case clusterWide
        /// Only at a restart.
        case atStart
        /// Never: only one value is possible, but clients may ask for it.
        case never
    }

    /// Lower case.
    public let name: String
    public let change: Change
    /// Whether the value is a list of words.
    let takesWords: Bool
    /// Returns the value in the format of CONFIG GET.
    let read: @Sendable (Configuration) -> String
    /// Sets the value from one word, or several if `takesWords`.
    let write: @Sendable (inout Configuration, [String]) throws(ValueError) -> Void

    var isMutable: Bool { change == .atRunTime || change == .clusterWide }

    /// The name under which the value is stored and written: of two names for one setting, the newer.
    public var mainName: String {
        let aliases = [
            "lua-time-limit": "busy-reply-threshold",
            "commandlog-execution-slower-than": "slowlog-log-slower-than",
            "commandlog-slow-execution-max-len": "slowlog-max-len",
        ]
        return aliases[name]
            ?? name.split(separator: "-").map { $0 == "ziplist" ? "listpack" : $0 }.joined(
                separator: "-")
    }

    /// Whether the value that goes with this name may hold a password. That includes Redis's directives that Skein lacks.
    public static func isSecret(_ name: String) -> Bool {
        let name = name.asciiLowercased()
        return ["user", "masterauth", "primaryauth", "otlp-endpoint", "archive-url", "standby-of"]
            .contains(name)
            || name.hasSuffix("pass") || name.hasSuffix("password")
    }

    /// The value in the format of CONFIG GET.
    public func value(in configuration: Configuration) -> String { read(configuration) }

    /// The default in the format of CONFIG GET.
    public var defaultValue: String { read(Configuration()) }
}

// The kinds of values.
extension Directive {
    static func integer(
        _ name: String, _ field: any WritableKeyPath<Configuration, Int> & Sendable,
        _ range: ClosedRange<Int>, _ change: Change
    ) -> Directive {
        Directive(
            name: name, change: change, takesWords: false,
            read: { String($0[keyPath: field]) },
            write: { (configuration, words) throws(ValueError) in
                configuration[keyPath: field] = try parseInteger(words[0], in: range)
            })
    }

    static func bytes(
        _ name: String, _ field: any WritableKeyPath<Configuration, Int> & Sendable,
        _ range: ClosedRange<Int>, _ change: Change
    ) -> Directive {
        Directive(
            name: name, change: change, takesWords: false,
            read: { String($0[keyPath: field]) },
            write: { (configuration, words) throws(ValueError) in
                guard let value = memoryValue(words[0]) else {
                    throw ValueError("argument must be a memory value")
                }
                try check(value, in: range)
                configuration[keyPath: field] = value
            })
    }

    static func milliseconds(
        _ name: String, _ field: any WritableKeyPath<Configuration, Interval> & Sendable,
        _ range: ClosedRange<Int>, _ change: Change
    ) -> Directive {
        Directive(
            name: name, change: change, takesWords: false,
            read: { String($0[keyPath: field].milliseconds) },
            write: { (configuration, words) throws(ValueError) in
                let value = try parseInteger(words[0], in: range)
                configuration[keyPath: field] = .milliseconds(Int64(value))
            })
    }

    static func flag(
        _ name: String, _ field: any WritableKeyPath<Configuration, Bool> & Sendable,
        _ change: Change
    ) -> Directive {
        Directive(
            name: name, change: change, takesWords: false,
            read: { $0[keyPath: field] ? "yes" : "no" },
            write: { (configuration, words) throws(ValueError) in
                switch words[0].asciiLowercased() {
                case "yes": configuration[keyPath: field] = true
                case "no": configuration[keyPath: field] = false
                default: throw ValueError("argument must be 'yes' or 'no'")
                }
            })
    }

    static func choice<Value: RawRepresentable<String> & CaseIterable & Sendable>(
        _ name: String, _ field: any WritableKeyPath<Configuration, Value> & Sendable,
        _ change: Change
    ) -> Directive {
        Directive(
            name: name, change: change, takesWords: false,
            read: { $0[keyPath: field].rawValue },
            write: { (configuration, words) throws(ValueError) in
                guard let value = Value(rawValue: words[0].asciiLowercased()) else {
                    let names = Value.allCases.map(\.rawValue).joined(separator: ", ")
                    throw ValueError("argument(s) must be one of the following: \(names)")
                }
                configuration[keyPath: field] = value
            })
    }

    static func text(
        _ name: String, _ field: any WritableKeyPath<Configuration, String> & Sendable,
        _ change: Change,
        check: @escaping @Sendable (String) throws(ValueError) -> Void = { _ in }
    ) -> Directive {
        Directive(
            name: name, change: change, takesWords: false,
            read: { $0[keyPath: field] },
            write: { (configuration, words) throws(ValueError) in
                try check(words[0])
                configuration[keyPath: field] = words[0]
            })
    }

    /// One word in a form of its own.
    static func text(
        _ name: String, _ change: Change,
        read: @escaping @Sendable (Configuration) -> String,
        write: @escaping @Sendable (inout Configuration, String) throws(ValueError) -> Void
    ) -> Directive {
        Directive(
            name: name, change: change, takesWords: false, read: read,
            write: { (configuration, words) throws(ValueError) in
                try write(&configuration, words[0])
            })
    }

    static func words(
        _ name: String, _ change: Change,
        read: @escaping @Sendable (Configuration) -> String,
        write: @escaping @Sendable (inout Configuration, [String]) throws(ValueError) -> Void
    ) -> Directive {
        Directive(
            name: name, change: change, takesWords: true, read: read, write: write)
    }

    /// A Redis directive with only one possible value here; `reason` explains why.
    static func fixed(_ name: String, _ value: String, _ reason: String) -> Directive {
        Directive(
            name: name, change: .never, takesWords: true, read: { _ in value },
            write: { (_, words) throws(ValueError) in
                guard words.joined(separator: " ").asciiLowercased() == value else {
                    throw ValueError("only '\(value)' is possible: \(reason). Delete this line")
                }
            })
    }

    static func parseInteger(_ word: String, in range: ClosedRange<Int>) throws(ValueError) -> Int {
        guard let value = strictInteger(word) else {
            throw ValueError("argument couldn't be parsed into an integer")
        }
        try check(value, in: range)
        return value
    }

    static func check(_ value: Int, in range: ClosedRange<Int>) throws(ValueError) {
        guard range.contains(value) else {
            throw ValueError(
                "argument must be between \(range.lowerBound) and \(range.upperBound) inclusive")
        }
    }
}
