internal import AccessControl
internal import Bytes
internal import ChangeConsumers
internal import CommandTasks
public import Commands
public import NodeCore
internal import PubSub
internal import RESP
public import Routing
internal import Settings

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
        case .unpause: unpause()
        // `redirect` asks for redirects to the primary, and every node acts as one.
        case .capabilities:
            if request.word(2) == Migration.capability(of: context) { return quit(index, &context) }
            if (2..<request.count).contains(where: { request.word($0) == "redirect" }) {
                sessions[index].info.acceptsRedirects = true
            }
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
                $0.help([
                    "CLIENT <subcommand>:",
                    "CACHING (YES|NO)", "CAPA <capability> [...]", "GETREDIR",
                    "IMPORT-SOURCE (<id>|ON|OFF)",
                    "PAUSE <milliseconds> [WRITE|ALL]", "UNPAUSE", "TRACKINGINFO",
                    "TRACKING (ON|OFF) [REDIRECT <id>] [BCAST] [PREFIX <prefix> ...] [OPTIN] [OPTOUT] [NOLOOP]",
                    "GETNAME",
                    "ID", "INFO", "KILL <ip:port>", "KILL <filter> <value> [...]",
                    "LIST [<filter> <value> ...]",
                    "    Filters: MAXAGE, IDLE, SKIPME, [NOT-](ID|TYPE|USER|ADDR|LADDR|IP|NAME|FLAGS|LIB-NAME|LIB-VER|DB|CAPA)",
                    "NO-EVICT (ON|OFF)", "NO-TOUCH (ON|OFF)", "REPLY (ON|OFF|SKIP)",
                    "SETINFO (LIB-NAME|LIB-VER) <value>", "SETNAME <name>",
                    "UNBLOCK <clientid> [TIMEOUT|ERROR]",
                ])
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
    public var isPaused: Bool { dispatcher.pause.isActive && dispatcher.pause.departure == nil }

    /// `CLIENT IMPORT-SOURCE id | ON | OFF`. ON joins the current import. Returns the error, if any.
    private mutating func setImport(
        _ index: Int, _ request: NodeRequest, _ context: borrowing NodeContext
    ) -> String? {
        switch request.word(2) {
        case "on" where context.configuration.isStandby: return "READONLY This cluster is a standby"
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

    /// CLIENT UNPAUSE. It does not end the pause of a departing node.
    private mutating func unpause() {
        let departure = dispatcher.pause.departure
        endPause()
        if let departure { dispatcher.pause.beginDeparture(until: departure) }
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
            return reply(index, "ERR syntax error", &context)
        }
        return .done(.success)
    }

    // MARK: Listing

    private mutating func list(_ index: Int, _ request: NodeRequest, _ context: inout NodeContext)
        -> NodeCommandStep?
    {
        var filter = ClientFilter(for: .listing)
        if let error = filter.parse(request, context.access.users) {
            return reply(index, error, &context)
        }
        var text = ""
        for other in matching(filter, askedBy: index, now: context.now.boot) {
            text += dispatcher.describe(sessions[other], context) + "\n"
        }
        return reply(index, &context) { $0.verbatim(Array(text.utf8).span) }
    }

    private func matching(_ filter: ClientFilter, askedBy index: Int, now: Instant) -> [Int] {
        sessions.openIndices.filter { other in
            if filter.skipsCaller, other == index { return false }
            // As in Redis, a killed client is gone at once.
            if sessions[other].lists.isDraining { return false }
            return filter.includes(
                sessions[other], flags: dispatcher.flagLetters(of: sessions[other]), now: now)
        }
    }

    // MARK: Killing

    private mutating func kill(_ index: Int, _ request: NodeRequest, _ context: inout NodeContext)
        -> NodeCommandStep?
    {
        if request.count == 3 {
            let address = request.text(2)
            guard
                let victim = sessions.openIndices.first(where: {
                    sessions[$0].info.address == address && !sessions[$0].lists.isDraining
                })
            else { return reply(index, "ERR No such client", &context) }
            let step = reply(index, &context) { $0.ok() }
            cutOff(victim, by: index, &context)
            return step
        }
        var filter = ClientFilter(for: .killing)
        if let error = filter.parse(request, context.access.users) {
            return reply(index, error, &context)
        }
        let victims = matching(filter, askedBy: index, now: context.now.boot)
        let step = reply(index, &context) { $0.integer(Int64(victims.count)) }
        for victim in victims { cutOff(victim, by: index, &context) }
        return step
    }

    /// Closes a connection. The client still gets the replies to its writes in flight, unless it has fallen behind in
    /// reading: then the kill must free its memory.
    private mutating func cutOff(_ victim: Int, by index: Int, _ context: inout NodeContext) {
        if victim != index, sessions[victim].flow.queuedInHost > 0 {
            sessions[victim].discardOutput()
        }
        drain(victim, &context)
        context.clientMemory.account(&sessions[victim])
    }
}

extension Dispatcher {
    fileprivate func flagLetters(of session: borrowing Session) -> String {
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
        return letters.contains { $0.0 } ? letters.map { $0 ? $1 : "" }.joined() : "N"
    }

    /// One line of CLIENT LIST.
    func describe(_ session: borrowing Session, _ context: borrowing NodeContext) -> String {
        let age = (context.now.boot - session.info.openedAt).milliseconds / 1000
        let idle = (context.now.boot - session.info.lastActive).milliseconds / 1000
        let flags = flagLetters(of: session)
        let held = session.input.bytes.count
        let queued = session.flow.queuedInHost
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
            "id=\(session.info.id) addr=\(session.info.address) laddr=\(session.info.localAddress) fd=\(session.info.descriptor) name=\(session.info.name) age=\(age) idle=\(idle) flags=\(flags) db=\(session.database) sub=\(channels) psub=\(patterns) ssub=\(shards) multi=\(session.transaction?.commands.count ?? -1) watch=\(session.watched.names.count) qbuf=\(held) qbuf-free=\(session.input.bytes.capacity - held) argv-mem=0 multi-mem=\(session.transaction?.heldBytes ?? 0) rbs=\(session.output.capacity) rbp=0 obl=\(session.output.count) oll=0 omem=\(queued) tot-mem=\(session.input.bytes.capacity + session.output.capacity + queued + session.stateBytes) events=r cmd=\(command) user=\(user) redir=\(session.tracking?.options.redirect ?? -1) resp=\(session.resp.rawValue) lib-name=\(session.info.libraryName) lib-ver=\(session.info.libraryVersion)"
    }
}
