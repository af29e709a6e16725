public import Bytes
internal import Commands
public import Raft

/// Passes events to the group's Raft core. Their effects collect in `effects` until the turn ends.
extension Replica {
    public mutating func receive(
        _ message: RaftMessage, records: Span<UInt8>, from peer: NodeID, _ moment: Moment
    ) throws(DecodeError) {
        try core.receive(
            message, entries: records, from: peer, now: moment.now, liveness: moment.liveness,
            effects: &effects)
    }

    public mutating func durable(upTo ticket: IOTicket, _ moment: Moment) {
        delayedTicket = nil
        core.durable(
            upTo: ticket, now: moment.now, liveness: moment.liveness, effects: &effects)
        proposer.timeline.durable(upTo: core.durableIndex, now: moment.now)
    }

    public mutating func tick(_ moment: Moment) {
        guard core.nextDeadline <= moment.now else { return }
        core.tick(now: moment.now, liveness: moment.liveness, effects: &effects)
    }

    public mutating func linkUp(_ peer: NodeID, withGaps mayLackEntries: Bool) {
        core.linkUp(peer, withGaps: mayLackEntries)
        waiters.removeAll(of: peer.raw)
    }

    public mutating func linkDown(_ peer: NodeID) {
        core.linkDown(peer)
        waiters.removeAll(of: peer.raw)
    }

    /// The peer is no longer a member of the cluster.
    public mutating func forget(_ peer: NodeID) {
        linkDown(peer)
        inbound.forget(peer)
    }

    // MARK: Leadership

    /// Transfers leadership to the follower that is best suited.
    public mutating func transferLeadership(_ moment: Moment) {
        core.transferLeadership(
            to: nil, now: moment.now, liveness: moment.liveness, effects: &effects)
    }

    /// Transfers leadership to `peer`. False when that follower cannot take over now.
    public mutating func transferLeadership(to peer: NodeID, _ moment: Moment) -> Bool {
        core.transferLeadership(
            to: peer, now: moment.now, liveness: moment.liveness, effects: &effects)
    }

    /// Until `RaftCore.endSilence` this replica neither votes nor campaigns: its log may lack entries that it acknowledged.
    public mutating func silence(now: Instant) {
        // Effectively forever.
        core.silence(until: now + .seconds(1_000_000_000))
    }

    /// The log may lack entries that this replica acknowledged.
    public mutating func distrustLog(now: Instant) {
        core.distrustLog(now: now, effects: &effects)
    }

    /// From now on this replica takes no part in its group.
    public mutating func mute(now: Instant) {
        core.setMuted(true, now: now, effects: &effects)
    }

    // MARK: Members

    public mutating func changeMembers(
        to voters: [NodeID], learners: [NodeID], _ moment: Moment
    ) throws(ChangeRefusal) {
        try core.proposeChange(
            voters: voters, learners: learners, now: moment.now, liveness: moment.liveness,
            effects: &effects)
    }

    public mutating func giveUpChange(now: Instant) {
        core.giveUpChange(now: now, effects: &effects)
    }

    // MARK: Effects

    /// What happened to the group since the node looked last.
    public struct Events {
        public var roleChanged = false
        public var leaderChanged = false
        public var membersChanged = false
        /// The outcome of a membership change that this leader carried out.
        public var changeEnded: ChangeOutcome?
        /// This node is no longer a member of the group.
        public var removed = false
    }

    /// Whether another history was committed than this replica's, which must give up its state.
    public mutating func takeOvertaken() -> Bool {
        defer { effects.overtaken = false }
        return effects.overtaken
    }

    /// Reports what happened, and drops what a lost leadership left behind.
    public mutating func takeEvents(_ moment: Moment) -> Events {
        let events = Events(
            roleChanged: effects.roleChanged, leaderChanged: effects.leaderChanged,
            membersChanged: effects.membersChanged, changeEnded: effects.changeEnded,
            removed: effects.removed)
        if effects.roleChanged || effects.membersChanged { noteResponder() }
        if effects.roleChanged {
            abandonScripts()
            state.context.hasKilledScript = false
            reader.removeAll()
            checker.forget()
            proposer.forgetLeadership()
            lockRetries = LockRetries()
            evictor = Evictor()
            knownExpiry = nil
            state.context.watched = nil
            state.context.history = nil
            if !isLeader || waiters.term != core.term { waiters = Waiters(term: core.term) }
            state.context.usesKnownSince = moment.clock
        }
        if effects.leaderChanged, !isLeader { reader.followNewLeader() }
        if effects.commitAdvanced {
            proposer.timeline.committed(upTo: core.commit, now: moment.now)
        }
        effects.roleChanged = false
        effects.leaderChanged = false
        effects.commitAdvanced = false
        effects.membersChanged = false
        effects.changeEnded = nil
        effects.removed = false
        if events.leaderChanged, core.leader != nil { leaderChanges += 1 }
        return events
    }

    /// Ends the turn: `effects` has all that the core wants done.
    public mutating func endTurn(_ moment: Moment) {
        appliedAtEndOfTurn = state.applied
        applier.hasYielded = false
        proposer.endTurn()
        scripts.endTurn()
        reader.readIndex.freshness.slack = moment.liveness.slack
        core.endTurn(now: moment.now, liveness: moment.liveness, effects: &effects)
    }

    /// The node has carried out the effects.
    public mutating func clearEffects() {
        effects.snapshotsWanted.clear()
        effects.io.clear()
        effects.messages.clear()
        effects.fetches.clear()
        effects.readRoundConfirmed = false
    }

    // MARK: The log

    /// Removes old entries from memory.
    public mutating func evictLog(toBytes bytes: Int) {
        core.evictLog(toBytes: bytes, applied: state.applied)
        // With a slow store, entries arrive faster than they are applied. They are read back from the WAL then.
        if state.tier != nil { core.evictLog(toBytes: 2 * bytes, applied: core.commit) }
    }

    /// Gives entries that were read back for a follower to the core. Returns why the node cannot continue, if it cannot.
    public mutating func fetched(_ records: Span<UInt8>?, of fetch: LogFetch, now: Instant)
        -> String?
    {
        guard let records else {
            core.fetchFailed(fetch, now: now)
            return nil
        }
        do throws(DecodeError) {
            try core.fetched(fetch, records: records, now: now)
        } catch {
            return "entries of \(group) in the log are damaged: \(error)"
        }
        return nil
    }
}
