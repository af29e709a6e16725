public import Bytes
public import DequeModule
public import NodeCore
public import PeerProtocol
public import RESP
public import Raft
public import Replication

/// The route from this node, as origin, to one group: the unanswered commands, and the leader that
/// they were sent to.
public struct Route: ~Copyable {
    public private(set) var writes = CommandQueue()
    public private(set) var reads = CommandQueue(1)
    /// Reads that this node's own replica answers, as a follower.
    public private(set) var followerReads = CommandQueue(2)
    /// Reads that this node's replica executes between writes (`PlacedReads`), by its numbers.
    public private(set) var placedReads = Deque<(number: UInt64, item: CommandQueue.Item)>()
    private(set) var largeCommands = LargeCommands()
    /// Clients that wait in blocking commands.
    public private(set) var blocked = BlockedClients()
    private let addressOnly = AddressOnly()
    /// The leader that the current streams go to.
    public private(set) var target: Leadership?
    /// The leader refused: everything unanswered is sent again at this time.
    public private(set) var retryAt: Instant?
    /// How often leaders have refused since anything was answered, if this node has no replica.
    private var refusals = 0
    /// The incomplete answers to the oldest write and to the oldest read.
    private var partialWriteReply = PartialReply()
    private var partialReadReply = PartialReply()
    private var partialWaiterReply = PartialReply()

    /// The group that this one was split off, as long as this node has older commands on their way to it.
    public private(set) var fence: Fence?

    /// Writes that got no answer in time.
    public private(set) var writesGivenUp = 0

    /// Some of them may be given up, and still take effect.
    public var writesUnanswered: Int { writes.count + largeCommands.indices.count }

    /// Bytes of long answers that have arrived in part.
    public var partialReplyBytes: Int {
        partialWriteReply.byteCount + partialReadReply.byteCount + partialWaiterReply.byteCount
    }

    /// Bytes of all queued commands.
    public var byteCount: Int { writes.byteCount + reads.byteCount + followerReads.byteCount }

    /// How long a command that is queued now would wait: see `CommandQueue.expectedWait`.
    public func expectedWait(_ queue: OriginQueue, without own: Int, now: Instant) -> Interval? {
        switch queue {
        case .writes, .placedReads: writes.expectedWait(without: own, now: now)
        case .reads: reads.expectedWait(without: own, now: now)
        case .followerReads: followerReads.expectedWait(without: own, now: now)
        case .waiters: nil
        }
    }

    /// Whether anything waits that may be sent now.
    var hasUnsent: Bool { hasUnsentCommands || hasUnsentPieces }

    var hasUnsentCommands: Bool {
        writes.unsent > 0 || reads.unsent > 0 || followerReads.unsent > 0 || blocked.hasNews
    }

    var hasUnsentPieces: Bool { largeCommands.hasUnsentPieces }

    /// Whether there is nothing to send or to send again.
    public var isIdle: Bool {
        writes.isEmpty && reads.isEmpty && followerReads.isEmpty && largeCommands.isEmpty
            && !blocked.hasNews
    }

    /// Whether nothing is on its way, and no timer runs.
    public var maySleep: Bool {
        isIdle && placedReads.isEmpty && partialReplyBytes == 0 && retryAt == nil && fence == nil
            && blocked.nextDeadline(patience: .seconds(0), longest: .seconds(0)) == .distantFuture
    }

    /// When the oldest awaited command was queued, or when it last made progress.
    var oldestAwaited: Instant? {
        var oldest: Instant?
        if let item = writes.oldestAwaited { oldest = item.queuedAt }
        if let since = reads.awaitedInVainSince { oldest = min(oldest ?? since, since) }
        if let since = followerReads.awaitedInVainSince { oldest = min(oldest ?? since, since) }
        if let since = largeCommands.oldestProgress { oldest = min(oldest ?? since, since) }
        return oldest
    }

    /// Sends again what has had no answer for `patience` or longer. False if there is nothing.
    ///
    /// All else stays as it is: other answers are on their way, and a long one would have to begin
    /// again.
    mutating func restartStuck(patience: Interval, atMost longest: Interval, now: Instant) -> Bool {
        var isStuck = false
        if writes.restartIfStuck(patience: patience, atMost: longest, now: now) {
            isStuck = true
        }
        if reads.restartIfStuck(patience: patience, atMost: longest, now: now) {
            partialReadReply.removeAll()
            isStuck = true
        }
        if followerReads.restartIfStuck(patience: patience, atMost: longest, now: now) {
            isStuck = true
        }
        if largeCommands.restartStuck(patience: patience, atMost: longest, now: now) {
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
        switch queue {
        case .writes:
            return writes.append(
                request, kind, flags: flags, database: database, slotsEnd: slotsEnd,
                session: session, ticket: ticket, after: previous, command: command, now: now)
        case .reads:
            return reads.append(
                request, flags: flags, database: database, slotsEnd: slotsEnd, session: session,
                ticket: ticket, after: previous, command: command, now: now)
        case .followerReads:
            return followerReads.append(
                request, flags: flags, database: database, session: session, ticket: ticket,
                command: command, now: now)
        case .placedReads, .waiters: invariantFailed("the replica queues placed reads, and waiters")
        }
    }

    /// Takes note of a read that this node's replica keeps until a write follows.
    public mutating func addPlacedRead(_ number: UInt64, _ item: CommandQueue.Item) {
        invariant(
            placedReads.isEmpty || placedReads[placedReads.count - 1].number < number,
            "placed reads out of order")
        placedReads.append((number, item))
    }

    /// Queues a placed read as an ordinary one, because no write has followed it. Returns its new
    /// number.
    mutating func release(
        _ read: CommandQueue.Item, after previous: UInt64, flags: LoggedCommand.Flags,
        database: Int, arguments: [UInt8]
    ) -> UInt64 {
        reads.append(
            read, after: previous, flags: flags, database: database, arguments: arguments)
    }

    /// Removes a placed read that was answered or taken back.
    mutating func takePlacedRead(_ number: UInt64) -> CommandQueue.Item? {
        // Usually it is the first one.
        placedReads.firstIndex { $0.number == number }.map { placedReads.remove(at: $0).item }
    }

    /// Gives up the oldest write, if it was queued at `limit` or earlier.
    mutating func giveUpWrite(
        queuedBefore limit: Instant
    ) -> (item: CommandQueue.Item, neverSent: Bool)? {
        guard let write = writes.oldestAwaited, write.queuedAt <= limit else { return nil }
        writesGivenUp += 1
        return writes.giveUp()
    }

    /// Gives up the oldest read that has waited without progress since `limit` or longer.
    public mutating func giveUpRead(queuedBefore limit: Instant) -> CommandQueue.Item? {
        if let since = reads.awaitedInVainSince, since <= limit { return reads.giveUp().item }
        if let since = followerReads.awaitedInVainSince, since <= limit {
            return followerReads.giveUp().item
        }
        return nil
    }

    // MARK: Sending

    /// Moves the next unsent commands of a queue into `output`: see `CommandQueue.takeRun`.
    mutating func takeRun(
        _ queue: OriginQueue, origin: Origin, limit: Int, into output: inout ByteBuffer
    ) -> Bool {
        switch queue {
        case .writes: return writes.takeRun(origin: origin, limit: limit, into: &output)
        case .reads: return reads.takeRun(origin: origin, limit: limit, into: &output)
        case .followerReads:
            return followerReads.takeRun(origin: origin, limit: limit, into: &output)
        case .placedReads, .waiters: invariantFailed("placed reads are not sent, nor waiters")
        }
    }

    /// This node's replica is gone. Returns the reads that it was to answer.
    public mutating func takeReplicaReads() -> [CommandQueue.Item] {
        var items = placedReads.map(\.item)
        placedReads.removeAll()
        while followerReads.oldestAwaited != nil { items.append(followerReads.giveUp().item) }
        followerReads = CommandQueue(2)
        return items
    }

    /// Takes note of the current leader. When it has changed, everything unanswered is sent again.
    public mutating func address(_ next: Leadership?, now: Instant) {
        guard next != target else { return }
        target = next
        restart(now: now)
    }

    /// Sends everything unanswered again, because the link broke or the leader changed.
    public mutating func restart(now: Instant) {
        blocked.restart()
        partialWaiterReply.removeAll()
        partialWriteReply.removeAll()
        refusals = 0
        restartCommands(now: now)
    }

    private mutating func restartCommands(now: Instant) {
        retryAt = nil
        writes.restart(now: now)
        reads.restart(now: now)
        followerReads.restart(now: now)
        partialReadReply.removeAll()
        largeCommands.restart()
    }

    /// The leader refused: sends everything unanswered again, after a moment. The long answer to a write that is on its
    /// way goes on.
    ///
    /// - Parameter isFar: this node has no replica that would tell when the group has no leader. So it asks less and less
    ///   often; a new leader ends the pause.
    public mutating func refused(isFar: Bool, now: Instant) {
        restartCommands(now: now)
        refusals = isFar ? min(refusals + 1, 6) : 0
        retryAt = now + .milliseconds(5 << Int64(refusals))
    }

    /// Whether commands may be sent. Ends the pause after a refusal when it is over.
    mutating func maySend(now: Instant) -> Bool {
        guard let retryAt else { return true }
        guard retryAt <= now else { return false }
        self.retryAt = nil
        return true
    }

    // MARK: Answers

    /// This node leads, and its replica answers the reads.
    mutating func readsAreAnsweredHere() { reads.answeredHere() }

    /// Whether a peer's answer to a command is wanted: see `CommandQueue.wants`.
    mutating func wantsAnswer(
        to sequence: UInt64, in queue: OriginQueue, stream: UInt64
    ) throws(DecodeError) -> Bool {
        switch queue {
        case .writes: return try writes.wantsAnswer(to: sequence, stream: nil)
        case .waiters:
            guard blocked.isKnown(sequence) else { throw .invalid("answered waiter") }
            return blocked.awaits(sequence)
        default: return try reads.wantsAnswer(to: sequence, stream: stream)
        }
    }

    /// Adds a piece of a long answer if it continues that answer, or begins one. False when it does
    /// neither.
    public mutating func add(
        _ piece: borrowing ReplyRecord, to queue: OriginQueue, from link: LinkID, now: Instant
    ) -> Bool {
        switch queue {
        case .writes:
            guard partialWriteReply.add(piece, from: link) else { return false }
            writes.answerGotOn(now: now)
        case .waiters: return partialWaiterReply.add(piece, from: link)
        default:
            guard partialReadReply.add(piece, from: link) else { return false }
            reads.answerGotOn(now: now)
        }
        return true
    }

    /// Takes the whole long answer, after its last piece.
    public mutating func takeReply(_ queue: OriginQueue) -> ByteBuffer {
        switch queue {
        case .writes: partialWriteReply.take()
        case .waiters: partialWaiterReply.take()
        default: partialReadReply.take()
        }
    }

    /// Takes note of a command's answer; nil when it was answered before.
    public mutating func answer(
        _ queue: OriginQueue, _ sequence: UInt64, waitLimit: Interval, now: Instant
    ) -> CommandQueue.Item? {
        refusals = 0
        switch queue {
        case .writes:
            let item = writes.answer(sequence, waitLimit: waitLimit, now: now)
            largeCommands.answered(sequence, floor: writes.floor)
            return item
        case .reads: return reads.answer(sequence, waitLimit: waitLimit, now: now)
        case .followerReads: return followerReads.answer(sequence, waitLimit: waitLimit, now: now)
        case .placedReads: return takePlacedRead(sequence)
        case .waiters:
            guard let client = blocked.answer(sequence) else { return nil }
            // The wait itself does not count as the command's duration.
            return CommandQueue.Item(
                session: client.session, ticket: client.ticket, encodedBytes: 0,
                command: client.command, queuedAt: now)
        }
    }

    // MARK: Groups that were split

    /// How far this node's commands to a group had come at some time.
    struct Marks {
        fileprivate var writes, reads, followerReads, placedReads: UInt64
    }

    public struct Fence {
        public let parent: GroupID
        let marks: Marks
    }

    var marks: Marks {
        Marks(
            writes: writes.next, reads: reads.next, followerReads: followerReads.next,
            placedReads: placedReads.last?.number ?? 0)
    }

    /// Whether everything before these marks is answered.
    func isPast(_ marks: Marks) -> Bool {
        writes.floor >= marks.writes && reads.floor >= marks.reads
            && followerReads.floor >= marks.followerReads
            && placedReads.first.map { $0.number > marks.placedReads } ?? true
    }

    /// A client's commands to this group must not overtake its older ones to another one.
    mutating func follow(_ parent: GroupID, _ marks: Marks) {
        fence = Fence(parent: parent, marks: marks)
    }

    mutating func endFence() { fence = nil }

    /// A copy of an unanswered command as it is in a run, and the session that waits for it. `nil` for placed reads,
    /// whose copies the replica has.
    public func copy(_ queue: OriginQueue, _ sequence: UInt64) -> (
        session: SessionID, bytes: [UInt8]
    )? {
        switch queue {
        case .writes: writes.copy(sequence)
        case .reads: reads.copy(sequence)
        case .followerReads: followerReads.copy(sequence)
        case .waiters: blocked[sequence].map { ($0.session, $0.bytes) }
        case .placedReads: nil
        }
    }

    /// Queues a command that came to another group, which does not have its keys any more. Returns its new number.
    public mutating func resend(
        _ item: CommandQueue.Item, _ kind: CommandKind, to queue: OriginQueue,
        after previous: UInt64, flags: LoggedCommand.Flags, database: Int, slotsEnd: UInt16,
        arguments: [UInt8]
    ) -> UInt64 {
        switch queue {
        case .writes:
            writes.append(
                item, kind, after: previous, flags: flags, database: database, slotsEnd: slotsEnd,
                arguments: arguments)
        default:
            reads.append(
                item, after: previous, flags: flags, database: database, slotsEnd: slotsEnd,
                arguments: arguments)
        }
    }

    // MARK: Blocked clients

    /// Takes over a client that waited for another group's keys. Returns its new number.
    public mutating func block(_ client: BlockedClients.Client, now: Instant) -> UInt64 {
        blocked.add(client, now: now)
    }

    /// Begins a client's wait and returns its number: see `BlockedClients.add`.
    public mutating func block(
        _ request: Request, flags: LoggedCommand.Flags, database: Int, session: SessionID,
        ticket: UInt32, command: UInt16, timeout: Interval?, now: Instant
    ) -> UInt64 {
        blocked.add(
            request, flags: flags, database: database, session: session, ticket: ticket,
            command: command, timeout: timeout, now: now)
    }

    public mutating func noteWaiting(_ number: UInt64, _ command: Span<UInt8>) {
        blocked.noteWaiting(number, command)
    }
    public mutating func abandonWait(_ number: UInt64) { blocked.abandon(number) }
    public mutating func expireWaits(patience: Interval, now: Instant) {
        blocked.expire(now: now)
        blocked.repeatUnconfirmed(since: now - patience, now: now)
    }

    public mutating func endAllWaits(now: Instant) { blocked.endAll(now: now) }
    mutating func tellWaitsAgain() { blocked.restart() }

    public mutating func endWait(_ number: UInt64, _ end: BlockedClients.End, now: Instant) -> Bool
    {
        blocked.end(number, end, now: now)
    }

    public mutating func giveUpWait(since limit: Instant) -> BlockedClients.Client? {
        blocked.giveUp(since: limit)
    }

    mutating func takeNews(limit: Int, now: Instant, into output: inout ByteBuffer) -> Bool {
        blocked.takeNews(limit: limit, now: now, into: &output)
    }

    // MARK: Large commands

    public mutating func addLargeCommand(
        _ command: SharedBytes, _ kind: CommandKind, session: SessionID, ticket: UInt32,
        flags: LoggedCommand.Flags, database: Int, slotsEnd: UInt16 = 0, tableID: UInt16,
        limits: NodeLimits, now: Instant
    ) {
        largeCommands.add(
            command, kind, session: session, ticket: ticket, flags: flags, database: database,
            slotsEnd: slotsEnd, tableID: tableID, limits: limits, now: now)
    }

    /// The next fragment of a large command was sent.
    public mutating func sent(_ piece: Range<Int>, ofLarge position: Int, now: Instant) {
        largeCommands.advance(position, past: piece, now: now)
    }

    /// The group has applied a large command's fragments up to `offset`.
    mutating func confirmLarge(_ number: UInt64, upTo offset: UInt64, now: Instant) {
        largeCommands.confirm(number, upTo: offset, now: now)
    }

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

    /// Takes out the large command behind a reference that is not answered.
    public mutating func takeLarge(_ write: UInt64) -> LargeCommand? { largeCommands.take(write) }

    /// Gives up the large commands that have made no progress since `limit` or longer.
    public mutating func giveUpLarge(since limit: Instant) -> [LargeCommand] {
        let commands = largeCommands.giveUp(since: limit)
        writesGivenUp += commands.count
        return commands
    }

    // MARK: Invariants

    /// Counts the commands of each session that are without an answer.
    func countAwaited(_ counts: inout [SessionID: Int]) {
        writes.countAwaited(&counts)
        reads.countAwaited(&counts)
        followerReads.countAwaited(&counts)
        blocked.countAwaited(&counts)
        for read in placedReads { counts[read.item.session, default: 0] += 1 }
        for position in largeCommands.indices {
            counts[largeCommands[position].session, default: 0] += 1
        }
    }

    public func checkInvariants() {
        invariant(
            writes.stream != reads.stream && reads.stream != followerReads.stream
                && followerReads.stream != writes.stream,
            "a refusal of one stream would be taken for another's")
        let hasSent = writes.hasSent || reads.hasSent || followerReads.hasSent
        invariant(target != nil || !hasSent, "commands were sent to no leader")
        invariant(retryAt == nil || !hasSent, "commands were sent before it was time")
        writes.checkInvariants()
        reads.checkInvariants()
        followerReads.checkInvariants()
        partialWriteReply.checkInvariants()
        partialReadReply.checkInvariants()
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
