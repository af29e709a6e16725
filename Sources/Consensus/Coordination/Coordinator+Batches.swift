internal import Bytes
internal import Commands

/// Jobs that wait to share a transaction.
struct NextBatch {
    var jobs: [Job] = []
    /// After a batch has failed, jobs run alone until then.
    var closedUntil = Instant(nanoseconds: .min)
}

// Small commands of several clients share one transaction, as writes share a log entry. Then each group gets two steps for
// all of them. They are concurrent, so taking effect at one moment is one of their possible orders.
//
// A batch has one attempt. If that meets a lock, an error or a slow group, its jobs continue alone, so that none suffers for
// long from the keys of another.
//
// A command may wait up to `batchTimeout` for a group that only others in its batch need, and for as long as they do if that
// group fails between locking and committing.
extension Coordinator {
    private static let batchedBytesMax = 4096
    private static let batchJobsMax = 32
    /// How long a job waits for others at most.
    private static let gatheringTime = Interval.milliseconds(3)

    /// Begins a job that is first in its queues, alone or with others.
    func admit(_ job: Job) {
        let now = environment.now
        guard now >= nextBatch.closedUntil, now < job.startedAt + environment.batchTimeout,
            !job.isTransaction, job.once == nil, job.importID == 0, job.queue.followers.isEmpty,
            !isContended(job),
            [.assign(onlyIfAbsent: false), .collect, .count].contains(
                job.commands[0].spec.crossGroup),
            job.commands[0].words.reduce(0, { $0 + $1.count + 8 }) <= Self.batchedBytesMax
        else { return attempt(job) }
        job.phase = .gathering(until: now + Self.gatheringTime)
        nextBatch.jobs.append(job)
        if nextBatch.jobs.count == Self.batchJobsMax { beginBatch() }
    }

    /// Begins the batch once it has a quarter of the jobs that run. So a few clients never wait for each other, and many form
    /// about one batch for each round of the protocol.
    func considerBatch() {
        guard let first = nextBatch.jobs.first else { return }
        if 4 * nextBatch.jobs.count >= jobs.count - lines.jobCount {
            beginBatch()
        } else {
            watchDeadline(of: first)
        }
    }

    func beginBatch() {
        let waiting = nextBatch.jobs
        nextBatch.jobs = []
        for job in waiting { job.phase = .new }
        // Reads share their locks, and need no decision.
        for members in [waiting.filter(\.isReadOnly), waiting.filter { !$0.isReadOnly }] {
            guard members.count > 1, !members.contains(where: \.isCancelled) else {
                members.forEach(attempt)
                continue
            }
            let batch = Job(nextNumber(), batching: members, now: environment.now)
            jobs[batch.number] = batch
            counts.batched += members.count
            attempt(batch)
        }
    }

    /// Lets the jobs of a batch continue alone. Its attempt must be aborted.
    func dissolve(_ batch: Job) {
        // Batches that fail cost a tenth of the time at most.
        let wasted = min(environment.now - batch.startedAt, environment.batchTimeout)
        nextBatch.closedUntil = environment.now + Interval(nanoseconds: 10 * wasted.nanoseconds)
        jobs[batch.number] = nil
        batch.phase = .replied
        for job in batch.members { due.append { [unowned self] in attempt(job) } }
    }

    /// - Parameter reply: an array with a reply for each job, or an error for all.
    func respondWithMembers(of batch: Job, _ reply: Reply) {
        let replies = reply.isError ? batch.members.map { _ in reply } : reply.elements
        invariant(replies.count == batch.members.count, "a batch has not one reply for each job")
        for (job, reply) in zip(batch.members, replies) { finish(job, reply) }
    }
}
