public import ArgumentParser
internal import Dispatch
internal import Foundation
internal import JSONCoding
public import Logging
internal import NIOConcurrencyHelpers

/// The node's directives of the same names.
public struct LogOptions: ParsableArguments, Sendable {
    public enum Format: String, ExpressibleByArgument, CaseIterable, Sendable { case legacy, json }
    public enum Level: String, ExpressibleByArgument, CaseIterable, Sendable {
        case debug, verbose, notice, warning
    }

    @Option(help: "The file to append to, instead of standard output.")
    public var logfile: String?

    @Option(help: "Lines as Redis writes them, or one JSON object each.")
    public var logFormat = Format.legacy

    @Option(
        help:
            "With verbose, every request is logged. Otherwise only those that fail with a status from 500 on."
    )
    public var loglevel = Level.notice

    public init() {}
}

/// Writes lines in the node's formats, with the role `G`, or `gateway` in JSON.
///
/// No request waits for the file. Lines beyond a backlog are dropped, and counted in the next one that is written.
public struct GatewayLog: LogHandler {
    private static let backlogMax = 10_000
    /// An outage fails every request.
    private static let warningsPerSecondMax = 20

    private static let queue = DispatchQueue(label: "log")
    private static let counts = NIOLockedValueBox((waiting: 0, dropped: 0, second: 0, warnings: 0))
    /// Only `queue` uses it.
    private static let legacyDates = {
        let formatter = DateFormatter()
        formatter.locale = Locale(identifier: "en_US_POSIX")
        formatter.dateFormat = "dd MMM yyyy HH:mm:ss.SSS"
        return formatter
    }()

    private let path: String?
    private let isJSON: Bool
    public var metadata: Logger.Metadata = [:]
    public var logLevel: Logger.Level

    public init(_ options: LogOptions) {
        path = options.logfile
        isJSON = options.logFormat == .json
        logLevel =
            options.loglevel == .warning ? .warning : options.loglevel == .notice ? .notice : .info
    }

    public subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    public func log(event: LogEvent) {
        let now = Date()
        let level = event.level
        let message = "\(event.message)"
        let dropped: Int? = Self.counts.withLockedValue { counts in
            let second = Int(now.timeIntervalSince1970)
            if second != counts.second {
                counts.second = second
                counts.warnings = 0
            }
            if level >= .warning, logLevel > .info { counts.warnings += 1 }
            guard counts.waiting < Self.backlogMax,
                level < .warning || counts.warnings <= Self.warningsPerSecondMax
            else {
                counts.dropped += 1
                return nil
            }
            counts.waiting += 1
            return exchange(&counts.dropped, with: 0)
        }
        guard let dropped else { return }
        let fields =
            metadata.merging(event.metadata ?? [:]) { $1 }.map { ($0, "\($1)") }.sorted {
                $0.0 < $1.0
            }
            + (dropped > 0 ? [("lines_dropped", "\(dropped)")] : [])
        Self.queue.async {
            write(line(now, level, message, fields) + "\n")
            Self.counts.withLockedValue { $0.waiting -= 1 }
        }
    }

    /// Waits until the backlog is written, but at most a second: nobody may be reading the output.
    public static func flush() {
        let marker = DispatchWorkItem {}
        queue.async(execute: marker)
        _ = marker.wait(timeout: .now() + 1)
    }

    private func line(
        _ time: Date, _ level: Logger.Level, _ event: String, _ fields: [(String, String)]
    ) -> String {
        guard !isJSON else {
            let head: JSON = [
                "time": .string(
                    time.formatted(Date.ISO8601FormatStyle(includingFractionalSeconds: true))),
                "level": .string(level == .info ? "verbose" : level.rawValue),
                "pid": .integer(Int(getpid())),
                "role": "gateway", "event": .string(event),
            ]
            return JSON.object(head.fields + fields.map { ($0, .string($1)) }).text
        }
        let mark = level >= .warning ? "#" : level == .notice ? "*" : "-"
        // Quoting also keeps a caller from forging a line.
        let pairs = fields.map { name, value in
            " \(name)=\(value.utf8.allSatisfy { $0 > 0x22 && $0 < 0x7F } ? value : JSON.string(value).text)"
        }
        return "\(getpid()):G \(Self.legacyDates.string(from: time)) \(mark) \(event)"
            + pairs.joined()
    }

    /// The file is opened for each line, because only the node hears of a rotation.
    private func write(_ line: String) {
        let descriptor =
            path.map { open($0, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o640) } ?? STDOUT_FILENO
        _ = Foundation.write(descriptor, line, line.utf8.count)
        if path != nil { close(descriptor) }
    }
}
