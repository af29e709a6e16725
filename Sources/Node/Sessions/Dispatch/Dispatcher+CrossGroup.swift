internal import AccessControl
internal import Bytes
internal import Commands
internal import NodeCore
internal import RESP
internal import Replication
internal import Routing
internal import Slots

/// Commands whose keys are in several groups go to the `Coordinator`.
extension Dispatcher {
    /// Starts the session's next command as a cross-group transaction, once all earlier commands have their replies.
    mutating func beginCoordinated(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec, _ router: inout Router,
        _ context: inout NodeContext
    ) -> Step {
        guard session.isSettled else { return .wait }
        if router.hasUncertainWrites(session.id) { return blocked(&session, context) }
        if spec.script != nil, request.argumentBytes > EngineLimits.scriptCommandBytes {
            writeReply(to: &session, &context) { $0.error("ERR The command is too large") }
            return .done
        }
        guard request.argumentBytes <= context.capacity.memory.largeCommandBytes else {
            return reject(&session, spec, AllocationBudget.error, &context)
        }
        var waitsUntil: Instant?
        if spec.mayWait(request) {
            if let refused = refuseLongWaiter(&session, request, spec, &context) { return refused }
            session.pipeline.blockedIn = request.copied
            waitsUntil =
                session.input.hasEnded
                ? context.now.boot
                : Self.timeout(of: request, spec).map { context.now.boot + $0 } ?? .distantFuture
        }
        if waitsUntil == nil {
            var bytes = ByteBuffer()
            CommandLog.abbreviate(request, into: &bytes)
            session.pipeline.abbreviated = bytes.copyBytes()
        }
        let item = session.nextItem(UInt16(spec.id), now: context.now)
        context.diagnostics.commands.step(spec.id)
        session.pipeline.begin(.writes, .undetermined)
        coordinate(
            request, spec.id == CommandTable.onceID ? .once : .command, item, of: &session,
            flags: session.flags,
            database: session.database, waitsUntil: waitsUntil, &router, &context)
        return .done
    }

    /// Gives a command that is in flight to the coordinator.
    ///
    /// - Parameter scriptSlots: the slots whose keys scripts may use.
    func coordinate(
        _ request: Request, _ kind: CommandKind, _ item: CommandQueue.Item,
        of session: inout Session, flags: LoggedCommand.Flags, database: Int,
        waitsUntil: Instant? = nil, scriptSlots: SlotRange = .all, _ router: inout Router,
        _ context: inout NodeContext
    ) {
        let job = router.beginJob(
            request, kind, item, flags: flags, database: database, waitsUntil: waitsUntil,
            scriptSlots: scriptSlots,
            isMonitored: !monitors.isEmpty, user: session.login.scriptUser, &context)
        session.pipeline.coordinated(as: job, isBlocking: waitsUntil != nil)
    }
}

extension Session {
    /// The queue item that represents the session's next command at the coordinator.
    func nextItem(_ command: UInt16, now: ClockReading) -> CommandQueue.Item {
        CommandQueue.Item(
            session: id, ticket: pipeline.nextTicket, command: command,
            queuedAt: now.boot)
    }
}
