internal import Bytes
internal import Raft
internal import Replication

// The second phase: the decision, and the reply.
extension Coordinator {
    /// The errors for commands that have waited longer than `request-timeout`.
    public static let downError =
        "CLUSTERDOWN No leader answered in time, the command was not executed"
    public static let uncertainError =
        "UNCERTAIN No leader answered in time, the command may have been executed"
    /// For one that got all its replies in time. Trying again would not help, so it is not a CLUSTERDOWN.
    private static let tooSlowError =
        "ERR The transaction or script has too many steps over several groups for request-timeout, and was not executed. Give its keys a common hash tag"
    private static let manyRounds = 100

    /// All locks are held, and the reply is known.
    func conclude(_ job: Job, _ attempt: Attempt, _ reply: Reply) {
        func announced(_ reply: Reply, of job: Job) -> Reply {
            attempt.scripts.map { $0.announcements(of: job) + reply } ?? reply
        }
        let own = job.batched.isEmpty ? [reply] : reply.elements
        invariant(own.count == 1 + job.batched.count, "not one reply for each job")
        for (member, reply) in zip([job] + job.batched, own)
        where member.isPipeline && reply.isError {
            return failed(job, attempt, [.error(reply)])
        }
        for (member, reply) in zip(job.batched, own.dropFirst()) {
            member.committedReply = announced(reply, of: member)
        }
        let response = announced(own[0], of: job)
        takeBackRunner(of: attempt)
        guard !job.isAbandoned else {
            abort(attempt)
            return finish(job, job.unserved ?? .nullArray(job.version))
        }
        guard job.once == nil, !attempt.calls.contains(where: { $0.operation.use.isKept }) else {
            return decide(job, attempt, reply: reply, withMessages: response)
        }
        leaveQueues(of: job)
        // There is nothing to commit. The reply holds unless the attempt was taken for an orphan and lost locks.
        send(.abort, attempt.id, to: attempt.groups) { [unowned self] replies in
            guard isCurrent(attempt, of: job) else { return }
            guard replies.allSatisfy({ $0 == .verdict(.done) }) else {
                return failed(job, attempt, replies)
            }
            complete(job, response)
        }
    }

    /// - Parameter response: the reply with the messages of scripts.
    private func decide(_ job: Job, _ attempt: Attempt, reply: Reply, withMessages response: Reply)
    {
        var step = TransactionStep(.decide, attempt.id)
        step.others = attempt.others
        step.once = job.once
        var bytes = ByteBuffer()
        step.encode(into: &bytes)
        if job.once != nil, reply.count <= ReplicationLimits.keptReplyBytesMax {
            bytes.append(reply)
        }
        job.phase = .deciding(attempt)
        send([(attempt.home, bytes.copyBytes())]) { [unowned self] replies in
            guard isCurrent(attempt, of: job) else { return }
            switch replies[0] {
            case .verdict(.done):
                job.phase = .committing
                leaveQueues(of: job)
                commit(attempt.id, home: attempt.home, others: attempt.others) {
                    [unowned self] isApplied in
                    guard case .committing = job.phase else { return }
                    if isApplied { complete(job, response) } else { giveUp(job) }
                }
            case .replies(let earlier):
                abort(attempt)
                finish(job, Reply(earlier.joined()))
            case .verdict, .error: failed(job, attempt, replies)
            case .unknown: giveUp(job)
            }
        }
    }

    /// Tells the other groups that a transaction is committed.
    ///
    /// - Parameter then: gets whether all of them have applied it. Otherwise the decision stays, and the home group's leader
    ///   repeats this.
    func commit(
        _ id: TransactionID, home: GroupID, others: [GroupID], then: @escaping (Bool) -> Void
    ) {
        send(.commit, id, to: others) { [unowned self] replies in
            let isApplied = replies.allSatisfy { $0 == .verdict(.done) || $0 == .verdict(.gone) }
            if isApplied, !others.isEmpty { send(.forget, id, to: [home]) }
            then(isApplied)
        }
    }

    /// The job's time is over: tells the client what is known.
    func giveUp(_ job: Job) {
        switch job.phase {
        case .preparing(let attempt):
            abort(attempt, hasStepsInFlight: true)
            dissolveBatch(of: job, isSuspect: true)
            let error = attempt.rounds < Self.manyRounds ? Self.downError : Self.tooSlowError
            if job.isBatch { dissolve(job) } else { finish(job, .error(error)) }
        case .queued, .pausing: finish(job, .error(Self.downError))
        // The groups' leaders finish it. Even a decided one is not acknowledged before all groups have applied it: stale
        // reads, scans, tracking and exports do not look at locks.
        case .deciding, .committing:
            for member in job.batched { member.committedReply = .error(Self.uncertainError) }
            finish(job, .error(Self.uncertainError))
        case .new, .gathering, .popping, .waiting, .replied:
            invariantFailed("a transaction is late that does not run")
        }
    }

    private func complete(_ job: Job, _ reply: Reply) {
        if job.waitsUntil != nil, reply.isNull { wait(job) } else { finish(job, reply) }
    }

    func finish(_ job: Job, _ reply: Reply) {
        invariant(jobs[job.number] != nil, "a transaction gets two replies")
        jobs[job.number] = nil
        job.phase = .replied
        if job.isBatch { return respondWithMembers(of: job, reply) }
        outbox.append(.reply(reply, job: job.number))
        leaveQueues(of: job)
        leaveLine(job)
        if !job.batched.isEmpty { counts.batched += 1 + job.batched.count }
        for member in exchange(&job.batched, with: []) {
            guard let own = member.committedReply else {
                invariantFailed("a batched job has no reply")
            }
            finish(member, own)
        }
    }
}
