internal import Bytes

// The timeouts of a replica whose peers are distant. With near peers they are the configured ones.
//
// The random part of an election and the pause between pre-votes do not grow with distance. A late
// reply to a pre-vote counts in the next round, and of two pre-candidates one yields, so split
// votes stay rare.

extension RaftCore {
    /// What distance adds to the configured timeouts, as of the last `measureDistances`.
    struct Slack: Sendable {
        /// Two round trips to the most distant voter. Learners do not slow down elections.
        var election = Interval.seconds(0)
        /// By how much the timeout of the most distant member exceeds the configured one.
        var replication = Interval.seconds(0)
    }

    /// How long an election may take before another one begins.
    ///
    /// A vote counts once it is synced, so a slow disk can make every election outlast the election timeout. The time
    /// therefore doubles, up to three times, for each term that has passed without a leader.
    ///
    /// - Parameter lastTerm: the term of the candidate's last log entry.
    func electionDuration(lastTerm: Term) -> Interval {
        let failures = term > lastTerm ? min(term - lastTerm - 1, 3) : 0
        return Interval(nanoseconds: configuration.electionTimeout.nanoseconds << failures)
            + slack.election
    }

    /// Whether the current election may merely be waiting for disks, if the others' are as slow as this node's.
    ///
    /// A candidate's term becomes known through its refusals long before its request for votes is durable. Whoever campaigned
    /// then would outbid it, and be outbid in turn. The candidate and a voter each need up to four syncs.
    func mayVotesBeSyncing(now: Instant, liveness: PairLiveness) -> Bool {
        guard let electionStep else { return false }
        return (now - electionStep).nanoseconds / 8 < liveness.recentSync(now: now).nanoseconds
    }

    var retransmitTimeout: Interval { configuration.retransmitTimeout + slack.replication }

    /// How long the leader that this replica follows may be silent.
    func leaderTimeout(liveness: PairLiveness) -> Interval {
        guard let followed else { return configuration.electionTimeout }
        return liveness.timeout(for: followed.leader)
    }

    mutating func measureDistances(liveness: PairLiveness) {
        slack = Slack()
        guard liveness.slack.nanoseconds > 0 else { return }
        for position in peers.indices {
            let peer = peers[position]
            slack.replication = max(
                slack.replication, liveness.timeout(for: peer) - liveness.promise)
            if !halves[position].isEmpty, let distance = liveness.distance(to: peer) {
                slack.election = max(slack.election, distance + distance)
            }
        }
    }
}
