internal import Bytes

/// A token bucket for the bytes of snapshots and old log entries that a node sends for replica moves (`replica-move-rate`).
///
/// The sender throttles, because it knows whether a group has its full redundancy. Repairs are exempt: a limit would only extend
/// the time in which another failure loses data.
struct MoveBudget {
    /// Unused time counts up to this. It spans two refills, so that a late one loses nothing.
    private static let burstMilliseconds = 200

    /// Bytes per second; 0 for no limit.
    private var rate = 0
    /// In thousandths of a byte, so that no rate is rounded to nothing. At most one piece per move below zero.
    private var balance = 0
    private var filledAt: Instant?

    /// Credits the time since the last call.
    ///
    /// - Parameter rate: bytes per second, at most 2^40; 0 for no limit.
    mutating func refill(rate: Int, now: Instant) {
        let elapsed = Int(now.milliseconds - (filledAt ?? now).milliseconds)
        balance = min(
            balance + rate * min(elapsed, Self.burstMilliseconds), rate * Self.burstMilliseconds)
        self.rate = rate
        filledAt = now
    }

    /// Bytes that may be sent now.
    var allowance: Int { max(0, balance / 1000) }

    mutating func charge(_ bytes: Int) { balance -= 1000 * bytes }

    /// Charges a piece; false if it must wait. A piece may overdraw the budget, because it may be larger than a burst.
    mutating func spend(_ bytes: Int) -> Bool {
        guard rate > 0 else { return true }
        guard balance > 0 else { return false }
        charge(bytes)
        return true
    }
}
