internal import Bytes
internal import Cluster
internal import Commands
internal import Configuration
internal import RESP
internal import Raft
internal import Replication

/// MULTI: queues a session's commands until EXEC.
extension NodeState {
    /// Whether a transaction queues the command. The others take effect at once.
    static func isQueued(_ spec: CommandSpec) -> Bool {
        switch spec.scope {
        case .node(.multi), .node(.exec), .node(.discard), .node(.quit), .node(.reset),
            .everyGroup(.watch):
            false
        default: true
        }
    }

    /// Queues a request in the session's transaction. Returns the error if it is refused. The
    /// caller writes the reply, since commands are queued even if the client wants no replies.
    func queue(
        _ request: Request, _ spec: CommandSpec, in transaction: TransactionQueue,
        of session: borrowing Session
    ) -> StaticString? {
        let refusal = refusal(of: request, spec, in: transaction, of: session)
        if refusal != nil { transaction.isSpoiled = true }
        return refusal
    }

    private func refusal(
        of request: Request, _ spec: CommandSpec, in transaction: TransactionQueue,
        of session: borrowing Session
    ) -> StaticString? {
        if !Self.mayQueue(request, spec, version: session.resp) {
            return "ERR Command not allowed inside a transaction"
        }
        if routes.ids.data.count > 1 {
            switch spec.scope {
            // Each group has its own scripts and functions, and they have no locks. A script that is added needs none.
            case .everyGroup(.scripts(.change)) where spec.script != .loadScript,
                .everyGroup(.scripts(.kill)):
                return "ERR Command not allowed inside a transaction when there are several groups"
            case .everyGroup where !maySpanGroups(session): return Self.crossSlot
            case .keyed where !maySpanGroups(session) && group(of: request, spec) == nil:
                return Self.crossSlot
            default: break
            }
        }
        // A transaction is logged as one command, so it must not be larger than a command may be.
        let most = min(configuration.clientQueryBufferLimit, limits.largeCommandBytes)
        guard transaction.append(request, spec, bytesMax: most) else {
            return "ERR The transaction is too large"
        }
        return nil
    }

    private static func mayQueue(
        _ request: Request, _ spec: CommandSpec, version: RESPVersion
    ) -> Bool {
        switch spec.scope {
        // Redis queues them, and then its reply to EXEC has too few elements, or too many.
        case .node(.client(.reply)), .node(.monitor), .node(.subscribe), .node(.unsubscribe): false
        // The transaction would have to wait for its own commands, or for other answers.
        case .everyGroup(.replicas), .node(.cluster(.forget)), .node(.cluster(.slotKeys)): false
        case .node(.hello): !changes(version, request)
        default: !spec.flags.contains(.noMulti)
        }
    }

    /// Whether HELLO asks for another protocol version. A transaction has one reply, which the
    /// group writes in one version.
    private static func changes(_ version: RESPVersion, _ request: Request) -> Bool {
        guard request.count > 1, let number = request.integer(at: 1),
            let wanted = UInt8(exactly: number).flatMap(RESPVersion.init(rawValue:))
        else { return false }
        return wanted != version
    }

    /// The group that has all keys of a transaction, watched ones included; nil if there are several.
    func group(ofTransaction arguments: [[UInt8]], _ kind: CommandKind) -> GroupID? {
        if let group = routes.ids.onlyData { return group }
        let packed = PackedRequest(arguments)
        switch owner(of: packed.request, kind) {
        case .any: return anyDataGroup
        case .one(let group): return group
        case .several: return nil
        }
    }

    /// Refuses EXEC with arguments, which ends the transaction as in Redis.
    mutating func refuseExec(_ session: inout Session, _ spec: CommandSpec) -> Step {
        let step = answerInPlace(&session, spec, isRejection: true) {
            $0.error(
                "EXECABORT Transaction discarded because of: wrong number of arguments for 'exec' command"
            )
        }
        if case .done = step { session.endTransaction() }
        return step
    }

    static let crossSlot: StaticString =
        "CROSSSLOT Keys in request don't hash to the same slot"
}

extension Engine {
    /// Executes MULTI.
    mutating func beginTransaction(_ index: Int) -> NodeCommandStep? {
        guard sessions[index].transaction == nil else {
            return reply(index) { $0.error("ERR MULTI calls can not be nested") }
        }
        sessions[index].transaction = TransactionQueue()
        return reply(index) { $0.ok() }
    }

    /// Executes DISCARD.
    mutating func discardTransaction(_ index: Int) -> NodeCommandStep? {
        guard sessions[index].transaction != nil else {
            return reply(index) { $0.error("ERR DISCARD without MULTI") }
        }
        sessions[index].endTransaction()
        return reply(index) { $0.ok() }
    }

    /// Executes EXEC: logs the transaction as one command. Returns nil if it must be retried later.
    ///
    /// - Parameter once: the `SKEIN.ONCE session sequence` in front of EXEC, if there is one.
    mutating func executeTransaction(
        _ index: Int, once: ArraySlice<[UInt8]> = [], now: ClockReading
    ) -> NodeCommandStep? {
        guard let transaction = sessions[index].transaction else {
            return reply(index) { $0.error("ERR EXEC without MULTI") }
        }
        if let reason = sessions[index].refusal {
            sessions[index].refusal = nil
            sessions[index].endTransaction()
            return reply(index) { $0.error(text: reason) }
        }
        if transaction.crossesSlots, !node.configuration.crossSlot {
            sessions[index].endTransaction()
            return reply(index) { $0.error(NodeState.crossSlot) }
        }
        if transaction.isSpoiled {
            sessions[index].endTransaction()
            return reply(index) {
                $0.error("EXECABORT Transaction discarded because of previous errors.")
            }
        }
        let watched = sessions[index].watched
        if watched.isBroken {
            sessions[index].endTransaction()
            return reply(index) { $0.nullArray() }
        }
        if transaction.commands.isEmpty, watched.isEmpty {
            sessions[index].endTransaction()
            return reply(index) { $0.emptyArray() }
        }
        if !once.isEmpty, let command = transaction.commandOfNodeAlone {
            sessions[index].endTransaction()
            return reply(index) {
                $0.error(
                    text:
                        "EXECABORT Transaction discarded because of: SKEIN.ONCE cannot carry '\(command.name)'"
                )
            }
        }
        // Backpressure as for PUBLISH, which cannot wait once the transaction has begun.
        if transaction.publishes, node.mustWaitForPeers(sessions[index], onlySlow: true, now: now) {
            node.waiting.block(&sessions[index], now: now.boot)
            return nil
        }
        if once.isEmpty, transaction.isOwnAlone, watched.isEmpty {
            sessions[index].endTransaction()
            let whole = completed(index, transaction, [], now: now)
            return reply(index) { $0.raw(whole.readable) }
        }
        if let reason = node.standing.muteReason {
            sessions[index].endTransaction()
            return reply(index) { $0.error(text: "CLUSTERDOWN \(reason)") }
        }
        guard node.hasDataGroups else {
            node.waiting.block(&sessions[index], now: now.boot)
            return nil
        }
        let arguments = Array(once) + transaction.request(after: watched.conditions)
        let kind: CommandKind = once.isEmpty ? .transaction : .onceTransaction
        let group = node.group(ofTransaction: arguments, kind)
        if group == nil, !node.maySpanGroups(sessions[index]) {
            sessions[index].endTransaction()
            // A split may have parted the watched keys since. The client tries again then.
            let wasSplit = !watched.isEmpty && node.map?.revision ?? 0 > watched.revision
            return reply(index) {
                if wasSplit { $0.nullArray() } else { $0.error(NodeState.crossSlot) }
            }
        }
        if let group, let script = node.busyScript(in: group, now: now) {
            sessions[index].endTransaction()
            return reply(index) {
                $0.error(
                    text: "EXECABORT Transaction discarded because of: \(script.busyError)")
            }
        }
        if node.diskRefusal(adds: transaction.addsData, in: group) != nil {
            sessions[index].endTransaction()
            return reply(index) { $0.error(text: GrowthRefusal.transactionDisk.error) }
        }
        // The size in RESP, which is slightly more than the sum checked when the commands were
        // queued.
        let bytes = node.largeCommandBytes(
            of: transaction.byteCount + watched.byteCount,
            arguments: once.count + transaction.commands.count + watched.conditions.count + 1)
        if bytes > node.largeCommandBytesMax(runsScript: transaction.runsScript) {
            sessions[index].endTransaction()
            return reply(index) {
                $0.error("EXECABORT Transaction discarded because of: it is too large")
            }
        }
        let admission =
            bytes > node.limits.inlineCommandBytes
            ? node.admission(ofLargeCommand: bytes) : .admitted
        if admission == .refused {
            sessions[index].endTransaction()
            return reply(index) { $0.error(text: GrowthRefusal.transactionMemory.error) }
        }
        let mustWait =
            if let group { node.routes[group].byteCount >= node.limits.queueBytes } else {
                node.hasUncertainWrites(sessions[index].id)
            }
        if mustWait || admission == .mustWait {
            node.waiting.block(&sessions[index], now: now.boot)
            return nil
        }
        sessions[index].blockedSince = nil
        sessions[index].endTransaction()
        sessions[index].executing = transaction.countedIDs
        // Later commands must wait until the node has run its own commands of this transaction.
        sessions[index].completing = transaction.ownCommands.isEmpty ? nil : transaction
        guard let group else {
            coordinateTransaction(index, arguments, kind, now: now)
            return .started
        }
        let flags: LoggedCommand.Flags = transaction.runsScript ? node.scriptFlags : []
        if transaction.byteCount + watched.byteCount > node.limits.inlineCommandBytes {
            sessions[index].beginLargeCommand(to: group)
            sessions[index].startedAt = now.boot
            sendInFragments(
                index, LargeCommand.encode(arguments), kind, flags, tableID: Self.execID,
                group: group, now: now)
        } else {
            sessions[index].beginTransaction(in: group)
            enqueue(
                index, group, arguments, kind, command: Self.execID,
                flags: flags, isWrite: true, now: now)
        }
        return .started
    }

    private mutating func coordinateTransaction(
        _ index: Int, _ arguments: [[UInt8]], _ kind: CommandKind, now: ClockReading
    ) {
        let item = sessions[index].nextItem(Self.execID, now: now)
        let (flags, database) = (sessions[index].flags, sessions[index].database)
        sessions[index].beginTransaction(in: .undetermined)
        let packed = PackedRequest(arguments)
        node.coordinate(
            packed.request, kind, item, of: &sessions[index], flags: flags, database: database,
            now: now)
    }

    /// Runs the node's own commands of a transaction once the group has answered the others, and
    /// sends the client the complete reply.
    mutating func finishTransaction(_ index: Int, now: ClockReading) {
        guard let transaction = sessions[index].completing, let reply = transaction.groupReply
        else { return }
        sessions[index].completing = nil
        let whole = completed(index, transaction, reply, now: now)
        sessions[index].answer(whole.readable, to: sessions[index].order.next)
        sessions.markFlushing(index)
    }

    /// Merges the replies of the node's own commands into the group's reply.
    private mutating func completed(
        _ index: Int, _ transaction: TransactionQueue, _ reply: [UInt8], now: ClockReading
    ) -> ByteBuffer {
        // The commands write to the session's output, and CLIENT REPLY must not suppress their
        // replies here.
        var output = ByteBuffer()
        swap(&output, &sessions[index].output)
        let mode = sessions[index].replyMode
        sessions[index].replyMode = .on
        sessions[index].output.append("*\(transaction.commands.count)\r\n")
        var elements = ReplyElements(of: reply.span)
        for (position, id) in transaction.tableIDs.enumerated() {
            let element = elements.next()
            node.announce(&transaction.announcements, upTo: position)
            if let request = transaction.ownCommands[position] {
                let spec = CommandTable.all[Int(id)]
                guard case .node(let command) = spec.scope,
                    case .done(let kind)? = executeOnNode(index, command, request, spec, now: now)
                else {
                    invariantFailed("\(spec.name) waits within a transaction")
                }
                node.diagnostics.commands.answeredWithin(id, kind)
            } else if let element {
                sessions[index].output.append(element)
            } else {
                invariantFailed("a transaction's reply lacks an element")
            }
        }
        sessions[index].replyMode = mode
        swap(&output, &sessions[index].output)
        return output
    }

    /// Sends a command that the engine has composed, and that is too large for one log entry.
    mutating func sendInFragments(
        _ index: Int, _ command: SharedBytes, _ kind: CommandKind, _ flags: LoggedCommand.Flags,
        tableID: UInt16, group: GroupID, now: ClockReading
    ) {
        node.routes[group].addLargeCommand(
            command, kind, session: sessions[index].id,
            ticket: sessions[index].order.next,
            flags: sessions[index].flags.union(flags),
            database: sessions[index].database,
            slotsEnd: node.slotsEnd(for: kind, in: group),
            tableID: tableID, limits: node.limits, now: now.boot)
    }

    private static let execID = UInt16(NodeState.execID)
}
