public import Bytes

/// Decides when the loop's thread writes and syncs a batch itself, which saves two thread wake-ups. That pays only while
/// the loop would have nothing else to do: the node has no peers, and all its clients wait for the log.
///
/// Rejected: polling for the log thread's result, which nearly doubles the CPU time of a lone client's SET, for little gain.
public struct InlineSyncPolicy {
    /// With larger batches it is better to work on the next one during the sync.
    static let batchBytesMax = 32 << 10
    /// The longest average time of recent syncs. Beyond it the wake-ups hardly matter.
    static let syncTimeMax = Interval.milliseconds(1)
    /// How long syncs stay on the log thread after a client got output that did not wait for the log.
    static let pauseAfterRead = Interval.milliseconds(20)

    public var hasPeers = true
    /// The numbers of the last batch from the engine, and of the last one reported to it.
    private var sealed: UInt64 = 0
    public private(set) var written: UInt64 = 0
    private var isLastBatchSmall = true
    private var hasProgressInTurn = false
    private var hasMoreWork = false
    private var pausedUntil = Instant(nanoseconds: .min)

    public init() {}

    public mutating func noteWritten(upTo batch: UInt64) {
        written = batch
        hasProgressInTurn = true
    }

    /// Call at the end of each turn, before `admit`.
    public mutating func noteTurn(hasOutput: Bool, hasMoreWork: Bool, now: Instant) {
        if hasOutput, !hasProgressInTurn { pausedUntil = now + Self.pauseAfterRead }
        hasProgressInTurn = false
        self.hasMoreWork = hasMoreWork
    }

    /// Whether the next batch is likely to be admitted.
    public func isOpen(now: Instant) -> Bool {
        !hasPeers && sealed == written && isLastBatchSmall && !hasMoreWork && now >= pausedUntil
    }

    /// Call for every batch. Returns whether it may be synced inline; never while an earlier one is in flight.
    public mutating func admit(
        _ batch: UInt64, bytes: Int, syncTime: @autoclosure () -> Interval, now: Instant
    ) -> Bool {
        defer { sealed = batch }
        isLastBatchSmall = bytes <= Self.batchBytesMax
        return isOpen(now: now) && syncTime() <= Self.syncTimeMax
    }
}
