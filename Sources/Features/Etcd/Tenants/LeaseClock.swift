/// The time that counts against a tenant's leases: log time, without the time in which the group could not log renewals.
///
/// Apply cannot measure an outage, but it can tell that an entry is late. While there are leases, the clock asks the leader
/// for an entry by `dueAt`, and stops until that entry arrives. This covers every cause alike: a slow command, a stalled
/// disk, a lost quorum, a cluster that is down.
///
/// The part of an outage before `dueAt` still counts. It is at most an eighth of the shortest remaining TTL, or
/// `intervalMin`, plus `tolerance`. All times are in milliseconds.
struct LeaseClock {
    /// The cluster version from which tenants have one. Before, leases expire in log time.
    static let since: UInt32 = 7

    private static let intervalMin: Int64 = 250
    /// How late an entry may be without stopping the clock. So leases still expire on a node that is always a little late.
    private static let tolerance: Int64 = 250

    /// How far it is behind log time.
    var lag: Int64 = 0
    /// In log time; `.max` while there are no leases.
    var dueAt = Int64.max

    /// Moves on to a log time. Returns for how long the clock has stood still.
    mutating func advance(to logTime: Int64) -> Int64 {
        guard logTime - Self.tolerance > dueAt else { return 0 }
        let stopped = logTime - Self.tolerance - dueAt
        lag += stopped
        dueAt += stopped
        return stopped
    }

    /// - Parameter remaining: the time until the next lease is due; nil if there is none.
    mutating func schedule(after logTime: Int64, remaining: Int64?) {
        dueAt = remaining.map { logTime + max(Self.intervalMin, $0 / 8) } ?? .max
    }
}
