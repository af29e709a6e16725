internal import Bytes

/// Limits the log lines of each topic (`LogLine.topic`) and counts the omitted ones, so that a flood of similar events
/// neither fills the disk, nor slows the loop, nor hides other events.
struct LineBudget {
    /// What an unauthenticated client can cause has a limit per minute.
    private static let anonymousTopics: Set<Substring> = [
        "client-closed", "client-not-accepted", "login-failed",
    ]
    private static let anonymousPerMinute = 200

    private let perSecond: Int
    private var second: Int64 = 0
    private var used: [Substring: Int] = [:]
    private var omitted = 0

    init(perSecond: Int = ServerLimits.logLinesPerSecond) { self.perSecond = perSecond }

    /// Whether one more line may be written now. `report` gets the number of lines omitted in an
    /// earlier second.
    mutating func admits(_ topic: Substring, now: Instant, report: (Int) -> Void) -> Bool {
        let current = now.nanoseconds / 1_000_000_000
        if current != second {
            if omitted > 0 { report(omitted) }
            let isSameMinute = current / 60 == second / 60
            used = used.filter { isSameMinute && Self.anonymousTopics.contains($0.key) }
            second = current
            omitted = 0
        }
        let limit = Self.anonymousTopics.contains(topic) ? Self.anonymousPerMinute : perSecond
        guard used[topic, default: 0] < limit else {
            omitted += 1
            return false
        }
        used[topic, default: 0] += 1
        return true
    }
}

/// Admits each distinct line once a minute: a refused peer or client tries again several times a second.
struct RepeatedLines {
    /// Further distinct lines in one minute are left out.
    private static let linesMax = 256

    private var seen: Set<String> = []
    private var forgetAt = Instant(nanoseconds: .min)

    mutating func admits(_ line: String, now: Instant) -> Bool {
        if now >= forgetAt {
            seen = []
            forgetAt = now + .seconds(60)
        }
        return seen.count < Self.linesMax && seen.insert(line).inserted
    }
}
