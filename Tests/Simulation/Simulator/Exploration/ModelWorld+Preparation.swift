internal import Bytes
internal import Raft

/// Helpers that prepare situations; their actions do not use up the budget.
extension ModelWorld {
    func wait(_ interval: Interval) { time += interval.nanoseconds }

    /// Delivers every message and completes every write until nothing is left to do.
    func settle(among members: [Int]? = nil) {
        let members = members ?? Array(numbers)
        for _ in 0..<400 {
            let next = actions().first { action in
                switch action {
                case .deliver(let from, let to, _): members.contains(from) && members.contains(to)
                case .sync(let node): members.contains(node)
                default: false
                }
            }
            guard let next else { return }
            perform(next)
        }
        invariantFailed("a small model does not come to rest")
    }

    /// Pings, and delivers the reply.
    func exchange(_ from: Int, _ to: Int) {
        perform(.ping(from, to))
        deliverAll(from: to, to: from)
    }

    /// Delivers everything in flight from one node to another.
    func deliverAll(from: Int, to: Int) {
        while flightCount(from: from, to: to) > 0 {
            perform(.deliver(from: from, to: to, position: 0))
        }
    }

    /// Lets a node without a leader ask for pre-votes; its messages stay in flight.
    func stand(_ number: Int) {
        for _ in 0..<8 where node(number).core.role == .follower {
            if node(number).core.nextDeadline > now(node(number)) { wait(.milliseconds(100)) }
            perform(.tick(number))
        }
        invariant(
            node(number).core.role == .preCandidate, "\(situation.name): n\(number) is content")
    }

    /// Makes a node campaign and win with the votes of
    /// `voters`; with `tellsOthers` it also replicates to them.
    func elect(_ number: Int, by voters: [Int], tellsOthers: Bool = true) {
        for _ in 0..<8 where !node(number).core.isLeader {
            if node(number).core.nextDeadline > now(node(number)) { wait(.milliseconds(300)) }
            perform(.tick(number))
            for _ in 0..<6 where !node(number).core.isLeader {
                for member in voters + [number] {
                    while !node(member).disk.pending.isEmpty { perform(.sync(member)) }
                }
                for voter in voters {
                    deliverAll(from: number, to: voter)
                    while !node(voter).disk.pending.isEmpty { perform(.sync(voter)) }
                    guard !node(number).core.isLeader else { break }
                    deliverAll(from: voter, to: number)
                }
            }
        }
        invariant(node(number).core.isLeader, "\(situation.name): n\(number) is not elected")
        if tellsOthers { settle(among: voters + [number]) }
    }

    /// From the start of the model: makes a node the leader and gives it the lease of all others.
    func lead(_ number: Int, commits: Bool = true) {
        wait(.milliseconds(460))
        let others = situation.voters.map { Int($0.raw) }.filter { $0 != number }
        elect(number, by: others, tellsOthers: commits)
        guard commits else { return }
        for other in others { exchange(number, other) }
        for other in others { exchange(other, number) }
        settle()
    }

    /// Makes a node the leader, while `other` has not heard from it for so long that it campaigns.
    func leadUnheard(_ number: Int, by other: Int) {
        lead(number)
        wait(.milliseconds(450))
        perform(.tick(other))
        drop()
    }
}
