internal import Snapshot

/// Checks during the run what the replicas of one cluster must agree on:
///
/// 1. A group has at most one leader per term.
/// 2. Replicas that applied the same index have the same state hash, even across restarts. If
///    acknowledged entries may have been lost (relaxed appendfsync, and a majority of the machines
///    down), this holds for replicas whose last applied entry has the same index and term.
/// 3. A replica's term and commit index never decrease while its process runs.
///    They may after a crash: nobody was promised what was not synced, and if
///    somebody was, rule 1 catches it. If acknowledged entries were lost, a
///    replica that reports that it discards its state may go back once.
struct ReplicaChecker {
    struct Place: Hashable {
        var group: UInt32
        var number: UInt64
    }

    var homes = HomeChecker()
    private var leaders: [Place: Int] = [:]
    /// The highest term in which each group has had a leader.
    private(set) var newestLeaderTerms: [UInt32: UInt64] = [:]
    private var hashes: [Place: (hash: UInt64, node: Int)] = [:]
    private var snapshots: [SnapshotID: (checksum: UInt32, node: Int)] = [:]
    /// After a possible loss of entries there may be several histories, so hashes are kept by the
    /// term of the last entry.
    private var lossyHashes: [UInt64: [Place: (hash: UInt64, node: Int)]] = [:]
    /// The highest commit index of each group that any node has reported.
    private(set) var committed: [UInt32: UInt64] = [:]
    /// Acknowledged entries may have been lost in this run.
    private(set) var hasLost = false
    private var terms: [Place: UInt64] = [:]
    private var commits: [Place: UInt64] = [:]
    private var overtakenLives: Set<Place> = []
    private(set) var violations: [Violation] = []
    /// State hashes and snapshots compared between replicas.
    private(set) var comparisons = 0
    /// Leaders elected.
    private(set) var leaderships = 0

    /// A node reports that it leads a group.
    mutating func leads(node: Int, group: UInt32, term: UInt64, at moment: Moment) {
        let place = Place(group: group, number: term)
        guard let other = leaders[place] else {
            leaders[place] = node
            newestLeaderTerms[group] = max(newestLeaderTerms[group] ?? 0, term)
            leaderships += 1
            return
        }
        if other != node {
            violations.append(
                Violation(
                    "election safety",
                    "nodes \(other) and \(node) both lead group \(group) in term \(term) (\(moment))"
                ))
        }
    }

    /// Checks a replica's term and commit index after a turn. `life` identifies the process.
    mutating func progress(
        node: Int, life: Int, group: UInt32, term: UInt64, commit: UInt64, at moment: Moment
    ) {
        let ofLife = Place(group: group, number: UInt64(node) << 32 | UInt64(life))
        if let before = terms[ofLife], term < before {
            violations.append(
                Violation(
                    "term",
                    "group \(group) on node \(node) went from term \(before) back to \(term) (\(moment))"
                ))
        }
        terms[ofLife] = term
        if let before = commits[ofLife], commit < before, overtakenLives.remove(ofLife) == nil {
            violations.append(
                Violation(
                    "commit",
                    "group \(group) on node \(node) went from commit \(before) to \(commit) (\(moment))"
                ))
        }
        commits[ofLife] = commit
        committed[group] = max(committed[group] ?? 0, commit)
    }

    /// A node dropped its replica. If it gets another one, that begins where the leader says.
    mutating func dropped(node: Int, life: Int, group: UInt32) {
        commits[Place(group: group, number: UInt64(node) << 32 | UInt64(life))] = nil
    }

    /// Checks a durable snapshot: all snapshots of one index
    /// must have the same contents, whichever node wrote them.
    mutating func snapshot(_ summary: SnapshotSummary, node: Int, at moment: Moment) {
        guard let known = snapshots[summary.id] else {
            snapshots[summary.id] = (summary.rawChecksum, node)
            return
        }
        comparisons += 1
        if known.checksum != summary.rawChecksum {
            violations.append(
                Violation(
                    "snapshot",
                    "\(summary.id): node \(known.node) and node \(node) wrote other bytes (\(moment))"
                ))
        }
    }

    /// A replica discards its state because the cluster's history differs from it.
    mutating func overtaken(node: Int, life: Int, group: UInt32) {
        overtakenLives.insert(Place(group: group, number: UInt64(node) << 32 | UInt64(life)))
    }

    /// From now on acknowledged entries may be lost, so
    /// replicas may differ from what was seen before.
    mutating func mayLose() {
        hasLost = true
        hashes.removeAll()
        lossyHashes.removeAll()
        committed.removeAll()
    }

    /// Compares a replica's state hash at index `applied`, whose entry has the term `term`.
    mutating func state(
        node: Int, group: UInt32, applied: UInt64, term: UInt64, hash: UInt64, at moment: Moment
    ) {
        let place = Place(group: group, number: applied)
        guard let known = hasLost ? lossyHashes[term]?[place] : hashes[place] else {
            if hasLost {
                lossyHashes[term, default: [:]][place] = (hash, node)
            } else {
                hashes[place] = (hash, node)
            }
            return
        }
        comparisons += 1
        if known.hash != hash {
            violations.append(
                Violation(
                    "state hash",
                    "group \(group) at index \(applied): node \(known.node) had "
                        + "\(String(known.hash, radix: 16)), node \(node) has "
                        + "\(String(hash, radix: 16)) (\(moment))"))
        }
    }
}
