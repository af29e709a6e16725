public import Administration
public import ArgumentParser
import Glibc
public import JSONCoding
import Synchronization

/// `-o`. With JSON, standard output has only documents, one per line, and text for people goes to standard error.
public struct Output: ParsableArguments, Sendable {
    enum Format: String, ExpressibleByArgument, CaseIterable { case text, json }

    @Option(name: .shortAndLong, help: "The format of the output.")
    var output = Format.text

    /// Set while the arguments are parsed, before there are other threads.
    public nonisolated(unsafe) static var isJSON = false

    public init() {}

    public func validate() { if output == .json { Self.isJSON = true } }

    /// Prints a command's result in the format that was asked for.
    public static func result(_ document: JSON, text: () -> [String] = { [] }) {
        for line in isJSON ? [document.text] : text() { print(line) }
        flush()
    }

    /// Why standard output has lost something; 0 if it has not.
    private static let writeErrno = Atomic<Int32>(0)

    fileprivate static func flush() {
        if fflush(nil) != 0 { writeErrno.store(errno, ordering: .relaxed) }
    }

    /// Throws if some output could not be written, as to a file on a full disk.
    public static func checkWritten() throws {
        flush()
        let code = writeErrno.load(ordering: .relaxed)
        guard code != 0 else { return }
        throw failure("cannot write the output: \(String(cString: strerror(code)))")
    }

    /// Reports why a command has failed. Throw the result.
    public static func failure(_ message: String, code: Int32 = 1) -> ExitCode {
        if isJSON { print((["error": .string(message)] as JSON).text) }
        complain("skein: \(message)")
        return ExitCode(code)
    }
}

/// Prints a line for people at once, also into a pipe.
public func say(_ line: String) {
    guard !Output.isJSON else { return complain(line) }
    print(line)
    Output.flush()
}

/// Prints a line to standard error.
public func complain(_ text: String) { writeError(text + "\n") }

/// Asks the operator at the terminal.
public func isConfirmed(_ question: String) -> Bool {
    complain("\(question) [y/N]")
    return ["y", "yes"].contains(readLine()?.lowercased())
}

private func writeError(_ text: String) {
    let bytes = Array(text.utf8)
    _ = write(STDERR_FILENO, bytes, bytes.count)
}

/// The attributes of text on a terminal. Elsewhere, and with `NO_COLOR`, text stays plain.
public enum Style: Int {
    case bold = 1, faint = 2, red = 31, green, yellow, blue, magenta, cyan

    static let isOn =
        isatty(STDOUT_FILENO) == 1 && Login.environment("NO_COLOR") == nil
        && Login.environment("TERM") != "dumb"

    public func callAsFunction(_ text: String) -> String {
        Self.isOn ? "\u{1B}[\(rawValue)m\(text)\u{1B}[0m" : text
    }

    /// Colours a verdict, or the state of a node or group.
    public static func state(_ text: String) -> String {
        switch text.lowercased() {
        case "healthy", "up", "member", "settled", "myself": green(text)
        case "unavailable", "down", "refused", "no-majority", "no-leader", "disk-full": red(text)
        default: yellow(text)
        }
    }

    /// The columns that a text takes.
    static func width(of text: String) -> Int {
        var width = 0
        var isEscape = false
        for character in text {
            if character == "\u{1B}" { isEscape = true }
            if !isEscape { width += 1 } else if character == "m" { isEscape = false }
        }
        return width
    }
}

/// Lines with aligned columns. Empty cells show a dash.
public func table(_ head: [String], _ rows: [[String]]) -> [String] {
    let rows = [head.map { Style.bold($0) }] + rows.map { $0.map { $0.isEmpty ? "-" : $0 } }
    let widths = head.indices.map { column in rows.map { Style.width(of: $0[column]) }.max() ?? 0 }
    return rows.map { row in
        zip(row.dropLast(), widths).map {
            $0 + String(repeating: " ", count: $1 + 2 - Style.width(of: $0))
        }
        .joined() + row[row.count - 1]
    }
}

/// A key or value on one line. Bytes that are not printable text, which could control the terminal, become `\xNN`.
public func printable(_ bytes: [UInt8]) -> String {
    func escaped(_ byte: UInt8) -> String { (byte < 16 ? "\\x0" : "\\x") + String(byte, radix: 16) }
    guard let text = String(validating: bytes, as: UTF8.self) else {
        return bytes.map { (0x20..<0x7F).contains($0) ? String(Unicode.Scalar($0)) : escaped($0) }
            .joined()
    }
    return text.unicodeScalars.map {
        $0.properties.generalCategory == .control ? $0.utf8.map(escaped).joined() : String($0)
    }.joined()
}

/// A size for people: `12.3 MB`, `804 bytes`.
public struct FileSize: CustomStringConvertible {
    public let description: String

    public init(_ bytes: Int) {
        let (unit, name) = bytes < 10_000_000_000 ? (100_000, "MB") : (100_000_000, "GB")
        let tenths = (bytes + unit / 2) / unit
        description = bytes < 100_000 ? "\(bytes) bytes" : "\(tenths / 10).\(tenths % 10) \(name)"
    }
}

/// A latency for people: `412 us`, `2.3 ms`, `1.0 s`.
public func latency(_ microseconds: Int?) -> String {
    guard let microseconds else { return "-" }
    guard microseconds >= 1000 else { return "\(microseconds) us" }
    let (unit, name) = microseconds < 1_000_000 ? (100, "ms") : (100_000, "s")
    return "\(microseconds / unit / 10).\(microseconds / unit % 10) \(name)"
}

/// A progress line that is updated in place; printed only on a terminal, so not in a cron job's mail.
///
/// With `SKEIN_PROGRESS=lines` it is printed for another program instead: `progress PERCENT TEXT`, a line each time.
public struct ProgressLine {
    private static let isForProgram = Login.environment("SKEIN_PROGRESS") == "lines"
    static let isOnTerminal = isatty(STDERR_FILENO) == 1 && !isForProgram

    private var shownAt: Int64 = 0
    private var isOpen = false

    public init() {}

    /// - Parameter percent: shown as a bar in front of the text.
    public mutating func show(_ text: @autoclosure () -> String, percent: Int? = nil) {
        guard Self.isOnTerminal || Self.isForProgram, now() / 100 != shownAt else { return }
        shownAt = now() / 100
        guard !Self.isForProgram else { return complain("progress \(percent ?? 0) \(text())") }
        isOpen = true
        let bar = percent.map {
            "[\(String(repeating: "#", count: $0 / 4))\(String(repeating: ".", count: 25 - $0 / 4))] \($0) % "
        }
        // A line that wraps could not be erased.
        writeError(
            "\r\u{1B}[K" + ((bar ?? "") + text()).prefix(terminalSize(STDERR_FILENO).columns - 1))
    }

    public mutating func show(_ done: Int, of total: Int, _ text: @autoclosure () -> String) {
        show(text(), percent: min(100, max(0, done * 100 / max(1, total))))
    }

    /// Erases the line.
    public mutating func end() {
        guard isOpen else { return }
        isOpen = false
        writeError("\r\u{1B}[K")
    }
}

/// 80 by 24 if the descriptor is not a terminal.
public func terminalSize(_ descriptor: Int32) -> (columns: Int, rows: Int) {
    var size = winsize()
    guard ioctl(descriptor, UInt(TIOCGWINSZ), &size) == 0, size.ws_col > 0, size.ws_row > 0 else {
        return (80, 24)
    }
    return (Int(size.ws_col), Int(size.ws_row))
}

extension ClusterChange {
    /// Shows the progress, as a bar on a terminal and otherwise as lines, and prints the result.
    ///
    /// - Parameter seconds: 0 to return at once.
    public func show(waiting seconds: Int) async throws {
        guard seconds > 0 else {
            return Output.result(["change": .string(title), "complete": .bool(false)]) {
                ["begun: \(title)"]
            }
        }
        var line = ProgressLine()
        defer { line.end() }
        let result = try await follow(for: seconds) { progress in
            guard ProgressLine.isOnTerminal else { return complain("waiting: \(progress.text)") }
            line.show(progress.done, of: progress.total, progress.text)
        }
        line.end()
        Output.result([
            "change": .string(title), "complete": .bool(true), "result": .string(result),
        ]) { [result] }
    }
}

/// Columns of a table that appear only if some row has a value other than 0 in them.
public struct OptionalColumns {
    private let used: [(key: String, value: String)]

    /// - Parameter fields: for each title, the field of a row.
    public init(_ fields: KeyValuePairs<String, String>, of rows: JSON) {
        used = fields.filter { _, field in
            rows.elements.contains { !$0[field].plain.isEmpty && $0[field].integer != 0 }
        }
    }

    public var titles: [String] { used.map(\.key) }

    public func cells(of row: JSON) -> [String] { used.map { row[$0.value].plain } }
}
