internal import Bytes
internal import Cluster

// Jobs of one node that name the same keys take turns here, which costs nothing. In the groups they would take locks
// away from each other, and then need a round for each group. Correctness does not depend on this.
extension Coordinator {
    /// Begins a job, or queues it behind the newest one for each of its keys.
    func start(_ job: Job) {
        (job.startedAt, job.failures) = (environment.now, 0)
        guard !job.isReadOnly else { return admit(job) }
        for command in job.commands {
            for position in command.keys {
                let name = command.words[position]
                let key = environment.map.hashSeed.hash(name.span)
                job.turn.keys.append(key)
                guard let ahead = newestJobs.updateValue(job, forKey: key), ahead !== job else {
                    continue
                }
                ahead.turn.followers.append(job)
                job.turn.ahead += 1
            }
        }
        guard job.turn.ahead > 0 else { return admit(job) }
        job.phase = .queued
        watchDeadline(of: job)
    }

    /// The job's locks are released, or will be before a step that is sent from now on.
    func endTurn(of job: Job) {
        job.members.forEach(endTurn)
        for key in job.turn.keys where newestJobs[key] === job { newestJobs[key] = nil }
        for follower in job.turn.followers {
            follower.turn.ahead -= 1
            guard follower.turn.ahead == 0, case .queued = follower.phase else { continue }
            follower.phase = .new
            due.append { [unowned self] in admit(follower) }
        }
        (job.turn.keys, job.turn.followers) = ([], [])
    }
}
