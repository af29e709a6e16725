internal import Access
internal import AccessControl
internal import Bytes
internal import ChangeConsumers
internal import Commands
internal import NodeCore
internal import PubSub
internal import RESP
internal import Raft
internal import Replication
internal import Routing

/// Scripts that do not write are reads: see `ScriptRunner+Reads`.
extension Dispatcher {
    /// Sends EVAL, EVALSHA, FCALL or a read-only variant as a read if it is likely to be one, and otherwise as a write.
    mutating func sendScript(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec, group: GroupID,
        mayRead: Bool, _ router: inout Router, _ reads: inout ReadAccess,
        _ context: inout NodeContext
    ) -> Step {
        let slot = spec.flags.contains(.readonly) ? nil : ScriptWriteStatistics.slot(of: request)
        // A script that may write is refused when memory is short, whether it does or not.
        var isRead =
            slot.map { habits.isRead($0) && context.growthRefusal(in: group) == nil } ?? true
        // Reads have no flag that asks for the trace of a script's calls.
        if !monitors.isEmpty
            || encodedArgumentsCount(of: request) > context.limits.inlineCommandBytes
        {
            isRead = false
        }
        if isRead, session.pipeline.wait == .nothing, reads.replicas.contains(group),
            reads.replicas[group].canReadByLease(now: context.now.boot, liveness: context.liveness)
        {
            guard mayRead else { return .held }
            if readInPlace(&session, request, spec, group: group, &reads, &context) {
                return .done
            }
            if let slot { habits.noteMiss(slot) }
        } else if isRead, session.pipeline.inProgress.count(.writes, group) == 0 {
            return queueRead(
                &session, request, spec, group: group, &router, reads.replicas, &context)
        }
        let ticket = session.pipeline.nextTicket
        let step = queueWrite(
            &session, request, spec, runsScript: true, group: group, &router, &context)
        if case .done = step, let slot, session.pipeline.inFlight == 1 {
            session.pipeline.observedScript = (slot, ticket)
        }
        return step
    }

    /// Reports and removes what precedes the reply of a script that was read in place.
    ///
    /// - Parameter start: where that begins in the session's output.
    mutating func takeAnnouncement(
        from start: Int, of session: inout Session, _ context: inout NodeContext
    ) {
        guard
            Announcement.bytes(aheadOf: session.output.readable.extracting(droppingFirst: start))
                > 0
        else { return }
        let bytes = session.output.readable.extracting(droppingFirst: start).copied
        let ahead = Announcement.bytes(aheadOf: bytes.span)
        session.output.truncate(to: start)
        session.output.append(bytes.span.extracting(droppingFirst: ahead))
        let calls = announce(bytes.span.extracting(first: ahead), within: nil, &context)
        audit(calls, of: &session, &context)
    }

    /// What a client's scripts were denied, and those of their calls that the audit trail records.
    struct AuditedCalls {
        var denials: [Denial] = []
        var counts: [CallReport.Count] = []
        /// Whether they have called a command that writes or publishes.
        var hasEffect = false
    }

    mutating func audit(
        _ calls: AuditedCalls, of session: inout Session, _ context: inout NodeContext
    ) {
        for denial in calls.denials { note(denial, at: .lua, of: &session, &context) }
        for count in calls.counts { gate.audit.record(count, of: session.audited, &context) }
    }

    /// Reports the script calls and publishes the messages that precede a reply.
    ///
    /// - Parameter transaction: the client's transaction, if its node-local commands have yet to run. They may also
    ///   publish, and all messages must stay in order.
    mutating func announce(
        _ ahead: Span<UInt8>, within transaction: TransactionQueue?, _ context: inout NodeContext
    ) -> AuditedCalls {
        let encoded = Announcement.calls(in: ahead)
        let calls = encoded.isEmpty ? AuditedCalls() : report(scriptCalls: encoded, &context)
        let list = Announcement.list(in: ahead)
        guard !list.isEmpty else { return calls }
        if let transaction {
            transaction.announcements.append(list)
        } else {
            var list = ByteBuffer(copying: list)
            bus.announce(&list, &context)
        }
        return calls
    }

    /// Counts the commands that a client's scripts have called, and shows them to the monitors.
    private mutating func report(scriptCalls encoded: Span<UInt8>, _ context: inout NodeContext)
        -> AuditedCalls
    {
        var calls = AuditedCalls()
        var reader = ByteReader(encoded)
        let isAudited = gate.audit.isOn
        do throws(DecodeError) {
            try CallReport.readCounts(from: &reader) {
                context.diagnostics.commands.add($0)
                if AuditTrail.recordsCalls(of: $0.command, isOn: isAudited) {
                    calls.counts.append($0)
                }
                if CommandTable.all[$0.command].hasEffect { calls.hasEffect = true }
            }
            while reader.remaining > 0 {
                let line = try reader.readLengthPrefixed()
                if line.count >= 2, line[0] == 0, let kind = Denial.Kind(rawValue: line[1]) {
                    calls.denials.append(Denial(kind, line.extracting(droppingFirst: 2).copied))
                } else if !monitors.isEmpty {
                    show(line, context)
                }
            }
        } catch {
            context.fail("the calls of a script cannot be read: \(error)")
        }
        return calls
    }

    /// The flags of a client's command that runs scripts.
    func scriptFlags(of session: borrowing Session) -> LoggedCommand.Flags {
        [
            .scripted, monitors.isEmpty ? [] : .monitored,
            LoggedCommand.Flags(user: session.login.scriptUser?.number ?? 0),
            session.tracking.flatMap { $0.options.ignoresOwnWrites ? $0.scriptFlags : nil } ?? [],
        ]
    }
}
