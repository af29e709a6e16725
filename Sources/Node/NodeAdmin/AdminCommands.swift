internal import Bytes
public import Commands
internal import Directives
@_spi(Admin) public import Engine
internal import Groups
public import NodeCore
public import RESP
public import Sessions
internal import Snapshotting

/// The commands that report on a node, configure it, or change its cluster. They are rare, so this target is compiled without
/// optimization, and the engine does not wait for it to be built.
///
/// The target reaches the engine's parts through `@_spi(Admin)`: reports must read everything, but the hosts must not be able to.
public enum AdminCommands: NodeAdministration {
    public static func execute(
        _ command: NodeCommand, _ request: NodeRequest, _ index: Int, _ engine: inout Engine
    ) -> NodeCommandStep? {
        engine.administer(index, command, request)
    }

    public static func reply(
        toInquiry request: NodeRequest, user: [UInt8], _ version: RESPVersion,
        _ engine: inout Engine
    ) -> [UInt8] {
        engine.replyAboutSelf(request, user: user, version)
    }
}

extension Engine {
    fileprivate mutating func administer(
        _ index: Int, _ command: NodeCommand, _ request: NodeRequest
    ) -> NodeCommandStep? {
        switch command {
        case .sessionHelp:
            return reply(index) {
                $0.help(["SKEIN.SESSION <subcommand>:", "OPEN [WINDOW <n>]"])
            }
        case .command(let command):
            let replies = CommandReplies(version: context.cluster.clusterVersion)
            return reply(index) { replies.write(command, request, to: &$0) }
        case .config(let command): return config(index, command, request)
        case .access(let command): return access(index, command, request)
        case .proxy:
            switch clients.proxy(index, request, groups.replicas, &context) {
            case .done(let step): return step
            case .service(let service, let step): return take(step, of: service, index)
            case .needsTokenKey: return issueFirstToken(index, request)
            case .askAll(let grant):
                let words = NodeRequest(words: ["SKEIN.ASK", "ALL"]).arguments + grant.arguments
                return ask(index, NodeRequest(arguments: words), isGrant: true)
            }
        case .memory(let command): return memory(index, command)
        case .info:
            let text = InfoReport.text(
                sections: (1..<request.count).map { request.word($0) }, self,
                inClusterMode: clients.sessions[index].isInClusterMode)
            return reply(index) { $0.verbatim(Array(text.utf8).span) }
        case .debug: return debug(index, request)
        case .backgroundSave: return backgroundSave(index, request)
        case .lastSave:
            let saved = groups.snapshots.lastSaved
            return reply(index) { $0.integer(saved) }
        case .nodes:
            let nodes = ClusterReport.nodeList(self, secure: clients.sessions[index].info.isSecure)
            return reply(index) { ClusterReport.write(nodes, to: &$0) }
        case .meet: return meet(index, request)
        case .forget: return forget(index, request, at: 1)
        case .transfer: return transfer(index, request)
        case .groups:
            let groups = ClusterReport.groupList(self)
            return reply(index) { ClusterReport.write(groups, to: &$0) }
        case .split: return split(index, request)
        case .merge: return merge(index, request)
        case .drain: return drain(index, request)
        case .importing: return changeImport(index, request)
        case .standby: return standby(index, request)
        case .balance:
            let plan = ClusterReport.plan(self, for: clients.userName(index))
            return reply(index) { ClusterReport.write(plan, to: &$0) }
        case .status:
            let lines = StatusReport.lines(
                self, for: clients.userName(index), secure: clients.sessions[index].info.isSecure)
            return reply(index) { ClusterReport.write(lines, to: &$0) }
        case .metrics, .events, .hotKeys, .archive:
            let bytes = replyAboutSelf(
                request, user: clients.userName(index), clients.sessions[index].resp)
            return reply(index) { $0.raw(bytes.span) }
        case .scopes:
            return reply(index) { writer in
                writer.map(Directive.all.count)
                for directive in Directive.all {
                    writer.bulk(directive.name)
                    writer.bulk(
                        directive.isOfCluster
                            ? "cluster"
                            : directive.change == .atRunTime ? "node" : "restart" as StaticString)
                }
            }
        case .ask: return ask(index, request)
        case .health:
            let health = HealthReport(self)
            if request.count == 1 { return reply(index) { $0.bulk(health.verdict.rawValue) } }
            guard request.count == 2, request.word(1) == "withreasons" else {
                return reply(index, "ERR syntax error")
            }
            return reply(index) { writer in
                writer.array(1 + health.reasons.count)
                for word in [health.verdict.rawValue] + health.reasons { writer.bulk(word) }
            }
        case .snapshotHelp:
            return reply(index) {
                $0.help([
                    "SKEIN.SNAPSHOT <subcommand>:", "SYNC <group>", "TAKE <group> [<index>]",
                    "READ <group> <index> <term> <offset> <count>", "EXPECT <group> <name>",
                    "MARK <name>", "MARKED <group> <name>", "CUT",
                ])
            }
        case .role: return role(index)
        case .sentinel(let command): return sentinel(index, command, request)
        case .scriptHelp: return reply(index) { $0.help(ScriptHelp.script) }
        case .functionHelp: return reply(index) { $0.help(ScriptHelp.function) }
        case .scriptDebug:
            // There is no debugger, as if nobody were connected to it.
            return reply(
                index,
                ["yes", "sync", "no"].contains(request.word(2))
                    ? nil : "ERR Use SCRIPT DEBUG YES/SYNC/NO")
        case .commandLog(let command):
            clients.settleCommandLog(at: context.now.boot, &context)
            var writer = ReplyWriter(version: clients.sessions[index].resp)
            CommandLogReplies.write(command, request, &context.diagnostics.commandLog, to: &writer)
            return reply(index) { $0.raw(writer.bytes.readable) }
        case .latency(let command):
            var writer = ReplyWriter(version: clients.sessions[index].resp)
            CommandLogReplies.write(command, request, &context.diagnostics, to: &writer)
            return reply(index) { $0.raw(writer.bytes.readable) }
        case .module(.list): return reply(index) { BuiltInModule.writeAll(to: &$0) }
        case .module(.change): return reply(index, "ERR Skein cannot load or unload modules")
        case .module(.help):
            return reply(index) {
                $0.help(["MODULE <subcommand>:", "LIST", "    Lists the built-in modules."])
            }
        case .save: return save(index)
        case .rewriteLog:
            let hasBegun = groups.snapshots.saveAll()
            return reply(index) {
                $0.simple(
                    hasBegun
                        ? "Background append only file rewriting started"
                        : "Background append only file rewriting scheduled" as StaticString)
            }
        case .shutdown: return requestShutdown(index, request)
        case .failover: return handOverLeaderships(index, request)
        case .lolwut: return reply(index) { NodeReplies.lolwut(request, to: &$0) }
        case .replicaOf:
            let isNoOne = request.word(1) == "no" && request.word(2) == "one"
            return reply(
                index,
                isNoOne
                    ? nil
                    : "ERR A node cannot follow a Redis by itself: run 'skein import redis://HOST:PORT'"
            )
        case .cluster(let command): return cluster(index, command, request)
        // This node never sends anybody elsewhere for one command only.
        case .asking:
            return reply(index, clients.sessions[index].isInClusterMode ? nil : Self.noClusterMode)
        default: invariantFailed("\(command) is not a command for administration")
        }
    }
}
