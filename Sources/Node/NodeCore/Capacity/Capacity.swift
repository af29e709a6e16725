public import Bytes
internal import PeerProtocol
public import Replication

/// Free space on the WAL's disk, as reported by the host.
public enum LogSpace: UInt8, Comparable, Sendable {
    case ample = 0
    /// No further segment can be prepared, or the host's reserve is in use. The open segment can
    /// still be written.
    case low = 1
    /// The WAL cannot be written until space is freed.
    case full = 2

    public static func < (left: LogSpace, right: LogSpace) -> Bool {
        left.rawValue < right.rawValue
    }
}

/// How much new data this node can take, in memory and on disk.
public struct Capacity {
    /// A leader that is short of space keeps accepting commands that add data for this long, so that
    /// another member can take over in the meantime.
    private static let transferTime = Interval.seconds(5)
    private static let transferInterval = Interval.seconds(1)

    /// Free space on the WAL's disk. It is at least low while the value store has none.
    public private(set) var onDisk = LogSpace.ample
    private var forLog = LogSpace.ample
    public private(set) var isStoreFull = false
    /// Why this node currently refuses, as leader, commands that add data; nil if it accepts them.
    public private(set) var refusal: GrowthRefusal?
    public var memory = MemoryLimits()
    /// The bytes of memory available to this process, as last announced to the peers.
    public var announcedBytes = 0
    public var announcedDisk = AnnouncedDiskSize()
    /// What takes the place of `wal-max-size` if the disk is too small for that setting.
    public var walBytesMax = Int.max
    public var disk = DiskWatch()
    /// See `Hello.isMemoryFull`.
    public var isAnnouncedFull = false
    /// See `Hello.refusesForMemory`.
    public var announcedRefusal: GrowthRefusal?
    /// When the WAL's disk became short of space.
    private var shortSince: Instant?
    /// When to retry transferring leadership away because of low disk space.
    private var transferAt = Instant(nanoseconds: .min)

    /// Records the disk space that the host reports. Returns whether `onDisk` changed.
    public mutating func changed(to space: LogSpace, now: Instant) -> Bool {
        forLog = space
        return combine(now: now)
    }

    /// Records whether the value store is full. Returns whether `onDisk` changed.
    public mutating func changed(isStoreFull: Bool, now: Instant) -> Bool {
        self.isStoreFull = isStoreFull
        return combine(now: now)
    }

    private mutating func combine(now: Instant) -> Bool {
        let space = max(forLog, isStoreFull ? .low : .ample)
        guard space != onDisk else { return false }
        onDisk = space
        shortSince = space == .ample ? nil : shortSince ?? now
        transferAt = now
        return true
    }

    /// Whether the disk has space and responds promptly, as a leader's should.
    public var isDiskHealthy: Bool { onDisk == .ample && disk.condition == .ok }

    /// Whether to transfer leadership to members with a better disk now. Rate-limited to once per `transferInterval`.
    public mutating func mustTransfer(now: Instant) -> Bool {
        guard !isDiskHealthy, now >= transferAt else { return false }
        transferAt = now + Self.transferInterval
        return true
    }

    /// Whether the disk has been short of space for `transferTime`, long enough for another member to take over.
    public func hasBeenShort(now: Instant) -> Bool {
        shortSince.map { now >= $0 + Self.transferTime } ?? false
    }

    /// Sets the reason for refusing commands that add data; nil accepts them again.
    public mutating func refuseGrowth(_ reason: GrowthRefusal?) { refusal = reason }

    public func checkInvariants() {
        invariant(
            (shortSince == nil) == (onDisk == .ample), "the disk is short of space since no time")
    }
}
