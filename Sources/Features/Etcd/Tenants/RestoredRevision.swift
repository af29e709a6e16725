/// The revision at which a restored tenant continues.
///
/// Clients have seen revisions that the backup lacks, and a restore must not repeat them. A fixed margin would if one backup
/// were restored twice, so the new revision follows the date: it counts in steps of 10 µs, which no tenant's writes outrun.
///
/// Many JSON libraries keep only 14 digits of a number, Lua's among them. Counted from 2025, revisions have no more until 2056.
public enum RestoredRevision {
    /// The cluster version that introduced this rule. Before, the date counted in microseconds from 1970.
    static let since: UInt32 = 7

    private static let epochMilliseconds: Int64 = 1_735_689_600_000
    private static let stepsPerMillisecond: Int64 = 100
    private static let fourteenDigits: Int64 = 100_000_000_000_000
    /// More revisions than a tenant is likely to have gained since its backup.
    private static let margin: Int64 = 1_000_000_000

    /// Always greater than `saved`, the revision in the backup.
    public static func after(_ saved: Int64, unixMilliseconds: Int64) -> Int64 {
        let date = clamped(unixMilliseconds)
        let short = (date - epochMilliseconds) * stepsPerMillisecond
        if short > saved { return short }
        if saved >= fourteenDigits, date * 1000 > saved { return date * 1000 }
        // The clock is behind, or the tenant was imported with a high revision. Restores still differ, by up to eleven days of steps.
        return saved + margin + date * stepsPerMillisecond % (100 * margin)
    }

    /// The revision after a restore, by the rule of the cluster version that the log entry belongs to.
    static func after(_ saved: Int64, unixMilliseconds: Int64, clusterVersion: UInt32) -> Int64 {
        clusterVersion >= since
            ? after(saved, unixMilliseconds: unixMilliseconds)
            : max(saved + margin, clamped(unixMilliseconds) * 1000)
    }

    static func clamped(_ unixMilliseconds: Int64) -> Int64 {
        min(max(0, unixMilliseconds), TenantLimits.revisionMax / 1000)
    }
}
