internal import Bytes

// What a quorum agrees on. While two sets of voters decide together, it takes a majority of each.

extension RaftCore {
    /// Whether this replica alone is a majority of every set of voters.
    var isAlone: Bool { members.isAlone(configuration.id) }

    /// The greatest value that a majority of each set of voters has reached, or `least` if that is
    /// greater. `own`: this replica's value, which counts only where it is a voter. `value`:
    /// returns the value of the peer at a position.
    func agreed<Value: Comparable>(
        own: Value, least: Value, _ value: (_ position: Int) -> Value
    ) -> Value {
        let voters = agreed(
            in: .voters, needed: members.voters.count / 2 + 1, own: own, least: least, value)
        guard members.isJoint else { return voters }
        return min(
            voters,
            agreed(
                in: .outgoing, needed: members.outgoing.count / 2 + 1, own: own, least: least,
                value))
    }

    private func agreed<Value: Comparable>(
        in half: Halves, needed: Int, own: Value, least: Value, _ value: (Int) -> Value
    ) -> Value {
        func isReached(_ candidate: Value) -> Bool {
            var count = ownHalves.contains(half) && own >= candidate ? 1 : 0
            for position in peers.indices where halves[position].contains(half) {
                if value(position) >= candidate { count += 1 }
            }
            return count >= needed
        }
        var best = least
        if ownHalves.contains(half), own > best, isReached(own) { best = own }
        for position in peers.indices where halves[position].contains(half) {
            let candidate = value(position)
            if candidate > best, isReached(candidate) { best = candidate }
        }
        return best
    }

    /// Whether the votes granted to this candidate, with its own where it is a voter, are enough.
    var hasWon: Bool {
        agreed(own: 1, least: 0) { granted.contains(peers[$0]) ? 1 : 0 } == 1
    }

    /// When the last contact with a quorum times out. Do not use it in a group of one.
    func quorumDeadline(liveness: PairLiveness) -> Instant {
        agreed(own: .distantFuture, least: electedAt) {
            max(liveness.acknowledgedSend(by: peers[$0]) ?? electedAt, electedAt)
                + liveness.timeout(for: peers[$0])
        }
    }

    func quorumIsActive(now: Instant, liveness: PairLiveness) -> Bool {
        isAlone || now < quorumDeadline(liveness: liveness)
    }
}
