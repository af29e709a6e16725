internal import Bytes
internal import DequeModule
internal import NodeCore
internal import RESP

/// Sessions that wait for something other than a reply.
struct WaitingSessions: ~Copyable {
    /// Sessions that read under the lease in this turn. Their replies wait for its end.
    private(set) var leaseReaders: [SessionID] = []
    /// Sessions that wait for space in a queue, or for the cluster.
    private var blocked = RetryList(every: EngineLimits.blockedRetryInterval)
    /// Sessions whose commands wait until the client has read more output.
    private var held = RetryList(every: EngineLimits.heldOutputTime)
    /// The blocked sessions that wait for cold values.
    private var loading: [SessionID] = []
    /// Sessions whose reads wait for the `LoopShare`, in the order of their arrival.
    private var yielding: [SessionID] = []
    /// The parser for `WriteSearch`. All sessions share it, so that its buffers are reused.
    private var searchParser: RequestParser? = RequestParser()

    /// Sessions in WAIT, in order of the time at which they ask again.
    private var paused = Deque<(until: Instant, session: SessionID)>()

    /// The time of the next retry.
    var deadline: Instant {
        // `first` would allocate in debug builds.
        min(
            blocked.deadline, held.deadline, paused.isEmpty ? .distantFuture : paused[0].until
        )
    }

    // MARK: Reads under the lease

    /// Marks the session's latest reply, and all later replies in this turn, as provisional.
    mutating func readsUnderLease(_ session: inout Session, outputBefore: Int) {
        invariant(session.leaseMark == nil, "a second mark would lose the first")
        invariant(session.pipeline.wait == .nothing, "a read overtakes the commands in flight")
        session.leaseMark = Session.LeaseMark(
            cursor: session.input.cursor, output: outputBefore, replyMode: session.replyMode)
        leaseReaders.append(session.id)
    }

    /// Call after the provisional replies were confirmed or rolled back.
    mutating func leaseReadsSettled() { leaseReaders.clear() }

    // MARK: Sessions that try again

    /// Makes the session wait for space: a group's queue is full, or there are no groups yet. The
    /// command stays in the input.
    mutating func block(_ session: inout Session, now: Instant) {
        guard session.pipeline.blockedSince == nil else { return }
        session.pipeline.blockedSince = now
        blocked.add(session.id, now: now)
    }

    /// Makes the session wait until `loopResumed`. The command stays in the input.
    mutating func awaitLoop(_ session: inout Session) {
        if !exchange(&session.input.awaitsLoop, with: true) { yielding.append(session.id) }
    }

    mutating func loopResumed(_ sessions: inout SessionTable) {
        for id in exchange(&yielding, with: []) {
            guard let index = sessions.index(of: id) else { continue }
            sessions[index].input.awaitsLoop = false
            sessions.markReady(index)
        }
    }

    /// Has a blocked session retried as soon as some cold values have been loaded.
    mutating func awaitValues(_ session: SessionID) {
        if loading.last != session { loading.append(session) }
    }

    mutating func valuesLoaded(_ sessions: inout SessionTable) {
        for id in loading {
            if let index = sessions.index(of: id) { sessions.markReady(index) }
        }
        loading.removeAll(keepingCapacity: true)
    }

    /// Retries blocked sessions, and refuses the commands that have waited since `limit` or longer. Returns the number
    /// refused.
    mutating func retryBlocked(
        _ sessions: inout SessionTable, refusal: String, since limit: Instant, now: Instant
    ) -> Int {
        var refused = 0
        for id in blocked.takeDue(now: now) {
            guard let index = sessions.index(of: id),
                let since = sessions[index].pipeline.blockedSince
            else { continue }
            if since <= limit {
                sessions[index].pipeline.blockedSince = nil
                sessions[index].pipeline.refusal = refusal
                refused += 1
            } else {
                blocked.add(id, now: now)
            }
            sessions.markReady(index)
        }
        return refused
    }

    /// Backpressure: pauses the session's commands until the client has read some of its output.
    mutating func holdOutput(_ session: inout Session, now: Instant) {
        guard !session.flow.isHeld else { return }
        session.flow.isHeld = true
        session.flow.hasRead = false
        held.add(session.id, now: now)
    }

    /// Resumes held sessions whose client has read nothing for `heldOutputTime`: it may have to send its whole pipeline
    /// before it reads. Each time, the session's output allowance grows.
    ///
    /// - Parameter headroom: the bytes left of `maxmemory-clients`, which is not checked while a session executes.
    mutating func releaseHeld(_ sessions: inout SessionTable, headroom: Int, now: Instant) {
        for id in held.takeDue(now: now) {
            guard let index = sessions.index(of: id), sessions[index].flow.isHeld else { continue }
            if sessions[index].flow.hasRead {
                sessions[index].flow.hasRead = false
                held.add(id, now: now)
                continue
            }
            let grown = sessions[index].flow.allowance * EngineLimits.heldOutputGrowth
            let unsent = sessions[index].unsentBytes
            sessions[index].flow.allowance = unsent + min(grown - unsent, headroom)
            sessions[index].flow.isHeld = false
            sessions.markReady(index)
        }
    }

    // MARK: Sessions in WAIT

    var pausedCount: Int { paused.count }

    /// Schedules the next poll for a session in WAIT.
    mutating func sleep(_ session: SessionID, until: Instant) {
        var at = paused.count
        while at > 0, paused[at - 1].until > until { at -= 1 }
        paused.insert((until, session), at: at)
    }

    /// The next session whose backoff has elapsed. It may have been closed or resumed meanwhile.
    mutating func takeDue(now: Instant) -> SessionID? {
        guard !paused.isEmpty, paused[0].until <= now else { return nil }
        return paused.removeFirst().session
    }

    // MARK: Searches

    mutating func takeSearchParser(limits: RESPLimits) -> RequestParser {
        guard var parser = searchParser.take() else { invariantFailed("a search within a search") }
        parser.limits = limits
        return parser
    }

    mutating func giveBack(_ parser: consuming RequestParser) { searchParser = consume parser }

    // MARK: Invariants

    /// - Parameter isServed: whether something else will wake a blocked session.
    func checkInvariants(_ sessions: borrowing SessionTable, isServed: (SessionID) -> Bool) {
        invariant(searchParser != nil, "the search parser was not given back")
        blocked.checkInvariants()
        held.checkInvariants()
        let (blocked, held) = (blocked.members, held.members)
        for index in 0..<sessions.slots.count where !sessions[index].isGone {
            let id = sessions[index].id
            invariant(
                sessions[index].pipeline.blockedSince == nil || blocked.contains(id)
                    || isServed(id),
                "nobody wakes a blocked session")
            invariant(
                !sessions[index].flow.isHeld || held.contains(id), "nobody wakes a held session")
            invariant(
                sessions[index].leaseMark == nil || leaseReaders.contains(id),
                "a provisional reply that nobody confirms")
        }
    }
}
