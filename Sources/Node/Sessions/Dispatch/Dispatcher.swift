internal import AccessControl
internal import Bytes
internal import ChangeConsumers
internal import ClusterMode
internal import Commands
internal import NodeCore
internal import PubSub
internal import RESP
internal import Raft
internal import Routing
internal import Settings

/// Why the execution of a session's input stopped.
enum ExecutionStop: Equatable {
    /// No complete request is left, or the next one must wait for a reply.
    case waiting
    /// The next command concerns the node or all groups: the engine executes it and continues.
    case nodeCommand
    /// The session has used up its share of the turn.
    case shared
    /// The next request must wait for the next turn: a read after the lease check, or a PUBLISH over the turn's limit.
    case readHeld
}

/// Executes the commands of one session at a time: serves them in place, or queues them for their group's leader. It
/// holds the state that all sessions share. `Clients` stores the sessions separately, so that it can pass one `inout`.
struct Dispatcher: ~Copyable {
    var waiting = WaitingSessions()
    var monitors = Monitors()
    var habits = ScriptWriteStatistics()
    var costs = CommandCosts()
    var ownSlots = OwnSlots()
    /// The number of the current turn, and of the last one in which a session used up its slice.
    var (turn, lastYield): (Int, Int) = (1, -1)
    var bus: MessageBus
    var gate: Gatekeeper
    var consumers: ChangeConsumers
    var pause = ClientPause()
    var hotKeys = HotKeys()
    var traffic = TrafficMeter()
    /// From HOTKEYS START until HOTKEYS RESET.
    var keyProfile: KeyProfile?
    /// Sessions that were closed for exceeding a per-client or total memory limit.
    var dropped: [SessionID] = []
    private let addressOnly = AddressOnly()

    init(order: SipHash, _ access: AccessDirectives) {
        bus = MessageBus(order: order)
        consumers = ChangeConsumers(order: order)
        gate = Gatekeeper(access)
    }

    /// The outcome of one request.
    enum Step {
        /// It has its reply, or is queued.
        case done
        /// A large command, whose bytes must leave the input to be sent in fragments.
        case taken
        /// It stays in the input, until the session is woken (`wait`) or until the next turn (`held`).
        case wait, held
        /// The engine executes it.
        case node
        /// A read that may take a place among the session's writes to this group (`PlacedReads`).
        case placeable(GroupID)
    }

    /// Parses, dispatches and records what the session has sent, as far as program order allows.
    mutating func execute(
        _ session: inout Session, mayRead: Bool, _ router: inout Router,
        _ reads: inout ReadAccess, _ context: inout NodeContext
    ) -> ExecutionStop {
        guard session.input.yieldedInTurn != turn else { return .shared }
        var input = session.input.bytes.take()
        var parser = RequestParser()
        swap(&session.input.parser, &parser)
        defer {
            swap(&session.input.bytes, &input)
            swap(&session.input.parser, &parser)
            if session.pipeline.batch != nil { submitBatch(of: &session, &router, &context) }
        }
        var (shared, prefetched) = (0, 0)
        parser.limits.isUnauthenticated = session.isUnauthenticated
        session.input.isPostponed = false
        while !session.isClosing, !session.lists.isDraining, !holdsForOutput(&session, context),
            !holdsForWork(&session, context),
            parse(&session, &input, &parser, &context)
        {
            let consumed = parser.consumed
            let step = dispatch(
                &session, parser, input.readable.extracting(session.input.cursor..<input.count),
                mayRead: mayRead, &router, &reads, &context)
            switch step {
            case .done:
                session.input.wasDenied = false
                skip(&session, &input, &parser)
                shared += consumed
                guard session.input.cursor < input.count else { break }
                if shared > context.limits.sessionBytesPerTurn { return .shared }
                if session.input.mayBeSlow, yields(&session, context) { return .shared }
                if session.leaseMark != nil, session.input.cursor >= prefetched {
                    prefetched = prefetchKeys(
                        in: input.readable, of: session, router, reads.replicas)
                }
            case .taken:
                parser.reset()
                takeOver(&session, &input, consumed: consumed, &router, &context)
                return .waiting
            case .wait: return .waiting
            case .held: return .readHeld
            case .node: return .nodeCommand
            case .placeable: invariantFailed("a read that was not placed")
            }
        }
        return .waiting
    }

    /// Executes the parsed request, and records it unless it stays in the input.
    @inline(__always)
    private mutating func dispatch(
        _ session: inout Session, _ parser: borrowing RequestParser, _ input: Span<UInt8>,
        mayRead: Bool, _ router: inout Router, _ reads: inout ReadAccess,
        _ context: inout NodeContext
    ) -> Step {
        let (outputBefore, inFlightBefore) = (session.output.count, session.pipeline.inFlight)
        let mayOpenBatch =
            input.count > parser.consumed && session.isSettled && router.onlyDataGroup == nil
        if mayOpenBatch { considerBatch(&session, input, router, reads.replicas, context) }
        var step = executeOne(
            &session, parser, input, mayRead: mayRead, &router, &reads, &context)
        // The batch's first command was refused or held.
        if mayOpenBatch, session.pipeline.inFlight == 0 { session.pipeline.batch = nil }
        if case .placeable(let group) = step {
            step = placeRead(&session, parser, input, group: group, &router, &reads, &context)
        }
        // A command without a pipeline needs no estimate.
        if session.pipeline.inFlight > inFlightBefore,
            inFlightBefore > 0 || input.count > parser.consumed
        {
            if session.input.mayBeSlow {
                charge(parser.request(over: input), to: &session, router, reads.replicas, context)
            } else {
                session.pipeline.work.quickBytes += parser.consumed
            }
        }
        switch step {
        case .done, .taken:
            let replyBytes = session.output.count - outputBefore
            record(parser, input, replyBytes: replyBytes, of: &session, &context)
        case .wait, .held, .node, .placeable: break
        }
        return step
    }

    /// Takes one request through the stages that `docs/developing/architecture.md` describes under "The dispatch". Each stage
    /// finishes the command or passes it on.
    private mutating func executeOne(
        _ session: inout Session, _ parser: borrowing RequestParser, _ input: Span<UInt8>,
        mayRead: Bool, _ router: inout Router, _ reads: inout ReadAccess,
        _ context: inout NodeContext
    ) -> Step {
        let request = parser.request(over: input)
        let resolution = resolve(request, for: session, context)
        guard case .found(let spec) = resolution else {
            return refuseUnresolved(&session, request, resolution, &context)
        }
        if case .node(.tag) = spec.scope { return tag(&session, request, spec, &context) }
        noteActivity(of: &session, spec, context)
        if let step = authorize(&session, request, spec, &context) { return step }
        if let step = restrict(&session, request, spec, &context) { return step }
        if spec.id == CommandTable.onceID {
            return executeOnce(&session, request, spec, &router, &reads, &context)
        }
        if let transaction = session.transaction, Self.isQueued(spec) {
            return queue(&session, request, spec, in: transaction, router, reads.replicas, &context)
        }
        return route(&session, request, spec, mayRead: mayRead, &router, &reads, &context)
    }

    // MARK: Stages

    /// Backpressure: whether the session has too much unsent output to execute more.
    @inline(__always)
    private mutating func holdsForOutput(_ session: inout Session, _ context: borrowing NodeContext)
        -> Bool
    {
        // `Clients.boundAnonymous` closes it.
        if session.isUnauthenticated, session.unsentBytes > EngineLimits.unauthenticatedBytesMax {
            return true
        }
        if session.unsentBytes > session.flow.allowance {
            waiting.holdOutput(&session, now: context.now.boot)
            return true
        }
        // Replies that are buffered behind an earlier command's reply.
        return session.pipeline.order.earlyBytes > EngineLimits.heldOutputBytesMax
    }

    /// Returns whether `parser` holds a complete request. A protocol error closes the connection.
    @inline(__always)
    private func parse(
        _ session: inout Session, _ input: inout ByteBuffer, _ parser: inout RequestParser,
        _ context: inout NodeContext
    ) -> Bool {
        while !session.input.isParsed, session.input.cursor < input.count {
            let status = parser.parse(input.readable.extracting(session.input.cursor..<input.count))
            switch status {
            case .request: session.input.isParsed = true
            case .empty: skip(&session, &input, &parser)
            case .incomplete: return false
            case .failed(let failure):
                guard session.isSettled else { return false }
                writeReply(to: &session, &context) { failure.write(to: &$0) }
                session.isClosing = true
                input.removeAll(keepingCapacityUpTo: 0)
                session.input.cursor = 0
            }
        }
        return session.input.isParsed
    }

    /// Moves past the executed request. Its bytes stay in the input while lease reads are
    /// provisional.
    private func skip(
        _ session: inout Session, _ input: inout ByteBuffer, _ parser: inout RequestParser
    ) {
        session.input.cursor += parser.consumed
        session.input.search.advance(by: parser.consumed)
        session.input.isParsed = false
        parser.reset()
        guard session.leaseMark == nil else { return }
        input.consume(requests: session.input.cursor)
        session.input.cursor = 0
    }

    @inline(__always)
    private func resolve(
        _ request: Request, for session: borrowing Session, _ context: borrowing NodeContext
    ) -> CommandTable.Resolution {
        // A command that a transaction queues now is later logged unchanged.
        let version =
            session.transaction == nil
            ? context.cluster.commandVersion : context.cluster.clusterVersion
        return CommandTable.resolve(request, version: version)
    }

    @inline(__always)
    private func noteActivity(
        of session: inout Session, _ spec: CommandSpec, _ context: borrowing NodeContext
    ) {
        session.info.lastActive = context.now.boot
        session.info.lastCommand = spec.id
        session.input.mayBeSlow = spec.mayBeSlow || spec.id == CommandTable.onceID
        if spec.isWrite || spec.id == Self.execID || spec.id == CommandTable.onceID {
            session.consistency.noteWrite()
        }
    }

    // MARK: Replies

    /// Refuses a command, and makes the open transaction, if any, fail at EXEC.
    func refuse(
        _ session: inout Session, _ spec: CommandSpec, _ error: StaticString,
        _ context: inout NodeContext
    ) -> Step {
        let step = reject(&session, spec, error, &context)
        if case .done = step { session.transaction?.isSpoiled = true }
        return step
    }

    /// Replies with an error, and counts the command as rejected.
    func reject(
        _ session: inout Session, _ spec: CommandSpec, _ error: StaticString,
        _ context: inout NodeContext
    ) -> Step {
        replyInPlace(&session, spec, isRejection: true, &context) { $0.error(error) }
    }

    func reject(
        _ session: inout Session, _ spec: CommandSpec, text: String, _ context: inout NodeContext
    ) -> Step {
        replyInPlace(&session, spec, isRejection: true, &context) { $0.error(text: text) }
    }

    static let execID = CommandTable.all.first { $0.name.description == "exec" }!.id

    /// Replies to a request that needs only the session, and counts it under `spec`.
    func replyInPlace(
        _ session: inout Session, _ spec: CommandSpec?, isRejection: Bool = false,
        _ context: inout NodeContext, _ body: (inout ReplyWriter) -> Void
    ) -> Step {
        guard session.isSettled else { return .wait }
        let kind = writeReply(to: &session, &context, body)
        if let spec {
            context.diagnostics.commands.servedInPlace(spec.id, isRejection ? .rejection : kind)
        }
        return .done
    }

    /// Writes one reply to the session's output, and discards it if the client wants no replies.
    /// Errors are counted either way.
    @discardableResult
    func writeReply(
        to session: inout Session, isProvisional: Bool = false, _ context: inout NodeContext,
        _ body: (inout ReplyWriter) -> Void
    ) -> ReplyKind {
        let start = session.output.count
        var writer = ReplyWriter(version: session.resp)
        swap(&writer.bytes, &session.output)
        body(&writer)
        swap(&writer.bytes, &session.output)
        let kind = context.diagnostics.commands.judge(
            session.output.readable.extracting(start..<session.output.count),
            isProvisional: isProvisional)
        if !session.repliesAreVisible { session.output.truncate(to: start) }
        session.commandFinished()
        return kind
    }
}
