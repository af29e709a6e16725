internal import Bytes
internal import Logging

/// Limits the log lines per second and counts the omitted ones, so that a flood of similar events
/// neither fills the disk nor slows the loop.
struct LineBudget {
    private let perSecond: Int
    private var second: Int64 = 0
    private var used = 0
    private var omitted = 0

    init(perSecond: Int = ServerLimits.logLinesPerSecond) { self.perSecond = perSecond }

    /// Whether one more line may be written now. `report` gets the number of lines omitted in an
    /// earlier second.
    mutating func admits(now: Instant, report: (Int) -> Void) -> Bool {
        let current = now.nanoseconds / 1_000_000_000
        if current != second {
            if omitted > 0 { report(omitted) }
            (second, used, omitted) = (current, 0, 0)
        }
        guard used < perSecond else {
            omitted += 1
            return false
        }
        used += 1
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
        if now >= forgetAt { (seen, forgetAt) = ([], now + .seconds(60)) }
        return seen.count < Self.linesMax && seen.insert(line).inserted
    }
}
