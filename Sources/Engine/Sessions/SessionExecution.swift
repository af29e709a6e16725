internal import Bytes
internal import Cluster
internal import Commands
internal import Configuration
internal import RESP
internal import Raft
internal import Replication

/// Why the execution of a session's input stopped.
enum ExecutionStop: Equatable {
    /// No complete request is left, or the next one must wait for an answer.
    case waiting
    /// The next command concerns the node: the engine answers it and continues.
    case nodeCommand
    /// The session has used up its share of the turn.
    case shared
    /// The next request is a read, and this late in the turn no reads are executed.
    case readHeld
}

extension NodeState {
    /// Executes what the session has sent, as far as program order allows.
    ///
    /// Reads on a leader with a lease are answered in place; everything else is queued for its
    /// group's leader, which may be this node.
    mutating func execute(_ session: inout Session, now: ClockReading, mayRead: Bool)
        -> ExecutionStop
    {
        var input = session.input.take()
        var parser = RequestParser()
        swap(&session.parser, &parser)
        defer {
            swap(&session.input, &input)
            swap(&session.parser, &parser)
        }
        var shared = 0
        while !session.isClosing {
            if session.unsentBytes > session.outputAllowance {
                waiting.holdOutput(&session, now: now.boot)
                return .waiting
            }
            // These answers wait for that to an earlier command, not for the client.
            if session.order.earlyBytes > EngineLimits.heldOutputBytesMax { return .waiting }
            if !session.parsed {
                guard session.cursor < input.count else { break }
                let status = parser.parse(
                    input.readable.extracting(session.cursor..<input.count))
                switch status {
                case .incomplete:
                    return .waiting
                case .empty:
                    skip(&session, &input, &parser)
                    continue
                case .failed(let failure):
                    guard session.wait == .nothing, session.leaseMark == nil else {
                        return .waiting
                    }
                    writeReply(to: &session) { failure.write(to: &$0) }
                    session.isClosing = true
                    input.removeAll(keepingCapacityUpTo: 0)
                    session.cursor = 0
                    return .waiting
                case .request:
                    session.parsed = true
                }
            }
            let consumed = parser.consumed
            var step = executeOne(
                &session, parser, input.readable.extracting(session.cursor..<input.count),
                now: now, mayRead: mayRead)
            if case .placeable(let group) = step {
                step = placeRead(
                    &session, parser, input.readable.extracting(session.cursor..<input.count),
                    group: group, now: now)
            }
            if !monitors.isEmpty, session.transaction == nil {
                switch step {
                case .done, .taken:
                    let rest = input.readable.extracting(session.cursor..<input.count)
                    show(parser.request(over: rest), of: &session, now: now)
                case .wait, .node, .held, .placeable: break
                }
            }
            switch step {
            case .done:
                session.blockedSince = nil
                session.commands += 1
                skip(&session, &input, &parser)
                shared += consumed
                if shared > limits.sessionBytesPerTurn { return .shared }
            case .taken:
                // A large command: its bytes leave the input and are sent in fragments.
                session.blockedSince = nil
                session.commands += 1
                parser.reset()
                takeOver(&session, &input, consumed: consumed, now: now)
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

    /// Moves past the executed request. Its bytes stay in the input while lease reads are
    /// provisional.
    private func skip(
        _ session: inout Session, _ input: inout ByteBuffer, _ parser: inout RequestParser
    ) {
        session.cursor += parser.consumed
        session.search.advance(by: parser.consumed)
        session.parsed = false
        parser.reset()
        guard session.leaseMark == nil else { return }
        input.consume(session.cursor)
        session.cursor = 0
        if input.isEmpty { input.removeAll(keepingCapacityUpTo: EngineLimits.idleBufferBytes) }
    }

    /// The outcome of one request.
    enum Step {
        case done, wait, node, held, taken
        /// A read that may take a place among the session's writes to this group (`PlacedReads`).
        case placeable(GroupID)
    }

    private mutating func executeOne(
        _ session: inout Session, _ parser: borrowing RequestParser, _ input: Span<UInt8>,
        now: ClockReading, mayRead: Bool
    ) -> Step {
        let request = parser.request(over: input)
        // What a transaction queues now is logged as it is.
        let version = session.transaction == nil ? roster.commandVersion : roster.clusterVersion
        let resolution = CommandTable.resolve(request, version: version)
        guard case .found(let spec) = resolution else {
            if Self.isHTTP(request) { return refuseHTTP(&session) }
            var spec: CommandSpec?
            if case .wrongArity(let refused) = resolution { spec = refused }
            if let spec, spec.id == Self.execID { return refuseExec(&session, spec) }
            let step = answerInPlace(&session, spec, isRejection: true) {
                CommandTable.writeError(resolution, request, to: &$0)
            }
            if case .done = step { session.transaction?.isSpoiled = true }
            return step
        }
        session.lastActive = now.boot
        session.lastCommand = spec.id
        if !session.isLoggedIn, let refused = refuseStranger(&session, spec) { return refused }
        if session.subscriptions != nil, session.resp == .two, !Self.isForSubscribers(spec) {
            return answerInPlace(&session, spec, isRejection: true) {
                $0.error(
                    text:
                        "ERR Can't execute '\(spec.name)': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
                )
            }
        }
        if spec.id == CommandTable.onceID {
            return executeOnce(&session, request, spec, now: now)
        }
        if case .node(.debug) = spec.scope, !mayDebug(session) {
            return refuse(&session, spec, Self.debugRefusal)
        }
        if let transaction = session.transaction, Self.isQueued(spec) {
            guard session.wait == .nothing, session.leaseMark == nil else { return .wait }
            if session.isInClusterMode,
                let refusal = refusal(of: request, spec, in: transaction, session)
            {
                transaction.isSpoiled = true
                return answerInPlace(&session, spec, isRejection: true) { $0.error(text: refusal) }
            }
            if let refusal = queue(request, spec, in: transaction, of: session) {
                return answerInPlace(&session, spec, isRejection: true) { $0.error(refusal) }
            }
            diagnostics.commands.step(spec.id)
            return answerInPlace(&session, nil) { $0.simple("QUEUED") }
        }
        if spec.id == Self.readyID { return replyWhetherReady(&session, spec, now: now) }
        if snapshots.isLoading, !spec.flags.contains(.loading) {
            return answerInPlace(&session, spec, isRejection: true) { $0.error(Self.loadingError) }
        }
        switch spec.scope {
        case .node(.ping): return ping(&session, request, spec)
        case .node(.publish(let kind)): return publish(&session, request, spec, kind, now: now)
        case .node:
            guard session.wait == .nothing, session.leaseMark == nil else { return .wait }
            return .node
        // With one group it may be pipelined. If that is split meanwhile, the new group fetches the script when it needs it.
        case .everyGroup where spec.script == .loadScript && routes.ids.onlyData != nil:
            return executeKeyed(
                &session, request, spec, keysOf: request, spec, now: now, mayRead: mayRead)
        case .everyGroup:
            guard session.wait == .nothing, session.leaseMark == nil else { return .wait }
            if let refused = refuseForRoom(&session, spec, isWrite: spec.isWrite, in: nil) {
                return refused
            }
            return .node
        case .keyed:
            return executeKeyed(
                &session, request, spec, keysOf: request, spec, now: now, mayRead: mayRead)
        case .container: invariantFailed("\(spec.name) was found without a subcommand")
        }
    }

    private static let readyID = CommandTable.all.first { $0.name.description == "skein.ready" }!.id

    /// SKEIN.READY
    private mutating func replyWhetherReady(
        _ session: inout Session, _ spec: CommandSpec, now: ClockReading
    ) -> Step {
        if snapshots.isLoading {
            return answerInPlace(&session, spec, isRejection: true) { $0.error(Self.loadingError) }
        }
        guard let reason = whyNotReady(now: now.boot) else {
            return answerInPlace(&session, spec) { $0.ok() }
        }
        return answerInPlace(&session, spec) { $0.error(text: "CLUSTERDOWN \(reason)") }
    }

    static let loadingError: StaticString = "LOADING Redis is loading the dataset in memory"

    /// Sends a request to the group of its keys.
    ///
    /// - Parameters:
    ///   - command: the command whose keys choose the group: the request itself, or the one in it.
    ///   - carried: the table entry of `command`.
    mutating func executeKeyed(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec, keysOf command: Request,
        _ carried: CommandSpec, now: ClockReading, mayRead: Bool
    ) -> Step {
        if let reason = session.refusal {
            guard session.wait == .nothing, session.leaseMark == nil else { return .wait }
            session.refusal = nil
            return answerInPlace(&session, spec) { $0.error(text: reason) }
        }
        if let reason = standing.muteReason {
            let moved = session.isInClusterMode ? lastRedirect(of: command, carried) : nil
            return answerInPlace(&session, spec) {
                $0.error(text: moved ?? "CLUSTERDOWN \(reason)")
            }
        }
        guard hasDataGroups else { return blocked(&session, now: now) }
        let owner: GroupID?
        if session.isInClusterMode {
            switch direct(command, carried, of: session) {
            case .here(let group):
                owner =
                    configuration.crossSlot && self.group(of: command, carried) == nil ? nil : group
            case .refused(let text):
                return answerInPlace(&session, spec, isRejection: true) { $0.error(text: text) }
            }
        } else {
            owner = group(of: command, carried)
        }
        guard owner != nil || maySpanGroups(session) else {
            return answerInPlace(&session, spec) { $0.error(Self.crossSlot) }
        }
        if let refused = refuseForRoom(&session, carried, isWrite: spec.isWrite, in: owner) {
            return refused
        }
        guard let group = owner else { return beginCoordinated(&session, request, spec, now: now) }
        if let script = busyScript(in: group, now: now) {
            return answerInPlace(&session, spec, isRejection: true) { $0.error(script.busyError) }
        }
        if spec.mayWait(request) {
            return waitForElements(&session, request, spec, group: group, now: now)
        }
        return spec.isWrite
            ? queueWrite(
                &session, request, spec, runsScript: carried.script != nil, group: group, now: now)
            : read(&session, request, spec, group: group, now: now, mayRead: mayRead)
    }

    /// Refuses a write when the disk has no room for it. Returns nil if the command may proceed.
    private mutating func refuseForRoom(
        _ session: inout Session, _ spec: CommandSpec, isWrite: Bool, in group: GroupID?
    ) -> Step? {
        guard isWrite, let refusal = diskRefusal(adds: spec.flags.contains(.denyoom), in: group)
        else {
            return nil
        }
        return answerInPlace(&session, spec, isRejection: true) { $0.error(text: refusal.error) }
    }

    /// Whether the request is a line of HTTP. A web page can make a browser send commands hidden in
    /// the body of an HTTP request, which starts with one of these lines.
    private static func isHTTP(_ request: Request) -> Bool {
        request.matches(0, "post") || request.matches(0, "host:")
    }

    /// Closes the connection without a reply, as Redis does, before the body of the HTTP request is
    /// executed.
    private mutating func refuseHTTP(_ session: inout Session) -> Step {
        guard session.wait == .nothing, session.leaseMark == nil else { return .wait }
        log(
            .warning,
            "client-closed addr=\(session.address) reason=\"HTTP: perhaps an attack through a browser\""
        )
        session.output.removeAll(keepingCapacityUpTo: 0)
        session.isClosing = true
        return .done
    }

    /// Answers a request that needs only the session, and counts it under `spec`.
    mutating func answerInPlace(
        _ session: inout Session, _ spec: CommandSpec?, isRejection: Bool = false,
        _ body: (inout ReplyWriter) -> Void
    ) -> Step {
        guard session.wait == .nothing, session.leaseMark == nil else { return .wait }
        let kind = writeReply(to: &session, body)
        if let spec {
            diagnostics.commands.answeredInPlace(spec.id, isRejection ? .rejection : kind)
        }
        return .done
    }

    private mutating func ping(_ session: inout Session, _ request: Request, _ spec: CommandSpec)
        -> Step
    {
        guard session.wait == .nothing else { return .wait }
        let isProvisional = session.leaseMark != nil
        let isSubscribed = session.subscriptions != nil && session.resp == .two
        let kind = writeReply(to: &session, isProvisional: isProvisional) { reply in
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
        diagnostics.commands.answeredInPlace(spec.id, kind, isProvisional: isProvisional)
        return .done
    }

    /// Writes one reply to the session's output, and discards it if the client wants no replies.
    /// Errors are counted either way.
    @discardableResult
    mutating func writeReply(
        to session: inout Session, isProvisional: Bool = false,
        _ body: (inout ReplyWriter) -> Void
    ) -> ReplyKind {
        let start = session.output.count
        var writer = ReplyWriter(version: session.resp)
        swap(&writer.bytes, &session.output)
        body(&writer)
        swap(&writer.bytes, &session.output)
        let kind = diagnostics.commands.judge(
            session.output.readable.extracting(start..<session.output.count),
            isProvisional: isProvisional)
        if !session.repliesAreVisible { session.output.truncate(to: start) }
        session.commandFinished()
        return kind
    }

    /// The index of the group that owns all keys of the request; nil if several groups own them.
    func group(of request: Request, _ spec: CommandSpec) -> GroupID? {
        if let group = routes.ids.onlyData { return group }
        var owner: GroupID?
        var isOne = true
        spec.keys.forEachKey(of: request) { position in
            let group = roster.group(of: HashSlot.of(key: request[position]))
            if owner == nil { owner = group }
            if owner != group { isOne = false }
        }
        if spec.sortsByForeignKeys(request, isOwn: { roster.group(of: $0) == owner }) {
            return nil
        }
        return isOne ? owner ?? anyDataGroup : nil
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
    private func mayDebug(_ session: borrowing Session) -> Bool {
        switch configuration.enableDebugCommand {
        case .yes: true
        case .no: false
        case .local:
            session.address.hasPrefix("127.0.0.1:") || session.address.hasPrefix("[::1]:")
        }
    }

    private static let debugRefusal: StaticString =
        """
        ERR DEBUG command not allowed. If the enable-debug-command option is set to "local", you can run it \
        from a local connection, otherwise you need to set this option in the configuration file, and then \
        restart the server.
        """
}
