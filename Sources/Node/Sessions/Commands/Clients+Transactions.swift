internal import AccessControl
internal import Bytes
internal import Cluster
internal import ClusterMode
public import Commands
public import NodeCore
internal import PubSub
internal import RESP
internal import Raft
internal import Replication
public import Routing
internal import Settings

/// MULTI, EXEC and DISCARD.
extension Clients {
    /// Executes MULTI.
    public mutating func beginTransaction(_ index: Int, _ context: inout NodeContext)
        -> NodeCommandStep?
    {
        guard sessions[index].transaction == nil else {
            return reply(index, "ERR MULTI calls can not be nested", &context)
        }
        sessions[index].transaction = TransactionQueue()
        return reply(index, &context) { $0.ok() }
    }

    /// Executes DISCARD.
    public mutating func discardTransaction(_ index: Int, _ context: inout NodeContext)
        -> NodeCommandStep?
    {
        guard sessions[index].transaction != nil else {
            return reply(index, "ERR DISCARD without MULTI", &context)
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
            return reply(index, "ERR EXEC without MULTI", &context)
        }
        if let refusal = check(index, transaction, isOnce: !once.isEmpty, &context) {
            return stop(index, at: refusal, &context)
        }
        if once.isEmpty, transaction.isOwnAlone, sessions[index].watched.isEmpty {
            sessions[index].endTransaction()
            return .runsLocally(transaction)
        }
        if let reason = context.cluster.muteReason {
            return stop(index, at: .error("CLUSTERDOWN \(reason)"), &context)
        }
        guard router.hasDataGroups else { return retryLater(index, context) }
        let arguments = Array(once) + transaction.request(after: sessions[index].watched.conditions)
        let kind: CommandKind = once.isEmpty ? .transaction : .onceTransaction
        let group = router.group(ofTransaction: arguments, kind, context)
        if let refusal = admit(
            index, transaction, prefixCount: once.count, to: group, router, replicas, context)
        {
            return stop(index, at: refusal, &context)
        }
        send(index, transaction, arguments, kind, to: group, &router, &context)
        return .started
    }

    /// Why EXEC does not start its transaction.
    private enum ExecRefusal {
        case error(String)
        /// The null reply, which makes the client start over.
        case conflict
        case empty
        case backpressure
        /// It waits behind other commands, which last got a reply at this time.
        case queueFull(progressAt: Instant)

        static func abort(_ reason: String) -> ExecRefusal {
            .error("EXECABORT Transaction discarded because of: \(reason)")
        }
    }

    /// Ends the transaction with the refusal's reply, unless it only has to wait.
    private mutating func stop(_ index: Int, at refusal: ExecRefusal, _ context: inout NodeContext)
        -> NodeCommandStep?
    {
        let step: NodeCommandStep?
        switch refusal {
        case .backpressure: return retryLater(index, context)
        case .queueFull(let time):
            _ = dispatcher.blocked(&sessions[index], progressAt: time, context)
            return nil
        case .error(let text): step = reply(index, text, &context)
        case .conflict: step = reply(index, &context) { $0.nullArray() }
        case .empty: step = reply(index, &context) { $0.emptyArray() }
        }
        sessions[index].endTransaction()
        return step
    }

    /// The checks that do not depend on the transaction's group, the permissions among them.
    private mutating func check(
        _ index: Int, _ transaction: TransactionQueue, isOnce: Bool, _ context: inout NodeContext
    ) -> ExecRefusal? {
        if let reason = takeRefusal(index) { return .error(reason) }
        if transaction.crossesSlots, !context.configuration.crossSlot {
            return .error("\(Redirects.crossSlot)")
        }
        if transaction.isSpoiled {
            return .error("EXECABORT Transaction discarded because of previous errors.")
        }
        if sessions[index].watched.isBroken { return .conflict }
        if transaction.commands.isEmpty, sessions[index].watched.isEmpty { return .empty }
        if !context.access.isCurrent, context.cluster.muteReason == nil,
            transaction.needsCurrentUsers
        {
            return .backpressure
        }
        dispatcher.recheck(transaction, of: &sessions[index], &context)
        // The stored reply could not hold the error.
        if isOnce, let error = transaction.refusals.min(by: { $0.key < $1.key })?.value {
            return .abort(error)
        }
        if isOnce, let command = transaction.commandOfNodeAlone {
            return .abort("SKEIN.ONCE cannot carry '\(command.name)'")
        }
        // PUBLISH cannot wait once the transaction has begun.
        let waited = sessions[index].pipeline.waited(now: context.now.boot)
        if transaction.publishes,
            dispatcher.bus.mustWaitToPublish(after: waited, inTransaction: true, context)
        {
            return .backpressure
        }
        return nil
    }

    /// Whether the group, or the coordinator if that is nil, can take the transaction now.
    ///
    /// - Parameter prefixCount: the number of arguments in front of EXEC.
    private func admit(
        _ index: Int, _ transaction: TransactionQueue, prefixCount: Int, to group: GroupID?,
        _ router: borrowing Router, _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext
    ) -> ExecRefusal? {
        let watched = sessions[index].watched
        if group == nil, !sessions[index].maySpanGroups(context) {
            // A split since WATCH may have separated the keys.
            let revision = context.map?.revision ?? 0
            return !watched.isEmpty && revision > watched.revision
                ? .conflict : .error("\(Redirects.crossSlot)")
        }
        if let group, let script = router.busyScript(in: group, replicas, context) {
            return .abort("\(script.busyError)")
        }
        if context.diskRefusal(adds: transaction.addsData, in: group) != nil {
            return .error(GrowthRefusal.transactionDisk.error)
        }
        // The size in RESP, which is slightly more than the sum checked when the commands were queued.
        let bytes = Router.largeCommandBytes(
            of: transaction.byteCount + watched.byteCount,
            arguments: prefixCount + transaction.commands.count + watched.conditions.count + 1)
        if bytes > router.largeCommandBytesMax(runsScript: transaction.runsScript, context) {
            return .abort("it is too large")
        }
        let admission =
            bytes > context.limits.inlineCommandBytes
            ? router.admission(ofLargeCommand: bytes, context) : .admitted
        if admission == .refused { return .error(GrowthRefusal.transactionMemory.error) }
        if admission == .mustWait { return .queueFull(progressAt: router.progressAt) }
        guard let group else {
            return router.hasUncertainWrites(sessions[index].id) ? .backpressure : nil
        }
        return router.routes[group].hasCapacity(
            isPipelined: false, blockedSince: sessions[index].pipeline.blockedSince, context)
            ? nil : .queueFull(progressAt: router.routes[group].progressAt)
    }

    private mutating func send(
        _ index: Int, _ transaction: TransactionQueue, _ arguments: [[UInt8]], _ kind: CommandKind,
        to group: GroupID?, _ router: inout Router, _ context: inout NodeContext
    ) {
        let bytes = transaction.byteCount + sessions[index].watched.byteCount
        sessions[index].pipeline.blockedSince = nil
        sessions[index].endTransaction()
        sessions[index].pipeline.executing = transaction.countedIDs
        sessions[index].pipeline.listingFilter = ListingFilter(
            for: sessions[index].login.scriptUser, commands: transaction.tableIDs,
            isTransaction: true)
        // Later commands must wait until this transaction's node-local commands have run.
        sessions[index].pipeline.completing = transaction.ownCommands.isEmpty ? nil : transaction
        guard let group else {
            return coordinateTransaction(index, arguments, kind, &router, &context)
        }
        let flags: LoggedCommand.Flags =
            transaction.runsScript
            ? dispatcher.scriptFlags(of: sessions[index]) : sessions[index].writeFlags
        if bytes > context.limits.inlineCommandBytes {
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
    }

    private mutating func coordinateTransaction(
        _ index: Int, _ arguments: [[UInt8]], _ kind: CommandKind, _ router: inout Router,
        _ context: inout NodeContext
    ) {
        let item = sessions[index].nextItem(Self.execID, now: context.now)
        let flags = sessions[index].flags
        let database = sessions[index].database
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
        finishTracking(index, transaction)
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
        if sessions[index].output.count > context.replyLimit {
            // The other commands still run, for their effects. They complete a reply that is never sent.
            dispatcher.drop(&sessions[index], reason: .longReply, &context)
            sessions[index].discardOutput()
            sessions[index].output.append("*0\r\n")
        }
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
        router.routes[group].largeCommands.add(
            command, kind, session: sessions[index].id,
            ticket: sessions[index].pipeline.order.next,
            flags: sessions[index].flags.union(flags),
            database: sessions[index].database,
            slotsEnd: router.slotsEnd(for: kind, in: group, context),
            tableID: tableID, limits: context.limits, now: context.now.boot)
    }

    private static let execID = UInt16(Dispatcher.execID)
}
