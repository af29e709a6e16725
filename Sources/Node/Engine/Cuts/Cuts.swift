internal import Bytes
internal import Cluster
internal import NodeCore
internal import Raft
internal import Settings

/// A node's roles in consistent cuts (`Cut`). `Engine+Cuts` runs them, and carries their messages.
///
///     FlushLabels --wanted--> CutLogger --+
///                                         +--> CutAttempt --probe, hold, confirm--> CutParticipant
///     SKEIN.SNAPSHOT MARK --> BackupCut --+
@_spi(Admin) public struct Cuts {
    public struct Counts {
        /// This node's attempts for the archive.
        public var taken = 0
        public var failed = 0
        /// Flushes that went ahead without a cut.
        public var missed = 0
    }

    /// How soon a request is repeated, or a cut that could not begin is tried again.
    static let retryInterval = Interval.milliseconds(50)
    /// The resolution of the timeouts while a cut is in progress.
    private static let pollInterval = Interval.milliseconds(5)

    var participant = CutParticipant()
    /// Only on the system group's leader, while there is an archive.
    var logger: CutLogger?
    var backup: BackupCut?
    var labels = FlushLabels()
    /// What has arrived in this turn, and what is to be sent at its end.
    var inbox: CutMail = []
    var outbox: CutMail = []
    public var counts = Counts()

    var isIdle: Bool {
        inbox.isEmpty && outbox.isEmpty && participant.isIdle && labels.isIdle && logger == nil
            && backup == nil
    }

    /// Whether a cut is being taken or logged, which depends on the progress of all groups.
    var isInProgress: Bool {
        !outbox.isEmpty || !participant.isIdle || !labels.isIdle || backup != nil
            || logger.map { $0.beginsAt == nil } == true
    }

    func nextDeadline(now: Instant) -> Instant {
        guard !isIdle else { return .distantFuture }
        guard outbox.isEmpty else { return now }
        let soon = now + Self.pollInterval
        var deadline = labels.deadline
        if let logger { deadline = min(deadline, logger.beginsAt ?? soon) }
        if !participant.isIdle || backup != nil { deadline = min(deadline, soon) }
        return max(now, deadline)
    }

    /// The longest pause of a leader's commits: half of `election-timeout`, and two round trips to distant peers.
    static func pause(_ context: borrowing NodeContext) -> Interval {
        let distance = context.liveness.longestDistance
        return Interval(nanoseconds: context.configuration.electionTimeout.nanoseconds / 2)
            + distance + distance
    }

    /// Ascending; nil while a split or a merge has made a group that may not have its keys yet.
    static func dataGroups(of map: ClusterMap) -> [GroupID]? {
        guard map.groups.allSatisfy({ $0.parent == nil }) else { return nil }
        return map.groups.map { GroupID($0.id) }.sorted()
    }
}
