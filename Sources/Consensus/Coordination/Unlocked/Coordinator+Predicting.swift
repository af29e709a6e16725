internal import Bytes
internal import Replication

// A script or a MULTI whose calls depend on earlier replies would need a round through the log for each of them. Instead:
//
//     predict   the plan runs on replies that replicas give speculatively, without locks and without the log
//     verify    all its calls are prepared in one round, which locks the keys and gives the true replies
//     replay    if those differ, the plan runs again on them. If it makes the same calls, they were prepared correctly
//
// Plans are deterministic, so the transaction is then exactly what it would have been round by round. A wrong prediction
// costs an attempt, and nothing else depends on it.
extension Coordinator {
    /// After so many wrong predictions a job runs round by round.
    static let mispredictionsMax = 2
    /// How long a prediction waits for another transaction's lock. Usually that is just being released, or this node's
    /// replica has not applied the release yet.
    private static let lockWait = Interval.milliseconds(20)

    func beginPrediction(_ job: Job, _ attempt: Attempt) {
        let limit = Interval(nanoseconds: environment.timeout.nanoseconds / 4)
        attempt.defersCopies = true
        predict(plan(job, attempt), Prediction(endsAt: environment.now + limit), job, attempt)
    }

    private func predict(_ plan: Plan, _ prediction: Prediction, _ job: Job, _ attempt: Attempt) {
        let plan = plan.skippingEmptyRounds()
        guard prediction.isOpen(now: environment.now) else {
            return verify(prediction, before: plan, job, attempt)
        }
        if case .pause(let then) = plan {
            return pausedScripts.append { [unowned self] in
                if isCurrent(attempt, of: job) { predict(then(), prediction, job, attempt) }
            }
        }
        guard case .ask(let calls, isLast: false, let then) = plan,
            let question = prediction.question(for: calls)
        else { return verify(prediction, before: plan, job, attempt) }
        ask(question, calls, job, attempt) { [unowned self] verdict, replies in
            if verdict == .done {
                prediction.add(Prediction.Round(calls: calls, replies: replies), to: question)
                return predict(then(replies), prediction, job, attempt)
            }
            let since = prediction.lockedSince ?? environment.now
            prediction.lockedSince = since
            guard verdict == .locked,
                environment.now < since + environment.extend(Self.lockWait, roundTrips: 2)
            else {
                return verify(prediction, before: plan, job, attempt)
            }
            poll { [unowned self] in
                if isCurrent(attempt, of: job) { predict(plan, prediction, job, attempt) }
            }
        }
    }

    /// Calls `then` with the predicted replies of those calls that have one.
    private func ask(
        _ question: Prediction.Question, _ calls: [Call], _ job: Job, _ attempt: Attempt,
        then: @escaping (StepVerdict, [Reply]) -> Void
    ) {
        guard !question.parts.isEmpty else {
            // Not at once, so that a long row of such rounds does not grow the stack.
            return due.append { [unowned self] in if isCurrent(attempt, of: job) { then(.done, []) }
            }
        }
        let round = ReadRound(count: question.parts.count) { [unowned self] round in
            guard isCurrent(attempt, of: job) else { return }
            guard round.verdict == .done else { return then(round.verdict, []) }
            var replies = [Reply?](repeating: nil, count: calls.count)
            for (part, list) in zip(question.parts, round.replies) {
                let replied = part.positions.filter { calls[$0].operation.use.hasReply }
                let elements = list.elements
                guard elements.count == replied.count else { return then(.unavailable, []) }
                for (position, reply) in zip(replied, elements) { replies[position] = reply }
            }
            then(.done, replies.compactMap { $0 })
        }
        for (at, part) in question.parts.enumerated() {
            readSteps.add(
                .predict, to: part.group, needsLeader: job.mispredictions > 0, for: round, at: at
            ) { bytes in
                var step = TransactionStep(.prepare, attempt.id)
                step.importID = job.importID
                step.encode(into: &bytes)
                for write in part.writes { write.encode(into: &bytes) }
                for position in part.positions { calls[position].encode(into: &bytes) }
            }
        }
    }

    /// Prepares the predicted rounds, together with the next round of `rest`.
    private func verify(_ prediction: Prediction, before rest: Plan, _ job: Job, _ attempt: Attempt)
    {
        /// A call such as KEYS need not end the prediction.
        let proceed = { [unowned self] (round: Prediction.Round, then: ([Reply]) -> Plan) in
            prediction.add(prepared: round)
            predict(then(round.replies), prediction, job, attempt)
        }
        guard prediction.rounds.count > prediction.preparedCount else {
            guard case .ask(let calls, isLast: false, let then) = rest,
                prediction.isOpen(now: environment.now), prediction.lockedSince == nil
            else { return follow(rest, job, attempt) }
            return prepare(calls, job, attempt) {
                proceed(Prediction.Round(calls: calls, replies: $0), then)
            }
        }
        var rounds = prediction.rounds
        if case .ask(let calls, _, _) = rest {
            rounds.append(Prediction.Round(calls: calls, replies: []))
        }
        let calls = rounds[prediction.preparedCount...].flatMap(\.calls)
        if job.mayBeUnlocked, !job.wasUnlocked, job.batched.isEmpty, attempt.groups.isEmpty,
            case .reply = rest, !calls.contains(where: \.operation.use.isKept)
        {
            // A script that could have written, and has not.
            takeBackRunner(of: attempt)
            leaveQueues(of: job)
            job.wasUnlocked = true
            job.unlockedAttemptsLeft = Self.unlockedAttemptsMax
            return attemptUnlocked(job)
        }
        prepare(calls, job, attempt) { [unowned self] replies in
            var left = replies[...]
            var isRight = true
            for at in prediction.preparedCount..<rounds.count {
                let own = left.prefix(rounds[at].calls.count { $0.operation.use.hasReply })
                left = left.dropFirst(own.count)
                if at < prediction.rounds.count, own.elementsEqual(rounds[at].replies) { continue }
                if at < prediction.rounds.count { isRight = false }
                rounds[at].replies = Array(own)
            }
            guard isRight else {
                attempt.scripts?.restart()
                return replay(plan(job, attempt), rounds[...], job, attempt)
            }
            guard case .ask(_, _, let then) = rest else { return follow(rest, job, attempt) }
            proceed(rounds[rounds.count - 1], then)
        }
    }

    private func replay(
        _ plan: Plan, _ rounds: ArraySlice<Prediction.Round>, _ job: Job, _ attempt: Attempt
    ) {
        var plan = plan
        var rounds = rounds
        while let round = rounds.first {
            switch plan.skippingEmptyRounds() {
            case .ask(let calls, _, let then) where calls == round.calls:
                plan = then(round.replies)
                rounds = rounds.dropFirst()
            case .pause(let then):
                return pausedScripts.append { [unowned self, rounds] in
                    if isCurrent(attempt, of: job) { replay(then(), rounds, job, attempt) }
                }
            default:
                // Most often another transaction has written the keys in between.
                job.mispredictions += 1
                return failed(job, attempt, [.verdict(.locked)])
            }
        }
        follow(plan, job, attempt)
    }
}
