/// How much work a turn spends on changed keys.
///
/// A burst of writes is indexed in short slices. While writes keep arriving faster than that, the budget doubles in each turn
/// until the indexes keep up. The longer turns are the backpressure on the writers.
///
/// Rejected: refusing forwarded writes, which would starve them in favor of local ones; and delaying apply, which would put a new
/// backlog in front of every query.
struct WriteBudget {
    /// 16 times the usual 16 ms of all groups is the quarter of a second for which a query may block, too.
    private static let factorMax = 16

    /// The budget without a backlog, in units of `Work`.
    var base = Work.millisecond
    /// Whether keys have changed in this turn.
    var hasInflow = false
    private var factor = 1
    private var wasBehind = false

    var current: Int { hasInflow ? base * factor : base }

    /// Call it once per turn, with the work that was done on `current`.
    mutating func endTurn(after work: Work) {
        if exchange(&hasInflow, with: false) {
            if work.isExhausted, wasBehind {
                factor = min(2 * factor, Self.factorMax)
            } else if 4 * work.spent < base * factor {
                factor = max(factor / 2, 1)
            }
        }
        wasBehind = work.isExhausted
    }
}
