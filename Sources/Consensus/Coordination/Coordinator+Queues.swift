internal import Bytes
internal import Cluster

// Jobs of one node that name the same keys queue here, which costs nothing. In the groups they would take locks
// away from each other, and then need a round for each group. Correctness does not depend on this.
//
// The first job takes those that wait behind it along as a batch: their commands follow its own in one
// transaction, and all are replied to after its commit (group commit). They are concurrent, so that is one of their
// possible orders. If the attempt fails, the batched jobs wait again. If it was for an error or a delay, each then runs alone.
//
// Jobs of different nodes still run one after another. Sending them all to one node would make it run scripts for the clients of
// others.
extension Coordinator {
    private static let batchedMax = 63
    /// For how long keys count as contended after a conflict, and how many are remembered.
    private static let contentionTime = Interval.seconds(1)
    private static let contendedKeysMax = 1024

    /// Begins a job, or begins it again after a wait.
    func start(_ job: Job) {
        job.startedAt = environment.now
        job.failures = 0
        guard job.mayBeUnlocked, job.isReadOnly || job.waitsUntil != nil else {
            return enqueue(job)
        }
        job.wasUnlocked = true
        job.unlockedAttemptsLeft = Self.unlockedAttemptsMax
        attempt(job)
    }

    /// Admits a job that needs locks, or queues it behind the newest one for each of its keys.
    func enqueue(_ job: Job) {
        guard !job.isReadOnly else { return admit(job) }
        for command in job.commands {
            for position in command.keys {
                let name = command.words[position]
                let key = environment.map.hashSeed.hash(name.span)
                job.queue.keys.append(key)
                guard let ahead = newestJobs.updateValue(job, forKey: key), ahead !== job else {
                    continue
                }
                ahead.queue.followers.append(job)
                job.queue.ahead += 1
            }
        }
        guard job.queue.ahead > 0 else { return admit(job) }
        job.phase = .queued
        watchDeadline(of: job)
    }

    /// The job's locks are released, or will be before a step that is sent from now on.
    func leaveQueues(of job: Job) {
        job.members.forEach(leaveQueues)
        for key in job.queue.keys where newestJobs[key] === job { newestJobs[key] = nil }
        for follower in job.queue.followers {
            follower.queue.ahead -= 1
            guard follower.queue.ahead == 0, case .queued = follower.phase else { continue }
            follower.phase = .new
            due.append { [unowned self] in admit(follower) }
        }
        job.queue.keys = []
        job.queue.followers = []
        job.batched.forEach(leaveQueues)
    }

    // MARK: Batching

    /// Takes the jobs along that wait only for this one, or for each other.
    func formBatch(_ job: Job, _ attempt: Attempt) {
        guard !job.queue.followers.isEmpty, job.mayShare else { return }
        var next = 0
        var passed: [UInt64: Int] = [:]
        while next <= job.batched.count {
            for follower in (next == 0 ? job : job.batched[next - 1]).queue.followers {
                passed[follower.number, default: 0] += 1
                guard passed[follower.number] == follower.queue.ahead,
                    case .queued = follower.phase,
                    job.batched.count < Self.batchedMax, follower.mayShare,
                    attempt.scripts != nil || !follower.runsScripts
                else { continue }
                follower.phase = .new
                job.batched.append(follower)
            }
            next += 1
        }
        guard !job.batched.isEmpty else { return }
        attempt.givesWayAt = environment.now + environment.batchTimeout
        watchDeadline(of: job)
    }

    /// The job's attempt is aborted.
    ///
    /// - Parameter isSuspect: one of the jobs may have caused that, and must not delay the others again.
    func dissolveBatch(of job: Job, isSuspect: Bool) {
        guard !job.batched.isEmpty else { return }
        if isSuspect { job.runsAlone = true }
        for member in exchange(&job.batched, with: []) {
            member.runsAlone = isSuspect
            member.committedReply = nil
            if member.queue.ahead > 0 {
                member.phase = .queued
                watchDeadline(of: member)
            } else {
                due.append { [unowned self] in admit(member) }
            }
        }
    }

    // MARK: Contention between nodes

    func noteConflict(of job: Job) {
        if contendedUntil.count > Self.contendedKeysMax { contendedUntil = [:] }
        for key in job.queue.keys.prefix(Self.contendedKeysMax) {
            contendedUntil[key] =
                environment.now + environment.extend(Self.contentionTime, roundTrips: 5)
        }
    }

    /// Whether most of the job's keys have been in conflicts lately.
    func isContended(_ job: Job) -> Bool {
        guard !contendedUntil.isEmpty else { return false }
        let now = environment.now
        let count = job.queue.keys.count { contendedUntil[$0].map { now < $0 } ?? false }
        return 2 * count > job.queue.keys.count
    }
}
