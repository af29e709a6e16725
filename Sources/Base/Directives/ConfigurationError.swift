/// Why a node does not start with this configuration.
public struct ConfigurationError: Error, Equatable, Sendable, CustomStringConvertible {
    /// The file's name, or `command line`.
    public let file: String
    /// The line number, from 1; 0 if there are no lines.
    public let line: Int
    /// The directive with its value, as written; empty if the error does not concern a single one.
    public let directive: String
    public let reason: String
    /// Further errors, so that an operator sees all of them at once.
    public internal(set) var others: [ConfigurationError] = []

    /// One line per error: `skein.conf:12: 'port 99999': argument must be ...`
    public var description: String {
        let place = line > 0 ? "\(file):\(line)" : file
        let text = directive.isEmpty ? "\(place): \(reason)" : "\(place): '\(directive)': \(reason)"
        return ([text] + others.map(\.description)).joined(separator: "\n")
    }
}
