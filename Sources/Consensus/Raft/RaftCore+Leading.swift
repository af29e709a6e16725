public import Bytes
internal import DequeModule

// The leader's side of replication (paper, 5.3 and 5.4).

extension RaftCore {
    /// Appends an entry to the leader's log. `endTurn` sends it to the disk and to the followers at
    /// the same time.
    ///
    /// - Precondition: the payload is at most `Limits.payloadBytesMax` long.
    public mutating func propose(
        kind: EntryKind, payload: Span<UInt8>, now: Instant, liveness: PairLiveness,
        mustFit: Bool = true, effects: inout RaftEffects
    ) -> Proposal {
        invariant(kind != .membership, "members are changed by proposeChange")
        guard role == .leader, !isMuted else { return .notLeader }
        guard transfer == nil else { return .transferring }
        let bytes = EntryRecord.headerBytes + payload.count
        guard
            !mustFit || uncommittedBytes == 0
                || uncommittedBytes + bytes <= configuration.uncommittedBytesMax
        else { return .overloaded }
        return .appended(append(kind, payload))
    }

    mutating func append(_ kind: EntryKind, _ payload: Span<UInt8>) -> LogIndex {
        uncommittedBytes += EntryRecord.headerBytes + payload.count
        return log.append(term: term, kind: kind, payload: payload)
    }

    mutating func becomeLeader(now: Instant, effects: inout RaftEffects) {
        invariant(role == .candidate && followed == nil, "leader without an election")
        setRole(.leader, effects: &effects)
        setLeader(configuration.id, effects: &effects)
        electedAt = now
        leaseVoid = false
        transfer = nil
        roundOpen = false
        confirmedReadRound = 0
        electionDeadline = .distantFuture
        electionEnd = nil
        electionStep = nil
        quorumCheckAt = isAlone ? .distantFuture : now + configuration.electionTimeout
        progress.removeAll(keepingCapacity: true)
        for peer in peers { progress.append(newProgress(of: peer)) }
        change = nil
        isCommitPaused = false
        uncommittedBytes = log.recordBytes(from: commit + 1)
        // The first entry of the term, which commits what earlier terms left (paper, section 8). It
        // is never refused for lack of space.
        termStartIndex = append(.noop, ByteBuffer().readable)
    }

    /// The state of a follower that this leader has not heard from.
    func newProgress(of peer: NodeID) -> Progress {
        Progress(id: peer, next: log.lastIndex + 1, linkUp: !downLinks.contains(peer))
    }

    /// Stops leading but stays in the term. The followers are told, so that they need not wait for
    /// a timeout (S13).
    mutating func stepDown(now: Instant, effects: inout RaftEffects) {
        invariant(role == .leader, "only a leader steps down")
        for peer in peers { send(.steppedDown(led: term), to: peer, effects: &effects) }
        setRole(.follower, effects: &effects)
        setLeader(nil, effects: &effects)
        forgetLease()
        progress.removeAll(keepingCapacity: true)
        transfer = nil
        change = nil
        changeCheckAt = .distantFuture
        roundOpen = false
        roundFallbackAt = .distantFuture
        confirmedReadRound = 0
        uncommittedBytes = 0
        commitLimit = .max
        quorumCheckAt = .distantFuture
        electionDeadline = now + randomUpTo(2)
    }

    // MARK: Commit

    /// Commits what a quorum has on disk, if it belongs to this term (R4).
    mutating func advanceCommit(effects: inout RaftEffects) {
        let stored = agreed(own: durability.index, least: 0) { progress[$0].match }
        let reached = min(stored, isCommitPaused ? commit : commitLimit)
        guard reached > commit, reached >= termStartIndex else { return }
        invariant(log.term(at: reached) == term, "an entry behind the term's start of another term")
        commit = reached
        uncommittedBytes = log.recordBytes(from: commit + 1)
        effects.commitAdvanced = true
    }

    /// Keeps this leader from committing beyond `index`, as if the acknowledgements were late. All else continues. The
    /// limit ends with `.max`, or with the leadership.
    public mutating func limitCommit(to index: LogIndex, effects: inout RaftEffects) {
        guard role == .leader else { return }
        commitLimit = index
        advanceCommit(effects: &effects)
    }

    /// Like `limitCommit` at the current commit index, and independent of it. New entries stay in flight, where
    /// `uncommittedBytesMax` and their origins' queues bound them.
    public mutating func pauseCommit(_ isPaused: Bool, effects: inout RaftEffects) {
        isCommitPaused = isPaused
        if role == .leader { advanceCommit(effects: &effects) }
    }

    // MARK: Replies

    mutating func receiveAppendReply(
        _ reply: RaftMessage.AppendReply, at position: Int, term senderTerm: Term, now: Instant,
        liveness: PairLiveness, effects: inout RaftEffects
    ) {
        if senderTerm > term {
            _ = learn(term: senderTerm, now: now, liveness: liveness, effects: &effects)
            return
        }
        guard role == .leader, senderTerm == term, noteProcess(of: reply, at: position) else {
            return
        }
        progress[position].repliedAt = now
        let searchedSince = progress[position].probeSent ? progress[position].waitingSince : nil
        progress[position].waitingSince = nil
        progress[position].commitKnown = max(progress[position].commitKnown, reply.commit)
        if reply.needsSnapshot {
            handleNeedy(reply, at: position, effects: &effects)
        } else if reply.rejected {
            handleRejected(reply, at: position)
        } else {
            progress[position].followEpoch = max(progress[position].followEpoch, reply.followEpoch)
            handleAccepted(reply, at: position, effects: &effects)
            confirmRound(reply.readRound, at: position, effects: &effects)
        }
        if reply.lacksEntries { endRecovery(at: position, effects: &effects) }
        // This may be the reply to something else than the probe, such as a read round. The probe's
        // reply is still due then, and many read rounds must not postpone its retransmission
        // forever.
        if progress[position].probeSent {
            progress[position].waitingSince = searchedSince
        } else if progress[position].isWaiting(commit: commit) {
            progress[position].waitingSince = now
        }
    }

    private mutating func handleAccepted(
        _ reply: RaftMessage.AppendReply, at position: Int, effects: inout RaftEffects
    ) {
        invariant(
            reply.index <= log.lastIndex && reply.hintIndex <= log.lastIndex,
            "\(peers[position]) acknowledged entries that this leader does not have")
        if reply.index > progress[position].match {
            progress[position].acknowledge(reply.index)
            advanceCommit(effects: &effects)
        }
        switch progress[position].state {
        case .probe:
            // A reply to something else than the probe does not end the search.
            guard reply.hintIndex + 1 >= progress[position].next else { return }
        case .snapshot:
            // If the follower has everything that this log lacks, it no longer needs a snapshot.
            guard reply.hintIndex + 1 >= log.firstIndex,
                reply.hintIndex >= progress[position].skippedUpTo
            else { return }
        case .replicate:
            progress[position].next = max(
                progress[position].next, max(reply.hintIndex, reply.index) + 1)
            return
        }
        // Continue after exactly what the follower verified. What is not durable there stays in the
        // window; otherwise a follower with a stalled disk would be sent another window after each
        // search.
        let match = progress[position].match
        let verified = max(reply.hintIndex, match)
        progress[position].beginReplicating(
            verified: verified,
            bytes: log.recordBytes(from: match + 1) - log.recordBytes(from: verified + 1))
    }

    private mutating func handleRejected(_ reply: RaftMessage.AppendReply, at position: Int) {
        if reply.hintIndex > reply.index {
            handleStartsLater(reply, at: position)
            return
        }
        switch progress[position].state {
        case .snapshot:
            return
        case .replicate:
            // An old refusal: the follower has acknowledged a later entry since.
            guard reply.index > progress[position].match else { return }
            progress[position].restart()
        case .probe:
            guard reply.index == progress[position].next - 1 else { return }
            if reply.index <= progress[position].match {
                // It refuses what it acknowledged before: its log was lost when its machine went
                // down (relaxed appendfsync), or to damage. An old refusal that looks like this
                // only costs a search.
                progress[position].forgetMatch(commitKnown: reply.commit)
            }
        }
        // Skip the terms that the follower cannot have (S19).
        let hint = log.lastIndex(upTo: reply.hintIndex, notAfter: reply.hintTerm)
        progress[position].next = max(
            min(reply.index, hint + 1), progress[position].match + 1)
        progress[position].probeSent = false
        progress[position].probeEmpty = false
    }

    /// The follower's log begins after what was sent, because it holds a snapshot of later entries.
    /// Continue after that snapshot: what it covers is committed, so it is in this log unless this
    /// leader was deposed.
    private mutating func handleStartsLater(
        _ reply: RaftMessage.AppendReply, at position: Int
    ) {
        guard reply.hintIndex > progress[position].match else { return }
        if contradictsHint(reply) {
            showContradiction(reply, at: position)
            return
        }
        // This acknowledges an old append; later ones already continue from there.
        if progress[position].state == .replicate, reply.hintIndex < progress[position].next {
            return
        }
        progress[position].search(from: reply.hintIndex + 1, empty: false)
    }

    // MARK: Sending

    /// Whether a follower is being sent entries that the log had before this leader began to track it.
    public func isSendingBacklog(to peer: NodeID) -> Bool {
        guard role == .leader, let position = position(of: peer) else { return false }
        return progress[position].state == .replicate
            && progress[position].next <= progress[position].backlogEnd
    }

    /// Limits the entries that this turn sends to a follower. The last append may exceed the limit.
    public mutating func throttle(_ peer: NodeID, toBytes bytes: Int) {
        if role == .leader, let position = position(of: peer) {
            progress[position].allowance = bytes
        }
    }

    /// The bytes that were sent under `throttle` since the last call.
    public mutating func takeThrottledBytes(of peer: NodeID) -> Int {
        guard role == .leader, let position = position(of: peer) else { return 0 }
        return exchange(&progress[position].throttledBytes, with: 0)
    }

    /// Sends one follower everything that this turn has for it.
    mutating func replicate(
        to position: Int, now: Instant, effects: inout RaftEffects
    ) {
        defer { progress[position].allowance = nil }
        guard progress[position].linkUp else { return }
        var isTold = false
        switch progress[position].state {
        case .probe:
            if !progress[position].probeSent {
                isTold = sendProbe(to: position, now: now, effects: &effects)
            }
        case .replicate where progress[position].next < log.firstIndex:
            // Even if the whole window still arrives, the entries after it are gone from this log.
            progress[position].needSnapshot()
        case .replicate:
            while progress[position].next <= log.lastIndex, progress[position].allowance ?? 1 > 0,
                progress[position].hasCapacity(bytesMax: configuration.inflightBytesMax),
                sendEntries(to: position, now: now, effects: &effects)
            {
                isTold = true
            }
        case .snapshot:
            break
        }
        wishSnapshot(for: position, now: now, effects: &effects)
        if !isTold { sendNotice(to: position, now: now, effects: &effects) }
    }

    /// Sends as many entries from `next` on as fit one append. Returns false if they must be
    /// fetched first or are no longer in the log.
    private mutating func sendEntries(
        to position: Int, now: Instant, effects: inout RaftEffects
    ) -> Bool {
        let next = progress[position].next
        guard next >= log.firstIndex else {
            progress[position].needSnapshot()
            return false
        }
        var staged = false
        var run = log.fit(
            from: next, upTo: log.lastIndex, maxBytes: configuration.appendBytesMax)
        if run == nil {
            run = staging.run(for: peers[position], from: next)
            staged = run != nil
        }
        guard let run else {
            fetchEntries(for: position, now: now, effects: &effects)
            return false
        }
        sendAppend(
            to: position, previous: next - 1, entries: next...run.last, staged: staged,
            wantsReply: true, now: now, effects: &effects)
        if progress[position].state == .replicate {
            progress[position].sent(last: run.last, bytes: run.bytes, now: now)
            if progress[position].allowance != nil {
                progress[position].allowance? -= run.bytes
                progress[position].throttledBytes += run.bytes
            }
        }
        return true
    }

    /// Sends a probe to find where the logs agree. Returns false if that lies before this log's
    /// start.
    private mutating func sendProbe(
        to position: Int, now: Instant, effects: inout RaftEffects
    ) -> Bool {
        let next = progress[position].next
        guard next >= log.firstIndex else {
            progress[position].needSnapshot()
            return false
        }
        progress[position].probeSent = true
        if !progress[position].probeEmpty, next <= log.lastIndex, next >= log.firstInMemory {
            _ = sendEntries(to: position, now: now, effects: &effects)
        } else {
            sendAppend(
                to: position, previous: next - 1, entries: nil, staged: false, wantsReply: true,
                now: now, effects: &effects)
        }
        return true
    }

    /// Sends a follower that gets no new entries whatever else is new: the commit index or a read
    /// round. At most one such message per follower and turn.
    private mutating func sendNotice(to position: Int, now: Instant, effects: inout RaftEffects) {
        let isReplicating = progress[position].state == .replicate
        // A position where the follower's log is known to match, so that it never refuses the
        // message. In the worst case 0, where all logs begin, which says nothing about them.
        let agreed = isReplicating ? progress[position].next - 1 : progress[position].match
        let previous = agreed + 1 >= log.firstIndex ? agreed : 0
        let (sent, known) = (progress[position].commitSent, min(commit, previous))
        let commitIsNew = known > sent && !notices.defers(sent + 1...known, now: now)
        let roundIsNew = round(for: position) > progress[position].roundSent
        let isWanted = progress[position].heartbeatWanted
        guard commitIsNew || roundIsNew || isWanted else { return }
        sendAppend(
            to: position, previous: previous, entries: nil, staged: false,
            wantsReply: isWanted || roundIsNew, now: now, effects: &effects)
    }

    private mutating func sendAppend(
        to position: Int, previous: LogIndex, entries: ClosedRange<LogIndex>?, staged: Bool,
        wantsReply: Bool, now: Instant, effects: inout RaftEffects
    ) {
        guard let previousTerm = previous == 0 ? 0 : log.term(at: previous) else {
            invariantFailed("no term is known for entry \(previous)")
        }
        let last = entries?.upperBound ?? previous
        let round = round(for: position)
        effects.messages.append(
            RaftOutbound(
                to: peers[position],
                message: RaftMessage(
                    term: term,
                    body: .append(
                        RaftMessage.Append(
                            previousIndex: previous, previousTerm: previousTerm, commit: commit,
                            readRound: round, wantsReply: wantsReply))),
                entries: entries, staged: staged))
        progress[position].heartbeatWanted = false
        progress[position].commitSent = max(progress[position].commitSent, min(commit, last))
        progress[position].roundSent = round
        if progress[position].waitingSince == nil { progress[position].waitingSince = now }
    }

    /// Copies the records of an outbound append, which follow its message in the frame.
    ///
    /// - Precondition: the outbound belongs to this turn's effects.
    public func copyRecords(of outbound: RaftOutbound, into buffer: inout ByteBuffer) {
        guard let entries = outbound.entries else { return }
        if outbound.staged {
            staging.copyRecords(entries, for: outbound.to, into: &buffer)
            return
        }
        let last = log.copyRecords(
            from: entries.lowerBound, upTo: entries.upperBound, maxBytes: .max, into: &buffer)
        invariant(last == entries.upperBound, "entries left memory before they were sent")
    }

    // MARK: Links

    /// Treats everything on its way to a follower as lost.
    mutating func restart(_ position: Int) {
        progress[position].restart()
        // More may have arrived than was acknowledged: send a snapshot only if the follower asks
        // for one.
        if progress[position].state == .probe, progress[position].next < log.firstIndex {
            searchAgain(position)
        }
    }

    /// Asks a follower how far its log reaches, starting as far back as this log allows.
    mutating func searchAgain(_ position: Int) {
        if isBeyondLog(position) { return showEnd(to: position) }
        progress[position].search(
            from: max(progress[position].match + 1, log.firstIndex), empty: true)
    }

    /// The connection to `peer` is up (again); whatever was in flight is lost. With `withGaps` the
    /// peer may lack entries that it acknowledged, so its match no longer counts.
    public mutating func linkUp(_ peer: NodeID, withGaps: Bool = false) {
        downLinks.removeAll { $0 == peer }
        if peer == leader { doubtsLeader = true }
        guard role == .leader, let position = position(of: peer) else { return }
        if withGaps {
            progress[position].forgetMatch(commitKnown: 0)
            progress[position].search(from: log.lastIndex + 1, empty: true)
        }
        progress[position].linkUp = true
        if progress[position].state == .snapshot {
            // Ask how far its log reaches now. If it still needs a snapshot, the host is told
            // again.
            searchAgain(position)
        }
        restart(position)
        progress[position].waitingSince = nil
    }

    /// The connection to `peer` is down: this leader sends it nothing until `linkUp`.
    public mutating func linkDown(_ peer: NodeID) {
        if !downLinks.contains(peer) { downLinks.append(peer) }
        guard role == .leader, let position = position(of: peer) else { return }
        progress[position].linkUp = false
        progress[position].waitingSince = nil
    }
}
