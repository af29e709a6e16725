internal import Bytes
internal import Commands
internal import RESP
internal import Raft
internal import Replication

// The first phase: locks are taken, and replies computed.
//
// The first attempt asks all groups at once and waits for no lock. If it meets one, it releases everything, and later
// attempts wait for the locks of one group after the other.
//
// A job whose keys are contended first waits for those in its lowest group, the *gate*. Jobs of other nodes with the same
// keys wait there too, so it usually gets the rest at once, and the jobs behind it have had time to join its batch.
extension Coordinator {
    /// Pauses between attempts double up to this, in milliseconds.
    private static let pauseMax: UInt64 = 32

    func attempt(_ job: Job) {
        guard !job.isCancelled else { return finish(job, .error(Self.downError)) }
        guard job.unlockedAttemptsLeft == 0 else { return attemptUnlocked(job) }
        let gate = job.failures == 0 && isContended(job) ? knownLocks(of: job).prefix(1) : []
        // The decision releases the home's locks, a round before the others.
        let home = job.once == nil ? gate.first?.group : nil
        let attempt = Attempt(nextNumber(), at: job, home: home, environment)
        job.phase = .preparing(attempt)
        watchDeadline(of: job)
        for watch in job.conditions {
            let groups = Set(watch.words[WatchMark.firstKey...].map(environment.group))
            // Their group was split since.
            if groups.count > 1 { job.isOutdated = true }
            attempt.conditions += groups.map { watch.call(.lock, in: $0) }
        }
        guard !job.isOutdated else {
            attempt.conditions = []
            return follow(.reply(.nullArray(job.version)), job, attempt)
        }
        if job.runsScripts, !lendRunner(to: attempt, of: job) { return pause(job) }
        lock(job.failures == 0 ? gate : knownLocks(of: job)[...], job, attempt)
    }

    /// False if all interpreters are in use.
    func lendRunner(to attempt: Attempt, of job: Job) -> Bool {
        attempt.scripts = scratchKeyspace.lendRunner(for: job, seed: random.next())
        return attempt.scripts != nil
    }

    func takeBackRunner(of attempt: Attempt) {
        if let runner = attempt.scripts.take() { scratchKeyspace.takeBack(runner) }
    }

    func plan(_ job: Job, _ attempt: Attempt) -> Plan {
        Planner(
            environment: attempt.environment, scratchKeyspace: scratchKeyspace,
            scripts: attempt.scripts, search: job.scriptSearch, home: attempt.home,
            defersCopies: attempt.defersCopies
        ).plan(job)
    }

    /// What the job is known to need: one call for each group, ascending.
    func knownLocks(of job: Job) -> [Call] {
        var keys = job.foundKeys
        for command in job.commands { keys.formUnion(command.keys.map { command.words[$0] }) }
        for watch in job.conditions { keys.formUnion(watch.words[WatchMark.firstKey...]) }
        let divided = Dictionary(
            grouping: keys.sorted { $0.lexicographicallyPrecedes($1) }, by: environment.group)
        // Some may have been merged since an earlier attempt.
        let whole = job.wholeGroups.filter { environment.slotsEnds[$0] != nil }
        return whole.union(divided.keys).sorted().map {
            .locking(whole.contains($0) ? nil : divided[$0], in: $0)
        }
    }

    /// Waits for the locks in their order, and then begins with the commands.
    func lock(_ locks: ArraySlice<Call>, _ job: Job, _ attempt: Attempt) {
        guard let next = locks.first else {
            formBatch(job, attempt)
            let isRow = job.isTransaction || job.runsScripts || !job.batched.isEmpty
            return isRow && job.mispredictions < Self.mispredictionsMax
                ? beginPrediction(job, attempt) : follow(plan(job, attempt), job, attempt)
        }
        prepare([next], waits: true, job, attempt) { [unowned self] _ in
            lock(locks.dropFirst(), job, attempt)
        }
    }

    /// Continues with a plan, preparing one round after the other.
    func follow(_ plan: Plan, _ job: Job, _ attempt: Attempt) {
        let plan = plan.skippingEmptyRounds()
        if let lines = attempt.scripts?.takeLines(), !lines.isEmpty {
            outbox.append(.log(lines, attempt.home))
        }
        switch plan {
        case .ask(let calls, _, let then):
            prepare(calls, job, attempt) { [unowned self] in follow(then($0), job, attempt) }
        case .fail(let error): failed(job, attempt, [.error(error)])
        case .pause(let then):
            pausedScripts.append { [unowned self] in
                if isCurrent(attempt, of: job) { follow(then(), job, attempt) }
            }
        case .reply(let reply):
            guard
                !attempt.conditions.isEmpty
                    || job.once != nil && !attempt.groups.contains(attempt.home)
            else {
                return conclude(job, attempt, reply)
            }
            prepare([], job, attempt) { [unowned self] _ in conclude(job, attempt, reply) }
        }
    }

    func isCurrent(_ attempt: Attempt, of job: Job) -> Bool {
        switch job.phase {
        case .preparing(let current), .deciding(let current): current === attempt
        default: false
        }
    }

    /// Sends one round of calls. If all groups take them, `then` gets the replies of those that need a reply.
    func prepare(
        _ asked: [Call], waits: Bool = false, _ job: Job, _ attempt: Attempt,
        then: @escaping ([Reply]) -> Void
    ) {
        let calls = waits ? asked : attempt.conditions + asked
        if !waits {
            attempt.conditions = []
            attempt.calls += asked
        }
        var groups = waits || attempt.groups.contains(attempt.home) ? [] : [attempt.home]
        var positions: [[Int]] = groups.map { _ in [] }
        for position in calls.indices {
            if let at = groups.firstIndex(of: calls[position].group) {
                positions[at].append(position)
            } else {
                groups.append(calls[position].group)
                positions.append([position])
            }
        }
        var bytes = ByteBuffer()
        var steps: [(group: GroupID, bytes: [UInt8])] = []
        for (group, own) in zip(groups, positions) {
            bytes.removeAll()
            step(of: job, attempt, in: group, waits: waits).encode(into: &bytes)
            for position in own { calls[position].encode(into: &bytes) }
            steps.append((group, bytes.copyBytes()))
        }
        send(steps, locks: true) { [unowned self, positions] responses in
            guard isCurrent(attempt, of: job) else { return }
            if !waits { attempt.rounds += 1 }
            attempt.replyBytes += responses.reduce(0) { $0 + $1.byteCount }
            if let refusal = environment.refusal(ofReplyBytes: attempt.replyBytes) {
                return failed(job, attempt, [refusal])
            }
            var replies = [Reply?](repeating: nil, count: calls.count)
            for (response, own) in zip(responses, positions) {
                let replied = own.filter { calls[$0].operation.use.hasReply }
                guard case .replies(let list) = response, list.count == replied.count else {
                    return failed(job, attempt, responses)
                }
                for (position, reply) in zip(replied, list) { replies[position] = reply }
            }
            then(replies.compactMap { $0 })
        }
    }

    private func step(of job: Job, _ attempt: Attempt, in group: GroupID, waits: Bool)
        -> TransactionStep
    {
        var step = TransactionStep(.prepare, attempt.id)
        step.home = attempt.home
        step.slotsEnd = attempt.environment.slotsEnds[group] ?? 0
        step.importID = job.importID
        if waits { step.options.insert(.waits) }
        if attempt.isShared { step.options.insert(.shares) }
        if !attempt.groups.contains(group) {
            step.options.insert(.first)
            attempt.groups.append(group)
        }
        return step
    }

    /// Some group has not taken its step: ends the attempt, and makes another one unless there is an error.
    func failed(_ job: Job, _ attempt: Attempt, _ replies: [StepReply]) {
        abort(attempt, hasStepsInFlight: replies.contains(.unknown))
        if job.isBatch { return dissolve(job) }
        job.unlockedAttemptsLeft = 0
        let errors = replies.compactMap { if case .error(let error) = $0 { error } else { nil } }
        let wasShared = !job.batched.isEmpty
        dissolveBatch(of: job, isSuspect: !errors.isEmpty || replies.contains(.unknown))
        if let error = errors.first {
            if wasShared { return self.attempt(job) }
            let discarded = Reply("-EXECABORT Transaction discarded because of: ".utf8)
            return finish(job, job.isTransaction ? discarded + error.dropFirst() : error)
        }
        for call in attempt.calls {
            let command = Command(call.words, database: 0, version: .two)
            job.foundKeys.formUnion(command.keys.map { command.words[$0] })
            if command.inspect({ command.spec.mayUseAnyKey($0) }) {
                job.wholeGroups.insert(call.group)
            }
        }
        if replies.contains(.verdict(.changed)) {
            job.isOutdated = true
            return self.attempt(job)
        }
        job.failures += 1
        counts.retries += 1
        guard replies.contains(.verdict(.locked)) else { return pause(job) }
        noteConflict(of: job)
        if job.failures == 1 { self.attempt(job) } else { pause(job) }
    }

    func pause(_ job: Job) {
        // The commands of a pipeline can wait one by one, without locks.
        if job.isPipeline { return finish(job, .error(Self.downError)) }
        leaveQueues(of: job)
        let longest = min(Self.pauseMax, 2 << UInt64(min(job.failures, 8)))
        job.phase = .pausing(
            until: environment.now + .milliseconds(Int64(1 + random.below(longest))))
        watchDeadline(of: job)
    }

    /// Releases the locks of an attempt that is not committed, and never will be.
    ///
    /// - Parameter hasStepsInFlight: they must not take locks afterwards.
    func abort(_ attempt: Attempt, hasStepsInFlight: Bool = false) {
        takeBackRunner(of: attempt)
        send(hasStepsInFlight ? .resolve : .abort, attempt.id, to: attempt.groups)
    }
}
