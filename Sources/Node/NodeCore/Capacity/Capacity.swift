public import Bytes
public import Replication

/// How much room the log's disk has, according to the host.
public enum LogSpace: UInt8, Comparable, Sendable {
    case ample = 0
    /// No further segment can be prepared, or the host's reserve is in use. The open segment can
    /// still be written.
    case low = 1
    /// The log cannot continue until there is room.
    case full = 2

    public static func < (left: LogSpace, right: LogSpace) -> Bool {
        left.rawValue < right.rawValue
    }
}

/// How much new data this node can take, in memory and on disk.
public struct Capacity {
    /// A leader that is short of room accepts growth for this long before it refuses it, so that
    /// another member can take over in the meantime.
    private static let transferTime = Interval.seconds(5)
    private static let transferInterval = Interval.seconds(1)

    /// How much room the log's disk has.
    public private(set) var onDisk = LogSpace.ample
    /// Why this node currently refuses, as leader, commands that add data; nil if it accepts them.
    public private(set) var refusal: GrowthRefusal?
    public var memory = MemoryLimits()
    /// The memory of this process, as the peers were last told.
    public var announcedBytes = 0
    /// Since when the log's disk is short of room.
    private var shortSince: Instant?
    /// When to try again to transfer leaderships because of that.
    private var transferAt = Instant(nanoseconds: .min)

    /// The host reports the disk's room. Returns whether that is news.
    public mutating func changed(to space: LogSpace, now: Instant) -> Bool {
        guard space != onDisk else { return false }
        onDisk = space
        shortSince = space == .ample ? nil : shortSince ?? now
        transferAt = now
        return true
    }

    /// Whether leaderships should go to members with more room now.
    public mutating func mustTransfer(now: Instant) -> Bool {
        guard onDisk != .ample, now >= transferAt else { return false }
        transferAt = now + Self.transferInterval
        return true
    }

    /// Whether the disk is short of room although others had time to take over.
    public func hasBeenShort(now: Instant) -> Bool {
        shortSince.map { now >= $0 + Self.transferTime } ?? false
    }

    /// From now on this node refuses growth for a reason, or accepts it.
    public mutating func refuseGrowth(_ reason: GrowthRefusal?) { refusal = reason }

    public func checkInvariants() {
        invariant(
            (shortSince == nil) == (onDisk == .ample), "the disk is short of room since no time")
    }
}
