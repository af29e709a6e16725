public import Commands
internal import Raft

extension Replica {
    /// A follower that applies a flush later than this is catching up, and would report it with the wrong time.
    private static let flushDelayMillisecondsMax: Int64 = 5000

    /// The flushes that were applied since the last call, except in a replay of the log.
    ///
    /// - Parameter clock: the cluster clock, in milliseconds.
    public mutating func takeFlushes(clock: Int64?) -> [AppliedFlush] {
        guard !state.context.flushes.isEmpty else { return [] }
        let (reported, leads) = (reportedFlushes, isLeader)
        reportedFlushes = max(reported, state.applied)
        let oldest = clock.map { $0 - Self.flushDelayMillisecondsMax } ?? .max
        return exchange(&state.context.flushes, with: []).filter {
            $0.entry > reported && (leads || $0.logTime >= oldest)
        }
    }
}
