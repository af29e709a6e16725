internal import AccessControl
internal import Bytes
internal import ChangeConsumers
internal import ClusterMode
public import NodeCore
internal import PubSub
internal import RESP
internal import Settings

/// HELLO, SELECT, RESET and the other commands that change the state of their own connection.
extension Clients {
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

    /// `SKEIN.PIPELINE [STRICT | GROUP]`
    public mutating func setPipelineOrder(
        _ index: Int, _ request: NodeRequest, _ context: inout NodeContext
    ) -> NodeCommandStep? {
        guard request.count > 1 else {
            let order = sessions[index].pipelineOrder(context)
            return reply(index, &context) { $0.bulk(order.rawValue) }
        }
        guard request.count == 2, let order = PipelineOrder(rawValue: request.word(1)) else {
            return reply(index, "ERR syntax error", &context)
        }
        sessions[index].chosenOrder = order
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

    public mutating func monitor(_ index: Int, _ context: inout NodeContext) -> NodeCommandStep? {
        dispatcher.monitors.add(sessions[index].id)
        return reply(index, nil, &context)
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
        // The export would continue without its login.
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
        sessions[index].chosenOrder = nil
        sessions[index].migration.importID = nil
        dispatcher.consumers.tracker.end(&sessions[index].tracking)
        dispatcher.gate.reset(&sessions[index].login, context)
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
                return reply(
                    index, "ERR Protocol version is not an integer or out of range", &context)
            }
            guard let known = UInt8(exactly: number).flatMap(RESPVersion.init(rawValue:)) else {
                return reply(index, "NOPROTO unsupported protocol version", &context)
            }
            version = known
        }
        var at = 2
        var login: Int?
        var name: String?
        while at < request.count {
            let left = request.count - at - 1
            switch request.word(at) {
            case "auth" where left >= 2:
                login = at
                at += 3
            case "setname" where left >= 1:
                guard ClientName.isValid(request.arguments[at + 1]) else {
                    return reply(index, ClientName.error, &context)
                }
                name = request.text(at + 1)
                at += 2
            default:
                let option = request.shown(at)
                return reply(index, "ERR Syntax error in HELLO option '\(option)'", &context)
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
        let id = sessions[index].info.id
        let resp = sessions[index].resp
        let mode = sessions[index].isInClusterMode ? "cluster" : "standalone"
        return reply(index, &context) {
            Self.writeHello(id: id, version: resp, mode: mode, to: &$0)
        }
    }

    private static func writeHello(
        id: Int64, version: RESPVersion, mode: String, to reply: inout ReplyWriter
    ) {
        reply.map(7)
        reply.field("server", "redis")
        reply.field("version", ServerVersion.redis)
        reply.field("proto", integer: Int64(version.rawValue))
        reply.field("id", integer: id)
        reply.field("mode", mode)
        reply.field("role", "master")
        reply.bulk("modules")
        BuiltInModule.writeAll(to: &reply)
    }
}
