// Read replicas are learners that stay learners (`GroupMembers.isReader`). No quorum depends on them, so one may give up
// its log at any time and come back through a snapshot, without a change of the members.

extension RaftCore {
    /// Whether no quorum can have counted this replica since its commit index, or can do so before it takes more entries:
    /// a learner is promoted only after it has acknowledged the entry that names it as a future voter.
    public var isDispensable: Bool {
        let id = configuration.id
        return role == .follower && isLogWhole
            && !history.contains(from: commit) { $0.contains(id) && !$0.isReader(id) }
    }

    /// As leader, sends a read replica nothing until `resume` or `linkUp`. Returns false for any other node.
    public mutating func suspend(reader peer: NodeID) -> Bool {
        guard role == .leader, members.isReader(peer), let position = position(of: peer) else {
            return false
        }
        progress[position].linkUp = false
        progress[position].waitingSince = nil
        progress[position].forgetMatch(commitKnown: 0)
        progress[position].search(from: log.lastIndex + 1, empty: true)
        return true
    }

    /// As leader, contacts a member that may have a new replica. An idle leader would not notice that by itself.
    public mutating func resume(_ peer: NodeID) {
        guard role == .leader, !downLinks.contains(peer), let position = position(of: peer) else {
            return
        }
        if progress[position].linkUp {
            progress[position].heartbeatWanted = true
        } else {
            linkUp(peer)
        }
    }
}
