public import Bytes
public import NodeCore
public import Replication

/// The large commands of this node for one group whose fragments are still being sent, oldest first.
///
/// A leader drops the fragments that exceed its limit of uncommitted bytes, and a retransmission takes seconds. So the
/// commands share a window that is a fraction of that limit.
public struct LargeCommands {
    /// Commands that may have fragments in flight. The others wait.
    private static let activeMax = 128

    /// In ascending order of number.
    private var commands: [LargeCommand] = []
    /// Commands whose references are queued, with each reference's sequence number. They are kept because their keys
    /// may have moved to another group.
    private var queued: [(write: UInt64, command: LargeCommand)] = []
    private var lastNumber: UInt64 = 0

    var isEmpty: Bool { commands.isEmpty }
    var indices: Range<Int> { commands.indices }
    subscript(position: Int) -> LargeCommand { commands[position] }

    /// Bytes of all commands that have no reply yet.
    var byteCount: Int {
        commands.reduce(0) { $0 + $1.command.count }
            + queued.reduce(0) { $0 + $1.command.command.count }
    }

    var hasUnsentPieces: Bool {
        indices.contains { commands[$0].isComplete || nextPiece(of: $0) != nil }
    }

    /// A command's next fragment, when its share of two full windows allows one.
    func nextPiece(of position: Int) -> Range<Int>? {
        guard position < Self.activeMax else { return nil }
        return commands[position].nextPiece(shares: (commands.count + 1) / 2)
    }

    /// The earliest time at which a command was queued or last made progress. A large command does not time out while
    /// it makes progress.
    var oldestProgress: Instant? {
        var oldest: Instant?
        for command in commands {
            let since = command.isGivenUp ? Instant(nanoseconds: .min) : command.progressAt
            oldest = min(oldest ?? since, since)
        }
        return oldest
    }

    /// Retransmits the in-flight fragments of each command that has made no progress for `timeout` or longer. Returns
    /// false if no command is stuck.
    mutating func restartStuck(timeout: Interval, atMost longest: Interval, now: Instant) -> Bool {
        var isStuck = false
        for position in commands.indices
        where commands[position].restartIfStuck(timeout: timeout, atMost: longest, now: now) {
            isStuck = true
        }
        return isStuck
    }

    public mutating func add(
        _ command: SharedBytes, _ kind: CommandKind, session: SessionID, ticket: UInt32,
        flags: LoggedCommand.Flags, database: Int, slotsEnd: UInt16 = 0, tableID: UInt16,
        limits: NodeLimits, now: Instant
    ) {
        lastNumber += 1
        commands.append(
            LargeCommand(
                number: lastNumber, command: command, kind: kind, session: session, ticket: ticket,
                flags: flags, database: database, tableID: tableID,
                pieceBytes: limits.fragmentBytes,
                windowBytes: max(1, min(limits.fragmentWindowBytes, limits.uncommittedBytes / 32)),
                startedAt: now))
        commands[commands.count - 1].slotsEnd = slotsEnd
    }

    /// Retransmits the fragments that are not applied yet.
    mutating func restart() {
        for position in commands.indices { commands[position].restart() }
    }

    /// The next fragment of a command was sent.
    mutating func advance(_ position: Int, past piece: Range<Int>, now: Instant) {
        commands[position].advance(past: piece, now: now)
    }

    /// The group has applied a command's fragments up to `offset`.
    mutating func confirm(_ number: UInt64, upTo offset: UInt64, now: Instant) {
        guard let position = commands.firstIndex(where: { $0.number == number }) else { return }
        commands[position].confirm(upTo: Int(clamping: offset), now: now)
        guard commands[position].progressAt == now else { return }
        // Waiting commands do not time out while the queue advances.
        for waiting in indices.dropFirst(position + 1)
        where waiting >= Self.activeMax || commands[waiting].sent == commands[waiting].applied {
            commands[waiting].progressAt = now
        }
    }

    /// Treats all fragments as applied, because the group is gone.
    mutating func skipFragments(now: Instant) {
        for at in indices { commands[at].confirm(upTo: commands[at].command.count, now: now) }
    }

    /// Removes the first command whose fragments are all applied.
    mutating func takeComplete() -> LargeCommand? {
        guard let position = commands.firstIndex(where: { $0.isComplete }) else { return nil }
        return commands.remove(at: position)
    }

    mutating func keep(_ command: LargeCommand, as write: UInt64) {
        queued.append((write, command))
    }

    /// Removes and returns the command that `write` refers to.
    public mutating func take(_ write: UInt64) -> LargeCommand? {
        guard let at = queued.firstIndex(where: { $0.write == write }) else { return nil }
        return queued.remove(at: at).command
    }

    /// `write` has its reply, and so has every write before `floor`.
    mutating func replied(_ write: UInt64, floor: UInt64) {
        if !queued.isEmpty { queued.removeAll { $0.write == write || $0.write < floor } }
    }

    /// Removes the commands that the group dropped too often, and those that have made no progress
    /// since `limit`.
    mutating func giveUp(since limit: Instant) -> [LargeCommand] {
        guard commands.contains(where: { $0.isLate(since: limit) }) else { return [] }
        let late = commands.filter { $0.isLate(since: limit) }
        commands.removeAll { $0.isLate(since: limit) }
        return late
    }

    func checkInvariants() {
        var last: UInt64 = 0
        for command in commands {
            invariant(command.number > last, "large commands out of order")
            last = command.number
            invariant(
                commands.count { $0.session == command.session } == 1,
                "a session has two large commands in progress")
            command.checkInvariants()
        }
        invariant(last <= lastNumber, "a large command's number will be given twice")
    }
}

/// A command too large for an entry. Its fragments are logged first, then a reference to them takes
/// its place in the order. Until then it has no sequence number and delays nobody.
///
/// Invariant: `applied <= sent <= command.count`.
public struct LargeCommand {
    let number: UInt64
    public let command: SharedBytes
    public let kind: CommandKind
    public let session: SessionID
    public let ticket: UInt32
    public let flags: LoggedCommand.Flags
    public let database: Int
    /// See `CommandPayload`; 0 unless it goes to all groups.
    fileprivate(set) var slotsEnd: UInt16 = 0
    /// The index in the command table.
    public let tableID: UInt16
    /// Bytes of one fragment, and of all fragments in flight (`NodeLimits`).
    private let pieceBytes: Int
    private let windowBytes: Int
    /// Bytes sent to the leader in this stream.
    private(set) var sent = 0
    /// Bytes that are applied. They are retransmitted only if the group drops them.
    private(set) var applied = 0
    /// When bytes were last confirmed; before that, when the command was queued.
    fileprivate(set) var progressAt: Instant
    /// When the first of the bytes in flight were sent.
    private var sentAt: Instant
    /// When the command was queued or last restarted.
    private var begunAt: Instant
    /// The group dropped the fragments in each of `attemptsMax` attempts.
    public private(set) var isGivenUp = false
    private var attempts = 1
    /// Retransmissions since the last confirmation.
    private var resends = 0

    /// For this long after a restart, reports of dropped fragments may refer to the previous attempt and are ignored.
    private static let settlingTime = Interval.seconds(1)
    private static let attemptsMax = 3

    init(
        number: UInt64, command: SharedBytes, kind: CommandKind = .command, session: SessionID,
        ticket: UInt32, flags: LoggedCommand.Flags,
        database: Int, tableID: UInt16, pieceBytes: Int, windowBytes: Int, startedAt: Instant
    ) {
        self.pieceBytes = pieceBytes
        self.windowBytes = windowBytes
        self.number = number
        self.command = command
        self.kind = kind
        self.session = session
        self.ticket = ticket
        self.flags = flags
        self.database = database
        self.tableID = tableID
        progressAt = startedAt
        sentAt = startedAt
        begunAt = startedAt
    }

    /// A command that the engine has composed, encoded as clients send it.
    public static func encode(_ arguments: [[UInt8]]) -> SharedBytes {
        var bytes = ByteBuffer()
        bytes.append("*\(arguments.count)\r\n")
        for argument in arguments {
            bytes.append("$\(argument.count)\r\n")
            bytes.append(argument)
            bytes.append("\r\n")
        }
        return SharedBytes(bytes)
    }

    /// Retransmits the bytes in flight if none were confirmed for `timeout`. The timeout doubles each time, up to
    /// `longest`, because a leader that cannot accept fragments drops them silently.
    mutating func restartIfStuck(timeout: Interval, atMost longest: Interval, now: Instant) -> Bool
    {
        let wait = min(longest, Interval(nanoseconds: timeout.nanoseconds << min(resends, 16)))
        guard sent > applied, max(progressAt, sentAt) + wait < now else { return false }
        resends += 1
        restart()
        return true
    }

    /// Whether the command has run out of attempts or has made no progress since `limit`.
    func isLate(since limit: Instant) -> Bool { isGivenUp || progressAt <= limit }

    var isComplete: Bool { applied == command.count }

    /// The next fragment to send, when one of `shares` equal parts of the window allows one.
    func nextPiece(shares: Int = 1) -> Range<Int>? {
        guard sent < command.count, (sent - applied) * shares < windowBytes, !isGivenUp else {
            return nil
        }
        return sent..<min(command.count, sent + pieceBytes)
    }

    mutating func restart() { sent = applied }

    mutating func advance(past piece: Range<Int>, now: Instant) {
        invariant(piece.lowerBound == sent, "a fragment that does not continue the last one")
        invariant(piece.upperBound <= command.count, "a fragment beyond the command's end")
        if sent == applied { sentAt = now }
        sent = piece.upperBound
    }

    /// Fragments up to `offset` are applied. 0 means that the group has dropped what it had
    /// (`Reassembly`).
    mutating func confirm(upTo offset: Int, now: Instant) {
        if offset == 0, applied > 0, begunAt + Self.settlingTime <= now { beginAgain(now: now) }
        guard offset > applied, offset <= command.count else { return }
        applied = offset
        sent = max(sent, offset)
        progressAt = now
        resends = 0
    }

    private mutating func beginAgain(now: Instant) {
        guard attempts < Self.attemptsMax else {
            isGivenUp = true
            return
        }
        attempts += 1
        applied = 0
        sent = 0
        begunAt = now
    }

    func checkInvariants() {
        invariant(
            0 <= applied && applied <= sent && sent <= command.count,
            "\(applied) bytes applied of \(sent) sent of \(command.count)")
        invariant(sent - applied < windowBytes + pieceBytes, "more fragments sent than allowed")
        invariant(attempts <= Self.attemptsMax, "a large command begun too often")
        invariant(
            !isGivenUp || attempts == Self.attemptsMax, "a large command was given up too early")
    }
}
