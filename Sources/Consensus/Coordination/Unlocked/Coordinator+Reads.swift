internal import Bytes
internal import Commands
internal import Replication

// Jobs that only read take no locks and write no log entry (optimistic concurrency control; Kung and Robinson, 1981).
//
//     read       any replica executes each call, and stamps it with the last entry that it has applied
//     validate   after *all* reads, each leader confirms, as for a linearizable read, that the stamped keys have not
//                been written since, have not expired, and are not locked for writing
//
// Each value then held from its read to its validation, and so all held at the moment between the two phases. A
// transaction that had committed in one group by then still had its locks in the others, or has written there since.
//
// The first attempt reads this node's replicas or its partners', and later ones the leaders, which do not lag.
// Then the job takes locks.
//
// Blocking commands begin the same way, at the leaders. If they find nothing, they wait (`WaitingLines`). BLPOP and the
// like then pop from the first key that has an element with an ordinary write, and so never lock anything. Their keys are
// not examined at one moment: a push to an earlier key that is concurrent with the command may be overtaken.
// Pops are not validated, because a busy queue changes between any two rounds, and its workers would always fall back to locks.
extension Coordinator {
    static let unlockedAttemptsMax = 3

    func attemptUnlocked(_ job: Job) {
        let attempt = Attempt(nextNumber(), at: job, environment)
        attempt.readsAtLeaders =
            job.waitsUntil != nil || job.unlockedAttemptsLeft < Self.unlockedAttemptsMax
        job.phase = .preparing(attempt)
        if job.runsScripts {
            // Values of different moments may send a script into an endless loop.
            attempt.givesWayAt =
                environment.now + Interval(nanoseconds: environment.timeout.nanoseconds / 8)
            guard lendRunner(to: attempt, of: job) else { return pause(job) }
        }
        watchDeadline(of: job)
        attempt.defersCopies = true
        read(plan(job, attempt), job, attempt)
    }

    private func read(_ plan: Plan, _ job: Job, _ attempt: Attempt) {
        switch plan.skippingEmptyRounds() {
        case .pause(let then):
            pausedScripts.append { [unowned self] in
                if isCurrent(attempt, of: job) { read(then(), job, attempt) }
            }
        case .fail: retry(job, attempt, after: .unavailable)
        case .reply(let reply): validate(reply, job, attempt)
        case .ask(let asked, _, let then):
            if let write = asked.first(where: \.operation.use.isKept) {
                let pops = job.waitsUntil != nil && job.commands[0].spec.crossGroup == .pop
                return pops ? pop(write, job) : retry(job, attempt, after: .unavailable)
            }
            var calls = asked
            if attempt.scripts != nil { calls.removeAll { $0.operation.use == .lock } }
            guard !calls.isEmpty else { return read(then([]), job, attempt) }
            let round = ReadRound(count: calls.count) { [unowned self] round in
                guard isCurrent(attempt, of: job) else { return }
                attempt.replyBytes += round.replyBytes
                let isLong =
                    attempt.replyBytes > min(ReadRound.replyBytesMax, environment.replyBytesMax)
                guard round.verdict == .done, !isLong else {
                    return retry(job, attempt, after: isLong ? .unavailable : round.verdict)
                }
                attempt.reads.append(round)
                read(then(round.replies), job, attempt)
            }
            for (position, call) in calls.enumerated() {
                readSteps.add(
                    .read, to: call.group, needsLeader: attempt.readsAtLeaders, for: round,
                    at: position, call.encode)
            }
        }
    }

    private func validate(_ reply: Reply, _ job: Job, _ attempt: Attempt) {
        // The leaders wake the client if there is something after all.
        if job.waitsUntil != nil, reply.isNull { return wait(job) }
        let lines = attempt.scripts?.takeLines() ?? []
        let response = attempt.scripts.map { $0.announcements(of: job) + reply } ?? reply
        takeBackRunner(of: attempt)
        let count = attempt.reads.reduce(0) { $0 + $1.stampCount }
        guard count > 0 else { return finish(job, response) }
        let round = ReadRound(count: count, hasReplies: false) { [unowned self] round in
            guard isCurrent(attempt, of: job) else { return }
            guard round.verdict == .done else { return retry(job, attempt, after: round.verdict) }
            if !lines.isEmpty { outbox.append(.log(lines, attempt.home)) }
            counts.unlocked += 1
            finish(job, response)
        }
        for read in attempt.reads {
            read.takeStamps { group, stamp in
                readSteps.add(.validate, to: group, needsLeader: true, for: round, at: 0) {
                    $0.append(stamp)
                }
            }
        }
    }

    private func retry(_ job: Job, _ attempt: Attempt, after verdict: StepVerdict) {
        takeBackRunner(of: attempt)
        guard verdict != .gone else {
            job.failures += 1
            return pause(job)
        }
        if verdict != .unavailable { counts.conflicts += 1 }
        job.unlockedAttemptsLeft = verdict == .unavailable ? 0 : job.unlockedAttemptsLeft - 1
        guard job.unlockedAttemptsLeft == 0 else { return attemptUnlocked(job) }
        job.phase = .new
        enqueue(job)
    }

    /// Takes an element from one key. The client's timeout does not end this, or the element would be lost.
    private func pop(_ call: Call, _ job: Job) {
        guard !job.isAbandoned else { return finish(job, job.unserved ?? .nullArray(job.version)) }
        job.phase = .popping
        send(pop: call) { [unowned self] response in
            switch response {
            case .replies(let replies):
                // A client that has waited ignores keys of another type.
                let isMissed =
                    replies[0].isNull || job.hasWaited && replies[0].starts(with: "-WRONGTYPE".utf8)
                guard isMissed else { return finish(job, replies[0]) }
                // Another client was faster, but a later key may have an element, even after the timeout.
                if job.waitsUntil.map({ environment.now < $0 }) != true { job.lateMisses += 1 }
                guard job.lateMisses >= Self.unlockedAttemptsMax else { return start(job) }
                job.phase = .new
                job.startedAt = environment.now
                job.unlockedAttemptsLeft = 0
                enqueue(job)
            case .verdict:
                job.failures += 1
                pause(job)
            case .error(let error): finish(job, error)
            case .unknown: finish(job, .error(Self.uncertainError))
            }
        }
    }
}
