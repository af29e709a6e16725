internal import Bytes
public import Commands
public import Raft
internal import Settings

/// Rate-limits script output to the diagnostic log, so that it cannot drown out the lines that operators need.
struct ScriptLog {
    static let linesPerSecond = 100

    private var second = Instant(nanoseconds: 0)
    private var count = 0

    enum Admission { case taken, last, dropped }

    mutating func admit(now: Instant) -> Admission {
        if now - second >= .seconds(1) {
            second = now
            count = 0
        }
        count += 1
        if count < Self.linesPerSecond { return .taken }
        return count == Self.linesPerSecond ? .last : .dropped
    }
}

extension NodeContext {
    /// The configured `loglevel`. Lines below it must not count against the rate limit.
    private var leastLevel: Int {
        LogLevel.allCases.firstIndex(of: configuration.loglevel) ?? 0
    }

    /// Logs the lines that scripts passed to `redis.log`, each at its own level.
    public mutating func log(_ lines: [ScriptLogLine], ofScriptsIn group: GroupID) {
        for line in lines {
            guard let level = LogLine.Level(rawValue: line.level), line.level >= leastLevel else {
                continue
            }
            let admission = diagnostics.scriptLog.admit(now: now.boot)
            guard admission != .dropped else { continue }
            var text = ByteBuffer()
            MonitorLine.quote(line.text.span, to: &text)
            log(level, "script-log group=\(group) text=\"\(text.readable.text)\"")
            if admission == .last {
                log(.warning, "script-log-limit lines=\(ScriptLog.linesPerSecond) per=second")
            }
        }
    }
}
