internal import Cluster
internal import NodeCore
internal import Raft
internal import Snapshot
internal import WAL

/// The state of one group in a directory.
struct RecoveryGroup {
    let id: GroupID
    /// Whether the log has any record of the group.
    let isKnown: Bool
    /// The last entry in the newest intact snapshot; 0 if there is none.
    let snapshotIndex: LogIndex
    let firstIndex: LogIndex
    let logEnd: LogIndex
    /// The last entry of the log or of the snapshot, whichever is later, and its term. Earlier if a merge is undone.
    var end: LogIndex
    var endTerm: Term
    let term: Term
    let vote: NodeID?

    init(_ id: GroupID, _ known: RecoveredGroup?, newest: SnapshotID?) {
        self.id = id
        isKnown = known != nil
        firstIndex = known?.firstIndex ?? 1
        logEnd = known?.lastIndex ?? 0
        let logTerm = known.map { $0.termStarts.last?.term ?? $0.precedingTerm } ?? 0
        snapshotIndex = newest?.index ?? 0
        let isBehind = snapshotIndex > logEnd
        end = isBehind ? snapshotIndex : logEnd
        endTerm = isBehind ? newest?.term ?? 0 : logTerm
        term = max(known?.term ?? 0, endTerm)
        vote = known?.vote
    }

    /// The first term of the new cluster.
    var newTerm: Term { term + 1 }

    /// Why the group's state cannot be restored; nil if it can.
    var problem: String? {
        guard firstIndex > 1, snapshotIndex + 1 < firstIndex else { return nil }
        return
            "the state of \(id) cannot be restored: its log begins at entry \(firstIndex), and no intact snapshot reaches that. Try another member's directory"
    }
}

extension ClusterMap {
    /// The groups of which a node is a read replica.
    func groups(readBy node: UInt16) -> [GroupID] {
        groups.filter { $0.placement.readers.contains(node) }.map { GroupID($0.id) }
    }

    /// A line for the operator if the node is a read replica.
    func losses(ofReader node: UInt16) -> [String] {
        let names = groups(readBy: node).map { "\($0)" }.joined(separator: ", ")
        return names.isEmpty
            ? [] : ["  the node was a read replica of \(names), so no write has waited for it"]
    }

    /// A line for the operator if a witness votes in some group.
    var lossesToWitnesses: [String] {
        let names = members.filter { member in
            member.isWitness && groups.contains { $0.placement.voters.contains(member.id) }
        }.map(\.name).joined(separator: ", ")
        if names.isEmpty { return [] }
        return [
            "  later writes that a witness (\(names)) may still have: to keep them, list its directory too, and name a new one with --into"
        ]
    }

    /// Whether a node is a read replica, and votes in no data group.
    func onlyReads(_ node: UInt16) -> Bool {
        !groups(readBy: node).isEmpty
            && !groups.contains { ($0.placement.voters + $0.placement.target).contains(node) }
    }
}

extension ClusterRecovery {
    static func account(
        of oldName: String, becoming name: String, _ history: NodeHistory, _ old: ClusterMap,
        _ groups: [RecoveryGroup], tail: RecoveredLog.TornTail?, wasCut: Bool,
        losses: [String]
    ) -> [String] {
        let others = old.members.map(\.name).filter { $0 != oldName }
        var lines = [
            others.isEmpty
                ? "node \(oldName), the only node of its cluster"
                : "node \(oldName) of a cluster of \(old.members.count) nodes; the others are \(others.joined(separator: ", "))"
        ]
        for group in groups {
            lines.append("\(group.id): \(describe(group))")
        }
        if let tail {
            lines.append(
                "  the last \(tail.bytes) bytes of the log were never synced, so this node never acknowledged them; they are dropped"
            )
        }
        lines.append("possible data loss:")
        lines += losses
        if !others.isEmpty {
            lines.append(
                "  writes that a majority acknowledged without this node; this directory cannot show how many"
            )
        }
        if wasCut {
            lines.append("  writes after the damage in the log, unless a snapshot contains them")
        }
        for group in groups where group.term > group.endTerm {
            lines.append(
                "  \(group.id): the node has seen term \(group.term), but its last entry is of term \(group.endTerm), so it may lack later entries"
            )
        }
        if !history.distrusted.isEmpty {
            let groups = history.distrusted.map { "\(GroupID($0))" }.joined(separator: ", ")
            lines.append(
                "  the log was truncated because of damage, and the missing entries of \(groups) had not been restored yet"
            )
        }
        if let running = history.running {
            if running.mayLackEntries {
                lines.append(
                    "  the machine went down while appendfsync was not 'always', and the node had not caught up since: it may lack writes that it had acknowledged"
                )
            } else if running.syncMode != 0 {
                lines.append(
                    "  appendfsync was not 'always': if the machine went down, the last second of writes or more is missing"
                )
            }
            lines.append("  the node was not shut down: it ran until it was killed or crashed")
        } else if !others.isEmpty {
            lines.append(
                "  the node was shut down, and the others may have accepted writes after that")
        }
        lines.append("kept:")
        lines.append(
            "  every entry in this node's log; those that were not committed become committed")
        lines.append("new cluster:")
        lines.append(
            "  only \(name), with a new cluster id and a new store id. It and the old members refuse each other. Make sure that the old members no longer serve clients"
        )
        return lines
    }

    private static func describe(_ group: RecoveryGroup) -> String {
        guard group.end > 0 else { return "no entries" }
        let vote = group.vote.map { "node \($0.raw)" } ?? "nobody"
        var text =
            "last entry \(group.end) of term \(group.endTerm); in term \(group.term) the node voted for \(vote)"
        let open = group.end - group.snapshotIndex
        if group.snapshotIndex > 0 {
            text += "; known to be committed up to \(group.snapshotIndex) (snapshot)"
            text += open > 0 ? "; \(open) later entries are kept" : ""
        } else {
            text += "; it is not known how many entries were committed, and all are kept"
        }
        return text
    }
}
