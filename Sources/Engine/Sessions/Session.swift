internal import Bytes
internal import Commands
internal import RESP
internal import Raft
internal import Replication

/// One client connection.
///
/// Program order: a session's commands for one group take effect in the order in which the client
/// sent them (see `CommandsUnderWay`). A command that may not follow those under way stays unparsed
/// in `input` until they are answered.
///
/// Reads under the leader's lease are provisional until the lease is checked again at the end of
/// the turn. `leaseMark` holds the positions in input and output before the first of them, and
/// commands that would change state wait until they are confirmed.
struct Session: ~Copyable {
    /// What the session waits for before it can continue.
    enum Wait: Equatable {
        case nothing
        /// The groups' answers to `underWay`.
        case answers
        /// The groups' answers to a command that was sent to all of them.
        case gather
        /// The next time that the groups' leaders are asked: WAIT.
        case replicas
        /// The fragments of a large command to this group are still being sent or applied.
        case largeCommand(GroupID)
        /// A blocking command with this number waits for elements of the group's keys.
        case elements(GroupID, UInt64)
        /// The group's reply to a transaction that also has commands for this node to run.
        case transaction
        /// The other nodes, which are told of changed subscriptions.
        case subscription
        /// A blocking command on keys of several groups.
        case coordinatedElements
    }

    /// The mode set by CLIENT REPLY.
    enum ReplyMode: Equatable { case on, off, skipNext, skipping }

    let id: SessionID
    /// The CLIENT ID, never reused within a process.
    let clientID: Int64
    let address: String
    let localAddress: String
    let descriptor: Int32
    /// The client came to `redirect-port`, where this node speaks as one of Redis Cluster.
    let isInClusterMode: Bool
    let openedAt: Instant

    var input = ByteBuffer()
    /// Executed bytes at the front of `input`, kept while lease reads are provisional.
    var cursor = 0
    var parser: RequestParser
    /// Whether `parser` holds a complete request that could not be executed yet.
    var parsed = false
    var search = WriteSearch()

    var output = ByteBuffer()
    /// Output bytes that the host has taken but not written yet.
    var queuedInHost = 0
    /// Commands wait until the client has read more of the output.
    var isOutputHeld = false
    /// Commands wait while more output than this is unsent, in bytes.
    var outputAllowance = EngineLimits.heldOutputBytesMax
    /// Whether the client has read any output since the session was held or last checked.
    var hasRead = false
    /// The bytes that this session contributes to `ClientAccounts`.
    var countedBytes = 0
    /// When the unsent output exceeded the soft limit.
    var softLimitSince: Instant?

    /// The queued commands between MULTI and EXEC.
    var transaction: TransactionQueue?
    var watched = WatchedKeys()
    /// Nil for a client without subscriptions.
    var subscriptions: ClientSubscriptions?
    private(set) var wait = Wait.nothing
    /// The number of commands without an answer, or with one that must wait for earlier ones. A
    /// gathered command does not count.
    private(set) var inFlight = 0
    var underWay = CommandsUnderWay()
    var order = ReplyOrder()
    /// Commands refused while others were in flight. Their errors are sent after the answers to
    /// those.
    var refusedBehind = 0
    private(set) var gather: Gather?
    /// Commands that came to a group without their keys, and wait to be sent again (`MovedCommands`). No later one may
    /// overtake them.
    var moved = 0
    /// The number of its command at the coordinator. No later one may overtake that either.
    var job: UInt64?
    /// WAIT, until the leaders are asked again.
    private(set) var replicaWait: ReplicaWait?
    /// When the command in flight began, if no queue entry records that.
    var startedAt: Instant?
    /// The commands of the transaction in flight, as ids in the command table.
    var executing: [UInt16] = []
    /// The transaction in flight, if the node must add replies of its own commands.
    var completing: TransactionQueue?
    var leaseMark: LeaseMark?

    /// Whether the client has logged in, or needed no password when it connected. Parsers of
    /// requests have smaller limits until then.
    var isLoggedIn = true {
        didSet { parser.limits.isStranger = !isLoggedIn }
    }
    var resp = RESPVersion.two
    /// READONLY: this node's own replicas answer reads. The answers are linearizable, too.
    var wantsFollowerReads = false
    var database = 0
    var replyMode = ReplyMode.on
    /// The client has closed its side. It gets the answers to what it sent, then the connection
    /// closes.
    var inputHasEnded = false
    /// The connection closes once the output is written.
    var isClosing = false
    /// The connection is closed and the slot is free.
    private(set) var isGone = false
    /// The host was told to stop reading from the socket.
    var isPaused = false
    /// Whether the session is in `SessionTable.ready` and in `SessionTable.flushing`.
    var isReady = false
    var isFlushing = false
    /// Whether the session is in `Engine.pushed`.
    var isPushed = false
    /// When the session began to wait for room in a queue.
    var blockedSince: Instant?
    /// The error for the next command, which waited too long for room.
    var refusal: String?

    var name = ""
    var libraryName = ""
    var libraryVersion = ""
    var noEvict = false
    /// Commands do not count as uses of their keys (CLIENT NO-TOUCH).
    var noTouch = false
    /// What the session's commands bring along to where they are executed.
    var flags: LoggedCommand.Flags {
        var flags: LoggedCommand.Flags = resp == .three ? .resp3 : []
        if noTouch { flags.insert(.noTouch) }
        return flags
    }
    /// The id in the command table; nil before the first command.
    var lastCommand: Int?
    /// The large command under way runs a script.
    var sendsScript = false
    var lastActive: Instant
    var commands: Int64 = 0
    private let addressOnly = AddressOnly()

    struct LeaseMark {
        var cursor: Int
        var output: Int
        var replyMode: ReplyMode
    }

    init(
        id: SessionID, clientID: Int64, address: String, localAddress: String, descriptor: Int32,
        isInClusterMode: Bool, limits: RESPLimits, now: Instant
    ) {
        self.id = id
        self.clientID = clientID
        self.address = address
        self.localAddress = localAddress
        self.descriptor = descriptor
        self.isInClusterMode = isInClusterMode
        openedAt = now
        lastActive = now
        parser = RequestParser(limits: limits)
    }

    /// Whether every complete command is answered and all output is written.
    var isDone: Bool {
        wait == .nothing && leaseMark == nil && blockedSince == nil && !parsed && !isReady
            && output.isEmpty && queuedInHost == 0
    }

    /// Whether the client waits in a blocking command.
    var isBlocked: Bool {
        switch wait {
        case .elements, .coordinatedElements, .replicas: true
        case .gather: gather?.merge == .replicas
        default: false
        }
    }

    /// Whether CLIENT REPLY lets the client see the reply to the current command.
    var repliesAreVisible: Bool { replyMode == .on || replyMode == .skipNext }

    /// Updates the mode after a command: CLIENT REPLY SKIP covers exactly the next one.
    mutating func commandFinished() {
        switch replyMode {
        case .skipNext: replyMode = .skipping
        case .skipping: replyMode = .on
        case .on, .off: break
        }
    }

    /// Frees what the session holds, as its connection is closed.
    mutating func end() {
        invariant(!isGone, "a session ends twice")
        isGone = true
        input = ByteBuffer()
        output = ByteBuffer()
        order = ReplyOrder()
        gather = nil
        replicaWait = nil
        endTransaction()
        (completing, executing) = (nil, [])
    }

    /// EXEC, DISCARD or an error has ended the transaction, and with it WATCH.
    mutating func endTransaction() {
        transaction = nil
        watched = WatchedKeys()
    }

    // MARK: Subscriptions

    /// A change of subscriptions is answered later.
    mutating func awaitConfirmation(_ confirmation: consuming ByteBuffer) {
        invariant(wait == .nothing && subscriptions != nil, "a subscription behind other commands")
        subscriptions?.confirmation = confirmation
        wait = .subscription
    }

    mutating func endAwaitedConfirmation() {
        invariant(wait == .subscription, "a confirmation that nobody waits for")
        wait = .nothing
    }

    // MARK: Commands in flight

    /// One more command is on its way to a group.
    mutating func begin(_ queue: OriginQueue, _ group: GroupID) {
        invariant(
            wait == .nothing ? inFlight == 0 : wait == .answers && inFlight > 0,
            "a command is sent behind one that goes alone")
        underWay.begin(queue, group)
        inFlight += 1
        wait = .answers
    }

    mutating func beginLargeCommand(to group: GroupID) {
        invariant(wait == .nothing, "a large command is not alone")
        begin(.writes, group)
        wait = .largeCommand(group)
    }

    mutating func beginTransaction(in group: GroupID) {
        invariant(wait == .nothing, "a transaction is not alone")
        begin(.writes, group)
        if completing != nil { wait = .transaction }
    }

    mutating func beginWait(for group: GroupID, _ number: UInt64) {
        invariant(wait == .nothing, "a blocking command is not alone")
        begin(.waiters, group)
        wait = .elements(group, number)
    }

    /// A command goes to several groups, or to one after the other.
    mutating func begin(_ gather: Gather) {
        invariant(wait == .nothing && inFlight == 0, "a gathered command is not alone")
        self.gather = gather
        wait = .gather
    }

    /// A group's part of the answer has arrived, or an error in its place.
    mutating func gathered(_ part: [UInt8], of group: GroupID) { gather?.add(part, of: group) }

    /// The gathered command, once all parts have arrived.
    mutating func takeGathered() -> Gather? {
        guard let gather, gather.remaining == 0 else { return nil }
        self.gather = nil
        wait = .nothing
        return gather
    }

    /// WAIT pauses, and then asks again.
    mutating func pause(_ replicaWait: ReplicaWait) {
        invariant(wait == .nothing && inFlight == 0, "WAIT is not alone")
        self.replicaWait = replicaWait
        wait = .replicas
    }

    mutating func endPause() -> ReplicaWait? {
        guard wait == .replicas else { return nil }
        wait = .nothing
        return replicaWait.take()
    }

    /// CLIENT UNBLOCK for WAIT. False if the client does not wait for replicas.
    mutating func endReplicaWait(_ end: BlockedClients.End) -> Bool {
        if replicaWait != nil {
            replicaWait?.end = end
        } else if gather?.replicaWait != nil {
            gather?.replicaWait?.end = end
        } else {
            return false
        }
        return true
    }

    /// A blocking command waits for keys that another group has now.
    mutating func waitMoved(to group: GroupID, _ number: UInt64) {
        guard case .elements = wait else { invariantFailed("a wait that was not") }
        wait = .elements(group, number)
    }

    /// The oldest command under way is the coordinator's from now on.
    mutating func coordinated(as job: UInt64, isBlocking: Bool) {
        invariant(self.job == nil && inFlight > 0, "a command over several groups is not alone")
        self.job = job
        if isBlocking { wait = .coordinatedElements }
    }

    /// A large command must be sent again, because another group has its keys now.
    mutating func largeCommandMoved(to group: GroupID) {
        invariant(
            wait == .answers || wait == .transaction, "a large command that was not under way")
        wait = .largeCommand(group)
    }

    /// A part of the answer came from a group that had other slots than expected.
    mutating func gatheredElsewhere(_ group: GroupID) { gather?.staleGroups.append(group) }

    /// All fragments of the large command are applied. From now on it is a write like any other.
    mutating func largeCommandQueued(as write: UInt64) {
        guard case .largeCommand(let group) = wait else { return }
        wait = completing == nil ? .answers : .transaction
        underWay.queued(write, for: group)
    }

    /// The ticket for a command that starts now.
    var nextTicket: UInt32 { order.next &+ UInt32(inFlight) }

    /// Takes the answer to a command in flight.
    mutating func answer(_ reply: Span<UInt8>, to ticket: UInt32) {
        guard isNext(ticket) else {
            order.keep(ByteBuffer(copying: reply), for: ticket)
            return
        }
        // `*-1` is the answer if watched keys have changed.
        if let completing, reply.count > 1, reply[0] == UInt8(ascii: "*"),
            reply[1] != UInt8(ascii: "-")
        {
            invariant(completing.groupReply == nil, "a transaction answered twice")
            completing.groupReply = reply.copied
            return
        }
        completing = nil
        if repliesAreVisible { output.append(reply) }
        finishOne()
    }

    /// Takes the answer to a command in flight, without copying it if possible.
    mutating func answer(moving reply: inout ByteBuffer, to ticket: UInt32) {
        guard isNext(ticket) else {
            order.keep(reply.take(), for: ticket)
            return
        }
        guard output.isEmpty, repliesAreVisible, completing == nil else {
            return answer(reply.readable, to: ticket)
        }
        swap(&output, &reply)
        finishOne()
    }

    /// Takes an error from the engine itself in place of an answer.
    mutating func answer(error: String, to ticket: UInt32) {
        var reply = ByteBuffer()
        reply.append("-\(error)\r\n")
        answer(reply.readable, to: ticket)
    }

    private func isNext(_ ticket: UInt32) -> Bool {
        let ahead = ticket &- order.next
        invariant(ahead < UInt32(inFlight), "an answer without a command")
        return ahead == 0
    }

    /// Finishes the oldest command, and those after it whose answers have already arrived.
    private mutating func finishOne() {
        var early: SharedBytes?
        repeat {
            if let early, repliesAreVisible { output.append(early.span) }
            early = order.advance()
            inFlight -= 1
            if inFlight == 0 { wait = .nothing }
            commandFinished()
        } while early != nil
        guard inFlight == 0 else { return }
        if !parsed { order.resetWindow() }
        if refusedBehind > 0 { answerRefused() }
    }
}
