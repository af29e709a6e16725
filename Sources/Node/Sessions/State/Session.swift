internal import Access
internal import AccessControl
internal import Bytes
internal import ChangeConsumers
public import NodeCore
internal import PubSub
public import RESP
internal import Replication
internal import Settings

/// One client connection.
///
/// Program order: a session's commands take effect in the order in which the client sent them (see
/// `InFlightCommands`). A command that may not be pipelined behind the in-flight commands stays in `input` until their
/// replies arrive.
///
/// Reads under the leader's lease are provisional until the lease is checked again at the end of
/// the turn. `leaseMark` holds the positions in input and output before the first of them, and
/// commands that would change state wait until they are confirmed.
public struct Session: ~Copyable {
    /// The mode set by CLIENT REPLY.
    enum ReplyMode: Equatable { case on, off, skipping }

    public let id: SessionID
    /// Whether the client connected to `redirect-port`, where this node acts as a Redis Cluster node.
    public let isInClusterMode: Bool
    public internal(set) var info: ClientInfo
    var input: SessionInput
    public internal(set) var pipeline = Pipeline()
    var flow = OutputFlow()
    var lists = Lists()

    var output = ByteBuffer()

    /// The queued commands between MULTI and EXEC.
    var transaction: TransactionQueue?
    var watched = WatchedKeys()
    /// Nil for a client without subscriptions.
    var subscriptions: ClientSubscriptions?
    var leaseMark: LeaseMark?

    var login: Login
    public internal(set) var resp = RESPVersion.two
    /// READONLY: this node's own replicas serve reads, which remain linearizable.
    var wantsFollowerReads = false
    /// It has sent a script as a read, which only a leader executes.
    var readsByScripts = false
    var consistency = ReadConsistency()
    /// Set by SKEIN.PIPELINE.
    var chosenOrder: PipelineOrder?
    /// Nil unless CLIENT TRACKING is on.
    var tracking: TrackingClient?
    var migration = MigrationRole()
    var database = 0
    var replyMode = ReplyMode.on
    /// The connection closes once the output is written.
    var isClosing = false
    /// The connection is closed and the slot is free.
    private(set) var isGone = false
    /// Commands do not count as uses of their keys (CLIENT NO-TOUCH).
    var noTouch = false
    /// The session state that travels with each command to the node that executes it.
    var flags: LoggedCommand.Flags {
        var flags: LoggedCommand.Flags = resp == .three ? .resp3 : []
        if noTouch { flags.insert(.noTouch) }
        if let id = migration.importID { flags.formUnion(LoggedCommand.Flags(importID: id)) }
        if migration.hasReadOnlyScripts { flags.insert(.readOnlyScripts) }
        return flags
    }
    private let addressOnly = AddressOnly()

    /// The part that the connection plays in moving data in or out.
    struct MigrationRole {
        /// CLIENT IMPORT-SOURCE: it may write while this import lasts, also in `import-mode`.
        var importID: UInt32?
        /// As of its latest command, the cluster accepts writes only from an importer, and this is another client.
        var hasReadOnlyScripts = false
        /// It has sent SYNC or PSYNC.
        var isReplica = false
        var options = Export.Options()
        /// The memory of its export's changed keys that wait to be sent.
        var pendingBytes = 0
    }

    /// `flags` for a write without scripts.
    var writeFlags: LoggedCommand.Flags {
        guard let tracking, tracking.options.ignoresOwnWrites else { return flags }
        return flags.union(LoggedCommand.Flags(user: tracking.writer))
    }

    struct LeaseMark {
        var cursor: Int
        var output: Int
        var replyMode: ReplyMode
    }

    /// Which work lists contain the session, so that it is never added twice.
    struct Lists {
        var isReady = false
        var isFlushing = false
        var isPushed = false
        var isDraining = false
    }

    init(
        id: SessionID, clientID: Int64, address: String, localAddress: String, descriptor: Int32,
        isInClusterMode: Bool, limits: RESPLimits, now: Instant
    ) {
        self.id = id
        self.isInClusterMode = isInClusterMode
        info = ClientInfo(
            id: clientID, address: address, localAddress: localAddress, descriptor: descriptor,
            openedAt: now, lastActive: now)
        input = SessionInput(parser: RequestParser(limits: limits))
        login = Login(of: id, now: now)
    }

    /// Whether all earlier commands have their final replies, so that the next one may be replied to at once.
    var isSettled: Bool { pipeline.wait == .nothing && leaseMark == nil }

    /// The order of pipelined commands for different groups. Redis Cluster promises none, and nobody else writes the keys
    /// that an importer is loading.
    func pipelineOrder(_ context: borrowing NodeContext) -> PipelineOrder {
        chosenOrder
            ?? (isInClusterMode || migration.importID != nil
                ? .group : context.configuration.pipelineOrder)
    }

    /// Whether it is settled, or waits only for reads.
    var hasOnlyReadsInFlight: Bool {
        isSettled
            || pipeline.wait == .replies && pipeline.job == nil
                && pipeline.inProgress.areReads(mayHaveScripts: readsByScripts)
    }

    /// Whether a write or a blocking command is in flight, and its reply can still reach the client.
    var awaitsWrites: Bool {
        pipeline.inFlight > 0 && !hasOnlyReadsInFlight && !isClosing && !flow.isDiscarding
    }

    /// Whether every complete command has its reply and all output is written.
    var isDone: Bool {
        isSettled && pipeline.blockedSince == nil
            && !input.isParsed && !lists.isReady
            && output.isEmpty && flow.queuedInHost == 0
    }

    /// The client has no user, so smaller limits apply.
    var isUnauthenticated: Bool { login.user == nil }

    var audited: AuditTrail.Client {
        AuditTrail.Client(
            id: info.id, address: info.address, user: login.user?.name, database: database)
    }

    /// Whether CLIENT REPLY lets the client see the reply to the current command.
    var repliesAreVisible: Bool { replyMode == .on }

    /// Updates the mode after a command: CLIENT REPLY SKIP covers exactly the next one.
    mutating func commandFinished() {
        if replyMode == .skipping { replyMode = .on }
    }

    /// Frees what the session holds, as its connection is closed.
    mutating func end() {
        invariant(!isGone, "a session ends twice")
        isGone = true
        input.bytes = ByteBuffer()
        output = ByteBuffer()
        pipeline.order = ReplyOrder()
        pipeline.gather = nil
        pipeline.replicaWait = nil
        pipeline.task = nil
        pipeline.batch = nil
        (info.name, info.libraryName, info.libraryVersion) = ("", "", "")
        pipeline.blockedIn = []
        endTransaction()
        pipeline.completing = nil
        pipeline.executing = []
    }

    /// EXEC, DISCARD or an error has ended the transaction, and with it WATCH.
    mutating func endTransaction() {
        transaction = nil
        watched = WatchedKeys()
    }

    // MARK: Subscriptions

    /// Defers the confirmation of a subscription change until `confirmed`.
    mutating func awaitConfirmation(_ confirmation: consuming ByteBuffer) {
        invariant(
            pipeline.wait == .nothing && subscriptions != nil,
            "a subscription behind other commands")
        subscriptions?.confirmation = confirmation
        pipeline.wait = .subscription
    }

    mutating func endAwaitedConfirmation() {
        invariant(pipeline.wait == .subscription, "a confirmation that nobody waits for")
        pipeline.wait = .nothing
    }

    /// Takes the reply to a command in flight.
    mutating func respond(_ reply: Span<UInt8>, to ticket: UInt32) {
        guard pipeline.isNext(ticket) else {
            pipeline.order.keep(reply, for: ticket)
            return
        }
        if pipeline.listingFilter != nil,
            let filtered = pipeline.listingFilter.take()?.apply(to: reply)
        {
            return respond(filtered.readable, to: ticket)
        }
        // `*-1` is the reply if watched keys have changed.
        if let completing = pipeline.completing, reply.count > 1, reply[0] == UInt8(ascii: "*"),
            reply[1] != UInt8(ascii: "-")
        {
            invariant(completing.groupReply == nil, "a transaction gets two replies")
            completing.groupReply = reply.copied
            return
        }
        pipeline.completing = nil
        if repliesAreVisible { output.append(reply) }
        finishOne()
    }

    /// Takes the reply to a command in flight, without copying it if possible.
    mutating func respond(moving reply: inout ByteBuffer, to ticket: UInt32) {
        guard pipeline.isNext(ticket) else {
            pipeline.order.keep(reply.take(), for: ticket)
            return
        }
        guard output.isEmpty, repliesAreVisible, pipeline.completing == nil,
            pipeline.listingFilter == nil
        else {
            return respond(reply.readable, to: ticket)
        }
        swap(&output, &reply)
        finishOne()
    }

    /// Moves the reply at the end of the output behind those of the commands in flight.
    mutating func deferReply(from start: Int) {
        let ticket = pipeline.nextTicket
        var bytes = output.take()
        pipeline.order.keep(bytes.readable.extracting(start..<bytes.count), for: ticket)
        pipeline.inFlight += 1
        bytes.truncate(to: start)
        swap(&bytes, &output)
    }

    /// Takes an error from the engine itself in place of a reply.
    mutating func respond(error: String, to ticket: UInt32) {
        var reply = ByteBuffer()
        reply.append("-\(error)\r\n")
        respond(reply.readable, to: ticket)
    }

    /// Finishes the oldest command, and those after it whose replies have already arrived.
    private mutating func finishOne() {
        repeat {
            pipeline.inFlight -= 1
            if pipeline.inFlight == 0 { pipeline.wait = .nothing }
            commandFinished()
        } while pipeline.order.advance(into: &output, isVisible: replyMode == .on)
        guard pipeline.inFlight == 0 else { return }
        if !input.isParsed { pipeline.order.resetWindow() }
        if pipeline.refusedBehind > 0 { rejectRefused() }
    }
}
