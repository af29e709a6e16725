internal import Bytes
internal import DequeModule
public import NodeCore
internal import RESP
internal import Replication

/// The pending commands of this node (the origin) for one group, in program order. A route has one queue each for
/// logged commands, reads, follower reads and near reads. Replies may arrive in any order.
///
/// A command stays, with its bytes, until its reply arrives, so that all pending commands can be retransmitted in order
/// when the leader changes. Sequence numbers are consecutive within the queue.
///
/// Each run acknowledges the replies that have arrived, so that replicas can drop them. Each command names the command
/// of the same session that must finish before it.
///
/// Invariants (`checkInvariants`):
///
/// 1. `sent <= everSent <= items.count`; the bytes of the first `sent` commands are the first
///    `sentBytes` of `bytes`.
/// 2. Nobody waits for the first `settled` commands. The one after them is awaited.
/// 3. `replied` holds the numbers of all commands that have been replied to. Its floor is the oldest pending command,
///    whether held or queued.
/// 4. Held commands are older than all queued ones.
public struct CommandQueue: ~Copyable {
    /// Otherwise `Route`'s subscripts would yield a copy, in a coroutine frame on the heap.
    private let addressOnly = AddressOnly()
    private var items = Deque<Item>()
    private var bytes = ByteBuffer()
    private var held = HeldCommands()
    var partialReply = PartialReply()
    /// The commands that need no reply any more. Its floor is the oldest one without a reply.
    private(set) var replied = NumberSet()
    /// The position of the first range that the next run names, if there are too many for one run.
    private var nextRange = 0
    /// Each session's last command that timed out after it was sent, and the highest of these numbers. They may still
    /// take effect, so the sessions' next commands must be ordered after them.
    private var givenUp: [SessionID: UInt64] = [:]
    private var lastGivenUp: UInt64 = 0
    /// The newest command that runs a script.
    private var lastScript: UInt64 = 0
    /// Bytes of completed commands that stay queued behind pending ones.
    private(set) var overtakenBytes = 0
    /// Sequence number of the oldest command in `items`.
    private(set) var head: UInt64 = 1
    /// Commands sent in the current stream.
    private(set) var sent = 0
    private var sentBytes = 0
    /// Commands that may have reached some leader, and so may have been executed.
    private(set) var everSent = 0
    /// Commands at the front that nobody waits for any more, and their bytes. They have their replies, or timed out but
    /// had to stay.
    private var settled = 0
    private var settledBytes = 0
    /// The current stream, and the position of its next frame. The queues of a route never share a stream number, so a
    /// refusal identifies its queue.
    private(set) var stream: UInt64
    private(set) var position: UInt64 = 0
    /// The newest stream in which a read was replied to.
    private var newestReplied: UInt64 = 0
    /// When the stream last made progress: it began, or a reply or a piece of one arrived.
    private(set) var progressAt = Instant(nanoseconds: 0)
    /// The oldest pending command at the last retransmission timeout, and the number of retransmissions it has caused.
    private var resentFor: UInt64 = 0
    private var resends = 0
    /// When the oldest command's reply, or a piece of it, last arrived; or when the first command
    /// was queued.
    private(set) var repliedAt = Instant(nanoseconds: 0)
    /// The reply rate while the queue is long.
    private var rate = ReplyRate()

    private static let streamStep: UInt64 = 4

    private var holdsReads: Bool { stream % Self.streamStep != 1 }

    /// - Parameter place: this queue's index among the queues of its route, below `streamStep`. Writes have 0.
    init(_ place: UInt64 = 0) {
        invariant(place < Self.streamStep, "more queues than stream numbers")
        stream = 1 + place
    }

    var count: Int { items.count + held.count }
    var isEmpty: Bool { count == 0 }
    var byteCount: Int { bytes.count + held.byteCount }
    var unsent: Int { items.count - sent + held.unsent }
    /// Whether a command was sent in the current stream and has no reply yet.
    var hasSent: Bool { sent > 0 || held.count > held.unsent }
    var unsentBytes: Int { bytes.count - sentBytes }
    /// Whether a script may be among the pending commands. May be a false positive.
    var mayHaveScripts: Bool { lastScript >= replied.floor }
    var oldestUnsent: Item? { sent < items.count ? items[sent] : nil }

    /// Appends a command and returns its sequence number.
    ///
    /// - Parameter previous: the session's previous command in this queue; 0 if it has its reply.
    mutating func append(
        _ request: Request, _ kind: CommandKind = .command, flags: LoggedCommand.Flags,
        database: Int, slotsEnd: UInt16 = 0, session: SessionID, ticket: UInt32,
        after previous: UInt64 = 0, command: UInt16 = CommandStatistics.none, now: Instant
    ) -> UInt64 {
        let before = bytes.count
        let distance = distance(to: previous, of: session)
        LoggedCommand.encodeHead(
            kind, flags: flags, database: database, slotsEnd: slotsEnd, after: distance,
            argumentBytes: encodedArgumentsCount(of: request), into: &bytes)
        encodeArguments(of: request, into: &bytes)
        if flags.contains(.scripted) { lastScript = next }
        return push(
            session: session, ticket: ticket, length: bytes.count - before, command: command,
            behind: distance, now: now)
    }

    /// Appends the reference to a large command whose fragments are all applied.
    mutating func append(
        _ reference: LargeReference, _ kind: CommandKind = .command, flags: LoggedCommand.Flags,
        database: Int, slotsEnd: UInt16 = 0, session: SessionID, ticket: UInt32,
        command: UInt16 = CommandStatistics.none, now: Instant
    ) -> UInt64 {
        let before = bytes.count
        var encoded = ByteBuffer()
        reference.encode(into: &encoded)
        // The session had nothing else in flight, but an earlier command may have timed out.
        LoggedCommand.encodeHead(
            kind, flags: flags.union(.large), database: database, slotsEnd: slotsEnd,
            after: distance(to: 0, of: session), argumentBytes: encoded.count, into: &bytes)
        bytes.append(encoded.readable)
        if flags.contains(.scripted) { lastScript = next }
        return push(
            session: session, ticket: ticket, length: bytes.count - before, command: command,
            behind: 0, now: now)
    }

    /// Appends a command from another queue: a released placed read, or a command whose keys have moved.
    mutating func append(
        _ item: Item, _ kind: CommandKind = .command, after previous: UInt64,
        flags: LoggedCommand.Flags, database: Int, slotsEnd: UInt16 = 0, arguments: [UInt8]
    ) -> UInt64 {
        let before = bytes.count
        let distance = distance(to: previous, of: item.session)
        LoggedCommand.encodeHead(
            kind, flags: flags, database: database, slotsEnd: slotsEnd, after: distance,
            argumentBytes: arguments.count, into: &bytes)
        bytes.append(arguments)
        if flags.contains(.scripted) { lastScript = next }
        return push(
            session: item.session, ticket: item.ticket, length: bytes.count - before,
            command: item.command, behind: distance, now: item.queuedAt)
    }

    /// Appends a confirmation, whose own reply nobody waits for.
    mutating func append(_ confirmation: ReplyConfirmation, now: Instant) {
        let item = Item(session: .none, ticket: 0, command: CommandStatistics.none, queuedAt: now)
        _ = append(
            item, .confirmation, after: 0, flags: [], database: 0,
            arguments: confirmation.arguments)
        passSettled()
    }

    private mutating func push(
        session: SessionID, ticket: UInt32, length: Int, command: UInt16, behind: UInt64,
        now: Instant
    ) -> UInt64 {
        invariant(length <= EngineLimits.batchBytesMax, "a queued command is too long for an entry")
        if isEmpty { (progressAt, repliedAt) = (now, now) }
        items.append(
            Item(
                session: session, ticket: ticket, encodedBytes: UInt32(length), command: command,
                behind: UInt32(behind), queuedAt: now))
        return next - 1
    }

    /// The distance from the next command back to the session's previous one; 0 if it need not wait for it.
    private func distance(to previous: UInt64, of session: SessionID) -> UInt64 {
        let outstanding = outstanding(previous, of: session)
        return outstanding == 0 ? 0 : next - outstanding
    }

    /// The session's previous command if that may still take effect, otherwise 0.
    public func outstanding(_ previous: UInt64, of session: SessionID) -> UInt64 {
        let number = previous == 0 && !givenUp.isEmpty ? givenUp[session] ?? 0 : previous
        return awaits(number) ? number : 0
    }

    /// Begins a new stream, which retransmits all pending commands. Reads are executed again, so a partial reply to one is dropped.
    mutating func restart(now: Instant) {
        if holdsReads { partialReply.removeAll() }
        stream += Self.streamStep
        position = 0
        sent = 0
        sentBytes = 0
        held.restart()
        progressAt = now
    }

    /// Retransmits all pending commands if no reply has arrived in time. Returns whether it did.
    ///
    /// A command that is still pending afterwards is probably slow rather than lost, so the timeout grows each time.
    mutating func restartIfStuck(_ backoff: Backoff, now: Instant) -> Bool {
        // A command from another queue may be old when it is first sent.
        if !hasSent { progressAt = now }
        guard progressAt + backoff.first < now else { return false }
        if resentFor != replied.floor {
            resentFor = replied.floor
            resends = 0
        }
        guard progressAt + backoff.timeout(after: resends) < now else { return false }
        resends += 1
        restart(now: now)
        return true
    }

    /// A piece of the oldest command's reply arrived.
    mutating func replyProgressed(now: Instant) { (progressAt, repliedAt) = (now, now) }

    /// Moves the next commands into `output` as one run of at most `limit` bytes, but at least one
    /// command, and counts them as sent. False when none is unsent.
    mutating func takeRun(origin: Origin, limit: Int, into output: inout ByteBuffer) -> Bool {
        if let (sequence, bytes) = held.takeUnsent() {
            appendHeader(origin, first: sequence, count: 1, to: &output)
            output.append(bytes)
            position += 1
            return true
        }
        var taken = 0
        var length = 0
        while sent + taken < items.count {
            let next = items[sent + taken].length
            if taken > 0, length + next > limit { break }
            length += next
            taken += 1
        }
        guard taken > 0 else { return false }
        appendHeader(origin, first: head + UInt64(sent), count: taken, to: &output)
        output.append(bytes.readable.extracting(sentBytes..<sentBytes + length))
        sent += taken
        sentBytes += length
        invariant(sentBytes <= bytes.count, "more bytes sent than queued")
        everSent = max(everSent, sent)
        position += 1
        return true
    }

    private mutating func appendHeader(
        _ origin: Origin, first: UInt64, count: Int, to output: inout ByteBuffer
    ) {
        invariant(first >= replied.floor, "a run begins before the oldest outstanding command")
        if nextRange >= replied.ranges.count { nextRange = 0 }
        let named = replied.part(from: nextRange, atMost: RunHeader.rangesMax)
        nextRange += RunHeader.rangesMax
        RunHeader(origin: origin, replied: named, first: first, count: count)
            .encode(into: &output)
    }

    /// Whether the command still waits for its reply.
    func awaits(_ sequence: UInt64) -> Bool {
        sequence < next && !replied.contains(sequence)
    }

    /// Whether to accept a peer's reply to a command that was sent in `stream`.
    ///
    /// A leader serves a session's reads in order. But after a retransmission, a reply from the old stream could follow
    /// one from the new stream and show an older state. So a read queued behind another accepts a reply only after its
    /// predecessor's, and only from a stream at least as new as that of every reply so far.
    ///
    /// - Parameter stream: nil for logged commands, whose replies never change.
    mutating func wantsReply(to sequence: UInt64, stream: UInt64?) throws(DecodeError) -> Bool {
        guard sequence < head + UInt64(everSent) else { throw .invalid("number of a reply") }
        guard awaits(sequence) else { return false }
        guard let stream else { return true }
        guard stream <= self.stream else { throw .invalid("stream of a reply") }
        let behind = sequence < head ? held.behind(sequence) : items[Int(sequence - head)].behind
        if behind > 0 {
            guard stream >= newestReplied, !isOwed(sequence - UInt64(behind)) else { return false }
        }
        newestReplied = max(newestReplied, stream)
        return true
    }

    /// Whether a client may still get the reply to this command. One that has timed out holds up no later read: while a
    /// script runs, the leader replies only to SCRIPT KILL and FUNCTION STATS.
    private func isOwed(_ sequence: UInt64) -> Bool {
        awaits(sequence) && (sequence < head || items[Int(sequence - head)].session != .none)
    }

    /// This node's own replica serves the queue's reads from now on. It loses no replies, so replies from older streams
    /// are not needed.
    mutating func servedHere() { newestReplied = stream }

    /// Whether the command was sent in the current stream and still waits for its reply.
    func isInFlight(_ sequence: UInt64) -> Bool {
        guard awaits(sequence) else { return false }
        return sequence < head ? held.isSent(sequence) : Int(sequence - head) < sent
    }

    /// Marks a command as replied to and returns it; nil if the reply is a duplicate. Replies may arrive in any order,
    /// so a slow, large reply delays no others.
    ///
    /// - Parameter waitLimit: `queue-wait-limit`.
    mutating func respond(
        _ sequence: UInt64, waitLimit: Interval = .seconds(0), now: Instant
    ) -> Item? {
        guard awaits(sequence) else { return nil }
        replied.insert(sequence..<sequence + 1)
        if !givenUp.isEmpty, lastGivenUp < replied.floor { givenUp.removeAll() }
        if sequence < head {
            (progressAt, repliedAt) = (now, now)
            return held.remove(sequence)
        }
        let index = Int(sequence - head)
        let item = items[index]
        progressAt = now
        // Replies that overtake the oldest command do not show that it makes progress.
        if index == 0, held.count == 0 { repliedAt = now }
        rate.replied(
            Self.work(1, item.length), waited: now - item.queuedAt, limit: waitLimit, now: now)
        if index == 0 {
            removeFirst()
            while !items.isEmpty, items[0].hasReply { removeFirst() }
        } else {
            items[index].hasReply = true
            overtakenBytes += item.length
            if overtakenBytes > EngineLimits.overtakenBytesMax { holdOldest() }
        }
        passSettled()
        return item
    }

    /// Moves the oldest pending commands to `held`, so that the completed ones behind them can leave the queue.
    private mutating func holdOldest() {
        while overtakenBytes > 0, let first = items.first {
            if !first.hasReply {
                held.add(
                    first, number: head,
                    bytes: bytes.readable.extracting(0..<first.length).copied,
                    isSent: sent > 0)
            }
            removeFirst()
        }
    }

    private mutating func removeFirst() {
        guard let item = items.popFirst() else { invariantFailed("no command to remove") }
        bytes.consume(item.length)
        if item.hasReply { overtakenBytes -= item.length }
        head += 1
        // A reply may come from this node's own log before the new stream sent the command again.
        if sent > 0 {
            sent -= 1
            sentBytes -= item.length
        }
        if everSent > 0 { everSent -= 1 }
        if settled > 0 {
            settled -= 1
            settledBytes -= item.length
        }
        // All byte counts must be zero whenever the queue drains, which is often.
        invariant(
            !items.isEmpty
                || (bytes.isEmpty && sentBytes == 0 && settledBytes == 0 && overtakenBytes == 0),
            "an empty queue with bytes")
    }

    private mutating func passSettled() {
        while settled < items.count {
            let item = items[settled]
            guard item.hasReply || item.session == .none else { return }
            settledBytes += item.length
            settled += 1
        }
    }

    /// What commands cost, in bytes: a small one costs about as much as 256 bytes of a large one.
    private static func work(_ commands: Int, _ bytes: Int) -> Int { bytes + commands * 256 }

    /// How long a command that is appended now would wait; nil when that is unknown, or short.
    ///
    /// - Parameter own: queued commands that do not count, assumed to be as large as the others.
    func expectedWait(without own: Int, now: Instant) -> Interval? {
        guard let wait = rate.wait(for: Self.work(items.count, bytes.count), now: now) else {
            return nil
        }
        let others = max(0, items.count - own)
        return Interval(
            nanoseconds: Int64(
                Double(wait.nanoseconds) * Double(others) / Double(max(1, items.count))))
    }

    /// Times out the oldest awaited command. If it was never sent, it is certainly not executed, and it leaves the
    /// queue provided it is the oldest. Otherwise it stays, flagged as abandoned, so that its sequence number is
    /// settled.
    mutating func giveUp() -> (item: Item, neverSent: Bool) {
        if let (sequence, item) = held.giveUp() {
            remember(sequence, of: item.session)
            return (item, false)
        }
        let index = settled
        invariant(index < items.count, "no such command")
        let item = items[index]
        invariant(item.session != .none, "a command is given up that nobody waits for")
        let neverSent = index >= everSent
        if index == 0, neverSent, held.count == 0 {
            replied.insert(head..<head + 1)
            removeFirst()
        } else {
            abandon(index, at: settledBytes)
            if !neverSent { remember(head + UInt64(index), of: item.session) }
        }
        passSettled()
        return (item, neverSent)
    }

    /// Makes sure that the commands which have never left this node are not executed, and returns them. The coordinator's
    /// steps are exempt, because it aborts its transactions itself.
    mutating func cancelUnsent() -> [Item] {
        var cancelled: [Item] = []
        var start = 0
        for index in items.indices {
            let item = items[index]
            if index >= everSent, item.session != .none, item.session.round == nil {
                abandon(index, at: start)
                cancelled.append(item)
            }
            start += item.length
        }
        passSettled()
        return cancelled
    }

    /// - Parameter start: the offset of the command in `bytes`.
    private mutating func abandon(_ index: Int, at start: Int) {
        items[index].session = .none
        let place = start + LoggedCommand.flagsOffset
        let flags = bytes.readable[place] | LoggedCommand.Flags.abandoned.byte
        bytes.overwrite(littleEndian: flags, at: place)
    }

    private mutating func remember(_ sequence: UInt64, of session: SessionID) {
        givenUp[session] = sequence
        lastGivenUp = max(lastGivenUp, sequence)
    }

    /// Whether a stream has the number of one of this queue's.
    func owns(stream: UInt64) -> Bool { stream % Self.streamStep == self.stream % Self.streamStep }

    /// Sets `isShared` of the command that was just appended.
    mutating func shareLast() { items[items.count - 1].isShared = true }

    /// Removes pending reads, so that their replies are ignored. Returns those that somebody waits for, in order, and
    /// encoded as in a run.
    mutating func withdraw(now: Instant, where isWanted: (Item) -> Bool)
        -> [(item: Item, bytes: [UInt8])]
    {
        var taken = held.all.filter { isWanted($0.item) }
        var start = 0
        for at in items.indices {
            let item = items[at]
            if !item.hasReply, isWanted(item) {
                let encoded = bytes.readable.extracting(start..<start + item.length).copied
                taken.append((head + UInt64(at), item, encoded))
                everSent = max(everSent, at + 1)
            }
            start += item.length
        }
        // This is no progress for those that stay.
        let before = (progressAt, repliedAt, rate)
        for read in taken { _ = respond(read.number, now: now) }
        (progressAt, repliedAt, rate) = before
        return taken.filter { $0.item.session != .none }.map { ($0.item, $0.bytes) }
    }

    /// The session that waits for a pending command.
    func session(of sequence: UInt64) -> SessionID? {
        guard awaits(sequence) else { return nil }
        return sequence < head ? held.copy(sequence)?.session : items[Int(sequence - head)].session
    }

    /// A copy of a pending command, encoded as in a run, and the session that waits for it.
    func copy(_ sequence: UInt64) -> (session: SessionID, bytes: [UInt8])? {
        guard awaits(sequence) else { return nil }
        if sequence < head { return held.copy(sequence) }
        let index = Int(sequence - head)
        var start = 0
        for at in 0..<index { start += items[at].length }
        let encoded = bytes.readable.extracting(start..<start + items[index].length)
        return (items[index].session, encoded.copied)
    }

    /// Lends the bytes of a pending command, if it is among the first of the queue and `isWanted`.
    @inline(__always)
    func lend(_ sequence: UInt64, if isWanted: (Item) -> Bool, _ body: (Item, Span<UInt8>) -> Void)
    {
        guard sequence >= head, sequence - head < min(items.count, 64) else { return }
        let index = Int(sequence - head)
        let item = items[index]
        guard !item.hasReply, isWanted(item) else { return }
        var start = 0
        for at in 0..<index { start += items[at].length }
        body(item, bytes.readable.extracting(start..<start + item.length))
    }

    /// The oldest command without a reply.
    var floor: UInt64 { replied.floor }

    /// The sequence number that the next command gets.
    public var next: UInt64 { head + UInt64(items.count) }

    /// The oldest command that somebody still waits for.
    var oldestAwaited: Item? {
        if let held = held.oldestAwaited { return held }
        return settled < items.count ? items[settled] : nil
    }

    /// When the oldest awaited command was queued or last made progress. A reply to an earlier command counts as
    /// progress, and so does each piece of a long reply.
    var awaitedInVainSince: Instant? { oldestAwaited.map { max($0.queuedAt, repliedAt) } }

    /// Restarts the timeout, but not the retransmissions.
    mutating func restartTimeout(at time: Instant) { repliedAt = time }

    /// Restarts the timeout, unless the oldest command was queued before `limit`.
    mutating func extendTimeout(queuedAfter limit: Instant, now: Instant) {
        if let oldest = oldestAwaited, oldest.queuedAt > limit { restartTimeout(at: now) }
    }

    /// Counts the commands that sessions wait for.
    func countAwaited(_ counts: inout [SessionID: Int]) {
        held.countAwaited(&counts)
        for position in items.indices where !items[position].hasReply {
            counts[items[position].session, default: 0] += 1
        }
    }

    func checkInvariants() {
        invariant(sent <= everSent && everSent <= items.count, "more commands sent than queued")
        invariant(settled <= items.count, "more commands settled than queued")
        var (total, sentTotal, settledTotal, completedTotal) = (0, 0, 0, 0)
        for position in items.indices {
            let item = items[position]
            total += item.length
            if position < sent { sentTotal += item.length }
            if position < settled { settledTotal += item.length }
            if item.hasReply { completedTotal += item.length }
            invariant(!item.hasReply || position < everSent, "a reply to an unsent command")
            invariant(
                item.hasReply == replied.contains(head + UInt64(position)),
                "command \(head + UInt64(position)) has the wrong reply state")
            let isAwaited = !item.hasReply && item.session != .none
            invariant(position >= settled || !isAwaited, "a settled command that is awaited")
            invariant(position != settled || isAwaited, "a command that nobody awaits")
        }
        invariant(total == bytes.count, "the queue miscounts its bytes")
        invariant(sentTotal == sentBytes, "the queue miscounts the bytes sent")
        invariant(settledTotal == settledBytes, "the queue miscounts the bytes settled")
        invariant(
            completedTotal == overtakenBytes, "the queue miscounts the bytes of completed commands")
        invariant(replied.floor == held.first ?? head, "the oldest command has its reply")
        invariant(newestReplied <= stream, "a reply to a future stream")
        invariant(replied.last < next, "a reply to a future command")
        invariant(
            givenUp.isEmpty
                || (givenUp.values.max() == lastGivenUp && lastGivenUp >= replied.floor),
            "abandoned commands that have their replies")
        rate.checkInvariants()
        partialReply.checkInvariants()
        held.checkInvariants(before: head)
    }
}
