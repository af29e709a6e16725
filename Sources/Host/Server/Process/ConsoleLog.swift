public import Bytes
internal import DataFiles
internal import Glibc
internal import JSONCoding
public import Logging
internal import NodeCore
internal import Synchronization

/// The diagnostic log: writes to standard output or a file, in Redis's line format, which log tools
/// understand:
///
///     4711:M 01 Aug 2026 12:00:00.123 * event key=value
///
/// The fields: process id, role (M leads a group, S follows, X neither yet), local time, level (`.`
/// debug, `-` verbose, `*` notice, `#` warning). Any thread may log, and none waits for the line to
/// be written (`LogWriter`).
public final class LogSink: Sendable {
    private let style: LogStyle
    private let writer: LogWriter
    /// The least urgent level that is written. All loggers share it, so that it can change at run
    /// time.
    private let minimum: Mutex<Logger.Level>
    /// The host's lines that are events, until the loop hands them to the engine.
    private let events = Mutex<[LogLine]>([])

    /// - Parameter path: the file to append to; empty for standard output.
    /// - Parameter isJSON: write each line as an object with `time`, `level`, `pid`, `role`, `event` and the event's fields.
    public init(path: String, level: Logger.Level, isJSON: Bool = false) throws {
        minimum = Mutex(level)
        let style = LogStyle(isJSON: isJSON)
        self.style = style
        writer = try LogWriter(path.isEmpty ? STDOUT_FILENO : Self.openFile(path), path: path) {
            style.line(
                .warning,
                "log-lines-dropped count=\($0) reason=\"the log could not be written as fast as it grew\""
            )
        }
    }

    static func openFile(_ path: String) throws(FileError) -> Int32 {
        let descriptor = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o640)
        guard descriptor >= 0 else { throw currentError("open the logfile", path) }
        return descriptor
    }

    /// Reopens the log file by name after it was renamed (SIGHUP, log rotation).
    public func reopen() { writer.reopen() }

    /// Waits until all lines are written, for at most `limit`: for the end of the process.
    @discardableResult
    public func flush(within limit: Interval = .seconds(1)) -> Bool { writer.flush(within: limit) }

    /// The least urgent level that is written.
    public var level: Logger.Level {
        get { minimum.withLock { $0 } }
        set { minimum.withLock { $0 = newValue } }
    }

    /// The node's role as a letter; part of every line.
    public var role: Unicode.Scalar {
        get { Unicode.Scalar(style.role.load(ordering: .relaxed)) }
        set { style.role.store(UInt8(ascii: newValue), ordering: .relaxed) }
    }

    func append(_ level: Logger.Level, _ text: String) { writer.append(style.line(level, text)) }

    /// Keeps a line of the host for `takeEvents`, if it is an event.
    func keep(_ line: LogLine) {
        guard EventLog.keeps(line) else { return }
        events.withLock { if $0.count < ServerLimits.logLinesPerSecond { $0.append(line) } }
    }

    func takeEvents() -> [LogLine] { events.withLock { exchange(&$0, with: []) } }
}

/// Formats log lines.
private final class LogStyle: Sendable {
    let role = Atomic<UInt8>(UInt8(ascii: "X"))
    private let process = getpid()
    private let isJSON: Bool

    init(isJSON: Bool) { self.isJSON = isJSON }

    /// Escapes line breaks in `text`, so that nobody can forge a line.
    func line(_ level: Logger.Level, _ text: String) -> [UInt8] {
        guard !isJSON else { return Array((object(level, text) + "\n").utf8) }
        let safe = text.contains { $0.isNewline } ? Self.escaped(text) : text
        let role = Unicode.Scalar(role.load(ordering: .relaxed))
        return Array(
            "\(process):\(role) \(Self.timestamp()) \(Self.letter(of: level)) \(safe)\n".utf8)
    }

    private func object(_ level: Logger.Level, _ text: String) -> String {
        let date = UTCTime.text(milliseconds: SystemClock.wallMilliseconds())
        let role =
            switch role.load(ordering: .relaxed) {
            case UInt8(ascii: "M"): "leader"
            case UInt8(ascii: "S"): "follower"
            default: "none"
            }
        var fields: [(String, JSON)] = [
            ("time", .string(date)),
            ("level", .string(level == .info ? "verbose" : level.rawValue)),
            ("pid", .integer(Int(process))), ("role", .string(role)),
        ]
        for (name, value) in LogFields.parse(text) {
            // An event's own field must not replace an earlier one.
            let isTaken = fields.contains { $0.0 == name }
            fields.append((isTaken ? "event_\(name)" : name, .string(value)))
        }
        return JSON.object(fields).text
    }

    private static func escaped(_ text: String) -> String {
        text.map { $0.isNewline ? "\\n" : String($0) }.joined()
    }

    private static func letter(of level: Logger.Level) -> Character {
        switch level {
        case .trace, .debug: "."
        case .info: "-"
        case .notice: "*"
        case .warning, .error, .critical: "#"
        }
    }

    private static func timestamp() -> String {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        var local = tm()
        localtime_r(&time.tv_sec, &local)
        let day = padded(Int(local.tm_mday), 2)
        let clock = [local.tm_hour, local.tm_min, local.tm_sec].map { padded(Int($0), 2) }
        let millisecond = padded(time.tv_nsec / 1_000_000, 3)
        return "\(day) \(months[Int(local.tm_mon)]) \(1900 + Int(local.tm_year)) "
            + "\(clock.joined(separator: ":")).\(millisecond)"
    }

    private static let months = [
        "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
    ]

    private static func padded(_ number: Int, _ width: Int) -> String {
        let digits = String(number)
        return String(repeating: "0", count: max(0, width - digits.count)) + digits
    }
}

/// Takes a line of the form `event key=value key="a text"` apart.
enum LogFields {
    /// `event` and the fields. What does not have that form is kept whole, as `message`.
    static func parse(_ text: String) -> [(String, String)] {
        var rest = text.unicodeScalars[...]
        func take(while isPart: (Unicode.Scalar) -> Bool) -> String {
            let part = rest.prefix(while: isPart)
            rest = rest[part.endIndex...]
            return String(part)
        }
        var fields = [("event", take { $0 != " " })]
        while rest.popFirst() != nil {
            let name = take { $0 != "=" && $0 != " " }
            guard rest.popFirst() == "=" else { return [fields[0], ("message", text)] }
            guard rest.first == "\"" else {
                fields.append((name, take { $0 != " " }))
                continue
            }
            rest = rest.dropFirst()
            fields.append((name, take { $0 != "\"" }))
            guard rest.popFirst() != nil, rest.first ?? " " == " " else {
                return [fields[0], ("message", text)]
            }
        }
        return fields
    }
}

/// The swift-log backend that writes to a `LogSink`.
public struct ConsoleLog: LogHandler {
    private let sink: LogSink
    public var metadata: Logger.Metadata = [:]
    public var metadataProvider: Logger.MetadataProvider?

    public init(_ sink: LogSink) { self.sink = sink }

    /// All loggers of a sink share its level.
    public var logLevel: Logger.Level {
        get { sink.level }
        set { sink.level = newValue }
    }

    public subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    public func log(event: LogEvent) {
        let fields = metadata.merging(event.metadata ?? [:]) { _, new in new }
        let suffix = fields.sorted { $0.key < $1.key }.map { " \($0.key)=\($0.value)" }
        let text = "\(event.message)" + suffix.joined()
        sink.append(event.level, text)
        // The engine has its own line for a shutdown.
        guard event.level >= .notice, !text.hasPrefix("shutdown ") else { return }
        sink.keep(LogLine(event.level == .notice ? .notice : .warning, text))
    }
}

extension Logger {
    public init(_ sink: LogSink) {
        self.init(label: "skein") { _ in ConsoleLog(sink) }
    }
}
