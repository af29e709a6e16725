internal import Bytes
internal import Cluster
internal import Commands
internal import Configuration
internal import RESP
internal import Raft
internal import Replication
internal import Store

/// The arguments of a command about the connection or the node. They are copied, because these
/// commands are rare and may access all of the engine.
struct NodeRequest {
    let arguments: [[UInt8]]

    init(_ request: Request) { arguments = request.copied }

    var count: Int { arguments.count }

    func text(_ position: Int) -> String { String(decoding: arguments[position], as: UTF8.self) }

    /// The argument in lower case, for comparisons with names.
    func word(_ position: Int) -> String { text(position).lowercased() }

    /// The argument as Redis prints it in errors: up to the first zero byte.
    func shown(_ position: Int) -> String {
        let argument = arguments[position]
        return CommandTable.printed(argument.span).text
    }

    func integer(_ position: Int) -> Int64? {
        let argument = arguments[position]
        return IntegerText.parse(argument.span)
    }
}

/// The outcome of a node command.
enum NodeCommandStep {
    /// Finished; the reply, if any, is written.
    case done(ReplyKind)
    /// In progress; the reply comes later.
    case started
}

extension Engine {
    /// Executes the session's next request, which concerns the connection, the node or all groups.
    /// Returns true if the session can continue at once.
    mutating func executeNodeCommand(_ index: Int, now: ClockReading) -> Bool {
        let (request, spec, consumed) = nextRequest(index)
        sessions[index].commands += 1
        let transaction = sessions[index].transaction
        let step: NodeCommandStep? =
            switch spec.scope {
            case .everyGroup(let command):
                executeOnAllGroups(index, command, request, spec, now: now)
            case .node(let command): executeOnNode(index, command, request, spec, now: now)
            case .keyed, .container: invariantFailed("\(spec.name) is no command of the node")
            }
        guard let step else { return false }
        if !node.monitors.isEmpty {
            if case .node(.exec) = spec.scope, let transaction, !transaction.isSpoiled {
                node.show(transaction, of: &sessions[index], now: now)
            }
            node.show(PackedRequest(request.arguments).request, of: &sessions[index], now: now)
        }
        sessions[index].blockedSince = nil
        // CLIENT KILL and QUIT may have closed the session or dropped its input.
        if !sessions[index].isGone, sessions[index].parsed {
            sessions[index].parsed = false
            sessions[index].parser.reset()
            sessions[index].input.consume(min(consumed, sessions[index].input.count))
        }
        switch step {
        case .done(let kind):
            node.diagnostics.commands.answeredInPlace(spec.id, kind)
            return true
        case .started:
            node.diagnostics.commands.step(spec.id)
            return false
        }
    }

    private mutating func nextRequest(_ index: Int) -> (NodeRequest, CommandSpec, Int) {
        invariant(
            sessions[index].parsed && sessions[index].cursor == 0,
            "a node command behind provisional reads")
        let consumed = sessions[index].parser.consumed
        let parsed = node.copyRequest(sessions[index])
        return (parsed.request, parsed.spec, consumed)
    }

    /// Sends the reply that `body` writes.
    mutating func reply(_ index: Int, _ body: (inout ReplyWriter) -> Void)
        -> NodeCommandStep?
    {
        .done(node.writeReply(to: &sessions[index], body))
    }

    /// Returns nil if the command must be retried later.
    private mutating func executeOnAllGroups(
        _ index: Int, _ command: EveryGroupCommand, _ request: NodeRequest, _ spec: CommandSpec,
        now: ClockReading
    ) -> NodeCommandStep? {
        if case .swapDatabases = command, sessions[index].isInClusterMode {
            return reply(index, NodeState.noSwap)
        }
        if let reason = node.standing.muteReason {
            return refuse(command, index, "CLUSTERDOWN \(reason)")
        }
        if let reason = sessions[index].refusal {
            sessions[index].refusal = nil
            return refuse(command, index, reason)
        }
        guard node.hasDataGroups else {
            node.waiting.block(&sessions[index], now: now.boot)
            return nil
        }
        if let script = node.busyScript(refusing: spec, now: now) {
            return refuse(command, index, "\(script.busyError)")
        }
        // WATCH is sent in parts, and has its own limits.
        if case .watch = command { return watch(index, request, spec, now: now) }
        let bytes = request.arguments.reduce(0) { $0 + $1.count }
        let most =
            spec.script == nil
            ? EngineLimits.inlineCommandBytesMax : EngineLimits.loadedCodeBytesMax
        guard bytes + 8 * request.count <= most else {
            return refuse(command, index, "ERR the command is too large to be asked of every group")
        }
        var showsNoKeys: Bool {
            sessions[index].isInClusterMode && node.groupsShown(to: sessions[index]).isEmpty
        }
        switch command {
        case .size where showsNoKeys: return reply(index) { $0.integer(0) }
        case .keys where showsNoKeys: return reply(index) { $0.emptyArray() }
        case .randomKey where showsNoKeys: return reply(index) { $0.null() }
        case .size:
            beginGather(
                index, spec, merge: .sum, request: request.arguments, isWrite: false, now: now)
        case .keys:
            beginGather(
                index, spec, merge: .concatenate, request: request.arguments, isWrite: false,
                now: now)
        case .flush:
            if request.count > 2
                || (request.count == 2 && !["sync", "async"].contains(request.word(1)))
            {
                return reply(index) { $0.error("ERR syntax error") }
            }
            beginGather(
                index, spec, merge: .first, request: request.arguments, isWrite: true, now: now)
        case .swapDatabases:
            beginGather(
                index, spec, merge: .first, request: request.arguments, isWrite: true, now: now)
        case .randomKey:
            beginGather(
                index, spec, merge: .pick, request: [Array("DBSIZE".utf8)], isWrite: false, now: now
            )
        case .range:
            let packed = PackedRequest(request.arguments)
            let range: NameRange
            do throws(NameRange.Refusal) { range = try NameRange(packed.request) } catch {
                return reply(index) { $0.error(error.text) }
            }
            sessions[index].startedAt = now.boot
            _ = askForNames(index, NameListing(range), tableID: UInt16(spec.id), now: now)
        case .scan where sessions[index].isInClusterMode:
            return scanOwnGroups(index, request, spec, now: now)
        case .scan:
            beginSingle(
                index, UInt16(spec.id), group: groupOfCursor(request),
                request: request.arguments, now: now)
        case .watch: invariantFailed("WATCH was handled above")
        case .replicas: return waitForReplicas(index, request, spec, now: now)
        case .scripts(let command):
            let flags: LoggedCommand.Flags = spec.script != nil ? .scripted : []
            switch command {
            case .change:
                beginGather(
                    index, spec, merge: .first, request: request.arguments, flags: flags,
                    isWrite: true, now: now)
            case .exists:
                beginGather(
                    index, spec, merge: .maximum, request: request.arguments, isWrite: false,
                    now: now)
            case .kill:
                beginGather(
                    index, spec, merge: .firstSuccess, request: request.arguments, isWrite: false,
                    now: now)
            case .list:
                beginSingle(
                    index, UInt16(spec.id),
                    group: node.busyGroup(now: now) ?? node.groupsAsked(by: sessions[index])[0],
                    request: request.arguments, now: now)
            }
        }
        return .started
    }

    private mutating func refuse(_ command: EveryGroupCommand, _ index: Int, _ error: String)
        -> NodeCommandStep?
    {
        if case .watch = command { sessions[index].watched.isBroken = true }
        return reply(index) { $0.error(text: error) }
    }

    /// The group that handles a SCAN cursor. SCAN visits the slots, and so the groups, in order.
    /// Any group can answer for an invalid cursor.
    func groupOfCursor(_ request: NodeRequest) -> GroupID {
        let cursor = request.arguments[1]
        guard node.routes.ids.onlyData == nil, let raw = CommandTable.scanCursor(cursor.span)
        else { return node.anyDataGroup }
        let slot = min(max(0, ScanCursor(raw: raw).slot), HashSlot.count - 1)
        return node.roster.group(of: HashSlot(UInt16(slot)))
    }

    /// Returns nil if the command must be retried later.
    mutating func executeOnNode(
        _ index: Int, _ command: NodeCommand, _ request: NodeRequest, _ spec: CommandSpec,
        now: ClockReading
    ) -> NodeCommandStep? {
        switch command {
        case .ping: invariantFailed("PING is answered in place")
        case .echo:
            let message = request.arguments[1]
            return reply(index) { $0.bulk(message.span) }
        case .time: return reply(index) { NodeReplies.time(now, to: &$0) }
        case .hello: return hello(index, request)
        case .auth: return logIn(index, request)
        case .select: return reply(index, select(index, request))
        case .reset: return reset(index)
        case .quit:
            let step = reply(index) { $0.ok() }
            sessions[index].isClosing = true
            return step
        case .readonly:
            sessions[index].wantsFollowerReads = true
            return reply(index, nil)
        case .readwrite:
            sessions[index].wantsFollowerReads = false
            return reply(index, nil)
        case .multi: return beginTransaction(index)
        case .exec: return executeTransaction(index, now: now)
        case .discard: return discardTransaction(index)
        case .unwatch:
            sessions[index].watched = WatchedKeys()
            return reply(index, nil)
        case .once: return executeTransaction(index, once: request.arguments[..<3], now: now)
        case .openSession: return openOnceSession(index, request, spec, now: now)
        case .sessionHelp:
            return reply(index) {
                NodeReplies.help(["SKEIN.SESSION <subcommand>:", "OPEN [WINDOW <n>]"], to: &$0)
            }
        case .client(let command): return client(index, command, request, now: now)
        case .command(let command):
            let replies = CommandReplies(version: node.roster.clusterVersion)
            return reply(index) { replies.write(command, request, to: &$0) }
        case .config(let command): return config(index, command, request)
        case .memory(let command): return memory(index, command)
        case .info:
            let text = InfoReport.text(
                sections: (1..<request.count).map { request.word($0) }, node: node,
                sessions: sessions, inClusterMode: sessions[index].isInClusterMode, now: now)
            return reply(index) { $0.verbatim(Array(text.utf8).span) }
        case .debug: return debug(index, request)
        case .backgroundSave: return backgroundSave(index, request)
        case .monitor:
            node.monitors.add(sessions[index].id)
            return reply(index) { $0.ok() }
        case .subscribe(let kind): return subscribe(index, kind, request, spec, now: now)
        case .unsubscribe(let kind): return unsubscribe(index, kind, request, spec, now: now)
        case .publish(let kind):
            let (channel, text) = (request.arguments[1], request.arguments[2])
            let count = node.announce(text.span, to: channel.span, kind)
            return reply(index) { $0.integer(Int64(count)) }
        case .pubsub(let command): return pubsub(index, command, request)
        case .lastSave:
            let saved = node.snapshots.lastSaved
            return reply(index) { $0.integer(saved) }
        case .nodes:
            let nodes = ClusterReport.nodeList(node, now: now.boot)
            return reply(index) { ClusterReport.write(nodes, to: &$0) }
        case .meet: return meet(index, request, now: now)
        case .forget: return forget(index, request, at: 1, now: now)
        case .transfer: return transfer(index, request, now: now)
        case .groups:
            let groups = ClusterReport.groupList(node, now: now.boot)
            return reply(index) { ClusterReport.write(groups, to: &$0) }
        case .split: return split(index, request, now: now)
        case .drain: return drain(index, request, now: now)
        case .balance:
            let plan = ClusterReport.plan(node)
            return reply(index) { ClusterReport.write(plan, to: &$0) }
        case .status:
            let lines = StatusReport.lines(node, now: now.boot)
            return reply(index) { ClusterReport.write(lines, to: &$0) }
        case .health:
            let verdict = ClusterHealth(node, now: now.boot).verdict
            return reply(index) { $0.bulk(verdict.rawValue) }
        case .snapshot(let command): return snapshot(index, command, request, spec, now: now)
        case .snapshotHelp:
            return reply(index) {
                NodeReplies.help(
                    [
                        "SKEIN.SNAPSHOT <subcommand>:", "SYNC <group>", "TAKE <group> [<index>]",
                        "READ <group> <index> <term> <offset> <count>", "EXPECT <group> <name>",
                        "MARK <name>", "MARKED <group> <name>",
                    ], to: &$0)
            }
        case .role: return role(index)
        case .sentinel(let command): return sentinel(index, command, request)
        case .scriptHelp: return reply(index) { NodeReplies.help(ScriptHelp.script, to: &$0) }
        case .functionHelp: return reply(index) { NodeReplies.help(ScriptHelp.function, to: &$0) }
        case .scriptDebug:
            // There is no debugger, as if nobody were connected to it.
            return reply(
                index,
                ["yes", "sync", "no"].contains(request.word(2))
                    ? nil : "ERR Use SCRIPT DEBUG YES/SYNC/NO")
        case .cluster(let command): return cluster(index, command, request, now: now)
        // This node never sends anybody elsewhere for one command only.
        case .asking:
            return reply(index, sessions[index].isInClusterMode ? nil : Self.noClusterMode)
        }
    }

    /// Replies with the error, or with `+OK` if there is none.
    mutating func reply(_ index: Int, _ error: String?) -> NodeCommandStep? {
        reply(index) { writer in
            if let error { writer.error(text: error) } else { writer.ok() }
        }
    }
}

/// Names that clients choose for themselves.
enum ClientName {
    static let error = "ERR Client names cannot contain spaces, newlines or special characters."

    static func isValid(_ name: [UInt8]) -> Bool {
        name.allSatisfy { (UInt8(ascii: "!")...UInt8(ascii: "~")).contains($0) }
    }
}
