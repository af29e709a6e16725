internal import AccessControl
internal import Bytes
internal import ChangeConsumers
internal import Commands
internal import NodeCore
internal import RESP
internal import Replication

/// The last stage of the dispatch. `Clients.endCommand` does the same for the commands that the engine executes.
extension Dispatcher {
    /// Reports an accepted command to everything that watches commands.
    @inline(__always)
    mutating func record(
        _ parser: borrowing RequestParser, _ input: Span<UInt8>, replyBytes: Int,
        of session: inout Session, _ context: inout NodeContext
    ) {
        if !monitors.isEmpty || gate.audit.isOn || consumers.tracker.isActive || hotKeys.isActive {
            observe(parser.request(over: input), of: &session, context)
        }
        if traffic.isActive, traffic.sampler.countCommand() {
            sampleTraffic(input, of: session, context)
        }
        if let keyProfile, session.transaction == nil, !session.input.wasDenied {
            keyProfile.note(
                parser.request(over: input), replyBytes: replyBytes, of: session, context)
        }
        noteForCommandLog(parser, input, replyBytes: replyBytes, of: session, &context)
        if !session.info.tags.isEmpty {
            session.info.tags.endCommand(nextTicket: session.pipeline.nextTicket)
        }
        session.pipeline.blockedSince = nil
        session.info.commands += 1
    }

    /// Shows a command that was accepted to the monitors, the audit log, the tracker and the sampler of keys.
    private mutating func observe(
        _ request: Request, of session: inout Session, _ context: borrowing NodeContext
    ) {
        guard !session.input.wasDenied, !request.matches(0, "skein.tag") else { return }
        if hotKeys.isActive, session.transaction == nil,
            let weight = hotKeys.weight(isCrossGroup: session.pipeline.job != nil)
        {
            hotKeys.note(request, weight)
        }
        if !monitors.isEmpty, session.transaction == nil { show(request, of: &session, context) }
        if consumers.tracker.isActive, session.transaction == nil {
            if case .found(let spec) = CommandTable.resolve(request) {
                consumers.tracker.note(
                    request, spec, of: session.tracking, nextTicket: session.pipeline.nextTicket)
            }
            session.tracking?.isExcepted = false
        }
        if gate.audit.isOn, case .found(let spec) = CommandTable.resolve(request) {
            gate.audit.record(
                request, spec, result: session.transaction == nil ? "accepted" : "queued",
                of: session.audited, context)
        }
    }

    /// Offers a large request to the command log, and a command that was served in place.
    @inline(__always)
    private func noteForCommandLog(
        _ parser: borrowing RequestParser, _ input: Span<UInt8>, replyBytes: Int,
        of session: borrowing Session, _ context: inout NodeContext
    ) {
        let now = context.now.boot
        if parser.consumed >= context.diagnostics.commandLog.requestBytesMin {
            context.diagnostics.commandLog.add(
                large: parser.request(over: input), bytes: parser.consumed, of: session.id, now: now
            )
        }
        guard replyBytes > 0, session.transaction == nil, let command = session.info.lastCommand,
            context.diagnostics.commandLog.wants(
                command, waited: .seconds(0), replyBytes: replyBytes, of: session.id)
        else { return }
        context.diagnostics.commandLog.add(
            CommandLog.Call(
                of: session.id, since: now, repliedAt: now, replyBytes: replyBytes,
                tag: session.info.tags[session.pipeline.nextTicket]),
            parser.request(over: input))
    }
}
