internal import Bytes
internal import Commands
internal import Configuration
internal import NodeCore
internal import RESP
internal import Raft
internal import Replication
internal import Routing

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
    var habits = ScriptHabits()
    var bus: MessageBus
    var gate: Gatekeeper
    var feeds: Feeds
    var pause = ClientPause()
    var hotKeys = HotKeys()
    /// Sessions that were closed for exceeding a per-client or total memory limit.
    var dropped: [SessionID] = []
    private let addressOnly = AddressOnly()

    init(order: SipHash, _ access: AccessDirectives) {
        bus = MessageBus(order: order)
        feeds = Feeds(order: order)
        gate = Gatekeeper(audit: AuditTrail(access))
    }

    /// Executes what the session has sent, as far as program order allows.
    ///
    /// Reads on a leader with a lease are served in place; everything else is queued for its group's leader, which may
    /// be this node, or handed to the coordinator.
    mutating func execute(
        _ session: inout Session, mayRead: Bool, _ router: inout Router,
        _ replicas: inout LocalReplicas, _ context: inout NodeContext
    )
        -> ExecutionStop
    {
        var input = session.input.bytes.take()
        var parser = RequestParser()
        swap(&session.input.parser, &parser)
        defer {
            swap(&session.input.bytes, &input)
            swap(&session.input.parser, &parser)
        }
        var shared = 0
        session.input.isPostponed = false
        while !session.isClosing {
            // `Clients.boundAnonymous` closes it.
            if session.input.isUnauthenticated,
                session.unsentBytes > EngineLimits.unauthenticatedBytesMax
            {
                return .waiting
            }
            if session.unsentBytes > session.flow.allowance {
                waiting.holdOutput(&session, now: context.now.boot)
                return .waiting
            }
            // Backpressure: too many replies are buffered behind an earlier command's reply.
            if session.pipeline.order.earlyBytes > EngineLimits.heldOutputBytesMax {
                return .waiting
            }
            if !session.input.isParsed {
                guard session.input.cursor < input.count else { break }
                let status = parser.parse(
                    input.readable.extracting(session.input.cursor..<input.count))
                switch status {
                case .incomplete:
                    return .waiting
                case .empty:
                    skip(&session, &input, &parser)
                    continue
                case .failed(let failure):
                    guard session.pipeline.wait == .nothing, session.leaseMark == nil else {
                        return .waiting
                    }
                    writeReply(to: &session, &context) { failure.write(to: &$0) }
                    session.isClosing = true
                    input.removeAll(keepingCapacityUpTo: 0)
                    session.input.cursor = 0
                    return .waiting
                case .request:
                    session.input.isParsed = true
                }
            }
            let (consumed, outputBefore) = (parser.consumed, session.output.count)
            var step = executeOne(
                &session, parser, input.readable.extracting(session.input.cursor..<input.count),
                mayRead: mayRead, &router, &replicas, &context)
            if case .placeable(let group) = step {
                step = placeRead(
                    &session, parser, input.readable.extracting(session.input.cursor..<input.count),
                    group: group, &router, &replicas, &context)
            }
            switch step {
            case .done, .taken:
                let rest = input.readable.extracting(session.input.cursor..<input.count)
                if !monitors.isEmpty || gate.audit.isOn || feeds.tracker.isActive
                    || hotKeys.isActive
                {
                    observe(parser.request(over: rest), of: &session, context)
                }
                noteForCommandLog(
                    parser, rest, replyBytes: session.output.count - outputBefore, of: session,
                    &context)
                if !session.info.tags.isEmpty {
                    session.info.tags.endCommand(nextTicket: session.pipeline.nextTicket)
                }
            case .wait, .node, .held, .placeable: break
            }
            switch step {
            case .done:
                session.login.wasRefused = false
                session.pipeline.blockedSince = nil
                session.info.commands += 1
                skip(&session, &input, &parser)
                shared += consumed
                if shared > context.limits.sessionBytesPerTurn { return .shared }
            case .taken:
                // A large command: its bytes leave the input and are sent in fragments.
                session.pipeline.blockedSince = nil
                session.info.commands += 1
                parser.reset()
                takeOver(&session, &input, consumed: consumed, &router, &context)
                return .waiting
            case .wait:
                return .waiting
            case .node:
                return .nodeCommand
            case .held:
                return .readHeld
            case .placeable:
                invariantFailed("a read that was not placed")
            }
        }
        return .waiting
    }

    /// Offers a large request to the command log, and a command that was served in place.
    @inline(__always)
    private func noteForCommandLog(
        _ parser: borrowing RequestParser, _ input: Span<UInt8>, replyBytes: Int,
        of session: borrowing Session, _ context: inout NodeContext
    ) {
        let now = context.now.boot
        if parser.consumed >= context.diagnostics.commandLog.requestBytesMin {
            context.diagnostics.commandLog.add(
                large: parser.request(over: input), bytes: parser.consumed, of: session.id, now: now
            )
        }
        guard replyBytes > 0, session.transaction == nil, let command = session.info.lastCommand,
            context.diagnostics.commandLog.wants(
                command, waited: .seconds(0), replyBytes: replyBytes, of: session.id)
        else { return }
        context.diagnostics.commandLog.add(
            CommandLog.Call(
                of: session.id, since: now, repliedAt: now, replyBytes: replyBytes,
                tag: session.info.tags[session.pipeline.nextTicket]),
            parser.request(over: input))
    }

    /// Shows a command that was accepted to the monitors, the audit log, the tracker and the sampler of keys.
    private mutating func observe(
        _ request: Request, of session: inout Session, _ context: borrowing NodeContext
    ) {
        guard !session.login.wasRefused, !request.matches(0, "skein.tag") else { return }
        if hotKeys.isActive, session.transaction == nil,
            let weight = hotKeys.weight(isCrossGroup: session.pipeline.job != nil)
        {
            hotKeys.note(request, weight)
        }
        if !monitors.isEmpty, session.transaction == nil { show(request, of: &session, context) }
        if feeds.tracker.isActive, session.transaction == nil {
            if case .found(let spec) = CommandTable.resolve(request) {
                feeds.tracker.note(request, spec, of: session)
            }
            session.tracking?.isExcepted = false
        }
        if gate.audit.isOn, case .found(let spec) = CommandTable.resolve(request) {
            gate.audit.record(
                request, spec, result: session.transaction == nil ? "accepted" : "queued",
                of: session.audited, context)
        }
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

    /// The outcome of one request.
    enum Step {
        case done, wait, node, held, taken
        /// A read that may take a place among the session's writes to this group (`PlacedReads`).
        case placeable(GroupID)
    }

    private mutating func executeOne(
        _ session: inout Session, _ parser: borrowing RequestParser, _ input: Span<UInt8>,
        mayRead: Bool, _ router: inout Router, _ replicas: inout LocalReplicas,
        _ context: inout NodeContext
    ) -> Step {
        let request = parser.request(over: input)
        // A command that a transaction queues now is later logged unchanged.
        let version =
            session.transaction == nil
            ? context.cluster.commandVersion : context.cluster.clusterVersion
        let resolution = CommandTable.resolve(request, version: version)
        guard case .found(let spec) = resolution else {
            if Self.isHTTP(request) { return refuseHTTP(&session, &context) }
            var spec: CommandSpec?
            if case .wrongArity(let refused) = resolution { spec = refused }
            if let spec, spec.id == Self.execID { return refuseExec(&session, spec, &context) }
            let step = replyInPlace(&session, spec, isRejection: true, &context) {
                CommandTable.writeError(resolution, request, to: &$0)
            }
            if case .done = step { session.transaction?.isSpoiled = true }
            return step
        }
        if case .node(.tag) = spec.scope { return tag(&session, request, spec, &context) }
        session.info.lastActive = context.now.boot
        session.info.lastCommand = spec.id
        if spec.isWrite || spec.id == Self.execID || spec.id == CommandTable.onceID {
            session.consistency.noteWrite()
        }
        if session.login.needsCheck || gate.isStale, !session.pipeline.changesSettings,
            let refused = refuseUnauthorized(&session, request, spec, &context)
        {
            return refused
        }
        if session.subscriptions != nil, session.resp == .two, !Self.isForSubscribers(spec) {
            return replyInPlace(&session, spec, isRejection: true, &context) {
                $0.error(
                    text:
                        "ERR Can't execute '\(spec.name)': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
                )
            }
        }
        if pause.isActive || context.configuration.importMode || session.migration.importID != nil,
            let step = restrict(&session, spec, &context)
        {
            return step
        }
        if spec.id == CommandTable.onceID {
            return executeOnce(&session, request, spec, &router, &replicas, &context)
        }
        if case .node(.debug) = spec.scope, !mayDebug(session, context) {
            return refuse(&session, spec, Self.debugRefusal, &context)
        }
        if let transaction = session.transaction, Self.isQueued(spec) {
            guard session.pipeline.wait == .nothing, session.leaseMark == nil else { return .wait }
            if session.isInClusterMode,
                let refusal = Redirects.refusal(
                    of: request, spec, in: transaction, session, router, replicas, context)
            {
                transaction.isSpoiled = true
                return replyInPlace(&session, spec, isRejection: true, &context) {
                    $0.error(text: refusal)
                }
            }
            if let error = busyError(router, replicas, context), !spec.flags.contains(.allowBusy) {
                return refuse(&session, spec, error, &context)
            }
            if let refusal = queue(request, spec, in: transaction, of: session, router, context) {
                return replyInPlace(&session, spec, isRejection: true, &context) {
                    $0.error(refusal)
                }
            }
            context.diagnostics.commands.step(spec.id)
            return replyInPlace(&session, nil, &context) { $0.simple("QUEUED") }
        }
        if spec.id == Self.readyID { return replyWhetherReady(&session, spec, replicas, &context) }
        if context.isLoading, !spec.flags.contains(.loading) {
            return replyInPlace(&session, spec, isRejection: true, &context) {
                $0.error(Self.loadingError)
            }
        }
        switch spec.scope {
        case .node(.ping):
            if let error = busyError(router, replicas, context) {
                return refuse(&session, spec, error, &context)
            }
            return ping(&session, request, spec, &context)
        case .node(.publish(let kind)): return publish(&session, request, spec, kind, &context)
        case .node(let command):
            guard session.pipeline.wait == .nothing, session.leaseMark == nil else { return .wait }
            if !context.access.isCurrent, command.needsCurrentUsers, context.whyNoMember == nil,
                !session.pipeline.changesSettings
            {
                guard let reason = session.pipeline.refusal.take() else {
                    return blocked(&session, context)
                }
                session.pipeline.endNodeCommand()
                return replyInPlace(&session, spec, &context) { $0.error(text: reason) }
            }
            return .node
        // With one group, SCRIPT LOAD may be pipelined. If the group splits meanwhile, the child fetches the script on
        // demand.
        case .everyGroup where spec.script == .loadScript && router.routes.ids.onlyData != nil:
            return executeKeyed(
                &session, request, spec, keysOf: request, spec, mayRead: mayRead, &router,
                &replicas, &context)
        case .everyGroup:
            guard session.pipeline.wait == .nothing, session.leaseMark == nil else { return .wait }
            if !context.access.isCurrent, context.cluster.muteReason == nil,
                session.pipeline.refusal == nil
            {
                return blocked(&session, context)
            }
            if let refused = refuseForCapacity(
                &session, spec, isWrite: spec.isWrite, in: nil, &context)
            {
                return refused
            }
            return .node
        case .keyed:
            return executeKeyed(
                &session, request, spec, keysOf: request, spec, mayRead: mayRead, &router,
                &replicas, &context)
        case .container: invariantFailed("\(spec.name) was found without a subcommand")
        }
    }

    /// SKEIN.TAG. With NOREPLY it does not wait for earlier commands, so that it costs a pipeline nothing.
    @inline(never)
    private func tag(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec,
        _ context: inout NodeContext
    ) -> Step {
        guard let (tag, wantsReply) = RequestTags.parse(request),
            tag.trace == nil || session.resp == .three
        else { return replyInPlace(&session, spec, &context) { $0.error(RequestTags.syntaxError) } }
        // These wait for more than their tickets tell.
        guard session.pipeline.wait == .nothing || session.pipeline.wait == .replies else {
            return .wait
        }
        if wantsReply {
            guard case .done = replyInPlace(&session, spec, &context, { $0.ok() }) else {
                return .wait
            }
        }
        session.info.tags.add(
            tag, for: session.pipeline.nextTicket, oldest: session.pipeline.order.next)
        if tag.trace != nil {
            context.diagnostics.commandLog.trace(session.id, now: context.now.boot)
        }
        return .done
    }

    /// Holds a command during CLIENT PAUSE, or refuses a write because of an import. Returns nil if it may proceed.
    private func restrict(
        _ session: inout Session, _ spec: CommandSpec, _ context: inout NodeContext
    ) -> Step? {
        let specs =
            spec.id == Self.execID
            ? (session.transaction?.tableIDs ?? []).map { CommandTable.all[Int($0)] } : [spec]
        if pause.isActive, !session.migration.isReplica,
            pause.holdsAll
                || specs.contains(where: { $0.hasEffect && !$0.flags.contains(.readonly) })
        {
            session.input.isPostponed = true
            return .wait
        }
        let error: StaticString
        switch session.migration.importID {
        case nil where context.configuration.importMode && specs.contains(where: \.changesKeys):
            error = CommandSpec.importModeError
        // This saves a log entry. The groups have the last word.
        case let id? where id < context.access.importID && specs.contains(where: \.changesKeys):
            error = ImportFence.endedError
        // It could be served after the import has ended.
        case .some where spec.flags.contains(.blocking) && session.transaction == nil:
            error = "ERR An importer may send blocking commands only in a transaction"
        default: return nil
        }
        let step = refuse(&session, spec, error, &context)
        if case .done = step, spec.id == Self.execID { session.endTransaction() }
        return step
    }

    /// With one group, a slow script holds up everything, and PING and MULTI say so as in Redis.
    private func busyError(
        _ router: borrowing Router, _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext
    ) -> StaticString? {
        guard let group = router.routes.ids.onlyData else { return nil }
        return router.busyScript(in: group, replicas, context)?.busyError
    }

    private static let readyID = CommandTable.all.first { $0.name.description == "skein.ready" }!.id

    /// SKEIN.READY
    private func replyWhetherReady(
        _ session: inout Session, _ spec: CommandSpec, _ replicas: borrowing LocalReplicas,
        _ context: inout NodeContext
    ) -> Step {
        if context.isLoading {
            return replyInPlace(&session, spec, isRejection: true, &context) {
                $0.error(Self.loadingError)
            }
        }
        guard let reason = whyNotReady(replicas, context) else {
            return replyInPlace(&session, spec, &context) { $0.ok() }
        }
        return replyInPlace(&session, spec, &context) { $0.error(text: "CLUSTERDOWN \(reason)") }
    }

    static let loadingError: StaticString = "LOADING Redis is loading the dataset in memory"

    /// Sends a request to the group of its keys.
    ///
    /// - Parameters:
    ///   - command: the command whose keys choose the group: the request itself, or the one inside SKEIN.ONCE.
    ///   - carried: the table entry of `command`.
    mutating func executeKeyed(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec, keysOf command: Request,
        _ carried: CommandSpec, mayRead: Bool, _ router: inout Router,
        _ replicas: inout LocalReplicas, _ context: inout NodeContext
    ) -> Step {
        if let reason = session.pipeline.refusal {
            guard session.pipeline.wait == .nothing, session.leaseMark == nil else { return .wait }
            session.pipeline.refusal = nil
            return replyInPlace(&session, spec, &context) { $0.error(text: reason) }
        }
        if let reason = context.cluster.muteReason {
            let moved =
                session.isInClusterMode
                ? Redirects.lastRedirect(
                    of: command, carried, secure: session.info.isSecure, router, replicas, context)
                : nil
            return replyInPlace(&session, spec, &context) {
                $0.error(text: moved ?? "CLUSTERDOWN \(reason)")
            }
        }
        guard router.hasDataGroups, context.access.isCurrent else {
            return blocked(&session, context)
        }
        let owner: GroupID?
        if session.isInClusterMode {
            switch Redirects.direct(command, carried, of: session, router, replicas, context) {
            case .here(let group):
                owner =
                    context.configuration.crossSlot
                        && router.group(of: command, carried, context) == nil ? nil : group
            case .refused(let text):
                return replyInPlace(&session, spec, isRejection: true, &context) {
                    $0.error(text: text)
                }
            }
        } else {
            owner = router.group(of: command, carried, context)
        }
        guard owner != nil || maySpanGroups(session, context) else {
            return replyInPlace(&session, spec, &context) { $0.error(Self.crossSlot) }
        }
        if let refused = refuseForCapacity(
            &session, carried, isWrite: spec.isWrite, in: owner, &context)
        {
            return refused
        }
        guard let group = owner else {
            return beginCoordinated(&session, request, spec, &router, &context)
        }
        if let script = router.busyScript(in: group, replicas, context) {
            return replyInPlace(&session, spec, isRejection: true, &context) {
                $0.error(script.busyError)
            }
        }
        if spec.mayWait(request) {
            return waitForElements(&session, request, spec, group: group, &router, &context)
        }
        if spec.runsScript {
            return sendScript(
                &session, request, spec, group: group, mayRead: mayRead, &router, &replicas,
                &context)
        }
        return spec.isWrite
            ? queueWrite(
                &session, request, spec, runsScript: carried.script != nil, group: group, &router,
                &context)
            : read(
                &session, request, spec, group: group, mayRead: mayRead, &router, &replicas,
                &context)
    }

    /// Refuses a write when the disk has no space for it. Returns nil if the command may proceed.
    private func refuseForCapacity(
        _ session: inout Session, _ spec: CommandSpec, isWrite: Bool, in group: GroupID?,
        _ context: inout NodeContext
    ) -> Step? {
        guard isWrite,
            let refusal = context.diskRefusal(adds: spec.flags.contains(.denyoom), in: group)
        else {
            return nil
        }
        return replyInPlace(&session, spec, isRejection: true, &context) {
            $0.error(text: refusal.error)
        }
    }

    /// Whether the request is a line of HTTP. A web page can make a browser send commands hidden in
    /// the body of an HTTP request, which starts with one of these lines.
    private static func isHTTP(_ request: Request) -> Bool {
        request.matches(0, "post") || request.matches(0, "host:")
    }

    /// Closes the connection without a reply, as Redis does, before the body of the HTTP request is
    /// executed.
    private func refuseHTTP(_ session: inout Session, _ context: inout NodeContext) -> Step {
        guard session.pipeline.wait == .nothing, session.leaseMark == nil else { return .wait }
        context.log(
            .warning,
            "client-closed addr=\(session.info.address) reason=\"HTTP: perhaps an attack through a browser\""
        )
        session.output.removeAll(keepingCapacityUpTo: 0)
        session.isClosing = true
        return .done
    }

    /// Replies to a request that needs only the session, and counts it under `spec`.
    func replyInPlace(
        _ session: inout Session, _ spec: CommandSpec?, isRejection: Bool = false,
        _ context: inout NodeContext, _ body: (inout ReplyWriter) -> Void
    ) -> Step {
        guard session.pipeline.wait == .nothing, session.leaseMark == nil else { return .wait }
        let kind = writeReply(to: &session, &context, body)
        if let spec {
            context.diagnostics.commands.servedInPlace(spec.id, isRejection ? .rejection : kind)
        }
        return .done
    }

    private func ping(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec,
        _ context: inout NodeContext
    )
        -> Step
    {
        guard session.pipeline.wait == .nothing else { return .wait }
        let isProvisional = session.leaseMark != nil
        let isSubscribed = session.subscriptions != nil && session.resp == .two
        let kind = writeReply(to: &session, isProvisional: isProvisional, &context) { reply in
            switch request.count {
            case 1...2 where isSubscribed:
                reply.array(2)
                reply.bulk("pong")
                if request.count == 2 { reply.bulk(request[1]) } else { reply.bulk("") }
            case 1: reply.simple("PONG")
            case 2: reply.bulk(request[1])
            default: reply.error("ERR wrong number of arguments for 'ping' command")
            }
        }
        context.diagnostics.commands.servedInPlace(spec.id, kind, isProvisional: isProvisional)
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

    /// Whether a subscribed client may use the command in RESP2, which cannot tell messages from
    /// replies.
    private static func isForSubscribers(_ spec: CommandSpec) -> Bool {
        switch spec.scope {
        case .node(.subscribe), .node(.unsubscribe), .node(.ping), .node(.quit), .node(.reset): true
        default: false
        }
    }

    /// Whether `enable-debug-command` allows DEBUG on this connection.
    private func mayDebug(_ session: borrowing Session, _ context: borrowing NodeContext) -> Bool {
        switch context.configuration.enableDebugCommand {
        case .yes: true
        case .no: false
        case .local:
            session.info.address.hasPrefix("127.0.0.1:") || session.info.address.hasPrefix("[::1]:")
        }
    }

    private static let debugRefusal: StaticString =
        "ERR DEBUG command not allowed. Start the node with enable-debug-command yes, or with local for local connections only"

    /// Executes PUBLISH or SPUBLISH. The message is sent at the end of the turn.
    mutating func publish(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec, _ kind: TopicKind,
        _ context: inout NodeContext
    ) -> Step {
        guard session.pipeline.wait == .nothing, session.leaseMark == nil else { return .wait }
        // Backpressure: continue next turn, after this turn's messages are delivered.
        if bus.pushes.byteCount > EngineLimits.pushedBytesPerTurn { return .held }
        if let reason = context.cluster.muteReason {
            return replyInPlace(&session, spec, &context) {
                $0.error(text: "CLUSTERDOWN \(reason)")
            }
        }
        // Nobody waits for peers that are down.
        bus.releaseMessages(&context)
        if bus.mustWaitToPublish(session, context) { return blocked(&session, context) }
        session.pipeline.refusal = nil
        let count = bus.publish(request[2], to: request[1], kind, &context)
        return replyInPlace(&session, spec, &context) { $0.integer(Int64(count)) }
    }

    /// Why clients should use another node; nil if this one is ready.
    ///
    /// Unavailable groups do not count: they are unavailable on every node, so a load balancer would drop all nodes. A
    /// node can route unless it is cut off both from a majority of the nodes and from every data group's leader.
    func whyNotReady(_ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext)
        -> String?
    {
        if let reason = context.whyNoMember { return reason }
        if context.isShuttingDown { return "this node is shutting down" }
        let reached = context.reachedNodes()
        if 2 * reached.count > context.cluster.peers.count + 1 { return nil }
        let health = ClusterHealth(replicas, context)
        let servesKeys = health.groups.contains { $0.key != .system && $0.value.state.isAvailable }
        return servesKeys ? nil : "this node reaches neither a majority of the nodes nor a leader"
    }

}
