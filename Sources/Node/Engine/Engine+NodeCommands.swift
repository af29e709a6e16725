internal import Bytes
internal import Cluster
public import CommandTasks
public import Commands
internal import Groups
internal import Membership
public import NodeCore
internal import PubSub
public import RESP
internal import Raft
public import Sessions

/// Dispatches commands about the connection, the node or all groups to the part that owns them. They are rare, so their
/// requests are copied, and they may access the whole engine.
extension Engine {
    /// Executes the request at which the session has stopped. Returns true if the session can continue at once.
    mutating func executeNodeCommand(_ index: Int) -> Bool {
        let command = clients.beginCommand(index)
        if case .everyGroup = command.spec.scope { context.needsFullTurn = true }
        if awaitsCut(index, command.spec) { return false }
        if clients.awaitsSlotMap(index, command.spec, groups.replicas, context) { return false }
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
        // These are frequent, and affect only the session and the routes.
        case .echo, .time, .select, .multi, .exec, .discard, .unwatch, .once, .publish: break
        default: context.needsFullTurn = true
        }
        switch command {
        case .ping: invariantFailed("PING is served in place")
        case .echo:
            let message = request.arguments[1]
            return reply(index) { $0.bulk(message.span) }
        case .time:
            let reading = context.now
            return reply(index) {
                $0.array(2)
                $0.bulk(decimal: reading.wall / 1000)
                $0.bulk(decimal: reading.wall % 1000 * 1000 + reading.wallMicroseconds)
            }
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
        case .client(let command): return clients.client(index, command, request, &router, &context)
        case .strictLogin: return clients.makeLoginStrict(index, &context)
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
        case .tag: invariantFailed("SKEIN.TAG is executed in place")
        case .changes: return clients.listChanges(index, request, &router, &context)
        case .largestKeys: return clients.listLargestKeys(index, request, &router, &context)
        case .snapshot(let command): return snapshot(index, command, request, spec)
        case .keyProfile(let command): return clients.profileKeys(index, command, request, &context)
        case .feature(let number):
            let service = clients.service(of: spec)
            let step = service.execute(
                number, request, spec, from: clients.caller(index), groups.replicas, context)
            return take(step, of: service, index)
        case .migrate: return clients.migrate(index, request, &router, &context)
        case .sync: return clients.beginExport(index, request, &context)
        case .configureReplica: return clients.configureReplica(index, request, &context)
        case .sessionHelp, .command, .config, .access, .memory, .info, .debug, .backgroundSave,
            .lastSave, .nodes, .meet, .forget, .transfer, .groups, .split, .merge, .drain,
            .importing, .standby, .balance, .status, .metrics, .scopes, .ask, .health,
            .snapshotHelp, .role, .sentinel, .scriptHelp, .functionHelp, .scriptDebug, .commandLog,
            .latency, .module, .save, .rewriteLog, .shutdown, .failover, .lolwut, .replicaOf,
            .cluster, .asking, .proxy, .events, .hotKeys, .archive:
            return admin.execute(command, request, index, &self)
        }
    }

    @_spi(Admin) public mutating func take(
        _ step: ServiceStep, of service: any NodeService, _ index: Int
    ) -> NodeCommandStep? {
        switch step {
        case .reply(let write): return reply(index, write)
        case .task(let make): return clients.run(index, make, of: service, &router, &context)
        case .ask(let nodes, let question, let write):
            _ = clients.takeRefusal(index)
            let session = clients.sessions[index].id
            let request = NodeRequest(words: ["SKEIN.ASK", "ALL"] + question)
            if !inquiries.hasBegun(request, of: session) {
                let own =
                    nodes.contains(context.id)
                    ? admin.reply(toInquiry: NodeRequest(words: question), user: [], .two, &self)
                    : []
                inquiries.begin(
                    request, of: session, user: [], version: .two, to: nodes, own: own, &peers,
                    context)
            }
            guard let replies = inquiries.finish(of: session, now: context.now.boot) else {
                return clients.retryLater(index, context)
            }
            return reply(index) { write(replies, &$0) }
        }
    }

    /// Sends the reply that `body` writes.
    @_spi(Admin) public mutating func reply(_ index: Int, _ body: (inout ReplyWriter) -> Void)
        -> NodeCommandStep?
    {
        clients.reply(index, &context, body)
    }

    /// Replies with the error, or with `+OK` if there is none.
    @_spi(Admin) public mutating func reply(_ index: Int, _ error: String?) -> NodeCommandStep? {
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

/// Executes the rare commands that concern the whole node. Its implementation is `AdminCommands`, the only code outside this target
/// that may use the engine's parts.
public protocol NodeAdministration: SendableMetatype {
    /// Executes the current command of the session at `index`. Returns nil if it must be retried later.
    static func execute(
        _ command: NodeCommand, _ request: NodeRequest, _ index: Int, _ engine: inout Engine
    ) -> NodeCommandStep?
    /// Executes a command that SKEIN.ASK has brought, and returns its reply in RESP.
    static func reply(
        toInquiry request: NodeRequest, user: [UInt8], _ version: RESPVersion,
        _ engine: inout Engine
    ) -> [UInt8]
}
