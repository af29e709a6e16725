internal import Bytes
internal import Cluster
internal import Commands
internal import NodeCore
internal import RESP
internal import Raft
internal import Replication
internal import Routing
internal import Settings

/// Follows the `DirtyKeyJournal` of every group, while this node has tracking clients, watchers or a replica of Redis.
///
/// The journal of a local replica is read after every turn. That of another group is polled from its leader. A poll is a
/// linearizable read, so its reply proves that every write acknowledged before it was sent has been seen. Local replicas are
/// polled for that proof alone. No node keeps state for another, so there is nothing to repair after a failure: the next poll
/// either continues at its cursor or reports a gap.
/// The cost is that the polls keep the groups from quiescing.
struct ChangeFollower {
    /// What has changed since the last turn.
    struct Changes {
        /// Records of `DirtyKeyJournal`.
        var records: [[UInt8]] = []
        /// Any key may have changed.
        var hasGap = false
    }

    private struct Cursor {
        /// All changes up to this entry were passed on; nil before the first reply.
        var index: LogIndex?
        /// All changes acknowledged before this time were passed on.
        var freshAt: Instant
        var poll: GroupRequest?
        var pollAt: Instant
        /// For a merged group without an `index`, where the cursors of both parents have stopped; otherwise empty.
        var parents: [(group: GroupID, index: LogIndex)] = []
    }

    private static let localInterval = Interval.milliseconds(200)
    private static let remoteInterval = Interval.milliseconds(20)
    /// How long it continues without a consumer, so that short connections do not restart it each time.
    private static let lingerTime = Interval.seconds(2)

    private var cursors: [GroupID: Cursor] = [:]
    private var wantedUntil = Instant(nanoseconds: .min)
    private(set) var isActive = false
    /// Whether there is a cursor for every group, so that no gap is due.
    private(set) var isEstablished = false
    /// Every write that was acknowledged before this time has been passed on.
    private(set) var freshAt = Instant(nanoseconds: 0)
    private(set) var deadline = Instant.distantFuture

    /// `freshAt`, once `isEstablished`.
    var establishedAt: Instant? { isEstablished ? freshAt : nil }

    /// Consumers call this in every turn.
    mutating func want(now: Instant) {
        isActive = true
        wantedUntil = now + Self.lingerTime
    }

    /// Call at the end of each turn while `isActive`.
    mutating func advance(
        _ router: inout Router, _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext
    ) -> Changes {
        var changes = Changes()
        let now = context.now.boot
        guard now < wantedUntil else {
            self = ChangeFollower()
            return changes
        }
        isEstablished = router.hasDataGroups
        freshAt = now
        deadline = now + Self.localInterval
        for group in router.dataGroups {
            var cursor = cursors[group] ?? firstCursor(of: group, context)
            let isLocal =
                replicas.keeps(group) && replicas[group].hasState
                && (replicas[group].isLeader || replicas[group].servesFollowerReads)
            if isLocal { follow(replicas[group].state.context, &cursor, &changes) }
            if let poll = cursor.poll, let reply = poll.reply {
                take(reply, sentAt: poll.sentAt, &cursor, &changes)
                let interval = min(
                    isLocal ? Self.localInterval : Self.remoteInterval,
                    Interval(
                        nanoseconds: context.configuration.trackingMaxStaleness.nanoseconds / 4))
                cursor.poll = nil
                cursor.pollAt = poll.sentAt + interval
            }
            // Only this node's replicas of the parents are known to have journals.
            if !isLocal, cursor.parents.contains(where: { replicas.keeps($0.group) }) {
                cursor.pollAt = now + Self.remoteInterval
            }
            if cursor.poll == nil, now >= cursor.pollAt {
                cursor.poll = router.send(
                    request(for: cursor, isLocal: isLocal), to: group,
                    in: isLocal && !replicas[group].isLeader ? .followerReads : .reads, context)
            }
            if cursor.poll == nil { deadline = min(deadline, cursor.pollAt) }
            if cursor.index == nil { isEstablished = false }
            freshAt = min(freshAt, cursor.freshAt)
            cursors[group] = cursor
        }
        if cursors.count > router.dataGroups.count {
            cursors = cursors.filter { context.cluster.ownsSlots($0.key) }
        }
        return changes
    }

    /// A merged group is no fresher than the groups that it replaces.
    private func firstCursor(of group: GroupID, _ context: borrowing NodeContext) -> Cursor {
        var cursor = Cursor(freshAt: context.now.boot, pollAt: context.now.boot)
        for (former, old) in cursors where !context.cluster.ownsSlots(former) {
            cursor.freshAt = min(cursor.freshAt, old.freshAt)
        }
        let parents = context.map?.group(group.raw)?.merge?.parents.map { GroupID($0.id) } ?? []
        let indexes = parents.compactMap { cursors[$0]?.index }
        if indexes.count == parents.count {
            cursor.parents = zip(parents, indexes).map { ($0, $1) }
        }
        return cursor
    }

    private func request(for cursor: Cursor, isLocal: Bool) -> [[UInt8]] {
        if let lower = cursor.parents.first, let upper = cursor.parents.last {
            return Feed.request(.changes, "\(lower.index)", "\(upper.index)")
        }
        guard !isLocal, let index = cursor.index else { return Feed.request(.position) }
        return Feed.request(.changes, "\(index)")
    }

    /// Reads a local replica's journal. Without one it waits for the next poll, which begins it.
    private func follow(
        _ replica: borrowing CommandContext, _ cursor: inout Cursor, _ changes: inout Changes
    ) {
        guard let index = cursor.index, replica.entry > index, let journal = replica.journal else {
            return
        }
        add(journal.records(after: index), to: &changes)
        cursor.index = replica.entry
    }

    private func take(
        _ reply: ParsedReply, sentAt: Instant, _ cursor: inout Cursor, _ changes: inout Changes
    ) {
        guard let number = (reply.elements.first ?? reply).number else { return }
        let index = LogIndex(clamping: number)
        if cursor.index.map({ $0 < index }) ?? true {
            // A reply to POSITION has no records: this is the beginning, or the local replica is gone.
            add(reply.elements.last?.bytes, to: &changes)
            cursor.index = index
            cursor.parents = []
        }
        cursor.freshAt = sentAt
    }

    private func add(_ records: [UInt8]?, to changes: inout Changes) {
        guard let records else { return changes.hasGap = true }
        if !records.isEmpty { changes.records.append(records) }
    }
}
