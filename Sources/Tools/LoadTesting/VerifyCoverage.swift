internal import ToolSupport
import Verification

/// Which kinds of commands have ever succeeded. A server that refuses all writes is trivially linearizable.
struct VerifyCoverage {
    /// A short run may send a rare command only during a fault.
    private static let failuresMin = 10

    /// A command's name, and its script if it has one.
    private typealias Kind = [[UInt8]]

    private var succeeded: Set<Kind> = []
    private var failures: [Kind: (count: Int, lastError: String)] = [:]

    mutating func note(successOf command: ClientCommand) {
        succeeded.insert(Self.kind(of: command))
    }

    /// - Parameter error: nil if no reply came.
    mutating func note(failureOf command: ClientCommand, error: String?) {
        let kind = Self.kind(of: command)
        let count = (failures[kind]?.count ?? 0) + 1
        failures[kind] = (count: count, lastError: error ?? "no reply")
    }

    /// Why the run proves too little; nil if it does not.
    var shortfall: String? {
        var errors: [String: String] = [:]
        for (kind, failure) in failures
        where failure.count >= Self.failuresMin && !succeeded.contains(kind) {
            errors[String(decoding: kind[0], as: UTF8.self)] = failure.lastError
        }
        let names = errors.keys.sorted()
        guard let first = names.first, let error = errors[first] else {
            return succeeded.isEmpty ? "no command has succeeded" : nil
        }
        let reason = printable(Array(error.utf8.prefix(400)))
        return "these commands have always failed: \(names.joined(separator: ", ")) (\(reason))"
    }

    private static func kind(of command: ClientCommand) -> Kind {
        let isScript = command.arguments[0].starts(with: "EVAL".utf8)
        return Array(command.arguments.prefix(isScript ? 2 : 1))
    }
}
