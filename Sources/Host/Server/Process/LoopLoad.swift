internal import Bytes
internal import DataFiles

/// Measures for how much of the time the loop's thread runs or waits for a processor.
///
/// Under a CPU quota, the thread mostly waits between its turns. So neither its CPU time nor the turns' duration would show
/// that it cannot keep up.
struct LoopLoad {
    private var last: (at: Instant, runnable: Interval)?

    /// The share since the last call. Call it on the loop's thread.
    mutating func takePercent() -> Int {
        // The second number is the time on a run queue, in nanoseconds.
        let words = (try? TextFile.read("/proc/thread-self/schedstat"))?.split(separator: " ")
        let waited = words?.dropFirst().first.flatMap { Int64($0) } ?? 0
        let now = (at: bootInstant(), runnable: threadTime() + Interval(nanoseconds: waited))
        guard let before = exchange(&last, with: now), now.at > before.at else { return 0 }
        let share =
            100 * (now.runnable - before.runnable).nanoseconds / (now.at - before.at).nanoseconds
        return min(100, max(0, Int(share)))
    }
}
