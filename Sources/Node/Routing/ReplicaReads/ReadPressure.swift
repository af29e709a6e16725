internal import Bytes

/// Tells whether a group is busy with this node's reads, by how many of them queue behind another client's.
///
/// The share of arrivals that find a server occupied is its utilization. Unlike CPU time, it means the same on a
/// fraction of a core, and a lone client cannot raise it. A group becomes busy above a half, and stays so down to an eighth,
/// so that the relief by its followers does not end that relief.
/// The cost is that a distant leader also looks busy.
struct ReadPressure {
    /// What was observed is forgotten when no read has queued for this long.
    private static let memory = Interval.seconds(10)

    private var level = 0
    private var isHigh = false
    private var validUntil = Instant(nanoseconds: .min)

    func isBusy(now: Instant) -> Bool { isHigh && now < validUntil }

    /// Counts a read.
    ///
    /// - Parameter threshold: `NodeLimits.busyReads`. Four times as many reads in a row that do not queue end the busy state.
    mutating func note(queues: Bool, threshold: Int, now: Instant) {
        if now >= validUntil { self = ReadPressure() }
        if queues {
            validUntil = now + Self.memory
            level = min(level + (isHigh ? 7 : 1), 4 * threshold)
        } else {
            level = max(level - 1, 0)
        }
        isHigh = isHigh ? level > 0 : level >= threshold
    }
}
