internal import Bytes
public import PeerProtocol
public import Raft

// Reads that a follower serves itself, and that are linearizable all the same (ReadIndex; thesis, 6.4).
//
// The reads that arrive in a turn wait in the follower's own backlog. At the end of the turn the follower sends the
// leader one request for all of them. The leader makes sure that it still leads: by its lease, on a clock reading taken
// after the request arrived; by the follower's own term, if the two are a quorum; or by a round that began after the
// request arrived. Then it replies with its commit index. Everything that was acknowledged to anybody before the reads
// arrived is committed by then. The follower serves the reads when it has applied that much.
//
// Expiry: the leader's reply includes its clock. If a read meets a key that has expired by this clock, but not by the
// log's time, the follower asks again, and requests that the log's time be moved. So a key that was seen expired
// anywhere does not come back here. The index in that reply covers the time entry, and its clock is the entry's:
// executed with both, no read meets such a key a second time.
//
// A reply also confirms the reads of earlier requests. So if one is lost, the follower only has to ask once more.

/// A follower's requests for the read index, and those that it received as leader.
public struct ReadIndexRequests {
    /// Number of this follower's last request; the numbers rise as long as the process lives.
    private(set) var asked: UInt64 = 0
    private(set) var askedAt = Instant(nanoseconds: 0)
    /// A read met a key that has expired by the leader's clock, but not by the log's time.
    var isTimeWanted = false
    var freshness = Freshness()
    /// At the leader: requests without a reply.
    private(set) var waiting: [Waiting] = []
    /// At the leader: replies to be sent.
    private var replies: [ReadIndexReply] = []

    struct Waiting {
        var peer: NodeID
        var number: UInt64
        /// The round that will confirm it; 0 before one has begun.
        var round: UInt64 = 0
        /// The index to reply with, once there is a round; `.max` before that if a time entry is wanted.
        var index: LogIndex
        var clock: Int64 = 0
        /// The peer and this leader are a quorum, so it needs no round.
        var isConfirmed: Bool
    }

    /// Numbers a new request.
    mutating func ask(now: Instant, applied: LogIndex) -> UInt64 {
        asked += 1
        askedAt = now
        freshness.asked(asked, now: now, applied: applied)
        return asked
    }

    /// Queues a follower's request, as leader.
    public mutating func add(_ request: ReadIndexFrame, from peer: NodeID, isConfirmed: Bool) {
        add(request.number, wantsTime: request.wantsTime, from: peer, isConfirmed: isConfirmed)
    }

    private mutating func add(
        _ number: UInt64, wantsTime: Bool, from peer: NodeID, isConfirmed: Bool
    ) {
        if waiting.count >= ReplicationLimits.indexRequestsMax { waiting.removeFirst() }
        waiting.append(
            Waiting(
                peer: peer, number: number, index: wantsTime ? .max : 0, isConfirmed: isConfirmed))
    }

    /// Handles, at the end of a turn, the requests that arrived in it. They get the commit index: at once if the lease
    /// holds now or they need no round, otherwise when the next round is confirmed. Requests for a time entry wait for
    /// another turn when the core accepts none now.
    mutating func confirm(
        _ moment: Moment, _ proposer: inout Proposer, _ core: inout RaftCore,
        _ effects: inout RaftEffects, _ state: borrowing ReplicatedState
    ) {
        if freshness.isWanted {
            let number = ask(now: moment.now, applied: state.applied)
            add(number, wantsTime: false, from: core.configuration.id, isConfirmed: false)
        }
        guard core.committedInTerm, waiting.contains(where: { $0.round == 0 }),
            let time = state.logTime(at: moment)?.time
        else { return }
        let needsTime = waiting.contains { $0.round == 0 && $0.index == .max }
        // Up to the present time, even if an older time entry is in flight: the reads arrived after that.
        let isTimed = !needsTime || proposer.proposeTime(upTo: time, moment, &core, &effects, state)
        guard isTimed || waiting.contains(where: { $0.round == 0 && $0.index == 0 }) else { return }
        let hasLease = core.holdsLease(now: moment.now, liveness: moment.liveness)
        core.expediteCommitNotices()
        var left: [Waiting] = []
        for var request in waiting {
            if request.round == 0, isTimed || request.index != .max {
                request.clock = time
                request.index = request.index == .max ? core.lastIndex : core.commit
                if hasLease || request.isConfirmed {
                    reply(to: request, own: core.configuration.id)
                    continue
                }
                request.round = core.beginReadRound()
            }
            left.append(request)
        }
        waiting = left
    }

    /// Replies to the requests whose round is confirmed.
    mutating func replyToConfirmed(_ core: borrowing RaftCore) {
        guard !waiting.isEmpty else { return }
        let confirmed = core.confirmedReadRound
        for request in waiting where request.round > 0 && request.round <= confirmed {
            reply(to: request, own: core.configuration.id)
        }
        waiting.removeAll { $0.round > 0 && $0.round <= confirmed }
    }

    /// Whether `takeReplies` has any.
    public var hasReplies: Bool { !replies.isEmpty }

    /// The replies to be sent to followers.
    public mutating func takeReplies() -> [ReadIndexReply] {
        exchange(&replies, with: [])
    }

    /// As leader `own`, replies to a request that is confirmed.
    private mutating func reply(to request: Waiting, own: NodeID) {
        guard request.peer != own else {
            return freshness.replied(to: request.number, index: request.index)
        }
        let frame = ReadIndexReplyFrame(
            number: request.number, index: request.index, clock: request.clock)
        replies.append(ReadIndexReply(peer: request.peer, frame: frame))
    }

    /// The role changed.
    mutating func removeAll() {
        isTimeWanted = false
        waiting.removeAll()
        replies.removeAll()
    }

    func checkInvariants() {
        invariant(replies.isEmpty, "a reply to a follower that nobody sends")
        invariant(
            waiting.count <= ReplicationLimits.indexRequestsMax, "too many followers' requests wait"
        )
        for request in waiting {
            invariant(
                request.round == 0 || request.index != .max,
                "a request has a round and is not given an index")
        }
    }
}

/// A leader's reply to a follower.
public struct ReadIndexReply {
    public var peer: NodeID
    public var frame: ReadIndexReplyFrame
}
