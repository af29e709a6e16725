public import Bytes

/// The value of `Hello.diskBytes`, which follows `HostFacts.diskShare` with hysteresis.
///
/// On a shared file system, that estimate jumps while the data grows quickly. Groups that were just split would merge again
/// at such a peak, and their snapshots would no longer fit.
public struct AnnouncedDiskSize {
    private static let growthDelay = Interval.seconds(60)

    /// 0 until the first estimate.
    public private(set) var bytes = 0
    /// Since when all estimates have been much larger than `bytes`.
    private var largerSince: Instant?

    public init() {}

    /// Adopts an estimate at once if it is smaller by an eighth, and after a minute if it stays larger by a quarter. Returns
    /// whether `bytes` has changed.
    public mutating func update(estimate: Int, now: Instant) -> Bool {
        largerSince = estimate - bytes > bytes / 4 ? largerSince ?? now : nil
        let hasGrown = largerSince.map { bytes == 0 || now - $0 >= Self.growthDelay } ?? false
        guard hasGrown || bytes - estimate > bytes / 8 else { return false }
        (bytes, largerSince) = (estimate, nil)
        return true
    }
}
