internal import Access
internal import Bytes
internal import Cluster
public import Commands
internal import Configuration
public import NodeCore
internal import RESP
internal import Raft
internal import Replication
public import Routing

/// MULTI, EXEC and DISCARD.
extension Clients {
    /// Executes MULTI.
    public mutating func beginTransaction(_ index: Int, _ context: inout NodeContext)
        -> NodeCommandStep?
    {
        guard sessions[index].transaction == nil else {
            return reply(index, &context) { $0.error("ERR MULTI calls can not be nested") }
        }
        sessions[index].transaction = TransactionQueue()
        return reply(index, &context) { $0.ok() }
    }

    /// Executes DISCARD.
    public mutating func discardTransaction(_ index: Int, _ context: inout NodeContext)
        -> NodeCommandStep?
    {
        guard sessions[index].transaction != nil else {
            return reply(index, &context) { $0.error("ERR DISCARD without MULTI") }
        }
        sessions[index].endTransaction()
        return reply(index, &context) { $0.ok() }
    }

    /// Executes EXEC: logs the transaction as one command, or hands it to the coordinator if it spans groups. Returns
    /// nil if it must be retried later.
    ///
    /// - Parameter once: the `SKEIN.ONCE session sequence` in front of EXEC, if there is one.
    public mutating func executeTransaction(
        _ index: Int, once: ArraySlice<[UInt8]> = [], _ router: inout Router,
        _ replicas: borrowing LocalReplicas, _ context: inout NodeContext
    ) -> NodeCommandStep? {
        guard let transaction = sessions[index].transaction else {
            return reply(index, &context) { $0.error("ERR EXEC without MULTI") }
        }
        if let reason = sessions[index].pipeline.refusal {
            sessions[index].pipeline.refusal = nil
            sessions[index].endTransaction()
            return reply(index, &context) { $0.error(text: reason) }
        }
        if transaction.crossesSlots, !context.configuration.crossSlot {
            sessions[index].endTransaction()
            return reply(index, &context) { $0.error(Dispatcher.crossSlot) }
        }
        if transaction.isSpoiled {
            sessions[index].endTransaction()
            return reply(index, &context) {
                $0.error("EXECABORT Transaction discarded because of previous errors.")
            }
        }
        let watched = sessions[index].watched
        if watched.isBroken {
            sessions[index].endTransaction()
            return reply(index, &context) { $0.nullArray() }
        }
        if transaction.commands.isEmpty, watched.isEmpty {
            sessions[index].endTransaction()
            return reply(index, &context) { $0.emptyArray() }
        }
        if !context.access.isCurrent, context.cluster.muteReason == nil,
            transaction.needsCurrentUsers
        {
            return retryLater(index, context)
        }
        dispatcher.recheck(transaction, of: &sessions[index], &context)
        // The stored reply could not hold the error.
        if !once.isEmpty, let error = transaction.refusals.min(by: { $0.key < $1.key })?.value {
            sessions[index].endTransaction()
            return reply(index, "EXECABORT Transaction discarded because of: \(error)", &context)
        }
        if !once.isEmpty, let command = transaction.commandOfNodeAlone {
            sessions[index].endTransaction()
            return reply(index, &context) {
                $0.error(
                    text:
                        "EXECABORT Transaction discarded because of: SKEIN.ONCE cannot carry '\(command.name)'"
                )
            }
        }
        // Backpressure as for PUBLISH, which cannot wait once the transaction has begun.
        if transaction.publishes,
            dispatcher.bus.mustWaitForPeers(sessions[index], onlySlow: true, context)
        {
            dispatcher.waiting.block(&sessions[index], now: context.now.boot)
            return nil
        }
        if once.isEmpty, transaction.isOwnAlone, watched.isEmpty {
            sessions[index].endTransaction()
            return .runsLocally(transaction)
        }
        if let reason = context.cluster.muteReason {
            sessions[index].endTransaction()
            return reply(index, &context) { $0.error(text: "CLUSTERDOWN \(reason)") }
        }
        guard router.hasDataGroups else {
            dispatcher.waiting.block(&sessions[index], now: context.now.boot)
            return nil
        }
        let arguments = Array(once) + transaction.request(after: watched.conditions)
        let kind: CommandKind = once.isEmpty ? .transaction : .onceTransaction
        let group = router.group(ofTransaction: arguments, kind, context)
        if group == nil, !dispatcher.maySpanGroups(sessions[index], context) {
            sessions[index].endTransaction()
            // A split since WATCH may have separated the keys. A null reply makes the client retry.
            let wasSplit = !watched.isEmpty && context.map?.revision ?? 0 > watched.revision
            return reply(index, &context) {
                if wasSplit { $0.nullArray() } else { $0.error(Dispatcher.crossSlot) }
            }
        }
        if let group, let script = router.busyScript(in: group, replicas, context) {
            sessions[index].endTransaction()
            return reply(index, &context) {
                $0.error(
                    text: "EXECABORT Transaction discarded because of: \(script.busyError)")
            }
        }
        if context.diskRefusal(adds: transaction.addsData, in: group) != nil {
            sessions[index].endTransaction()
            return reply(index, &context) { $0.error(text: GrowthRefusal.transactionDisk.error) }
        }
        // The size in RESP, which is slightly more than the sum checked when the commands were
        // queued.
        let bytes = Router.largeCommandBytes(
            of: transaction.byteCount + watched.byteCount,
            arguments: once.count + transaction.commands.count + watched.conditions.count + 1)
        if bytes > router.largeCommandBytesMax(runsScript: transaction.runsScript, context) {
            sessions[index].endTransaction()
            return reply(index, &context) {
                $0.error("EXECABORT Transaction discarded because of: it is too large")
            }
        }
        let admission =
            bytes > context.limits.inlineCommandBytes
            ? router.admission(ofLargeCommand: bytes, context) : .admitted
        if admission == .refused {
            sessions[index].endTransaction()
            return reply(index, &context) { $0.error(text: GrowthRefusal.transactionMemory.error) }
        }
        let mustWait =
            if let group { router.routes[group].byteCount >= context.limits.queueBytes } else {
                router.hasUncertainWrites(sessions[index].id)
            }
        if mustWait || admission == .mustWait {
            dispatcher.waiting.block(&sessions[index], now: context.now.boot)
            return nil
        }
        sessions[index].pipeline.blockedSince = nil
        sessions[index].endTransaction()
        sessions[index].pipeline.executing = transaction.countedIDs
        // Later commands must wait until this transaction's node-local commands have run.
        sessions[index].pipeline.completing = transaction.ownCommands.isEmpty ? nil : transaction
        guard let group else {
            coordinateTransaction(index, arguments, kind, &router, &context)
            return .started
        }
        let flags: LoggedCommand.Flags =
            transaction.runsScript
            ? dispatcher.scriptFlags(of: sessions[index]) : sessions[index].writeFlags
        if transaction.byteCount + watched.byteCount > context.limits.inlineCommandBytes {
            sessions[index].pipeline.beginLargeCommand(to: group)
            sessions[index].pipeline.startedAt = context.now.boot
            sendInFragments(
                index, LargeCommand.encode(arguments), kind, flags, tableID: Self.execID,
                group: group, &router, context)
        } else {
            sessions[index].pipeline.beginTransaction(in: group)
            enqueue(
                index, group, arguments, kind, command: Self.execID,
                flags: flags, isWrite: true, &router, context)
        }
        return .started
    }

    private mutating func coordinateTransaction(
        _ index: Int, _ arguments: [[UInt8]], _ kind: CommandKind, _ router: inout Router,
        _ context: inout NodeContext
    ) {
        let item = sessions[index].nextItem(Self.execID, now: context.now)
        let (flags, database) = (sessions[index].flags, sessions[index].database)
        sessions[index].pipeline.beginTransaction(in: .undetermined)
        let packed = PackedRequest(arguments)
        dispatcher.coordinate(
            packed.request, kind, item, of: &sessions[index], flags: flags, database: database,
            &router, &context)
    }

    /// The session's transaction and the group's reply to it, if its node-local commands must now run.
    public func repliedTransaction(_ index: Int) -> (transaction: TransactionQueue, reply: [UInt8])?
    {
        guard let transaction = sessions[index].pipeline.completing,
            let reply = transaction.groupReply
        else { return nil }
        return (transaction, reply)
    }

    /// Sends the client the complete reply to the transaction from `repliedTransaction`.
    public mutating func finishTransaction(_ index: Int) {
        guard let transaction = sessions[index].pipeline.completing.take() else {
            invariantFailed("no transaction to finish")
        }
        let reply = transaction.assembled.take()
        sessions[index].respond(reply.readable, to: sessions[index].pipeline.order.next)
        dispatcher.feeds.tracker.finish(transaction, of: &sessions[index])
        if sessions[index].pipeline.closesAfterCommand { sessions[index].isClosing = true }
        sessions.markFlushing(index)
    }

    /// Sends the reply to a transaction that had only node-local commands.
    public mutating func reply(
        _ index: Int, to transaction: TransactionQueue, _ context: inout NodeContext
    ) -> NodeCommandStep? {
        let whole = transaction.assembled.take()
        return reply(index, &context) { $0.raw(whole.readable) }
    }

    /// A session's reply mode, set aside while the reply to its transaction is assembled.
    public struct SavedMode { fileprivate let mode: Session.ReplyMode }

    /// Begins or continues the reply to a transaction. Until `endReply`, node-local commands write their elements like any
    /// reply, and CLIENT REPLY does not suppress them.
    public mutating func beginReply(to transaction: TransactionQueue, _ index: Int) -> SavedMode {
        if transaction.assembled.isEmpty {
            transaction.assembled.append("*\(transaction.commands.count)\r\n")
        }
        swap(&transaction.assembled, &sessions[index].output)
        defer { sessions[index].replyMode = .on }
        return SavedMode(mode: sessions[index].replyMode)
    }

    /// A node-local command of the transaction has its element.
    public mutating func endElement(
        _ index: Int, _ request: NodeRequest, _ spec: CommandSpec, _ kind: ReplyKind,
        _ context: inout NodeContext
    ) {
        sessions[index].pipeline.endNodeCommand()
        audit(index, request, spec, .done(kind), context)
        context.diagnostics.commands.repliedWithin(UInt16(spec.id), kind)
        sessions[index].logAction(request, spec, .done(kind), transaction: nil, &context)
    }

    /// Publishes the messages of the transaction's scripts, up to and including the command at `position`.
    public mutating func publishMessages(
        of transaction: TransactionQueue, upTo position: Int, _ context: inout NodeContext
    ) {
        dispatcher.bus.announce(&transaction.announcements, upTo: position, &context)
    }

    /// Adds an element of the group's reply.
    public mutating func appendElement(_ element: Span<UInt8>, _ index: Int) {
        sessions[index].output.append(element)
    }

    /// Gives the session its own output back.
    public mutating func endReply(
        to transaction: TransactionQueue, _ index: Int, _ saved: SavedMode
    ) {
        sessions[index].replyMode = saved.mode
        swap(&transaction.assembled, &sessions[index].output)
    }

    /// Sends a command that the engine has composed, and that is too large for one log entry.
    mutating func sendInFragments(
        _ index: Int, _ command: SharedBytes, _ kind: CommandKind, _ flags: LoggedCommand.Flags,
        tableID: UInt16, group: GroupID, _ router: inout Router, _ context: borrowing NodeContext
    ) {
        router.routes[group].addLargeCommand(
            command, kind, session: sessions[index].id,
            ticket: sessions[index].pipeline.order.next,
            flags: sessions[index].flags.union(flags),
            database: sessions[index].database,
            slotsEnd: router.slotsEnd(for: kind, in: group, context),
            tableID: tableID, limits: context.limits, now: context.now.boot)
    }

    private static let execID = UInt16(Dispatcher.execID)
}

extension Clients {
    /// WATCH: asks the leaders of the keys' groups for the conditions that EXEC must carry.
    mutating func watch(
        _ index: Int, _ request: NodeRequest, _ spec: CommandSpec, _ router: inout Router,
        _ replicas: borrowing LocalReplicas, _ context: inout NodeContext
    ) -> NodeCommandStep? {
        guard sessions[index].transaction == nil else {
            return reply(index, &context) { $0.error("ERR WATCH inside MULTI is not allowed") }
        }
        let packed = PackedRequest(request.arguments)
        if sessions[index].isInClusterMode,
            case .refused(let text) = Redirects.direct(
                packed.request, spec, of: sessions[index], router, replicas, context)
        {
            // As in Redis, this is as if the client had not asked: it asks another node.
            return reply(index, text, &context)
        }
        let bytes = request.arguments.dropFirst().reduce(0) { $0 + $1.count + 1 }
        guard sessions[index].watched.byteCount + bytes <= EngineLimits.watchedBytesMax else {
            sessions[index].watched.isBroken = true
            return reply(index, &context) { $0.error("ERR too many watched keys") }
        }
        guard let parts = Self.parts(ofWatch: request.arguments) else {
            sessions[index].watched.isBroken = true
            return reply(index, &context) { $0.error("ERR the key is too long to be watched") }
        }
        sessions[index].watched.parts = parts.dropFirst().reversed()
        let groups = Set(request.arguments.dropFirst().map { group(ofKey: $0, context) })
        guard mayWatch(index, groups, context),
            askForConditions(index, parts[0], tableID: UInt16(spec.id), &router, context)
        else {
            return reply(index, &context) { $0.error(Dispatcher.crossSlot) }
        }
        if !sessions[index].watched.isBroken {
            sessions[index].watched.add(names: request.arguments.dropFirst())
        }
        sessions[index].pipeline.startedAt = context.now.boot
        return .started
    }

    /// Splits a WATCH into parts that each fit in a frame. Returns nil if a single key is too long.
    private static func parts(ofWatch watch: [[UInt8]]) -> [[[UInt8]]]? {
        // With 8 bytes of framing for each argument.
        let capacity = EngineLimits.inlineCommandBytesMax - watch[0].count - 8
        var parts: [[[UInt8]]] = []
        var free = 0
        for key in watch.dropFirst() {
            let bytes = key.count + 8
            guard bytes <= capacity else { return nil }
            if bytes > free {
                parts.append([watch[0]])
                free = capacity
            }
            parts[parts.count - 1].append(key)
            free -= bytes
        }
        return parts
    }

    /// Sends the next part of a long WATCH. Returns false if there is none, or if it is refused, which fails EXEC.
    mutating func continueWatch(
        _ index: Int, tableID: UInt16, _ router: inout Router, _ context: borrowing NodeContext
    ) -> Bool {
        guard let part = sessions[index].watched.parts.popLast() else { return false }
        return askForConditions(index, part, tableID: tableID, &router, context)
    }

    /// Sends each group a WATCH of its keys. Returns false if the keys span groups and this client's commands may not.
    mutating func askForConditions(
        _ index: Int, _ watch: [[UInt8]], tableID: UInt16, _ router: inout Router,
        _ context: borrowing NodeContext
    ) -> Bool {
        var parts: [GroupID: [[UInt8]]] = [:]
        for key in watch.dropFirst() {
            parts[group(ofKey: key, context), default: [watch[0]]].append(key)
        }
        guard mayWatch(index, Set(parts.keys), context) else { return false }
        ask(
            index, [], watch, .watches, isWrite: false,
            Gather(merge: .watch, tableID: tableID, groups: parts.keys.sorted()), &router, context)
        for (group, part) in parts.sorted(by: { $0.key < $1.key }) {
            enqueue(
                index, group, part, command: CommandStatistics.none, flags: .watches,
                isWrite: false, &router, context)
        }
        return true
    }

    private func group(ofKey key: [UInt8], _ context: borrowing NodeContext) -> GroupID {
        context.cluster.group(of: HashSlot.of(key: key.span))
    }

    /// Whether the client may watch keys of these groups, too. If not, its EXEC will fail.
    private mutating func mayWatch(
        _ index: Int, _ groups: Set<GroupID>, _ context: borrowing NodeContext
    ) -> Bool {
        if dispatcher.maySpanGroups(sessions[index], context)
            || sessions[index].watched.groups.union(groups).count == 1
        {
            return true
        }
        sessions[index].watched.isBroken = true
        return false
    }

    /// Keeps the leaders' replies to WATCH. False if one of them is an error.
    mutating func keepWatched(_ index: Int, _ gather: Gather) -> Bool {
        for (group, reply) in zip(gather.groups, gather.parts) {
            guard reply.first == UInt8(ascii: "$"),
                let line = reply.firstIndex(of: UInt8(ascii: "\n"))
            else {
                sessions[index].watched.isBroken = true
                return false
            }
            sessions[index].watched.add(
                Array(reply[(line + 1)...].dropLast(2)), of: group,
                revision: gather.question?.revision ?? 0)
        }
        return true
    }
}

extension Clients {
    /// `SKEIN.SESSION OPEN [WINDOW n]`: any data group can log it. Returns nil if it must be
    /// retried.
    public mutating func openOnceSession(
        _ index: Int, _ request: NodeRequest, _ spec: CommandSpec, _ router: inout Router,
        _ context: inout NodeContext
    ) -> NodeCommandStep? {
        let opening = PackedRequest(request.arguments)
        guard request.count <= 4, let window = OnceCall.window(ofOpening: opening.request) else {
            return refuseOnce(index, OnceCall.noWindow, &context)
        }
        if let reason = sessions[index].pipeline.refusal {
            sessions[index].pipeline.refusal = nil
            return refuseOnce(index, text: reason, &context)
        }
        if let reason = context.cluster.muteReason {
            return refuseOnce(index, text: "CLUSTERDOWN \(reason)", &context)
        }
        guard router.hasDataGroups else {
            dispatcher.waiting.block(&sessions[index], now: context.now.boot)
            return nil
        }
        let groups = router.routes.ids.data
        let group = groups[groups.startIndex + Int(sessions[index].info.id) % groups.count]
        if let refusal = context.diskRefusal(adds: false, in: group) {
            return refuseOnce(index, text: refusal.error, &context)
        }
        guard router.routes[group].byteCount < context.limits.queueBytes else {
            dispatcher.waiting.block(&sessions[index], now: context.now.boot)
            return nil
        }
        sessions[index].pipeline.blockedSince = nil
        sessions[index].pipeline.begin(.writes, group)
        let logged = OnceCall.opening(window: window, user: sessions[index].login.user?.number ?? 0)
        enqueue(
            index, group, logged, .sessionOpening, command: UInt16(spec.id),
            isWrite: true, &router, context)
        return .started
    }

    private mutating func refuseOnce(
        _ index: Int, _ error: StaticString, _ context: inout NodeContext
    ) -> NodeCommandStep? {
        .done(dispatcher.writeReply(to: &sessions[index], &context) { $0.error(error) })
    }

    private mutating func refuseOnce(_ index: Int, text: String, _ context: inout NodeContext)
        -> NodeCommandStep?
    {
        .done(dispatcher.writeReply(to: &sessions[index], &context) { $0.error(text: text) })
    }
}
