public import Bytes
internal import DequeModule
public import NodeCore
public import RESP
public import Replication

/// The unanswered commands of this node (the origin) for one group, in program order. There is one
/// queue for logged commands and one for reads. Answers may arrive in any order.
///
/// A command stays, with its bytes, until its answer arrives, so that everything unanswered can be
/// sent again in order when another node leads. Sequence numbers are consecutive within the queue.
///
/// Each run tells the group which answers have arrived, so that replicas drop them. Each command
/// tells it which one of the same session must be finished before.
///
/// Invariants (`checkInvariants`):
///
/// 1. `sent <= everSent <= items.count`; the bytes of the first `sent` commands are the first
///    `sentBytes` of `bytes`.
/// 2. Nobody waits for the first `settled` commands. The one after them is awaited.
/// 3. `answered` holds the numbers of all answered commands. Its floor is the oldest command that is
///    not answered, held or queued.
/// 4. Held commands are older than all queued ones.
public struct CommandQueue: ~Copyable {
    private var items = Deque<Item>()
    private var bytes = ByteBuffer()
    private var held = HeldCommands()
    /// The commands that need no answer any more. Its floor is the oldest one without an answer.
    private var answered = NumberSet()
    /// The position of the first range that the next run names, if there are too many for one run.
    private var nextRange = 0
    /// The last command that each session gave up after it was sent, and the highest of them all.
    /// They may still take effect, so the sessions' next commands must come after them.
    private var givenUp: [SessionID: UInt64] = [:]
    private var lastGivenUp: UInt64 = 0
    /// The newest command that runs a script.
    private var lastScript: UInt64 = 0
    /// Bytes of answered commands that stay because of unanswered ones before them.
    private var overtakenBytes = 0
    /// Sequence number of the oldest command in `items`.
    private(set) var head: UInt64 = 1
    /// Commands sent in the current stream.
    public private(set) var sent = 0
    private var sentBytes = 0
    /// Commands that may have reached some leader, and so may have been executed.
    private(set) var everSent = 0
    /// Commands at the front that nobody waits for any more, and their bytes. They were answered,
    /// or were given up but had to stay.
    private var settled = 0
    private var settledBytes = 0
    /// The current stream, and the position of its next frame. No two queues of a route have a stream
    /// of the same number, so that a refusal of one cannot be taken for that of another.
    public private(set) var stream: UInt64
    public private(set) var position: UInt64 = 0
    /// The newest stream of which a read was answered.
    private var newestAnswered: UInt64 = 0
    /// When the stream last made progress: it began, or an answer or a piece of one arrived.
    private(set) var progressAt = Instant(nanoseconds: 0)
    /// The oldest unanswered command when everything was last sent again for want of answers, and
    /// how often that was done because of it.
    private var resentFor: UInt64 = 0
    private var resends = 0
    /// When the oldest command's answer, or a piece of it, last arrived; or when the first command
    /// was queued.
    private var answeredAt = Instant(nanoseconds: 0)
    /// How fast commands are answered, while many wait.
    private var rate = AnswerRate()

    private static let streamStep: UInt64 = 3

    /// - Parameter place: of this queue among those of its route, below `streamStep`.
    init(_ place: UInt64 = 0) {
        invariant(place < Self.streamStep, "more queues than stream numbers")
        stream = 1 + place
    }

    public var count: Int { items.count + held.count }
    public var isEmpty: Bool { count == 0 }
    public var byteCount: Int { bytes.count + held.byteCount }
    var unsent: Int { items.count - sent + held.unsent }
    /// Whether a command was sent in the current stream and has no answer yet.
    var hasSent: Bool { sent > 0 || held.count > held.unsent }
    public var unsentBytes: Int { bytes.count - sentBytes }
    /// Whether a script may be among the commands that are unanswered. Certain only if false.
    var mayHaveScripts: Bool { lastScript >= answered.floor }
    var oldestUnsent: Item? { sent < items.count ? items[sent] : nil }

    /// Appends a command and returns its sequence number.
    ///
    /// - Parameter previous: the session's previous command in this queue; 0 if that is answered.
    public mutating func append(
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
    public mutating func append(
        _ reference: LargeReference, _ kind: CommandKind = .command, flags: LoggedCommand.Flags,
        database: Int, slotsEnd: UInt16 = 0, session: SessionID, ticket: UInt32,
        command: UInt16 = CommandStatistics.none, now: Instant
    ) -> UInt64 {
        let before = bytes.count
        var encoded = ByteBuffer()
        reference.encode(into: &encoded)
        // The session had nothing else in flight, but may have given something up.
        LoggedCommand.encodeHead(
            kind, flags: flags.union(.large), database: database, slotsEnd: slotsEnd,
            after: distance(to: 0, of: session), argumentBytes: encoded.count, into: &bytes)
        bytes.append(encoded.readable)
        if flags.contains(.scripted) { lastScript = next }
        return push(
            session: session, ticket: ticket, length: bytes.count - before, command: command,
            behind: 0, now: now)
    }

    /// Appends a command that was elsewhere before: a read among writes, or one that came to a group without its keys.
    public mutating func append(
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

    private mutating func push(
        session: SessionID, ticket: UInt32, length: Int, command: UInt16, behind: UInt64,
        now: Instant
    ) -> UInt64 {
        invariant(length <= EngineLimits.batchBytesMax, "a queued command is too long for an entry")
        if isEmpty { (progressAt, answeredAt) = (now, now) }
        items.append(
            Item(
                session: session, ticket: ticket, encodedBytes: UInt32(length), command: command,
                behind: UInt32(behind), queuedAt: now))
        return next - 1
    }

    /// How far back the session's previous command will be from the next one; 0 if the next one
    /// need not wait for it.
    private func distance(to previous: UInt64, of session: SessionID) -> UInt64 {
        let unanswered = unanswered(previous, of: session)
        return unanswered == 0 ? 0 : next - unanswered
    }

    /// The session's previous command if that may still take effect, otherwise 0.
    public func unanswered(_ previous: UInt64, of session: SessionID) -> UInt64 {
        let number = previous == 0 && !givenUp.isEmpty ? givenUp[session] ?? 0 : previous
        return awaits(number) ? number : 0
    }

    /// Begins a new stream: everything unanswered is sent again.
    public mutating func restart(now: Instant) {
        stream += Self.streamStep
        position = 0
        sent = 0
        sentBytes = 0
        held.restart()
        progressAt = now
    }

    /// Sends everything unanswered again if no answer has come for `patience`. False if there is
    /// no reason to.
    ///
    /// What is still unanswered after that was probably not lost, but takes long. So each time it
    /// waits twice as long, but not longer than `longest`.
    mutating func restartIfStuck(patience: Interval, atMost longest: Interval, now: Instant) -> Bool
    {
        guard hasSent, progressAt + patience < now else { return false }
        if resentFor != answered.floor { (resentFor, resends) = (answered.floor, 0) }
        let wait = min(longest, Interval(nanoseconds: patience.nanoseconds << min(resends, 16)))
        guard progressAt + wait < now else { return false }
        resends += 1
        restart(now: now)
        return true
    }

    /// A piece of the oldest command's answer arrived.
    mutating func answerGotOn(now: Instant) { (progressAt, answeredAt) = (now, now) }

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
        invariant(first >= answered.floor, "a run begins before the oldest unanswered command")
        if nextRange >= answered.ranges.count { nextRange = 0 }
        let named = answered.part(from: nextRange, atMost: RunHeader.rangesMax)
        nextRange += RunHeader.rangesMax
        RunHeader(origin: origin, answered: named, first: first, count: count)
            .encode(into: &output)
    }

    /// Whether the command still waits for its answer.
    public func awaits(_ sequence: UInt64) -> Bool {
        sequence < next && !answered.contains(sequence)
    }

    /// Whether a peer's answer to a command is wanted, which came in answer to `stream`.
    ///
    /// A leader answers a session's reads in order. But when they are sent again, an answer to the
    /// old stream could follow one to the new stream, and show an older state. So a read that was
    /// queued behind another one takes only answers that follow the other's, from a stream that is
    /// not older than any other answer's.
    ///
    /// - Parameter stream: nil for logged commands, whose answers never change.
    mutating func wantsAnswer(to sequence: UInt64, stream: UInt64?) throws(DecodeError) -> Bool {
        guard sequence < head + UInt64(everSent) else { throw .invalid("answered number") }
        guard awaits(sequence) else { return false }
        guard let stream else { return true }
        guard stream <= self.stream else { throw .invalid("answered stream") }
        let behind = sequence < head ? held.behind(sequence) : items[Int(sequence - head)].behind
        if behind > 0 {
            guard stream >= newestAnswered, !isOwed(sequence - UInt64(behind)) else { return false }
        }
        newestAnswered = max(newestAnswered, stream)
        return true
    }

    /// Whether a client may still get the reply to this command. One that has timed out holds up no later read: while a
    /// script runs, the leader replies only to SCRIPT KILL and FUNCTION STATS.
    private func isOwed(_ sequence: UInt64) -> Bool {
        awaits(sequence) && (sequence < head || items[Int(sequence - head)].session != .none)
    }

    /// This node's own replica answers the queue's reads from now on. It loses no answer, so none of
    /// an older stream is needed.
    mutating func answeredHere() { newestAnswered = stream }

    /// Whether the command was sent in the current stream and still waits for its answer.
    func isInFlight(_ sequence: UInt64) -> Bool {
        guard awaits(sequence) else { return false }
        return sequence < head ? held.isSent(sequence) : Int(sequence - head) < sent
    }

    /// Takes note of a command's answer; nil when it was answered before. Answers arrive in any
    /// order: a large one that takes long delays no others.
    ///
    /// - Parameter waitLimit: `queue-wait-limit`.
    public mutating func answer(
        _ sequence: UInt64, waitLimit: Interval = .seconds(0), now: Instant
    ) -> Item? {
        guard awaits(sequence) else { return nil }
        answered.insert(sequence..<sequence + 1)
        if !givenUp.isEmpty, lastGivenUp < answered.floor { givenUp.removeAll() }
        if sequence < head {
            (progressAt, answeredAt) = (now, now)
            return held.remove(sequence)
        }
        let index = Int(sequence - head)
        let item = items[index]
        progressAt = now
        // Answers that overtake the oldest command do not show that it makes progress.
        if index == 0, held.count == 0 { answeredAt = now }
        rate.answered(
            Self.work(1, item.length), waited: now - item.queuedAt, limit: waitLimit, now: now)
        if index == 0 {
            removeFirst()
            while !items.isEmpty, items[0].isAnswered { removeFirst() }
        } else {
            items[index].isAnswered = true
            overtakenBytes += item.length
            if overtakenBytes > EngineLimits.overtakenBytesMax { holdOldest() }
        }
        passSettled()
        return item
    }

    /// Moves the oldest commands aside, so that the answered ones behind them can leave the queue.
    private mutating func holdOldest() {
        while overtakenBytes > 0, let first = items.first {
            if !first.isAnswered {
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
        if item.isAnswered { overtakenBytes -= item.length }
        head += 1
        // An answer may come from this node's own log before the new stream sent the command again.
        if sent > 0 {
            sent -= 1
            sentBytes -= item.length
        }
        if everSent > 0 { everSent -= 1 }
        if settled > 0 {
            settled -= 1
            settledBytes -= item.length
        }
        // All sums must come out even whenever the queue runs empty, which is often.
        invariant(
            !items.isEmpty
                || (bytes.isEmpty && sentBytes == 0 && settledBytes == 0 && overtakenBytes == 0),
            "an empty queue with bytes")
    }

    private mutating func passSettled() {
        while settled < items.count {
            let item = items[settled]
            guard item.isAnswered || item.session == .none else { return }
            settledBytes += item.length
            settled += 1
        }
    }

    /// What commands cost, in bytes: a small one costs about as much as 256 bytes of a large one.
    private static func work(_ commands: Int, _ bytes: Int) -> Int { bytes + commands * 256 }

    /// How long a command that is appended now would wait; nil when that is unknown, or short.
    ///
    /// - Parameter own: queued commands that do not count, assumed to be as large as the others.
    public func expectedWait(without own: Int, now: Instant) -> Interval? {
        guard let wait = rate.wait(for: Self.work(items.count, bytes.count), now: now) else {
            return nil
        }
        let others = max(0, items.count - own)
        return Interval(
            nanoseconds: Int64(
                Double(wait.nanoseconds) * Double(others) / Double(max(1, items.count))))
    }

    /// Gives up the oldest awaited command, so that nobody waits for it any more. If it was never
    /// sent, it is certainly not executed. It leaves the queue if it is the oldest. Otherwise it stays
    /// as a command without effect, so that its sequence number is settled.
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
            answered.insert(head..<head + 1)
            removeFirst()
        } else {
            items[index].session = .none
            let place = settledBytes + LoggedCommand.flagsOffset
            let flags = bytes.readable[place] | LoggedCommand.Flags.abandoned.rawValue
            bytes.overwrite(littleEndian: flags, at: place)
            if !neverSent { remember(head + UInt64(index), of: item.session) }
        }
        passSettled()
        return (item, neverSent)
    }

    private mutating func remember(_ sequence: UInt64, of session: SessionID) {
        givenUp[session] = sequence
        lastGivenUp = max(lastGivenUp, sequence)
    }

    /// A copy of an unanswered command as it is in a run, and the session that waits for it.
    public func copy(_ sequence: UInt64) -> (session: SessionID, bytes: [UInt8])? {
        guard awaits(sequence) else { return nil }
        if sequence < head { return held.copy(sequence) }
        let index = Int(sequence - head)
        var start = 0
        for at in 0..<index { start += items[at].length }
        let encoded = bytes.readable.extracting(start..<start + items[index].length)
        return (items[index].session, encoded.copied)
    }

    /// The oldest command without an answer.
    var floor: UInt64 { answered.floor }

    /// The sequence number that the next command gets.
    public var next: UInt64 { head + UInt64(items.count) }

    /// The oldest command that somebody still waits for.
    var oldestAwaited: Item? {
        if let held = held.oldestAwaited { return held }
        return settled < items.count ? items[settled] : nil
    }

    /// Since when the oldest awaited command has waited without any progress. An answer to a
    /// command before it counts, too: a large answer may take long, as long as it makes progress.
    var awaitedInVainSince: Instant? { oldestAwaited.map { max($0.queuedAt, answeredAt) } }

    /// Counts the commands that sessions wait for.
    func countAwaited(_ counts: inout [SessionID: Int]) {
        held.countAwaited(&counts)
        for position in items.indices where !items[position].isAnswered {
            counts[items[position].session, default: 0] += 1
        }
    }

    public func checkInvariants() {
        invariant(sent <= everSent && everSent <= items.count, "more commands sent than queued")
        invariant(settled <= items.count, "more commands settled than queued")
        var (total, sentTotal, settledTotal, answeredTotal) = (0, 0, 0, 0)
        for position in items.indices {
            let item = items[position]
            total += item.length
            if position < sent { sentTotal += item.length }
            if position < settled { settledTotal += item.length }
            if item.isAnswered { answeredTotal += item.length }
            invariant(!item.isAnswered || position < everSent, "an answer to an unsent command")
            invariant(
                item.isAnswered == answered.contains(head + UInt64(position)),
                "command \(head + UInt64(position)) is answered, or not")
            let isAwaited = !item.isAnswered && item.session != .none
            invariant(position >= settled || !isAwaited, "a settled command that is awaited")
            invariant(position != settled || isAwaited, "a command that nobody awaits")
        }
        invariant(total == bytes.count, "the queue miscounts its bytes")
        invariant(sentTotal == sentBytes, "the queue miscounts the bytes sent")
        invariant(settledTotal == settledBytes, "the queue miscounts the bytes settled")
        invariant(answeredTotal == overtakenBytes, "the queue miscounts the bytes answered")
        invariant(answered.floor == held.first ?? head, "the oldest command is answered")
        invariant(newestAnswered <= stream, "an answer to a future stream")
        invariant(answered.last < next, "an answer to a future command")
        invariant(
            givenUp.isEmpty
                || (givenUp.values.max() == lastGivenUp && lastGivenUp >= answered.floor),
            "commands given up that are answered")
        rate.checkInvariants()
        held.checkInvariants(before: head)
    }
}
