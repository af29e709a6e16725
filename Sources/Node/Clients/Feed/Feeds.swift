internal import Bytes
internal import Commands
internal import NodeCore
internal import Routing

/// The consumers of changes on this node, and the requests that they need.
struct Feeds {
    var requests = GroupRequests()
    var follower = ChangeFollower()
    var tracker: Tracker
    var exports: [Export] = []
    var signals = ChangeSignals()

    init(order: SipHash) { tracker = Tracker(order: order) }

    /// Passes the turn's changes on. Call this when no reply is provisional any more.
    mutating func endTurn(
        _ sessions: inout SessionTable, _ pushes: inout Pushes, _ router: inout Router,
        _ replicas: borrowing LocalReplicas, _ context: inout NodeContext
    ) {
        if tracker.isActive || !signals.isEmpty || exports.contains(where: \.followsChanges) {
            follower.want(now: context.now.boot)
        }
        var changes = ChangeFollower.Changes()
        if follower.isActive { changes = follower.advance(&requests, &router, replicas, context) }
        for records in changes.records {
            do throws(DecodeError) {
                try DirtyKeyJournal.forEach(in: records.span) { key, database, writer in
                    if tracker.isActive { tracker.changed(key, by: writer) }
                    if !signals.isEmpty { signals.changed(key) }
                    for export in exports { export.changed(key, in: database) }
                }
            } catch { changes.hasGap = true }
        }
        signals.endTurn(hasGap: changes.hasGap, &sessions, now: context.now.boot)
        tracker.endTurn(
            hasGap: changes.hasGap, freshAt: follower.freshAt, sessions, &pushes, context)
        exports.removeAll { export in
            guard let index = sessions.index(of: export.session), !sessions[index].isClosing else {
                return true
            }
            export.advance(
                &sessions[index], hasGap: changes.hasGap, freshAt: follower.establishedAt,
                &requests, &router, &context)
            if !sessions[index].output.isEmpty || sessions[index].isClosing {
                sessions.markFlushing(index)
                context.clientMemory.account(&sessions[index])
            }
            return false
        }
    }

    var isActive: Bool {
        follower.isActive || tracker.isActive || !exports.isEmpty || !signals.isEmpty
    }

    var deadline: Instant {
        exports.reduce(min(follower.deadline, tracker.deadline)) { min($0, $1.deadline) }
    }
}
