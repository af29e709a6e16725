internal import AccessControl
internal import Bytes
internal import Cluster
internal import CommandTasks
internal import Commands
internal import Directives
@_spi(Admin) internal import Engine
internal import Groups
internal import Membership
internal import NodeCore
internal import RESP
internal import Raft
internal import Sessions

/// SKEIN.ASK: a command about a node, executed on other nodes.
extension Engine {
    /// `SKEIN.ASK node | ALL command ...`: a map from each node's number to its reply.
    mutating func ask(_ index: Int, _ request: NodeRequest, isGrant: Bool = false)
        -> NodeCommandStep?
    {
        _ = clients.takeRefusal(index)
        let session = clients.sessions[index].id
        let version = clients.sessions[index].resp
        if !inquiries.hasBegun(request, of: session) {
            let user = clients.userName(index)
            let inner = NodeRequest(arguments: Array(request.arguments[2...]))
            guard
                request.arguments.reduce(user.count, { $0 + $1.count + 4 })
                    <= Inquiries.requestBytesMax
            else { return reply(index, "ERR The command is too large") }
            guard let command = Self.commandAboutSelf(inner) else {
                return reply(index, Self.notAboutSelf)
            }
            if case .proxy = command, !isGrant { return reply(index, Self.notAboutSelf) }
            if command.needsCurrentUsers, !context.access.isCurrent {
                return reply(index, "TRYAGAIN This node's users may be outdated")
            }
            let members = membership.map?.members.map { NodeID($0.id) } ?? [membership.id]
            let nodes = members.filter {
                request.word(1) == "all" || request.integer(1) == Int64($0.raw)
            }
            guard !nodes.isEmpty else {
                return reply(index, "ERR Unknown node \(request.shown(1))")
            }
            let own = nodes.contains(context.id) ? replyAboutSelf(inner, user: user, version) : []
            inquiries.begin(
                request, of: session, user: user, version: version, to: nodes, own: own, &peers,
                context)
        }
        guard let replies = inquiries.finish(of: session, now: context.now.boot) else {
            return clients.retryLater(index, context)
        }
        return reply(index) { writer in
            writer.map(replies.count)
            for (node, bytes) in replies {
                writer.integer(Int64(node.raw))
                writer.raw(bytes.span)
            }
        }
    }

    private static let notAboutSelf =
        "ERR SKEIN.ASK takes SKEIN.STATUS, SKEIN.NODES, SKEIN.METRICS, SKEIN.EVENTS, SKEIN.HOTKEYS, SKEIN.ARCHIVE, INFO, SLOWLOG GET, CONFIG GET or CONFIG SET"

    /// The command, if it is one that needs no session.
    private static func commandAboutSelf(_ request: NodeRequest) -> NodeCommand? {
        let packed = PackedRequest(request.arguments)
        guard case .found(let spec) = CommandTable.resolve(packed.request),
            case .node(let command) = spec.scope
        else { return nil }
        switch command {
        case .status, .nodes, .metrics, .events, .hotKeys, .info, .commandLog(.get), .config(.get),
            .config(.set):
            return command
        case .proxy, .archive: return command
        default: return nil
        }
    }

    /// Executes a command for SKEIN.ASK, and returns its reply in RESP.
    mutating func replyAboutSelf(_ request: NodeRequest, user: [UInt8], _ version: RESPVersion)
        -> [UInt8]
    {
        var writer = ReplyWriter(version: version)
        let words = (1..<request.count).map { request.text($0) }
        switch Self.commandAboutSelf(request) {
        case .status:
            ClusterReport.write(StatusReport.lines(self, for: user, secure: false), to: &writer)
        case .nodes: ClusterReport.write(ClusterReport.nodeList(self, secure: false), to: &writer)
        case .hotKeys: clients.writeHotKeys(for: user, to: &writer, context)
        case .archive: feedArchiver(request, to: &writer)
        case .metrics:
            guard request.count <= 2, let count = request.count == 2 ? request.integer(1) : 1,
                count > 0
            else {
                writer.error("ERR Use SKEIN.METRICS [seconds], with a positive number")
                break
            }
            context.diagnostics.history.write(last: Int(count), now: context.now, to: &writer)
        case .events:
            guard request.count <= 2, let seconds = request.count == 2 ? request.integer(1) : .max,
                seconds > 0
            else {
                writer.error("ERR Use SKEIN.EVENTS [seconds], with a positive number")
                break
            }
            context.diagnostics.events.write(last: seconds, now: context.now.wall, to: &writer)
        case .info:
            let text = InfoReport.text(
                sections: words.map { $0.asciiLowercased() }, self, inClusterMode: false)
            writer.verbatim(Array(text.utf8).span)
        case .commandLog(let command):
            CommandLogReplies.write(command, request, &context.diagnostics.commandLog, to: &writer)
        case .config(.get): writer.map(context.configuration.get(Array(words.dropFirst())))
        case .config(.set):
            if let error = setOwnDirectives(Array(words.dropFirst())) {
                writer.error(text: error)
            } else {
                OperatorActions.logSettings(request, askedBy: user, &context)
                writer.ok()
            }
        case .proxy: clients.grantLogin(request, user: user, now: context.now.boot, to: &writer)
        default:
            guard let service = service(for: request) else {
                writer.error(text: Self.notAboutSelf)
                break
            }
            service.reply(toInquiry: request, groups.replicas, context, to: &writer)
        }
        return writer.bytes.copyBytes()
    }

    /// Only another service can have sent such a command: SKEIN.ASK refuses it.
    private func service(for request: NodeRequest) -> (any NodeService)? {
        let packed = PackedRequest(request.arguments)
        guard case .found(let spec) = CommandTable.resolve(packed.request),
            case .node(.feature) = spec.scope
        else { return nil }
        return clients.service(of: spec)
    }
}
