public import Bytes

/// Durations of the loop's turns, from the clock reading of the first event until the host has
/// carried out all results. During this time the loop serves nobody else. Waiting for events does
/// not count.
public struct TurnTimes {
    /// Turns with at least one event.
    public private(set) var count: Int64 = 0
    public private(set) var total = Interval(nanoseconds: 0)
    public private(set) var longest = Interval(nanoseconds: 0)
    /// The most CPU time that one turn used. The rest of a turn's duration the thread was waiting
    /// for a CPU.
    public private(set) var busiest = Interval(nanoseconds: 0)
    /// When the current turn began; nil before its first event.
    private var start: Instant?

    /// Called for each event; the first one begins the turn.
    public mutating func begin(at now: Instant) {
        if start == nil { start = now }
    }

    /// - Parameter used: CPU time of the loop's thread since the previous turn ended.
    /// - Returns: for how long the thread has not run during the turn.
    @discardableResult
    public mutating func end(at now: Instant, used: Interval) -> Interval {
        guard let start else { return Interval(nanoseconds: 0) }
        self.start = nil
        let time = max(now - start, Interval(nanoseconds: 0))
        count += 1
        total = total + time
        longest = max(longest, time)
        busiest = max(busiest, min(used, time))
        return time - min(used, time)
    }

    public func checkInvariants() {
        invariant(busiest <= longest && longest <= total, "a turn took longer than all together")
    }
}
