public import Bytes
public import DequeModule
public import NodeCore
internal import PeerProtocol
public import RESP
public import Raft
public import Replication
internal import Settings

/// The route from this node (the origin) to one group: the commands that await a reply, and the leader they were sent
/// to.
public struct Route: ~Copyable {
    public private(set) var writes = CommandQueue()
    private(set) var reads = CommandQueue(1)
    /// Linearizable reads for this node's own replica as a follower, or for its partner.
    var followerReads = ReplicaReads(2)
    /// Stale reads for the nearest other replica.
    var nearReads = ReplicaReads(3)
    var readPressure = ReadPressure()
    /// The last read that came to `reads` from another queue. It may be older than a fence whose marks it is behind.
    private var lastRequeuedRead: UInt64 = 0
    /// Reads that this node's replica executes between writes (`PlacedReads`), with the numbers it assigned to them.
    public private(set) var placedReads = Deque<(number: UInt64, item: CommandQueue.Item)>()
    public var largeCommands = LargeCommands()
    /// Clients that wait in blocking commands.
    public var blocked = BlockedClients()
    private let addressOnly = AddressOnly()
    /// The leader that the current streams go to.
    public private(set) var target: Leadership?
    /// When to retransmit all pending commands after a refusal by the leader.
    private(set) var retryAt: Instant?
    /// Refusals since the last reply, for exponential backoff. Counted only if this node has no replica.
    private var refusals = 0
    /// The pieces of a long reply to a blocked client.
    private var partialWaiterReply = PartialReply()
    /// Bytes of replies to logged commands since the last `ReplyConfirmation`.
    private var unconfirmedReplyBytes = 0

    /// After a split or a merge, the former owners of the group's slots to which this node still has older commands in flight.
    public private(set) var fences: [Fence] = []

    /// The number of writes that timed out.
    public private(set) var writesGivenUp = 0

    /// The number of writes without a reply, including those that timed out but may still take effect.
    public var writesOutstanding: Int { writes.count + largeCommands.indices.count }

    /// The commands of a queue. Placed reads and waiters are kept elsewhere.
    subscript(queue: OriginQueue) -> CommandQueue {
        @inline(__always) _read {
            switch queue {
            case .writes: yield writes
            case .reads: yield reads
            case .followerReads: yield followerReads.queue
            case .nearReads: yield nearReads.queue
            case .placedReads, .waiters: invariantFailed("placed reads and waiters have no queue")
            }
        }
        @inline(__always) _modify {
            switch queue {
            case .writes: yield &writes
            case .reads: yield &reads
            case .followerReads: yield &followerReads.queue
            case .nearReads: yield &nearReads.queue
            case .placedReads, .waiters: invariantFailed("placed reads and waiters have no queue")
            }
        }
    }

    /// `followerReads` or `nearReads`.
    subscript(replica queue: OriginQueue) -> ReplicaReads {
        @inline(__always) _read {
            if queue == .nearReads { yield nearReads } else { yield followerReads }
        }
        @inline(__always) _modify {
            if queue == .nearReads { yield &nearReads } else { yield &followerReads }
        }
    }

    /// Adds up a quantity of the four queues.
    @inline(__always)
    private func sum(_ quantity: (borrowing CommandQueue) -> Int) -> Int {
        quantity(writes) + quantity(reads) + quantity(followerReads.queue)
            + quantity(nearReads.queue)
    }

    /// Bytes of partially received long replies.
    var partialReplyBytes: Int { sum { $0.partialReply.byteCount } + partialWaiterReply.byteCount }

    /// Bytes of all queued commands.
    public var byteCount: Int { sum { $0.byteCount } }

    /// Whether another command may be queued.
    ///
    /// Pipelines get only a part of the queue, so that they neither starve nor delay other clients. Those of all nodes together
    /// also stay below the leader's limit of uncommitted bytes: a refusal makes a node retransmit its whole queue, and the
    /// duplicates would crowd out new commands. With `queue-wait-limit`, shedding limits the queue instead.
    ///
    /// A command that has waited while others were served may use a reserve beyond the limit. Otherwise newcomers could keep
    /// it waiting forever, because progress suspends its timeout.
    public func hasCapacity(
        isPipelined: Bool, blockedSince: Instant?, placedReadBytes: Int = 0,
        _ context: borrowing NodeContext
    ) -> Bool {
        let limit = context.limits.queueBytes - placedReadBytes
        // Completed commands behind a pending one have a limit of their own, and waiting would not free them.
        let byteCount = sum { $0.byteCount - $0.overtakenBytes }
        guard isPipelined, context.configuration.queueWaitLimit == .seconds(0) else {
            let wasOvertaken = blockedSince.map { $0 <= progressAt } ?? false
            return byteCount < limit + (wasOvertaken ? max(limit / 8, 1 << 10) : 0)
        }
        return byteCount * max(8, context.cluster.peers.count + 1) < limit
    }

    /// When the group last replied to a command.
    public private(set) var progressAt = Instant(nanoseconds: .min)
    /// A command has timed out since then.
    public private(set) var isStalled = false

    /// How long a command that is queued now would wait: see `CommandQueue.expectedWait`.
    public func expectedWait(_ queue: OriginQueue, without own: Int, now: Instant) -> Interval? {
        guard queue != .waiters else { return nil }
        return self[queue == .placedReads ? .writes : queue].expectedWait(without: own, now: now)
    }

    /// Whether anything is ready to be sent.
    var hasUnsent: Bool { hasUnsentCommands || hasUnsentPieces || followerReads.queue.unsent > 0 }

    /// Whether commands are ready to be sent to the leader.
    var hasUnsentCommands: Bool {
        writes.unsent > 0 || reads.unsent > 0 || blocked.hasNews
    }

    var hasUnsentPieces: Bool { largeCommands.hasUnsentPieces }

    /// Whether there is nothing to send or retransmit.
    var isIdle: Bool {
        sum { $0.count } == 0 && largeCommands.isEmpty && !blocked.hasNews
    }

    /// Whether commands wait for something that does not touch this route, such as a link's window, the WAL or another route.
    /// The retransmission timeout of unconfirmed waits is such a thing: it follows the round-trip time, which another thread measures.
    var needsTurns: Bool {
        hasUnsent || !nearReads.queue.isEmpty || !placedReads.isEmpty || !fences.isEmpty
            || retryAt != nil || blocked.awaitsConfirmation
    }

    /// Whether nothing is in flight and no timer is running.
    public var mayQuiesce: Bool {
        isIdle && placedReads.isEmpty && partialReplyBytes == 0 && retryAt == nil && fences.isEmpty
            && blocked.nextDeadline(timeout: .seconds(0), longest: .seconds(0)) == .distantFuture
    }

    /// When the oldest awaited command was queued, or when it last made progress.
    var oldestAwaited: Instant? {
        var oldest: Instant?
        if let since = writes.awaitedInVainSince { oldest = since }
        if let since = reads.awaitedInVainSince { oldest = min(oldest ?? since, since) }
        if let since = followerReads.queue.awaitedInVainSince {
            oldest = min(oldest ?? since, since)
        }
        if let since = nearReads.queue.awaitedInVainSince { oldest = min(oldest ?? since, since) }
        if let since = largeCommands.oldestProgress { oldest = min(oldest ?? since, since) }
        return oldest
    }

    /// Retransmits whatever has had no reply for `timeout` or longer. Returns false if nothing is stuck.
    ///
    /// Other queues are left alone: their replies are in flight, and a long reply would have to start over.
    mutating func restartStuck(timeout: Interval, requestTimeout: Interval, now: Instant) -> Bool {
        let forWrites = Backoff.writes(first: timeout, requestTimeout: requestTimeout)
        let forReads = Backoff.reads(first: timeout, requestTimeout: requestTimeout)
        var isStuck = writes.restartIfStuck(forWrites, now: now)
        if reads.restartIfStuck(forReads, now: now) { isStuck = true }
        if followerReads.queue.restartIfStuck(forReads, now: now) { isStuck = true }
        if largeCommands.restartStuck(timeout: timeout, atMost: forWrites.longest, now: now) {
            isStuck = true
        }
        return isStuck
    }

    // MARK: Queueing

    /// Queues a command and returns its sequence number: see `CommandQueue.append`.
    @discardableResult
    public mutating func append(
        _ request: Request, to queue: OriginQueue, _ kind: CommandKind = .command,
        flags: LoggedCommand.Flags, database: Int, slotsEnd: UInt16 = 0, session: SessionID,
        ticket: UInt32, after previous: UInt64 = 0, command: UInt16, now: Instant
    ) -> UInt64 {
        self[queue].append(
            request, kind, flags: flags, database: database,
            slotsEnd: queue == .writes || queue == .reads ? slotsEnd : 0, session: session,
            ticket: ticket, after: previous, command: command, now: now)
    }

    /// Records a read that this node's replica holds until a write follows.
    public mutating func addPlacedRead(_ number: UInt64, _ item: CommandQueue.Item) {
        invariant(
            placedReads.isEmpty || placedReads[placedReads.count - 1].number < number,
            "placed reads out of order")
        placedReads.append((number, item))
    }

    /// Removes a placed read that was served or withdrawn.
    mutating func takePlacedRead(_ number: UInt64) -> CommandQueue.Item? {
        // Usually it is the first one.
        placedReads.firstIndex { $0.number == number }.map { placedReads.remove(at: $0).item }
    }

    /// Times out the oldest write, if its queue has made no progress since `limit`.
    public mutating func giveUpWrite(
        queuedBefore limit: Instant
    ) -> (item: CommandQueue.Item, neverSent: Bool)? {
        guard let since = writes.awaitedInVainSince, since <= limit else { return nil }
        isStalled = true
        writesGivenUp += 1
        return writes.giveUp()
    }

    /// See `CommandQueue.cancelUnsent`.
    public mutating func cancelUnsentWrites() -> [CommandQueue.Item] {
        let cancelled = writes.cancelUnsent()
        writesGivenUp += cancelled.count
        return cancelled
    }

    /// Times out the oldest read, if it has made no progress since `limit`.
    public mutating func giveUpRead(queuedBefore limit: Instant) -> CommandQueue.Item? {
        if let since = reads.awaitedInVainSince, since <= limit {
            isStalled = true
            return reads.giveUp().item
        }
        if let since = followerReads.queue.awaitedInVainSince, since <= limit {
            return followerReads.queue.giveUp().item
        }
        if let since = nearReads.queue.awaitedInVainSince, since <= limit {
            return nearReads.queue.giveUp().item
        }
        return nil
    }

    /// See `CommandQueue.extendTimeout`.
    mutating func extendTimeouts(queuedAfter limit: Instant, now: Instant) {
        writes.extendTimeout(queuedAfter: limit, now: now)
        reads.extendTimeout(queuedAfter: limit, now: now)
        followerReads.queue.extendTimeout(queuedAfter: limit, now: now)
        nearReads.queue.extendTimeout(queuedAfter: limit, now: now)
    }

    // MARK: Sending

    /// Removes and returns the reads that this node's replica was to serve. Called when the replica is gone.
    public mutating func takeReplicaReads(now: Instant) -> [CommandQueue.Item] {
        let placed = placedReads.map(\.item)
        placedReads.removeAll()
        return placed + followerReads.queue.withdraw(now: now) { _ in true }.map(\.item)
    }

    /// Sets the current leader. If it has changed, all pending commands are retransmitted.
    mutating func address(_ next: Leadership?, now: Instant) {
        guard next != target else { return }
        target = next
        restart(now: now)
    }

    /// Retransmits all pending commands, because the link broke or the leader changed.
    mutating func restart(now: Instant) {
        blocked.restart()
        partialWaiterReply.removeAll()
        writes.partialReply.removeAll()
        refusals = 0
        restartCommands(now: now)
    }

    private mutating func restartCommands(now: Instant) {
        retryAt = nil
        writes.restart(now: now)
        reads.restart(now: now)
        followerReads.queue.restart(now: now)
        largeCommands.restart()
    }

    /// Handles a refusal by the leader: retransmits all pending commands after a delay. A partially received reply to a
    /// write is kept.
    ///
    /// - Parameter isFar: this node has no replica to tell it that the group is leaderless, so it backs off
    ///   exponentially, up to 320 ms. A new leader ends the backoff.
    mutating func refused(isFar: Bool, now: Instant) {
        restartCommands(now: now)
        refusals = isFar ? min(refusals + 1, 6) : 0
        retryAt = now + .milliseconds(5 << Int64(refusals))
    }

    /// Whether commands may be sent. Clears the backoff once it has expired.
    mutating func maySend(now: Instant) -> Bool {
        guard let retryAt else { return true }
        guard retryAt <= now else { return false }
        self.retryAt = nil
        return true
    }

    // MARK: Replies

    /// This node leads, so its own replica serves the reads.
    mutating func readsAreServedHere() { reads.servedHere() }

    /// The queue of the reads that a `readReply` frame with this stream replies to.
    public func queue(ofReadStream stream: UInt64) -> OriginQueue {
        if nearReads.queue.owns(stream: stream) { return .nearReads }
        return followerReads.queue.owns(stream: stream) ? .followerReads : .reads
    }

    /// Whether a peer's reply to a command is wanted: see `CommandQueue.wants`.
    mutating func wantsReply(
        to sequence: UInt64, in queue: OriginQueue, stream: UInt64
    ) throws(DecodeError) -> Bool {
        switch queue {
        case .writes: return try writes.wantsReply(to: sequence, stream: nil)
        case .waiters:
            guard blocked.isKnown(sequence) else { throw .invalid("waiter of a reply") }
            return blocked.awaits(sequence)
        case .followerReads, .nearReads:
            // An earlier stream may have gone to another replica, which is ahead of the current one.
            guard stream == self[queue].stream else { return false }
            return try self[queue].wantsReply(to: sequence, stream: stream)
        case .reads, .placedReads: return try reads.wantsReply(to: sequence, stream: stream)
        }
    }

    /// Adds a piece of a long reply if it continues that reply, or begins one. False when it does
    /// neither.
    mutating func add(
        _ piece: borrowing ReplyRecord, to queue: OriginQueue, from link: LinkID, now: Instant
    ) -> Bool {
        guard queue != .waiters else { return partialWaiterReply.add(piece, from: link) }
        guard self[queue].partialReply.add(piece, from: link) else { return false }
        self[queue].replyProgressed(now: now)
        return true
    }

    /// Takes the whole long reply, after its last piece.
    public mutating func takeReply(_ queue: OriginQueue) -> ByteBuffer {
        guard queue != .waiters else { return partialWaiterReply.take() }
        return self[queue].partialReply.take()
    }

    /// Marks a command as replied to and returns it; nil if the reply is a duplicate.
    public mutating func respond(
        _ queue: OriginQueue, _ sequence: UInt64, waitLimit: Interval, now: Instant
    ) -> CommandQueue.Item? {
        refusals = 0
        progressAt = now
        isStalled = false
        switch queue {
        case .writes:
            let item = writes.respond(sequence, waitLimit: waitLimit, now: now)
            largeCommands.replied(sequence, floor: writes.floor)
            return item
        case .reads, .followerReads, .nearReads:
            return self[queue].respond(sequence, waitLimit: waitLimit, now: now)
        case .placedReads: return takePlacedRead(sequence)
        case .waiters:
            // The wait itself does not count as the command's duration.
            return blocked.respond(sequence)?.item(queuedAt: now)
        }
    }

    /// Takes note that a logged command has got its reply. Once the replicas keep much for this node, tells them to free it.
    ///
    /// - Parameter bytes: nil if the reply was too long for its client.
    public mutating func confirmReply(bytes: Int?, now: Instant) {
        unconfirmedReplyBytes += bytes ?? ReplicationLimits.unconfirmedReplyBytesMax
        guard unconfirmedReplyBytes >= ReplicationLimits.unconfirmedReplyBytesMax else { return }
        unconfirmedReplyBytes = 0
        let confirmation = ReplyConfirmation(writes: writes.replied, waiters: blocked.replied)
        writes.append(confirmation, now: now)
    }

    // MARK: Groups that were split or merged

    /// The position of each of a route's queues at one point in time.
    struct Marks: Equatable {
        fileprivate var writes, reads, followerReads, nearReads, placedReads: UInt64
    }

    public struct Fence: Equatable {
        public let parent: GroupID
        let marks: Marks
    }

    var marks: Marks {
        Marks(
            writes: writes.next, reads: reads.next, followerReads: followerReads.queue.next,
            nearReads: nearReads.queue.next, placedReads: placedReads.last?.number ?? 0)
    }

    /// Whether every command before `marks` has its reply.
    func isPast(_ marks: Marks) -> Bool {
        writes.floor >= marks.writes && reads.floor >= marks.reads
            && followerReads.queue.floor >= marks.followerReads && reads.floor > lastRequeuedRead
            && nearReads.queue.floor >= marks.nearReads
            && placedReads.first.map { $0.number > marks.placedReads } ?? true
    }

    /// Sets a fence, so that a client's commands to this group do not overtake its older commands to the parent.
    mutating func add(_ fence: Fence) {
        if !fences.contains(fence) { fences.append(fence) }
    }

    mutating func remove(_ fence: Fence) { fences.removeAll { $0 == fence } }

    /// The oldest write without a reply, and whether any leader may have got it.
    public var oldestWrite: (sequence: UInt64, wasSent: Bool)? {
        writes.isEmpty ? nil : (writes.floor, writes.floor < writes.head + UInt64(writes.everSent))
    }

    /// The oldest read of any queue that has no reply.
    public var oldestRead: (sequence: UInt64, queue: OriginQueue)? {
        if !reads.isEmpty { return (reads.floor, .reads) }
        if !nearReads.queue.isEmpty { return (nearReads.queue.floor, .nearReads) }
        return followerReads.queue.isEmpty ? nil : (followerReads.queue.floor, .followerReads)
    }

    /// A copy of a pending command, encoded as in a run, and the session that waits for it. Nil for placed reads, whose
    /// bytes the replica holds.
    public func copy(_ queue: OriginQueue, _ sequence: UInt64) -> (
        session: SessionID, bytes: [UInt8]
    )? {
        switch queue {
        case .writes, .reads, .followerReads, .nearReads: self[queue].copy(sequence)
        case .waiters: blocked[sequence].map { ($0.session, $0.bytes) }
        case .placedReads: nil
        }
    }

    /// Lends the bytes of a command whose reply has just arrived, for the slow log.
    public func lend(
        _ queue: OriginQueue, _ sequence: UInt64, if isWanted: (CommandQueue.Item) -> Bool,
        _ body: (CommandQueue.Item, Span<UInt8>) -> Void
    ) {
        if queue != .waiters, queue != .placedReads {
            self[queue].lend(sequence, if: isWanted, body)
        }
    }

    /// Queues a command that was first sent to a group that no longer owns its keys, or a placed read that no write
    /// has followed. Returns its new sequence number.
    public mutating func resend(
        _ item: CommandQueue.Item, _ kind: CommandKind, to queue: OriginQueue,
        after previous: UInt64, flags: LoggedCommand.Flags, database: Int, slotsEnd: UInt16,
        arguments: [UInt8]
    ) -> UInt64 {
        if queue != .writes { lastRequeuedRead = reads.next }
        let queue: OriginQueue = queue == .writes ? .writes : .reads
        let isFirst = self[queue].isEmpty
        let number = self[queue].append(
            item, kind, after: previous, flags: flags, database: database, slotsEnd: slotsEnd,
            arguments: arguments)
        // A pipeline that now alternates between groups is resent one command at a time, which can take longer than the timeout.
        let repliedAt = progressAt
        if isFirst, repliedAt > item.queuedAt { self[queue].restartTimeout(at: repliedAt) }
        return number
    }

    // MARK: Large commands

    /// Queues the reference to a large command whose fragments are all applied. Returns its session
    /// and sequence number; nil when there is no such command.
    mutating func queueCompleteLarge(now: Instant) -> (session: SessionID, write: UInt64)? {
        guard let large = largeCommands.takeComplete() else { return nil }
        let write = writes.append(
            LargeReference(command: large.number, length: UInt64(large.command.count)),
            large.kind, flags: large.flags, database: large.database, slotsEnd: large.slotsEnd,
            session: large.session, ticket: large.ticket, command: large.tableID, now: now)
        largeCommands.keep(large, as: write)
        return (large.session, write)
    }

    /// Removes and returns the large commands that were dropped too often or have made no progress since `limit`.
    public mutating func giveUpLarge(since limit: Instant) -> [LargeCommand] {
        let commands = largeCommands.giveUp(since: limit)
        writesGivenUp += commands.count
        return commands
    }

    // MARK: Invariants

    /// Adds each session's number of pending commands to `counts`.
    func countAwaited(_ counts: inout [SessionID: Int]) {
        writes.countAwaited(&counts)
        reads.countAwaited(&counts)
        followerReads.queue.countAwaited(&counts)
        nearReads.queue.countAwaited(&counts)
        blocked.countAwaited(&counts)
        for read in placedReads { counts[read.item.session, default: 0] += 1 }
        for position in largeCommands.indices {
            counts[largeCommands[position].session, default: 0] += 1
        }
    }

    func checkInvariants() {
        invariant(
            writes.stream != reads.stream && reads.stream != followerReads.queue.stream
                && followerReads.queue.stream != writes.stream,
            "a refusal of one stream would be taken for another's")
        let hasSent = writes.hasSent || reads.hasSent || followerReads.queue.hasSent
        invariant(target != nil || !hasSent, "commands were sent to no leader")
        invariant(retryAt == nil || !hasSent, "commands were sent before it was time")
        writes.checkInvariants()
        reads.checkInvariants()
        followerReads.queue.checkInvariants()
        nearReads.queue.checkInvariants()
        invariant(nearReads.hasDemands, "a stale read without its demand")
        largeCommands.checkInvariants()
        blocked.checkInvariants()
        partialWaiterReply.checkInvariants()
        for position in placedReads.indices.dropFirst() {
            invariant(
                placedReads[position - 1].number < placedReads[position].number,
                "placed reads out of order")
        }
    }
}
