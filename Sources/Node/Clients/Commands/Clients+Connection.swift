internal import Access
internal import Bytes
public import Commands
internal import Configuration
public import NodeCore
public import RESP
public import Raft
internal import Replication
public import Routing

/// Commands about the connection or the node. The engine calls `beginCommand`, executes the command, and calls
/// `endCommand`.
extension Clients {
    /// A command that is being executed.
    public struct Command {
        public let request: NodeRequest
        public let spec: CommandSpec
        /// Its length in the input, in bytes.
        fileprivate let length: Int
        fileprivate let outputBefore: Int
        /// The session's transaction before the command.
        fileprivate let transaction: TransactionQueue?
    }

    /// Copies the request at which `execute` has stopped.
    public mutating func beginCommand(_ index: Int) -> Command {
        invariant(
            sessions[index].input.isParsed && sessions[index].input.cursor == 0,
            "a node command behind provisional reads")
        let (request, spec) = dispatcher.copyRequest(sessions[index])
        sessions[index].info.commands += 1
        return Command(
            request: request, spec: spec, length: sessions[index].input.parser.consumed,
            outputBefore: sessions[index].output.count,
            transaction: sessions[index].transaction)
    }

    /// Moves past the command, which has been executed or started. Returns whether the session can continue at once.
    public mutating func endCommand(
        _ index: Int, _ command: Command, _ step: NodeCommandStep, _ context: inout NodeContext
    ) -> Bool {
        if !dispatcher.monitors.isEmpty {
            if case .node(.exec) = command.spec.scope, let transaction = command.transaction,
                !transaction.isSpoiled
            {
                dispatcher.show(transaction, of: &sessions[index], context)
            }
            dispatcher.show(
                PackedRequest(command.request.arguments).request, of: &sessions[index], context)
        }
        audit(index, command.request, command.spec, step, context)
        if dispatcher.feeds.tracker.isActive { track(index, command, step) }
        sessions[index].logAction(
            command.request, command.spec, step, transaction: command.transaction, &context)
        if case .done = step, !command.spec.flags.contains(.skipSlowlog) {
            let since = sessions[index].pipeline.task?.startedAt ?? context.now.boot
            let bytes = sessions[index].output.count - command.outputBefore
            offerToCommandLog(
                index, command.request.arguments, command.spec.id, since: since, replyBytes: bytes,
                &context)
        }
        if case .done = step {
            let ticket = sessions[index].pipeline.nextTicket
            sessions[index].info.tags.endCommand(nextTicket: ticket)
        }
        if dispatcher.hotKeys.isActive, case .started = step, let transaction = command.transaction,
            let weight = dispatcher.hotKeys.weight(
                isCrossGroup: sessions[index].pipeline.job != nil)
        {
            for position in transaction.commands.indices.prefix(16)
            where transaction.refusals[position] == nil {
                transaction.withRequest(at: position) { request, _ in
                    dispatcher.hotKeys.note(request, weight)
                }
            }
        }
        sessions[index].pipeline.endNodeCommand()
        if sessions[index].pipeline.closesAfterCommand { sessions[index].isClosing = true }
        // CLIENT KILL and QUIT may have closed the session or dropped its input.
        if !sessions[index].isGone, sessions[index].input.isParsed {
            sessions[index].input.isParsed = false
            sessions[index].input.parser.reset()
            let length = min(command.length, sessions[index].input.bytes.count)
            sessions[index].input.bytes.consume(requests: length)
        }
        guard case .done(let kind) = step else {
            context.diagnostics.commands.step(command.spec.id)
            return false
        }
        context.diagnostics.commands.servedInPlace(command.spec.id, kind)
        return true
    }

    /// Shows the tracker the commands of a transaction that has begun, and ends the effect of CLIENT CACHING.
    private mutating func track(_ index: Int, _ command: Command, _ step: NodeCommandStep) {
        if case .started = step, sessions[index].transaction == nil,
            let transaction = command.transaction
        {
            dispatcher.feeds.tracker.note(transaction, of: &sessions[index])
        }
        if case .node(.client) = command.spec.scope { return }
        if sessions[index].transaction == nil { sessions[index].tracking?.isExcepted = false }
    }

    mutating func audit(
        _ index: Int, _ request: NodeRequest, _ spec: CommandSpec, _ step: NodeCommandStep,
        _ context: borrowing NodeContext
    ) {
        guard dispatcher.gate.audit.isOn else { return }
        let result =
            if case .done(let kind) = step { kind == .success ? "ok" : "error" } else { "accepted" }
        let packed = PackedRequest(request.arguments)
        dispatcher.gate.audit.record(
            packed.request, spec, result: result, of: sessions[index].audited, context)
    }

    /// Asks the host once for the current command. Returns its reply when that is there; until then the command must
    /// `retryLater`.
    public mutating func askHost(_ index: Int, _ request: @autoclosure () -> HostRequest)
        -> HostReply?
    {
        if !sessions[index].pipeline.hasAskedHost {
            hostRequests.append((sessions[index].id, request()))
        }
        sessions[index].pipeline.hasAskedHost = true
        return sessions[index].pipeline.hostReply
    }

    public mutating func hostReplied(_ reply: HostReply, to session: SessionID) {
        guard let index = sessions.index(of: session), sessions[index].pipeline.hasAskedHost else {
            return
        }
        sessions[index].pipeline.hostReply = reply
        sessions.markReady(index)
    }

    /// Sends the reply that `body` writes.
    public mutating func reply(
        _ index: Int, _ context: inout NodeContext, _ body: (inout ReplyWriter) -> Void
    )
        -> NodeCommandStep?
    {
        .done(dispatcher.writeReply(to: &sessions[index], &context, body))
    }

    /// Replies with the error, or with `+OK` if there is none.
    public mutating func reply(_ index: Int, _ error: String?, _ context: inout NodeContext)
        -> NodeCommandStep?
    {
        reply(index, &context) { writer in
            if let error { writer.error(text: error) } else { writer.ok() }
        }
    }

    /// Leaves the command in the input and retries it soon. It is refused after `request-timeout`.
    public mutating func retryLater(_ index: Int, _ context: borrowing NodeContext)
        -> NodeCommandStep?
    {
        dispatcher.waiting.block(&sessions[index], now: context.now.boot)
        return nil
    }

    /// Sets `Pipeline.hasBegun`. Returns whether this is the current command's first call.
    @discardableResult
    public mutating func markBegun(_ index: Int) -> Bool {
        !exchange(&sessions[index].pipeline.hasBegun, with: true)
    }

    /// Leaves the command in the input until `wake`.
    public mutating func suspend(_ index: Int, _ context: borrowing NodeContext) -> NodeCommandStep?
    {
        sessions[index].pipeline.blockedSince = context.now.boot
        return nil
    }

    /// Takes the error for a command whose retries have timed out; nil if it may proceed.
    public mutating func takeRefusal(_ index: Int) -> String? {
        sessions[index].pipeline.refusal.take()
    }

    public mutating func quit(_ index: Int, _ context: inout NodeContext) -> NodeCommandStep? {
        defer { sessions[index].isClosing = true }
        return reply(index, nil, &context)
    }

    /// READONLY and READWRITE.
    public mutating func setFollowerReads(
        _ index: Int, _ isWanted: Bool, _ context: inout NodeContext
    ) -> NodeCommandStep? {
        sessions[index].wantsFollowerReads = isWanted
        return reply(index, nil, &context)
    }

    /// `SKEIN.CONSISTENCY [LINEARIZABLE | BOUNDED milliseconds | EVENTUAL] [CATCHUP]`
    public mutating func setConsistency(
        _ index: Int, _ request: NodeRequest, _ context: inout NodeContext
    ) -> NodeCommandStep? {
        guard request.count > 1 else {
            let text =
                switch sessions[index].consistency.level {
                case .linearizable: "linearizable"
                case .bounded(let bound): "bounded \(bound.milliseconds)"
                case .eventual: "eventual"
                }
            return reply(index, &context) { $0.bulk(Array(text.utf8).span) }
        }
        let catchesUp = request.count > 2 && request.word(request.count - 1) == "catchup"
        switch (request.word(1), request.count - (catchesUp ? 1 : 0)) {
        case ("linearizable", 2): sessions[index].consistency.level = .linearizable
        case ("eventual", 2): sessions[index].consistency.level = .eventual
        case ("bounded", 3):
            guard let bound = request.integer(2), (1...ReadConsistency.boundMax).contains(bound)
            else {
                return reply(
                    index, "ERR The bound must be 1 to \(ReadConsistency.boundMax) milliseconds",
                    &context)
            }
            sessions[index].consistency.level = .bounded(.milliseconds(bound))
        default: return reply(index, "ERR syntax error", &context)
        }
        if catchesUp { sessions[index].consistency.noteWrite() }
        return reply(index, nil, &context)
    }

    public mutating func unwatch(_ index: Int, _ context: inout NodeContext) -> NodeCommandStep? {
        sessions[index].watched = WatchedKeys()
        return reply(index, nil, &context)
    }

    public mutating func monitor(_ index: Int, _ context: inout NodeContext) -> NodeCommandStep? {
        dispatcher.monitors.add(sessions[index].id)
        return reply(index, nil, &context)
    }

    /// PUBLISH within a transaction, where it cannot wait.
    public mutating func publishQueued(
        _ index: Int, _ kind: TopicKind, _ request: NodeRequest, _ context: inout NodeContext
    ) -> NodeCommandStep? {
        let (channel, text) = (request.arguments[1], request.arguments[2])
        let count = dispatcher.bus.announce(text.span, to: channel.span, kind, &context)
        return reply(index, &context) { $0.integer(Int64(count)) }
    }

    /// Hands a backup's mark to the coordinator as a cross-group transaction that locks all groups.
    public mutating func markAllGroups(
        _ index: Int, _ request: NodeRequest, _ spec: CommandSpec, _ router: inout Router,
        _ context: inout NodeContext
    ) -> NodeCommandStep? {
        let item = sessions[index].nextItem(UInt16(spec.id), now: context.now)
        let packed = PackedRequest(request.arguments)
        sessions[index].pipeline.begin(.writes, .undetermined)
        dispatcher.coordinate(
            packed.request, .command, item, of: &sessions[index], flags: [], database: 0, &router,
            &context)
        return .started
    }

    /// Applies a changed configuration to the sessions' parsers and to the command log.
    public mutating func configurationChanged(_ context: inout NodeContext) {
        context.diagnostics.commandLog.configure(context.configuration.commandLog)
        for index in sessions.openIndices {
            sessions[index].input.parser.limits = context.respLimits
            sessions[index].input.parser.limits.isUnauthenticated =
                sessions[index].input.isUnauthenticated
        }
    }

    /// Executes SELECT. Returns the error, or nil on success.
    public mutating func select(_ index: Int, _ request: NodeRequest) -> String? {
        guard let number = request.integer(1) else {
            return "ERR value is not an integer or out of range"
        }
        guard Int32(exactly: number) != nil else {
            return "ERR value is out of range, value must between -2147483648 and 2147483647"
        }
        if sessions[index].isInClusterMode, number != 0 { return Redirects.noSelect }
        guard (0..<16).contains(number) else { return "ERR DB index is out of range" }
        sessions[index].database = Int(number)
        return nil
    }

    public mutating func reset(_ index: Int, _ context: inout NodeContext) -> NodeCommandStep? {
        // The export would go on without its login.
        guard !sessions[index].migration.isReplica else {
            return reply(index, "ERR can only reset normal client connections", &context)
        }
        sessions[index].database = 0
        sessions[index].endTransaction()
        sessions[index].resp = .two
        sessions[index].info.name = ""
        sessions[index].replyMode = .on
        sessions[index].info.noEvict = false
        sessions[index].noTouch = false
        sessions[index].wantsFollowerReads = false
        sessions[index].consistency.level = .linearizable
        sessions[index].migration.importID = nil
        dispatcher.feeds.tracker.end(&sessions[index])
        forgetLogin(index, context)
        dispatcher.monitors.remove(sessions[index].id)
        unsubscribeAll(index)
        dispatcher.bus.pushes.withdraw(from: sessions[index].id)
        return reply(index, &context) { $0.simple("RESET") }
    }

    /// `HELLO [protover [AUTH user password] [SETNAME name]]`. If it fails, none of its options takes effect.
    public mutating func hello(_ index: Int, _ request: NodeRequest, _ context: inout NodeContext)
        -> NodeCommandStep?
    {
        var version: RESPVersion?
        if request.count > 1 {
            guard let number = request.integer(1) else {
                return reply(index, &context) {
                    $0.error("ERR Protocol version is not an integer or out of range")
                }
            }
            guard let known = UInt8(exactly: number).flatMap(RESPVersion.init(rawValue:)) else {
                return reply(index, &context) { $0.error("NOPROTO unsupported protocol version") }
            }
            version = known
        }
        var (at, login, name): (Int, Int?, String?) = (2, nil, nil)
        while at < request.count {
            let left = request.count - at - 1
            switch request.word(at) {
            case "auth" where left >= 2:
                login = at
                at += 3
            case "setname" where left >= 1:
                guard ClientName.isValid(request.arguments[at + 1]) else {
                    return reply(index, &context) { $0.error(text: ClientName.error) }
                }
                name = request.text(at + 1)
                at += 2
            default:
                let option = request.shown(at)
                return reply(index, &context) {
                    $0.error(text: "ERR Syntax error in HELLO option '\(option)'")
                }
            }
        }
        if let login {
            switch attempt(
                index, request.arguments[login + 1], request.arguments[login + 2],
                command: request.arguments[0], &context)
            {
            case .accepted: break
            case .refused(let error): return reply(index, error, &context)
            case .waits: return retryLater(index, context)
            }
        }
        guard sessions[index].login.user != nil else {
            return reply(index, &context) { $0.error(Login.helloRefused) }
        }
        if let name { sessions[index].info.name = name }
        if let version { sessions[index].resp = version }
        let (id, resp) = (sessions[index].info.id, sessions[index].resp)
        let mode = sessions[index].isInClusterMode ? "cluster" : "standalone"
        return reply(index, &context) {
            NodeReplies.hello(id: id, version: resp, mode: mode, to: &$0)
        }
    }

    /// Waits until this node's replica has caught up, by running a linearizable follower read (DBSIZE) on it.
    public mutating func syncReplica(
        _ index: Int, _ group: GroupID, _ spec: CommandSpec, _ router: inout Router,
        _ context: inout NodeContext
    ) -> NodeCommandStep? {
        if let reason = sessions[index].pipeline.refusal {
            sessions[index].pipeline.refusal = nil
            return reply(index, reason, &context)
        }
        let size = PackedRequest([Array("DBSIZE".utf8)])
        router.routes[group].append(
            size.request, to: .followerReads, flags: sessions[index].flags, database: 0,
            session: sessions[index].id, ticket: sessions[index].pipeline.order.next,
            command: UInt16(spec.id), now: context.now.boot)
        sessions[index].pipeline.begin(.followerReads, group)
        return .started
    }

}

/// CLIENT and its subcommands.
extension Clients {
    public mutating func client(
        _ index: Int, _ command: NodeCommand.ClientCommand, _ request: NodeRequest,
        _ router: inout Router, _ context: inout NodeContext
    ) -> NodeCommandStep? {
        var error: String?
        switch command {
        case .id:
            let id = sessions[index].info.id
            return reply(index, &context) { $0.integer(id) }
        case .getName:
            let name = sessions[index].info.name
            return reply(index, &context) { writer in
                if name.isEmpty { writer.null() } else { writer.bulk(name) }
            }
        case .setName:
            if ClientName.isValid(request.arguments[2]) {
                sessions[index].info.name = request.text(2)
            } else {
                error = ClientName.error
            }
        case .setInfo:
            error = setLibrary(index, request)
        case .info:
            let line = dispatcher.describe(sessions[index], context) + "\n"
            return reply(index, &context) { $0.verbatim(Array(line.utf8).span) }
        case .list:
            return list(index, request, &context)
        case .noEvict:
            error = Self.flag(request, &sessions[index].info.noEvict)
        case .noTouch:
            error = Self.flag(request, &sessions[index].noTouch)
        case .reply:
            return replyMode(index, request, &context)
        case .kill:
            return kill(index, request, &context)
        case .unblock:
            return unblock(index, request, &router, &context)
        case .pause: error = pause(request, context)
        case .unpause: endPause()
        // `redirect` asks for redirects to the primary, and every node acts as one.
        case .capabilities:
            if request.word(2) == Migration.capability(of: context) { return quit(index, &context) }
        case .importSource: error = setImport(index, request, context)
        case .tracking: return setTracking(index, request, &context)
        case .caching: error = TrackingClient.except(sessions[index].tracking, request.word(2))
        case .redirection:
            let id = sessions[index].tracking?.options.redirect ?? -1
            return reply(index, &context) { $0.integer(id) }
        case .trackingInfo:
            let client = sessions[index].tracking
            return reply(index, &context) { TrackingClient.describe(client, to: &$0) }
        case .help:
            return reply(index, &context) {
                NodeReplies.help(
                    [
                        "CLIENT <subcommand>:",
                        "CACHING (YES|NO)", "CAPA <capability> [...]", "GETREDIR",
                        "IMPORT-SOURCE (<id>|ON|OFF)",
                        "PAUSE <milliseconds> [WRITE|ALL]", "UNPAUSE", "TRACKINGINFO",
                        "TRACKING (ON|OFF) [REDIRECT <id>] [BCAST] [PREFIX <prefix> ...] [OPTIN] [OPTOUT] [NOLOOP]",
                        "GETNAME",
                        "ID", "INFO", "KILL <ip:port>", "KILL <option> <value> [...]",
                        "LIST [TYPE (NORMAL|MASTER|REPLICA|PUBSUB)] [ID <id> ...]",
                        "NO-EVICT (ON|OFF)", "NO-TOUCH (ON|OFF)", "REPLY (ON|OFF|SKIP)",
                        "SETINFO (LIB-NAME|LIB-VER) <value>", "SETNAME <name>",
                        "UNBLOCK <clientid> [TIMEOUT|ERROR]",
                    ], to: &$0)
            }
        }
        return reply(index, error, &context)
    }

    /// The import that the connection has joined with CLIENT IMPORT-SOURCE.
    public func importID(of index: Int) -> UInt32? { sessions[index].migration.importID }

    /// Whether some connection has joined the import with this id.
    public func hasImporter(_ id: UInt32) -> Bool {
        sessions.openIndices.contains { sessions[$0].migration.importID == id }
    }

    /// Whether CLIENT PAUSE is holding writes.
    public var isPaused: Bool { dispatcher.pause.isActive }

    /// `CLIENT IMPORT-SOURCE id | ON | OFF`. ON joins the current import. Returns the error, if any.
    private mutating func setImport(
        _ index: Int, _ request: NodeRequest, _ context: borrowing NodeContext
    ) -> String? {
        switch request.word(2) {
        case "on": sessions[index].migration.importID = context.access.importID
        case "off": sessions[index].migration.importID = nil
        case let word:
            guard let id = UInt32(word), id > 0 else { return "ERR syntax error" }
            // Also an id that has ended, so that the writes which a pipeline has behind this are refused.
            sessions[index].migration.importID = id
            if id < context.access.importID { return "\(ImportFence.endedError)" }
        }
        return nil
    }

    /// `CLIENT PAUSE milliseconds [WRITE | ALL]`. Returns the error, if any.
    private mutating func pause(_ request: NodeRequest, _ context: borrowing NodeContext) -> String?
    {
        guard request.count <= 4 else {
            return
                "ERR unknown subcommand or wrong number of arguments for '\(request.shown(1))'. Try CLIENT HELP."
        }
        let mode = request.count == 4 ? request.word(3) : "all"
        guard mode == "all" || mode == "write" else {
            return "ERR CLIENT PAUSE mode must be WRITE or ALL"
        }
        guard let time = request.integer(2) else {
            return "ERR timeout is not an integer or out of range"
        }
        if let error = ErrorText.refusal(ofTimeout: time) { return error.description }
        dispatcher.pause.begin(
            until: context.now.boot + .milliseconds(min(time, EngineLimits.blockingTimeMax)),
            holdsAll: mode == "all")
        return nil
    }

    /// CLIENT TRACKING.
    private mutating func setTracking(
        _ index: Int, _ request: NodeRequest, _ context: inout NodeContext
    ) -> NodeCommandStep? {
        let options: TrackingOptions
        do { options = try TrackingOptions(request, over: sessions[index].tracking?.options) } catch
        { return reply(index, error.text, &context) }
        let target =
            options.redirect == 0
            ? nil : sessions.openIndices.first { sessions[$0].info.id == options.redirect }
        // Invalidations could fill the output buffer of another user's connection.
        guard
            options.redirect == 0
                || target.map({ sessions[$0].login.user?.name }) == sessions[index].login.name
        else {
            return reply(index, TrackingOptions.noTarget.text, &context)
        }
        switch request.word(2) {
        case "off": dispatcher.feeds.tracker.end(&sessions[index])
        case "on":
            // The beginning of the changes counts as a gap. It is worth a short wait to spare the client that.
            dispatcher.feeds.follower.want(now: context.now.boot)
            let waited =
                context.now.boot - (sessions[index].pipeline.blockedSince ?? context.now.boot)
            if !dispatcher.feeds.follower.isEstablished, waited < .milliseconds(200),
                takeRefusal(index) == nil
            {
                return retryLater(index, context)
            }
            dispatcher.feeds.tracker.begin(
                &sessions[index], options, target: target.map { sessions[$0].id }, context)
        default: return reply(index, "ERR syntax error", &context)
        }
        return reply(index, nil, &context)
    }

    private static func flag(_ request: NodeRequest, _ flag: inout Bool) -> String? {
        switch request.word(2) {
        case "on": flag = true
        case "off": flag = false
        default: return "ERR syntax error"
        }
        return nil
    }

    private mutating func setLibrary(_ index: Int, _ request: NodeRequest) -> String? {
        let option = request.word(2)
        guard option == "lib-name" || option == "lib-ver" else {
            return "ERR Unrecognized option '\(request.shown(2))'"
        }
        guard ClientName.isValid(request.arguments[3]) else {
            return "ERR \(request.shown(2)) cannot contain spaces, newlines or special characters."
        }
        if option == "lib-name" {
            sessions[index].info.libraryName = request.text(3)
        } else {
            sessions[index].info.libraryVersion = request.text(3)
        }
        return nil
    }

    /// CLIENT REPLY: OFF and SKIP themselves get no reply.
    private mutating func replyMode(
        _ index: Int, _ request: NodeRequest, _ context: inout NodeContext
    ) -> NodeCommandStep? {
        switch request.word(2) {
        case "on":
            sessions[index].replyMode = .on
            return reply(index, &context) { $0.ok() }
        case "off":
            sessions[index].replyMode = .off
        case "skip":
            if sessions[index].replyMode != .off { sessions[index].replyMode = .skipping }
        default:
            return reply(index, &context) { $0.error("ERR syntax error") }
        }
        return .done(.success)
    }

    // MARK: Listing

    private mutating func list(_ index: Int, _ request: NodeRequest, _ context: inout NodeContext)
        -> NodeCommandStep?
    {
        var wanted: Set<Int64>?
        var type: ClientType?
        if request.count == 4, request.word(2) == "type" {
            type = ClientType(request.word(3))
            guard type != nil else {
                let type = request.shown(3)
                return reply(index, &context) {
                    $0.error(text: "ERR Unknown client type '\(type)'")
                }
            }
        } else if request.count > 3, request.word(2) == "id" {
            var ids: Set<Int64> = []
            for at in 3..<request.count {
                guard let id = request.integer(at) else {
                    return reply(index, &context) { $0.error("ERR Invalid client ID") }
                }
                ids.insert(id)
            }
            wanted = ids
        } else if request.count != 2 {
            return reply(index, &context) { $0.error("ERR syntax error") }
        }
        var text = ""
        for other in sessions.openIndices where type?.includes(sessions[other]) ?? true {
            if let wanted, !wanted.contains(sessions[other].info.id) { continue }
            text += dispatcher.describe(sessions[other], context) + "\n"
        }
        return reply(index, &context) { $0.verbatim(Array(text.utf8).span) }
    }

    // MARK: Killing

    /// Redis's client types. `node` matches nothing, because peers do not connect as clients.
    private enum ClientType {
        case normal, subscribed, replica, node

        init?(_ name: String) {
            switch name {
            case "normal": self = .normal
            case "pubsub": self = .subscribed
            case "replica", "slave": self = .replica
            case "master": self = .node
            default: return nil
            }
        }

        func includes(_ session: borrowing Session) -> Bool {
            switch self {
            case .normal: session.subscriptions == nil && !session.migration.isReplica
            case .subscribed: session.subscriptions != nil
            case .replica: session.migration.isReplica
            case .node: false
            }
        }
    }

    private struct KillFilter {
        var id: Int64?
        var address: String?
        var localAddress: String?
        var type: ClientType?
        var user: [UInt8]?
        var skipsMe = true
        /// MAXAGE, in seconds.
        var age: Int64?
        var error: String?

        init(_ request: NodeRequest, _ users: UserTable) {
            var at = 2
            while at < request.count {
                guard at + 1 < request.count else {
                    error = "ERR syntax error"
                    return
                }
                let value = request.shown(at + 1)
                switch request.word(at) {
                case "id":
                    guard let id = request.integer(at + 1), id > 0 else {
                        error = "ERR client-id should be greater than 0"
                        return
                    }
                    self.id = id
                case "maxage":
                    guard let age = request.integer(at + 1), age > 0 else {
                        error =
                            request.integer(at + 1) == nil
                            ? "ERR maxage is not an integer or out of range"
                            : "ERR maxage should be greater than 0"
                        return
                    }
                    self.age = age
                case "addr": address = value
                case "laddr": localAddress = value
                case "user":
                    user = users[request.arguments[at + 1]]?.name
                    guard user != nil else {
                        error = "ERR No such user '\(value)'"
                        return
                    }
                case "type":
                    type = ClientType(value.asciiLowercased())
                    guard type != nil else {
                        error = "ERR Unknown client type '\(value)'"
                        return
                    }
                case "skipme":
                    switch value.asciiLowercased() {
                    case "yes": skipsMe = true
                    case "no": skipsMe = false
                    default:
                        error = "ERR syntax error"
                        return
                    }
                default:
                    error = "ERR syntax error"
                    return
                }
                at += 2
            }
        }
    }

    private mutating func kill(_ index: Int, _ request: NodeRequest, _ context: inout NodeContext)
        -> NodeCommandStep?
    {
        if request.count == 3 {
            let address = request.text(2)
            guard
                let victim = sessions.openIndices.first(where: {
                    sessions[$0].info.address == address
                })
            else { return reply(index, &context) { $0.error("ERR No such client") } }
            let step = reply(index, &context) { $0.ok() }
            cutOff(victim, by: index)
            return step
        }
        let filter = KillFilter(request, context.access.users)
        if let error = filter.error { return reply(index, &context) { $0.error(text: error) } }
        let victims = sessions.openIndices.filter { other in
            if filter.skipsMe && other == index { return false }
            if let type = filter.type, !type.includes(sessions[other]) { return false }
            if let user = filter.user, sessions[other].login.name != user { return false }
            if let age = filter.age,
                (context.now.boot - sessions[other].info.openedAt).milliseconds / 1000 < age
            {
                return false
            }
            if let id = filter.id, sessions[other].info.id != id { return false }
            if let address = filter.address, sessions[other].info.address != address {
                return false
            }
            if let local = filter.localAddress, sessions[other].info.localAddress != local {
                return false
            }
            return true
        }
        let step = reply(index, &context) { $0.integer(Int64(victims.count)) }
        for victim in victims { cutOff(victim, by: index) }
        return step
    }

    /// Closes a connection. A client that kills itself still gets the reply; others get nothing
    /// more.
    private mutating func cutOff(_ victim: Int, by index: Int) {
        if victim != index { sessions[victim].output.removeAll(keepingCapacityUpTo: 0) }
        sessions[victim].isClosing = true
        sessions.markFlushing(victim)
    }
}

extension Dispatcher {
    /// One line of CLIENT LIST.
    func describe(_ session: borrowing Session, _ context: borrowing NodeContext) -> String {
        let age = (context.now.boot - session.info.openedAt).milliseconds / 1000
        let idle = (context.now.boot - session.info.lastActive).milliseconds / 1000
        let letters = [
            (monitors.clients.contains(session.id), "O"),
            (session.subscriptions != nil, "P"),
            (session.pipeline.isBlocked || session.input.isPostponed, "b"),
            (session.transaction != nil, "x"), (session.isClosing, "c"),
            (session.migration.isReplica, "S"), (session.tracking != nil, "t"),
            (session.tracking?.isRedirectBroken == true, "R"),
            (session.tracking?.options.mode == .broadcast, "B"),
            (session.info.noEvict, "e"), (session.noTouch, "T"),
        ]
        let flags = letters.contains { $0.0 } ? letters.map { $0 ? $1 : "" }.joined() : "N"
        let held = session.input.bytes.count
        let output = session.output.count + session.flow.queuedInHost
        let last = session.info.lastCommand.flatMap { id in
            CommandTable.all.first { $0.id == id }
        }
        let command = last?.name.description ?? "NULL"
        let subscriptions = session.subscriptions
        let (channels, patterns, shards) = (
            subscriptions?.count(.channel) ?? 0, subscriptions?.count(.pattern) ?? 0,
            subscriptions?.count(.shardChannel) ?? 0
        )
        let user = String(decoding: session.login.name, as: UTF8.self)
        return
            "id=\(session.info.id) addr=\(session.info.address) laddr=\(session.info.localAddress) fd=\(session.info.descriptor) name=\(session.info.name) age=\(age) idle=\(idle) flags=\(flags) db=\(session.database) sub=\(channels) psub=\(patterns) ssub=\(shards) multi=\(session.transaction?.commands.count ?? -1) watch=\(session.watched.names.count) qbuf=\(held) qbuf-free=\(session.input.bytes.capacity - held) argv-mem=0 multi-mem=\(session.transaction?.heldBytes ?? 0) rbs=\(session.output.capacity) rbp=0 obl=\(output) oll=0 omem=0 tot-mem=\(session.input.bytes.capacity + session.output.capacity + session.stateBytes) events=r cmd=\(command) user=\(user) redir=\(session.tracking?.options.redirect ?? -1) resp=\(session.resp.rawValue) lib-name=\(session.info.libraryName) lib-ver=\(session.info.libraryVersion)"
    }
}
