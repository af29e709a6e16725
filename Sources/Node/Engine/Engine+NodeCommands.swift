internal import Bytes
internal import Clients
internal import Commands
internal import Configuration
internal import Groups
internal import NodeCore
internal import PubSub
internal import RESP

/// Dispatches commands about the connection, the node or all groups to the part that owns them. They are rare, so their
/// requests are copied, and they may access the whole engine.
extension Engine {
    /// Executes the request at which the session has stopped. Returns true if the session can continue at once.
    mutating func executeNodeCommand(_ index: Int) -> Bool {
        let command = clients.beginCommand(index)
        if awaitsCut(index, command.spec) { return false }
        var step: NodeCommandStep? =
            switch command.spec.scope {
            case .everyGroup(let kind):
                clients.executeOnAllGroups(
                    index, kind, command.request, command.spec, &router, groups.replicas, &context)
            case .node(let kind): executeOnNode(index, kind, command.request, command.spec)
            case .keyed, .container:
                invariantFailed("\(command.spec.name) is no command of the node")
            }
        if case .runsLocally(let transaction) = step {
            let isComplete = complete(transaction, index, groupReply: [])
            invariant(isComplete, "a transaction that runs locally waits")
            step = clients.reply(index, to: transaction, &context)
        }
        guard let step else { return false }
        return clients.endCommand(index, command, step, &context)
    }

    /// Returns nil if the command must be retried later.
    private mutating func executeOnNode(
        _ index: Int, _ command: NodeCommand, _ request: NodeRequest, _ spec: CommandSpec
    ) -> NodeCommandStep? {
        switch command {
        case .ping: invariantFailed("PING is served in place")
        case .echo:
            let message = request.arguments[1]
            return reply(index) { $0.bulk(message.span) }
        case .time:
            let reading = context.now
            return reply(index) { NodeReplies.time(reading, to: &$0) }
        case .hello: return clients.hello(index, request, &context)
        case .auth: return clients.logIn(index, request, &context)
        case .select:
            let error = clients.select(index, request)
            return reply(index, error)
        case .reset: return clients.reset(index, &context)
        case .quit: return clients.quit(index, &context)
        case .readonly: return clients.setFollowerReads(index, true, &context)
        case .readwrite: return clients.setFollowerReads(index, false, &context)
        case .consistency: return clients.setConsistency(index, request, &context)
        case .pipelineOrder: return clients.setPipelineOrder(index, request, &context)
        case .multi: return clients.beginTransaction(index, &context)
        case .exec: return clients.executeTransaction(index, &router, groups.replicas, &context)
        case .discard: return clients.discardTransaction(index, &context)
        case .unwatch: return clients.unwatch(index, &context)
        case .once:
            return clients.executeTransaction(
                index, once: request.arguments[..<3], &router, groups.replicas, &context)
        case .openSession: return clients.openOnceSession(index, request, spec, &router, &context)
        case .sessionHelp:
            return reply(index) {
                $0.help(["SKEIN.SESSION <subcommand>:", "OPEN [WINDOW <n>]"])
            }
        case .client(let command): return clients.client(index, command, request, &router, &context)
        case .command(let command):
            let replies = CommandReplies(version: context.cluster.clusterVersion)
            return reply(index) { replies.write(command, request, to: &$0) }
        case .config(let command): return config(index, command, request)
        case .access(let command): return access(index, command, request)
        case .strictLogin: return clients.makeLoginStrict(index, &context)
        case .proxy:
            switch clients.proxy(index, request, &context) {
            case .done(let step): return step
            case .etcdHeartbeat: return etcdHeartbeat(index, request)
            case .etcdMembers: return etcdMembers(index, of: request.text(3))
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
        case .monitor: return clients.monitor(index, &context)
        case .subscribe(let kind):
            return clients.changeSubscriptions(
                index, kind, subscribes: true, request, spec, &context)
        case .unsubscribe(let kind):
            return clients.changeSubscriptions(
                index, kind, subscribes: false, request, spec, &context)
        case .publish(let kind):
            return clients.publishQueued(index, kind, request, &context)
        case .pubsub(let command):
            let subscriptions = clients.subscriptions
            return reply(index) { subscriptions.write(command, request, to: &$0) }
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
            let plan = ClusterReport.plan(self)
            return reply(index) { ClusterReport.write(plan, to: &$0) }
        case .status:
            let lines = StatusReport.lines(self, secure: clients.sessions[index].info.isSecure)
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
        case .tag: invariantFailed("SKEIN.TAG is executed in place")
        case .changes: return clients.listChanges(index, request, &router, &context)
        case .tenantRights: return clients.tenantRights(index, in: request.arguments[2], &context)
        case .tenants: return clients.listTenants(index, spec, &router, &context)
        case .largestKeys: return clients.listLargestKeys(index, request, &router, &context)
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
        case .snapshot(let command): return snapshot(index, command, request, spec)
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
        case .keyProfile(let command): return clients.profileKeys(index, command, request, &context)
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
        case .search(let command):
            return clients.search(index, command, request, spec, &router, &context)
        case .save: return save(index)
        case .rewriteLog:
            let hasBegun = groups.saveAll()
            return reply(index) {
                $0.simple(
                    hasBegun
                        ? "Background append only file rewriting started"
                        : "Background append only file rewriting scheduled" as StaticString)
            }
        case .shutdown: return requestShutdown(index, request)
        case .failover: return handOverLeaderships(index, request)
        case .lolwut: return reply(index) { NodeReplies.lolwut(request, to: &$0) }
        case .migrate: return clients.migrate(index, request, &router, &context)
        case .sync: return clients.beginExport(index, request, &context)
        case .configureReplica: return clients.configureReplica(index, request, &context)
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
        }
    }

    /// Sends the reply that `body` writes.
    mutating func reply(_ index: Int, _ body: (inout ReplyWriter) -> Void) -> NodeCommandStep? {
        clients.reply(index, &context, body)
    }

    /// Replies with the error, or with `+OK` if there is none.
    mutating func reply(_ index: Int, _ error: String?) -> NodeCommandStep? {
        clients.reply(index, error, &context)
    }

    // MARK: Within transactions

    /// Runs the node-local commands of the session's transaction, once the reply to its other commands has arrived.
    mutating func finishTransaction(_ index: Int) {
        guard let (transaction, groupReply) = clients.repliedTransaction(index),
            complete(transaction, index, groupReply: groupReply)
        else { return }
        clients.finishTransaction(index)
    }

    /// Runs the node-local commands, and merges their replies into `groupReply`. Returns false if one must wait; the next
    /// call continues with it.
    private mutating func complete(
        _ transaction: TransactionQueue, _ index: Int, groupReply: [UInt8]
    ) -> Bool {
        let saved = clients.beginReply(to: transaction, index)
        defer { clients.endReply(to: transaction, index, saved) }
        var elements = ReplyElements(of: groupReply.span)
        for (position, tableID) in transaction.tableIDs.enumerated() {
            let element = elements.next()
            guard position == transaction.next else { continue }
            clients.publishMessages(of: transaction, upTo: position, &context)
            if let error = transaction.refusals[position] {
                _ = reply(index, error)
            } else if let request = transaction.ownCommands[position] {
                let spec = CommandTable.all[Int(tableID)]
                guard case .node(let command) = spec.scope else {
                    invariantFailed("\(spec.name) is no command of the node")
                }
                let error =
                    clients.hasProposedSettings(index)
                    ? nil : clients.recheck(index, request, &context)
                let step =
                    error == nil
                    ? executeOnNode(index, command, request, spec) : reply(index, error)
                guard case .done(let kind)? = step else {
                    invariant(command.mayWait, "\(spec.name) waits within a transaction")
                    return false
                }
                clients.endElement(index, request, spec, kind, &context)
            } else if let element {
                clients.appendElement(element, index)
            } else {
                invariantFailed("a transaction's reply lacks an element")
            }
            transaction.next += 1
        }
        return true
    }
}
