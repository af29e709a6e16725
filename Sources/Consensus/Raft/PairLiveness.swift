public import Bytes
internal import Synchronization

// Pair liveness, and why a leader may serve reads under its lease.
//
// On every heartbeat each node tells every other node that it is healthy (ping) and gets a promise
// back (pong). All groups that a pair of nodes has in common share this exchange, so idle groups
// cost nothing, and the death of a node is discovered once. A node pings only while it vouches for
// itself: its event loop was stamped within `busyLimit`, and no sync of its log has been running
// for longer than `diskStallLimit`.
//
// Liveness decides *when* to look for another leader. Only the lease depends on it for safety;
// terms and quorums protect everything else.
//
// TERMS. N leads group G in term T. P is another member. "P follows N" means: as far as P knows, N
// is the leader of P's current term in G, and N has not told P that it stepped down. P's *follow
// epoch* for N is a number that P quotes in its append replies to N and in its pongs to N. It only
// increases and never repeats, even across restarts (its upper half is the boot number).
//
// THE PROMISE. When P replies to a ping that it received at t (its own clock, read after the ping's
// bytes), it promises until t + promise: in no group where P follows N will P vote for another
// candidate or campaign itself, unless N asks for it (TimeoutNow, or a vote request marked
// `transfer`). P chooses the length of each promise and states it in the pong: the election timeout
// for a near peer, and more for a distant one (`RoundTripEstimate`). Any length is safe.
//
// THE LEASE. For each P, N takes the send time s (its own clock, read before the bytes were handed
// to the socket) of the newest ping that P replied to with epoch e. This counts only if P has
// acknowledged an append of G in T quoting the same e. P is then bound until s + promise - drift,
// where promise is what P's pong says, and drift is in proportion to it. N itself is bound without
// end. N's lease for G in T ends at the quorum-th greatest of these times.
//
// Numbered invariants, each with the code that keeps it.
//
//  L1  An append reply of term T quotes the epoch read while P follows N in T and while N's pings
//      carry the boot that P follows; otherwise it quotes none (RaftCore.sendReply).
//  L2  Before P leaves N in G by voting, by campaigning or by learning of a higher term from a
//      candidate, `release` must succeed: no promise made under the quoted epoch is in force, and
//      the epoch has risen past the quoted one. The check and the increase are one step under the
//      mutex, and so is making a promise (`receive(ping)`), so no promise slips in between.
//  L3  P leaves N before a promise has ended only if (a) an elected leader of a higher term speaks
//      (`abandon`, which raises the epoch as well); (b) N itself said that it does not lead in T;
//      (c) N's process that P followed is dead (the pings carry another boot); or (d) N asked for
//      it (transfer).
//  L4  N's lease of term T ends for good when N stops leading in T, or sends a TimeoutNow in T.
//  L5  After a restart, a node that may have made promises neither votes, nor campaigns, nor raises
//      its term on a candidate's word, for the length of one promise. A node whose directory was
//      empty has made none that count: an append reply of a term is sent only when that term is on
//      disk (RaftCore.sendReply), so nobody counts a node that could forget the term.
//  L6  Elapsed time: while promise - drift passes on N's clock, at most promise passes on P's.
//  L7  The silence of L5 is as long as the longest promise that may be in force. A length is on disk
//      before it is promised, and stays there until all such promises have ended (`PromiseLimit`).
//  L8  A shorter promise does not end an earlier, longer one: `promisedUntil` never decreases.
//
// ARGUMENT. Suppose N holds the lease for G in T at real time x through the members Q (a quorum
// that includes N). Suppose also that M was elected before x in a term T' > T by the voters Q', and
// that T' is the first such term. Some P is in both Q and Q'. P is not N: N leads at x, and it
// would have left T to vote in T'.
//
// So P acknowledged an append of G in T quoting e, and replied to the ping sent at s, which N counts,
// with the same e. P acknowledged while its term was T, so its vote in T', at time v, came after
// that reply. Until v, P could leave N only in these ways:
//
// - By `release` (L2). At that moment no promise under e was in force, and every later pong carries
//   another epoch. So the ping of s got its reply before, and its promise had ended: at least
//   `promise` had passed on P's clock since P received it, hence since s. By L6 more than promise -
//   drift had passed on N's clock since s, so N's lease through P had ended before v.
// - (a) An elected leader of a higher term spoke. It was elected before v, hence before x, either
//   in a term below T' or in T' itself. The first contradicts the choice of T'. In the second, P
//   had voted in T' before that leader spoke, so this is not how P left N.
// - (b), (d) By L4, N has no lease in T after it said so: either N stepped down before x, or a
//   TimeoutNow was sent before x. Both contradict the assumption. A vote request marked `transfer`
//   exists only because the leader of the preceding term sent a TimeoutNow: a candidate marks its
//   request only in the term right after that leader's, never when it campaigns again. If that
//   leader came later than N, see (a).
// - (c) A dead process holds no lease, and a new process of the same node does not lead in T. What
//   P follows is a boot: the newest that had pinged P when an append of T arrived. That this boot
//   is dead proves nothing if N was elected in T before it pinged P. But then e is older than N's
//   first ping to P, which raised the epoch, unless P quoted e after that ping, which L1 excludes.
// - P restarted between the reply and v. The epoch under the new boot is another one, so the old
//   process replied to N's ping of s. P was silent for one promise after its start (L5, L7), so at v more
//   than `promise` had passed since P replied. As in the first case, the lease had expired.
//
// So no other leader exists before the lease expires. Everything committed anywhere is in N's log, and
// N knows that it is committed once an entry of its own term is. Hence a read under the lease needs
// exactly what a ReadIndex read needs, except the round.
//
// WHILE THE MEMBERS CHANGE. The argument picks a P from both Q and Q'. That requires every quorum
// that can elect M to share a member with every quorum through which N holds the lease, although M
// and N may use different memberships. These quorums do overlap:
//
// - N has committed an entry of T, and M's log holds everything that N has committed at x: it was
//   committed by acknowledgements of T, which nobody in Q' gave after voting in T'. No leader
//   exists between T and T', so M's log is a prefix of N's that reaches at least to N's commit
//   index, and M uses the members as of some entry there.
// - At most one membership entry waits for its commit in the log of a leader that has committed in
//   its term (`RaftCore.proposeChange`, `advanceChange`). So M uses either the members in force at
//   N or those right before them. Two successive memberships have a set of voters in common, and
//   both need its majority (`GroupMembers`).
// - N counts a majority in each set of voters of the members in force (`RaftCore.leaseEnd`), hence
//   in the common one. Q and Q' overlap there.
// - The known lease is forgotten when other members come into force (`adoptNewestMembers`), because
//   two steps later M may use voters that N never counted. So there is no lease until the promises
//   of the new voters cover it: a follower that N has not heard from since it joined has quoted no
//   epoch.
// - N itself may no longer be a voter. Then it does not count itself, and P = N does not arise.
// - A learner makes and keeps promises like any member: an entry that it does not have yet may have
//   made it a voter.
//
// A read round (`confirmRound`) is counted in the same way, and the same argument covers it.
//
// What L6 assumes: clock rates differ by less than drift / promise; clocks run on through suspend
// (CLOCK_BOOTTIME); readings are taken when they are needed, not cached (see the parameters below).
// A virtual machine that is frozen without its clock noticing breaks this by the length of the
// freeze minus the drift, so by default it uses no lease. Only N's machine matters: a pause of P's
// prolongs the promise. Peers compare their clock rates all the time (`ClockComparison`); no
// lease counts a peer whose clock disagrees.
//
// Considered and rejected: heartbeats per group (the cost grows with idle groups); promises that
// name groups (the same cost, in bytes); persisting promises (one sync per heartbeat; the silence
// after a restart achieves the same); TCP keep-alive (says nothing about event loop and disk).

/// The liveness of this node and its peers, pair by pair. The comment at the top of this file
/// explains the protocol.
///
/// Shared by the engine's loop and the liveness thread: every call takes the mutex, does a few
/// comparisons and returns. It does no I/O and reads no clock. `now` must be a fresh reading of the
/// boot clock: for `receive`, taken after the message's bytes were read from the socket; for
/// `ping`, before they are handed to it. A reading from the start of the loop turn is too old.
public final class PairLiveness: Sendable {
    public var node: NodeID { state.withLock { $0.node } }
    /// This process's boot number; higher with every start of the node.
    public let boot: UInt64
    /// How long a pong to a near peer binds: the election timeout.
    public let promise: Interval
    /// Subtracted from the promise to get the lease: the most that two clocks may drift apart in
    /// that time. drift / promise is the tolerated difference in rate.
    public let drift: Interval
    /// The greatest age of the loop's stamp at which this node still vouches for itself.
    public let busyLimit: Interval
    /// The longest that a sync of the log may run while this node still vouches for itself.
    public let diskStallLimit: Interval

    private let ownPriority = Atomic(LivenessPing.usualPriority)
    private let ownLoading = Atomic(false)
    private let ownWarmingUp = Atomic(false)
    let slackNanoseconds = Atomic<Int64>(0)
    let distanceNanoseconds = Atomic<Int64>(0)
    let state: Mutex<State>

    struct State: Sendable {
        var node: NodeID
        var peers: [Peer]
        var loopStamp: Instant
        /// When a turn last ended while the node had etcd clients; nil while it has none.
        var servedTenantsAt: Instant?
        /// The longest promise that the silence after a restart would cover (L7).
        var promiseMax: Interval
        var syncStarted: Instant?
        var longestSync = Interval.seconds(0)
        var lastSync = Interval.seconds(0)
        var takesPart = true
        /// Distance from the boot clock to this node's cluster clock, in milliseconds.
        var clusterClock: Int64?
    }

    struct Peer: Sendable {
        let id: NodeID
        /// No group contains both this peer and this node any more. Promises made to it still bind.
        var isRetired = false
        /// When its latest stall was first and last reported, and whether its latest pong has done so.
        var stall: (firstSeen: Instant, lastSeen: Instant, isCurrent: Bool)?
        // What the peer told this node, and what this node promised to it.
        var boot: UInt64?
        var lastHeard: Instant?
        var followEpoch: UInt64
        /// When the last promise made under `followEpoch` ends.
        var promisedUntil = Instant(nanoseconds: .min)
        /// When the last promise made under an earlier epoch ends.
        var promisedBeforeUntil = Instant(nanoseconds: .min)
        // What the peer promised to this node.
        var sequence: UInt64 = 0
        var peerBoot: UInt64 = 0
        var acknowledgedSend: Instant?
        /// When the lease given by its promises under `leaseEpoch` ends.
        var leaseEnd: Instant?
        var leaseEpoch: UInt64 = 0
        var clock = ClockComparison()
        var dates: PeerDates?
        /// Its leader priority, from its pings.
        var priority = LivenessPing.usualPriority
        /// Whether its newest ping said that it is loading, or warming up.
        var isLoading = false, isWarmingUp = false
        /// When the peer link went down; nil while it is up or was never reported.
        var linkDownSince: Instant?
        /// From a ping until its pong; statistics only.
        var roundTrips = LatencyHistogram()
        var estimate = RoundTripEstimate()
    }

    /// - Parameters:
    ///   - boot: greater than at every earlier start of this node; only the lower 32 bits count.
    ///   - drift: a tenth of the promise by default.
    public init(
        node: NodeID, boot: UInt64, peers: [NodeID], promise: Interval,
        drift: Interval? = nil, busyLimit: Interval = .seconds(10),
        diskStallLimit: Interval = .seconds(5), now: Instant
    ) {
        let drift = drift ?? Interval(nanoseconds: promise.nanoseconds / 10)
        invariant(
            promise > drift && drift.nanoseconds >= 0, "the drift is not less than the promise")
        self.boot = boot
        self.promise = promise
        self.drift = drift
        self.busyLimit = busyLimit
        self.diskStallLimit = diskStallLimit
        let firstEpoch = boot << 32 | 1
        let others = peers.filter { $0 != node }.sorted()
        state = Mutex(
            State(
                node: node, peers: others.map { Peer(id: $0, followEpoch: firstEpoch) },
                loopStamp: now, promiseMax: promise))
    }

    // MARK: Vouching for this node

    /// Reports that the event loop is running. Call it every turn.
    ///
    /// - Parameter servesTenants: whether the etcd front end is connected. Its heartbeats cause four turns a second.
    public func stampLoop(now: Instant, servesTenants: Bool = false) {
        state.withLock {
            $0.loopStamp = max($0.loopStamp, now)
            $0.servedTenantsAt = servesTenants ? now : nil
        }
    }

    /// Reports that the loop has completed a command within a long turn.
    public func noteProgress(now: Instant) {
        state.withLock { $0.loopStamp = max($0.loopStamp, now) }
    }

    /// The lengths of a turn that count as a stall. Shorter turns do not endanger an etcd lease, and a node with a longer one
    /// counts as hung, so that leases do not last forever.
    private static let stallTimes = Interval.milliseconds(1100)...Interval.seconds(120)

    /// When a peer was last unable to serve its etcd clients; nil if none ever was.
    public var lastPeerStall: Instant? {
        state.withLock { $0.peers.compactMap { $0.stall?.lastSeen }.max() }
    }

    /// Whether the requests of etcd clients may still be waiting at a peer whose stall was known at `time`.
    public func isAnyPeerStalled(since time: Instant, now: Instant) -> Bool {
        state.withLock {
            $0.peers.contains { peer in
                peer.stall.map { $0.firstSeen <= time && now < $0.lastSeen + promise } ?? false
            }
        }
    }

    /// A sync of the log begins. One is in flight at a time.
    public func syncStarted(now: Instant) {
        state.withLock { $0.syncStarted = now }
    }

    /// The sync that began last succeeded.
    public func syncFinished(now: Instant) {
        state.withLock { state in
            let started = state.syncStarted.take() ?? now
            state.lastSync = now - started
            state.longestSync = max(state.longestSync, state.lastSync)
        }
    }

    /// The duration of the last sync, or of the one in progress if that is longer.
    func recentSync(now: Instant) -> Interval {
        state.withLock { max($0.lastSync, now - ($0.syncStarted ?? now)) }
    }

    /// The duration of the longest sync since the last call, including one that is in progress.
    public func takeLongestSync(now: Instant) -> Interval {
        state.withLock { state in
            let running = now - (state.syncStarted ?? now)
            return max(running, exchange(&state.longestSync, with: .seconds(0)))
        }
    }

    /// This node's priority as a leader, sent in its pings.
    public var priority: Int {
        get { ownPriority.load(ordering: .relaxed) }
        set {
            ownPriority.store(min(max(0, newValue), LivenessPing.priorityMax), ordering: .relaxed)
        }
    }

    /// The leader priority of `peer`, from its newest ping.
    public func priority(of peer: NodeID) -> Int {
        state.withLock { state in
            state.position(of: peer).map { state.peers[$0].priority } ?? LivenessPing.usualPriority
        }
    }

    /// Whether this node is still loading its snapshots; sent in its pings.
    public var isLoading: Bool {
        get { ownLoading.load(ordering: .relaxed) }
        set { ownLoading.store(newValue, ordering: .relaxed) }
    }

    /// Whether `peer` was loading its snapshots when it sent its newest ping.
    public func isLoading(_ peer: NodeID) -> Bool {
        state.withLock { state in
            state.position(of: peer).map { state.peers[$0].isLoading } ?? false
        }
    }

    /// Whether this node is warming up; sent in its pings.
    public var isWarmingUp: Bool {
        get { ownWarmingUp.load(ordering: .relaxed) }
        set { ownWarmingUp.store(newValue, ordering: .relaxed) }
    }

    /// Whether `peer` was warming up when it sent its newest ping.
    public func isWarmingUp(_ peer: NodeID) -> Bool {
        state.withLock { state in
            state.position(of: peer).map { state.peers[$0].isWarmingUp } ?? false
        }
    }

    /// How long `peer` took to reply to pings.
    public func roundTrips(to peer: NodeID) -> LatencyHistogram {
        state.withLock { state in
            state.position(of: peer).map { state.peers[$0].roundTrips } ?? LatencyHistogram()
        }
    }

    /// The ping to send to `peer` now, or nil while this node must not vouch for itself. Call it on
    /// every heartbeat.
    public func ping(to peer: NodeID, now: Instant) -> LivenessPing? {
        guard var ping = plainPing(to: peer, now: now) else { return nil }
        ping.priority = priority
        ping.isLoading = isLoading
        ping.isWarmingUp = isWarmingUp
        return ping
    }

    private func plainPing(to peer: NodeID, now: Instant) -> LivenessPing? {
        state.withLock { state in
            guard mayVouch(state, now: now), let at = state.position(of: peer),
                !state.peers[at].isRetired
            else { return nil }
            if let since = state.peers[at].linkDownSince, now - since > timeout(of: state.peers[at])
            {
                return nil
            }
            state.peers[at].sequence += 1
            return LivenessPing(
                sender: state.node, boot: boot, sendTime: now, sequence: state.peers[at].sequence)
        }
    }

    /// The peer link to `peer`, which carries everything but liveness, is down. If it stays down
    /// for longer than its timeout, the peer gets no more pings: this node could not lead it, so it
    /// must not bind it.
    public func linkDown(to peer: NodeID, now: Instant) {
        state.withLock { state in
            guard let at = state.position(of: peer) else { return }
            state.peers[at].linkDownSince = state.peers[at].linkDownSince ?? now
        }
    }

    /// The peer link to `peer` is up.
    public func linkUp(to peer: NodeID) {
        state.withLock { state in
            guard let at = state.position(of: peer) else { return }
            state.peers[at].linkDownSince = nil
        }
    }

    /// Sets whether this node may be counted on as a member. A node whose directory is empty or was
    /// lost stays silent. Otherwise its pings would keep alive the leaderships of its former self,
    /// whose boot number it repeats, and its promises would count towards a quorum that it does not
    /// belong to.
    public func takePart(_ takesPart: Bool) {
        state.withLock { $0.takesPart = takesPart }
    }

    /// This node joined a cluster and got its id there. It has promised and acknowledged nothing
    /// under another id.
    public func join(as node: NodeID) {
        state.withLock { state in
            invariant(
                !state.takesPart || state.node == node || state.node.raw == 0,
                "a member that changes its id")
            state.node = node
        }
    }

    /// Sets the peers: all members of all groups that this node belongs to. Other nodes get no more
    /// pings or promises. What is known about them and was promised to them is kept, so that an
    /// epoch never repeats. Each record takes about 500 bytes, and node ids are never reused.
    public func setPeers(_ nodes: [NodeID]) {
        state.withLock { state in
            for at in state.peers.indices {
                state.peers[at].isRetired = !nodes.contains(state.peers[at].id)
                if state.peers[at].isRetired { state.peers[at].roundTrips = LatencyHistogram() }
            }
            for peer in nodes where peer != state.node && state.position(of: peer) == nil {
                state.peers.append(Peer(id: peer, followEpoch: boot << 32 | 1))
            }
            summarizeTimeouts(state)
        }
    }

    /// Whether event loop and disk are healthy enough to vouch for.
    private func mayVouch(_ state: borrowing State, now: Instant) -> Bool {
        if !state.takesPart { return false }
        if now - state.loopStamp > busyLimit { return false }
        if let started = state.syncStarted, now - started > diskStallLimit { return false }
        return true
    }

    /// The state of all peers, in the order in which they were added.
    func snapshotOfPeers() -> [Peer] { state.withLock { $0.peers } }

    // MARK: Promising to peers

    /// Handles a ping: records that its sender is healthy, and makes a promise. Returns nil for an
    /// unknown sender and for a ping from an earlier boot.
    ///
    /// - Parameter wall: the wall clock, to send in the pong.
    public func receive(_ ping: LivenessPing, now: Instant, wall: Int64? = nil) -> LivenessPong? {
        guard var pong = promise(for: ping, now: now) else { return nil }
        pong.wall = wall
        pong.isStalled = state.withLock {
            $0.servedTenantsAt.map { Self.stallTimes ~= now - $0 } ?? false
        }
        pong.clusterTime = clusterClock.map { now.milliseconds + $0 }
        return pong
    }

    private func promise(for ping: LivenessPing, now: Instant) -> LivenessPong? {
        state.withLock { state in
            guard state.takesPart, let at = state.position(of: ping.sender),
                !state.peers[at].isRetired
            else { return nil }
            if let known = state.peers[at].boot, ping.boot < known { return nil }
            state.peers[at].priority = ping.priority
            state.peers[at].isLoading = ping.isLoading
            state.peers[at].isWarmingUp = ping.isWarmingUp
            if state.peers[at].boot != ping.boot {
                if state.peers[at].boot != nil {
                    // L3 (c): the process that got the promises is dead, and its leases with it.
                    state.peers[at].followEpoch += 1
                    state.peers[at].promisedUntil = Instant(nanoseconds: .min)
                    state.peers[at].promisedBeforeUntil = Instant(nanoseconds: .min)
                }
                state.peers[at].boot = ping.boot
            }
            state.peers[at].lastHeard = max(state.peers[at].lastHeard ?? now, now)
            let length = min(timeout(of: state.peers[at]), state.promiseMax)
            state.peers[at].promisedUntil = max(state.peers[at].promisedUntil, now + length)
            return LivenessPong(
                sender: state.node, boot: boot, pingBoot: ping.boot, pingTime: ping.sendTime,
                pingSequence: ping.sequence, followEpoch: state.peers[at].followEpoch,
                promisedAt: now, promise: length)
        }
    }

    /// Limits the length of all later promises, and returns when those made so far have all ended.
    ///
    /// - Parameter length: at least `promise`. This node must be silent for so long after a restart (L7).
    @discardableResult
    public func limitPromises(to length: Interval) -> Instant {
        invariant(length >= promise, "promises are limited to less than the election timeout")
        return state.withLock { state in
            state.promiseMax = length
            return state.peers.reduce(Instant(nanoseconds: .min)) { max($0, $1.promisedUntil) }
        }
    }

    /// Releases this node from following `peer` in one group, where it quoted `epoch` last, so that
    /// it may vote for another candidate or campaign there. Returns false, and changes nothing,
    /// while a promise that covers the group is in force. After true, the current epoch is above
    /// `epoch` (L2).
    public func release(_ peer: NodeID, quoted epoch: UInt64, now: Instant) -> Bool {
        state.withLock { state in
            guard let at = state.position(of: peer) else { return true }
            invariant(
                epoch <= state.peers[at].followEpoch, "a quoted epoch is above the current one")
            guard now >= state.peers[at].promisedBeforeUntil else { return false }
            if epoch < state.peers[at].followEpoch { return true }
            guard now >= state.peers[at].promisedUntil else { return false }
            state.peers[at].followEpoch += 1
            return true
        }
    }

    /// Like `release`, but regardless of promises: an elected leader of a higher term has spoken
    /// (L3 a).
    public func abandon(_ peer: NodeID, quoted epoch: UInt64) {
        state.withLock { state in
            guard let at = state.position(of: peer) else { return }
            guard epoch == state.peers[at].followEpoch else { return }
            // Other groups have quoted this epoch too, and the promise still covers them.
            state.peers[at].promisedBeforeUntil = max(
                state.peers[at].promisedBeforeUntil, state.peers[at].promisedUntil)
            state.peers[at].followEpoch += 1
        }
    }

    /// The epoch to quote to `peer` in an append reply. Use it only while following the peer in
    /// that group (L1).
    public func followEpoch(for peer: NodeID) -> UInt64 {
        state.withLock { state in
            guard let at = state.position(of: peer) else { return 0 }
            return state.peers[at].followEpoch
        }
    }

    // MARK: Promises from peers, and their health

    /// Handles a pong, which carries a peer's promise. Late, repeated and foreign pongs are
    /// harmless.
    public func receive(_ pong: LivenessPong, now: Instant) {
        state.withLock { state in
            guard pong.pingBoot == boot, let at = state.position(of: pong.sender) else { return }
            guard pong.boot >= state.peers[at].peerBoot, pong.pingTime <= now else { return }
            if pong.isStalled {
                let known = state.peers[at].stall.flatMap { $0.isCurrent ? $0.firstSeen : nil }
                state.peers[at].stall = (known ?? now, now, true)
            } else {
                state.peers[at].stall?.isCurrent = false
            }
            if pong.boot > state.peers[at].peerBoot {
                state.peers[at].peerBoot = pong.boot
                state.peers[at].clock = ClockComparison()
            }
            if pong.pingTime > state.peers[at].acknowledgedSend ?? Instant(nanoseconds: .min) {
                state.peers[at].roundTrips.record(now - pong.pingTime)
                state.peers[at].estimate.record(sent: pong.pingTime, received: now)
                summarizeTimeouts(state)
            }
            state.peers[at].acknowledgedSend = max(
                state.peers[at].acknowledgedSend ?? pong.pingTime, pong.pingTime)
            // A promise under an older epoch than the newest known one covers nothing that counts
            // here.
            let end = pong.pingTime + lease(from: pong.promise)
            if pong.followEpoch > state.peers[at].leaseEpoch {
                state.peers[at].leaseEpoch = pong.followEpoch
                state.peers[at].leaseEnd = end
            } else if pong.followEpoch == state.peers[at].leaseEpoch {
                state.peers[at].leaseEnd = max(state.peers[at].leaseEnd ?? end, end)
            }
            if pong.pingTime >= state.peers[at].dates?.asked ?? pong.pingTime {
                state.peers[at].dates = PeerDates(pong, received: now)
            }
            let tolerance = drift.nanoseconds * 1_000_000 / promise.nanoseconds
            state.peers[at].clock.note(
                sent: pong.pingTime, received: now, peer: pong.promisedAt, tolerance: tolerance)
        }
    }

    /// How long a peer's promise of the `stated` length certainly lasts on this node's clock (L6).
    private func lease(from stated: Interval) -> Interval {
        let length = min(max(stated, .seconds(0)), max(promise, Self.timeoutMax))
        let factor = max(1, Double(length.nanoseconds) / Double(promise.nanoseconds))
        return length - Interval(nanoseconds: Int64(Double(drift.nanoseconds) * factor))
    }

    /// When the newest ping from `peer` arrived; nil before the first.
    public func lastHeard(from peer: NodeID) -> Instant? {
        state.withLock { state in
            state.position(of: peer).flatMap { state.peers[$0].lastHeard }
        }
    }

    /// Whether `peer` vouched for itself within its timeout.
    public func isUp(_ peer: NodeID, now: Instant) -> Bool {
        guard let heard = lastHeard(from: peer) else { return false }
        return now < heard + timeout(for: peer)
    }

    /// The boot number in the newest ping from `peer`; nil before the first.
    public func boot(of peer: NodeID) -> UInt64? {
        state.withLock { state in
            state.position(of: peer).flatMap { state.peers[$0].boot }
        }
    }

    /// The send time of the newest ping that `peer` replied to, whatever the epoch; for CheckQuorum.
    public func acknowledgedSend(by peer: NodeID) -> Instant? {
        state.withLock { state in
            state.position(of: peer).flatMap { state.peers[$0].acknowledgedSend }
        }
    }

    /// When the promise that `peer` made under `epoch` ends on this node's clock: send time +
    /// promise - drift. Nil if its newest pongs carry another epoch, or if its clock disagrees with
    /// this node's: then no lease counts it.
    public func leaseEnd(by peer: NodeID, epoch: UInt64) -> Instant? {
        state.withLock { state in
            guard let at = state.position(of: peer), state.peers[at].leaseEpoch == epoch,
                !state.peers[at].clock.disagrees
            else { return nil }
            return state.peers[at].leaseEnd
        }
    }

    /// The epoch in the newest pongs of `peer`; 0 before the first. A group whose newest append
    /// reply quotes a lower epoch needs another reply before it can count the peer.
    public func promisedEpoch(of peer: NodeID) -> UInt64 {
        state.withLock { state in
            state.position(of: peer).map { state.peers[$0].leaseEpoch } ?? 0
        }
    }

    /// This node's cluster clock, sent in its pongs: how far it is ahead of the boot clock, in
    /// milliseconds.
    public var clusterClock: Int64? {
        get { state.withLock { $0.clusterClock } }
        set { state.withLock { $0.clusterClock = newValue } }
    }

    /// The clocks of `peer` according to its newest pong; nil if that is older than its timeout.
    public func dates(of peer: NodeID, now: Instant) -> PeerDates? {
        state.withLock { state in
            guard let at = state.position(of: peer), let dates = state.peers[at].dates,
                now - dates.asked <= timeout(of: state.peers[at])
            else { return nil }
            return dates
        }
    }

    /// Whether the clocks of `peer` and this node ran at different rates at the last comparison.
    public func clockDisagrees(with peer: NodeID) -> Bool {
        state.withLock { state in
            state.position(of: peer).map { state.peers[$0].clock.disagrees } ?? false
        }
    }
}

extension PairLiveness.State {
    /// The position of `peer` in `peers`. There are only a handful, so a linear search is fastest.
    func position(of peer: NodeID) -> Int? {
        for position in peers.indices where peers[position].id == peer { return position }
        return nil
    }
}
