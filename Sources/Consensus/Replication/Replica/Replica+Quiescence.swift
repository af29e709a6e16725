internal import Bytes
internal import Commands
internal import Raft
internal import Store

extension Replica {
    /// Whether turns may leave this replica out: see `RaftCore.mayQuiesce`. The node must also wake it for its
    /// `nextExpiry`, and when the arguments of `lead` change.
    ///
    /// - Parameter isAlone: as for `lead`.
    public func mayQuiesce(isAlone: Bool, _ moment: Moment) -> Bool {
        guard hasState, state.applied == core.lastIndex, moment.clock != nil else { return false }
        guard !hasClients, !hasEvents, !state.context.keyspace.hasPendingCleanup else {
            return false
        }
        // A witness that leads is looking for a successor.
        if core.isLeader, isWitness || !isAlone && hasMoreToCheck { return false }
        return core.mayQuiesce(now: moment.now, liveness: moment.liveness)
    }

    private var hasClients: Bool {
        hasReplies || !proposals.runs.isEmpty || isHeldByScripts || !backlog.isEmpty
            || !watches.isEmpty
            || !readIndex.waiting.isEmpty || hasBusyWaiters || placedReadCount > 0
            || hasTransactions
            || !timeline.isEmpty
    }

    /// Clients that only wait for an element need nothing until an entry comes.
    private var hasBusyWaiters: Bool {
        waiters.hasDue || hasWaitersToCheck || !waiters.ending.isEmpty || waiters.hasSilentClients
    }

    /// Whether `takeEvents` has something to tell.
    private var hasEvents: Bool {
        effects.roleChanged || effects.leaderChanged || effects.membersChanged || effects.removed
            || effects.changeEnded != nil
    }
}
