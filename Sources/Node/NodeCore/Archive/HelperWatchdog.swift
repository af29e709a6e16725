public import Bytes
internal import Raft

/// Decides when a node gives up on the archiver or the standby's follower that it hosts. Such a process must confirm every
/// second that it works. If it does not, the cause may be the process or this machine, so it is replaced, on another node if
/// there is one.
public struct HelperWatchdog {
    /// Shorter than the time for which nodes keep their logs for the archiver.
    private static let timeoutSeconds: Int64 = 10
    /// The timeout doubles so often, because the storage may be failing or slow for all nodes.
    private static let doublingsMax = 5

    /// How often the process was given up. The host restarts it when this changes.
    public private(set) var expirations = 0
    private var doublings = 0
    private var hosting: (since: Instant, confirmedAt: Instant)?

    public init() {}

    /// The process has confirmed that it works.
    public mutating func confirm(now: Instant) {
        hosting?.confirmedAt = now
        if let hosting, now - hosting.since > .seconds(60) { doublings = 0 }
    }

    /// Returns whether the process must be replaced now. Call it once a second.
    public mutating func expires(isHost: Bool, now: Instant) -> Bool {
        hosting = isHost ? hosting ?? (now, now) : nil
        guard let last = hosting?.confirmedAt,
            now - last >= .seconds(Self.timeoutSeconds << doublings)
        else { return false }
        hosting = nil
        doublings = min(doublings + 1, Self.doublingsMax)
        expirations += 1
        return true
    }
}
