internal import Bytes
internal import Replication

/// This node's room for new data.
struct Room {
    /// A leader that is short of room accepts growth for this long before it refuses it, so that
    /// another member can take over in the meantime.
    private static let transferTime = Interval.seconds(5)
    private static let transferInterval = Interval.seconds(1)

    /// How much room the log's disk has.
    private(set) var onDisk = LogSpace.ample
    /// Why this node currently refuses, as leader, commands that add data; nil if it accepts them.
    private(set) var refusal: GrowthRefusal?
    var memory = MemoryLimits()
    /// The memory of this process, as the peers were last told.
    var announcedBytes = 0
    /// Since when the log's disk is short of room.
    private var shortSince: Instant?
    /// When to try again to transfer leaderships because of that.
    private var transferAt = Instant(nanoseconds: .min)

    /// The host reports the disk's room. Returns whether that is news.
    mutating func changed(to space: LogSpace, now: Instant) -> Bool {
        guard space != onDisk else { return false }
        onDisk = space
        shortSince = space == .ample ? nil : shortSince ?? now
        transferAt = now
        return true
    }

    /// Whether leaderships should go to members with more room now.
    mutating func mustTransfer(now: Instant) -> Bool {
        guard onDisk != .ample, now >= transferAt else { return false }
        transferAt = now + Self.transferInterval
        return true
    }

    /// Whether the disk is short of room although others had time to take over.
    func hasBeenShort(now: Instant) -> Bool {
        shortSince.map { now >= $0 + Self.transferTime } ?? false
    }

    /// From now on this node refuses growth for a reason, or accepts it.
    mutating func refuseGrowth(_ reason: GrowthRefusal?) { refusal = reason }

    func checkInvariants() {
        invariant(
            (shortSince == nil) == (onDisk == .ample), "the disk is short of room since no time")
    }
}
