internal import Bytes
internal import PeerProtocol

/// A client waits for a job, its node freezes, and then the job is pushed. No leader may pop it before that node has been
/// heard from again.
extension Simulation {
    struct FrozenWaiter {
        let node: Int
        let job: String
    }

    /// The disaster. It goes on in `freezeWaiter` and `pushJob`.
    func beginWaiting(on node: Int, freezingFor duration: Interval) {
        let job = "job-of-\(now.nanoseconds)"
        deliver(.probe("BLPOP \(job) 2"), to: node, life: nodes[node].life)
        schedule(
            .relief(.freezeWaiter(FrozenWaiter(node: node, job: job), duration)),
            after: .milliseconds(100))
    }

    func freezeWaiter(_ waiter: FrozenWaiter, for duration: Interval) {
        guard phase == .safety else { return }
        freeze(waiter.node, for: duration + .milliseconds(50))
        schedule(.relief(.pushJob(waiter)), after: .milliseconds(20))
    }

    func pushJob(for waiter: FrozenWaiter) {
        let others = presentNodes.filter { $0 != waiter.node && nodes[$0].isUp }
        guard phase == .safety, !others.isEmpty else { return }
        let producer = faultRandom.pick(others)
        counts.add(.waiterFrozen)
        frozenWaiter = waiter
        deliver(
            .probe("RPUSH \(waiter.job) \(waiter.job)"), to: producer, life: nodes[producer].life)
    }

    /// Fails the run if the job is among the bytes that a peer sends to the frozen node.
    func checkDelivery(to waiter: FrozenWaiter, _ bytes: [UInt8]) {
        forEachFrame(in: bytes) { kind, body in
            guard kind == .waiterReply, body.firstRange(of: waiter.job.utf8) != nil else { return }
            fail(
                "delivery",
                "\(waiter.job) was popped for a client of node \(waiter.node), which was frozen before the push"
            )
        }
    }
}
