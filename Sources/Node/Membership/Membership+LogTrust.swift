public import NodeCore
internal import PeerProtocol
public import Peers
internal import Raft
internal import Replication

extension Membership {
    /// Lets a node whose log may lack entries vote again. This happens once all its replicas have caught up with their
    /// leaders' committed entries. It also happens when the members with complete logs are not a majority, since
    /// waiting would never end. Any writes lost in that case are writes that `appendfsync everysec` and `appendfsync
    /// no` allow to be lost.
    ///
    /// - Parameter awaitsSplits: whether a replica has yet to create a split child, which may have voted before.
    public mutating func considerTrust(
        awaitsSplits: Bool, _ replicas: borrowing LocalReplicas, _ peers: inout Peers,
        _ context: inout NodeContext
    ) {
        guard logTrust.mayLackEntries, identity.isStarted, replicas.contains(.system) else {
            return
        }
        var isCaughtUp = true
        for group in replicas.ids
        where !replicas[group].core.isCaughtUp && !replicas[group].isReader {
            guard isHopeless(group, replicas, peers) else { return }
            isCaughtUp = false
        }
        if isCaughtUp {
            guard !awaitsSplits else { return }
            logTrust.caughtUp()
        } else {
            logTrust.giveUp(with: knownGaps(peers) + [identity.gap])
        }
        // The next start must know this, too, and the other nodes must no longer count this one
        // among their reasons to give up waiting. This record also syncs the entries received while
        // catching up.
        orders.append(.record(bootRecord(context)))
        sendHelloAgain(&peers, context)
        orders.append(.resumeVoting(isCaughtUp: isCaughtUp))
        context.log(
            .warning,
            isCaughtUp
                ? "caught-up effect=\"votes again\""
                : "votes-with-gaps reason=\"too many members went down with relaxed appendfsync: acknowledged writes may be lost\""
        )
    }

    /// Whether so many of a group's voters may lack entries that the rest are not a majority.
    ///
    /// Their gaps must have overlapped: gaps that follow one another lose nothing. So each of these
    /// members must have learned of every other gap from a hello that was sent during that gap,
    /// while its own gap lasted. If one gap ended before the other began, the two members cannot
    /// have learned of each other's. And intervals that overlap pairwise have a moment in common.
    private func isHopeless(
        _ group: GroupID, _ replicas: borrowing LocalReplicas, _ peers: borrowing Peers
    ) -> Bool {
        let own = identity.gap
        let voters = replicas[group].core.members.voters
        func areTooMany(_ gaps: [Gap]) -> Bool {
            let whole = voters.count { voter in !gaps.contains { $0.node == voter.raw } }
            return whole < voters.count / 2 + 1
        }
        // Another member has already concluded this.
        let isKnown = peers.all.contains {
            guard let gaps = $0.hello?.gaveUpWith, gaps.contains(own) else { return false }
            return areTooMany(gaps)
        }
        if isKnown { return true }
        var gaps = [(gap: own, known: knownGaps(peers))]
        for peer in peers.all where voters.contains(peer.id) {
            guard let hello = peer.hello else { return false }
            if hello.mayLackEntries { gaps.append((hello.gap, hello.knownGaps)) }
        }
        guard areTooMany(gaps.map(\.gap)) else { return false }
        return gaps.allSatisfy { one in
            gaps.allSatisfy { $0.gap == one.gap || one.known.contains($0.gap) }
        }
    }

    /// The gaps of peers that may lack entries, while this node may lack some, too. Afterwards, the
    /// gaps with which it gave up waiting.
    func knownGaps(_ peers: borrowing Peers) -> [Gap] {
        guard logTrust.mayLackEntries else { return logTrust.gaveUpWith }
        return peers.all.compactMap { $0.hello?.mayLackEntries == true ? $0.hello?.gap : nil }
    }
}
