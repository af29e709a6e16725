internal import Bytes
internal import Commands
internal import NodeCore
internal import PubSub
internal import RESP
internal import Routing

/// PING, PUBLISH, SKEIN.TAG and SKEIN.READY: the node commands that are too frequent to be copied for the engine.
extension Dispatcher {
    func ping(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec,
        _ router: borrowing Router, _ replicas: borrowing LocalReplicas,
        _ context: inout NodeContext
    ) -> Step {
        if let error = busyError(router, replicas, context) {
            return refuse(&session, spec, error, &context)
        }
        guard session.pipeline.wait == .nothing else { return .wait }
        let isProvisional = session.leaseMark != nil
        let isSubscribed = session.subscriptions != nil && session.resp == .two
        let kind = writeReply(to: &session, isProvisional: isProvisional, &context) { reply in
            switch request.count {
            case 1...2 where isSubscribed:
                reply.array(2)
                reply.bulk("pong")
                if request.count == 2 { reply.bulk(request[1]) } else { reply.bulk("") }
            case 1: reply.simple("PONG")
            case 2: reply.bulk(request[1])
            default: reply.error("ERR wrong number of arguments for 'ping' command")
            }
        }
        context.diagnostics.commands.servedInPlace(spec.id, kind, isProvisional: isProvisional)
        return .done
    }

    /// Executes PUBLISH or SPUBLISH. The message is sent at the end of the turn.
    mutating func publish(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec, _ kind: TopicKind,
        _ context: inout NodeContext
    ) -> Step {
        guard session.isSettled else { return .wait }
        // Backpressure: continue next turn, after this turn's messages are delivered.
        if bus.pushes.byteCount > EngineLimits.pushedBytesPerTurn { return .held }
        if let reason = context.cluster.muteReason {
            return replyInPlace(&session, spec, &context) {
                $0.error(text: "CLUSTERDOWN \(reason)")
            }
        }
        // Nobody waits for peers that are down.
        bus.releaseMessages(&context)
        let waited =
            session.pipeline.refusal == nil ? session.pipeline.waited(now: context.now.boot) : nil
        if bus.mustWaitToPublish(after: waited, context) { return blocked(&session, context) }
        session.pipeline.refusal = nil
        let count = bus.publish(request[2], to: request[1], kind, &context)
        return replyInPlace(&session, spec, &context) { $0.integer(Int64(count)) }
    }

    /// SKEIN.TAG. With NOREPLY it does not wait for earlier commands, so that it costs a pipeline nothing.
    @inline(never)
    func tag(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec,
        _ context: inout NodeContext
    ) -> Step {
        guard let (tag, wantsReply) = RequestTags.parse(request),
            tag.trace == nil || session.resp == .three
        else { return replyInPlace(&session, spec, &context) { $0.error(RequestTags.syntaxError) } }
        // These wait for more than their tickets tell.
        guard session.pipeline.wait == .nothing || session.pipeline.wait == .replies else {
            return .wait
        }
        if wantsReply {
            guard case .done = replyInPlace(&session, spec, &context, { $0.ok() }) else {
                return .wait
            }
        }
        session.info.tags.add(
            tag, for: session.pipeline.nextTicket, oldest: session.pipeline.order.next)
        if tag.trace != nil {
            context.diagnostics.commandLog.trace(session.id, now: context.now.boot)
        }
        return .done
    }

    static let readyID = CommandTable.all.first { $0.name.description == "skein.ready" }!.id

    /// SKEIN.READY
    func replyWhetherReady(
        _ session: inout Session, _ spec: CommandSpec, _ replicas: borrowing LocalReplicas,
        _ context: inout NodeContext
    ) -> Step {
        if !context.isLoading, let reason = whyNotReady(replicas, context) {
            return replyInPlace(&session, spec, &context) {
                $0.error(text: "CLUSTERDOWN \(reason)")
            }
        }
        if context.isLoading || context.isStarting {
            return reject(&session, spec, Self.loadingError, &context)
        }
        return replyInPlace(&session, spec, &context) { $0.ok() }
    }

    /// Why clients should use another node; nil if this one is ready.
    func whyNotReady(_ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext)
        -> String?
    {
        if let reason = context.whyNoMember { return reason }
        if context.isShuttingDown { return "this node is shutting down" }
        return context.reachesQuorum(replicas)
            ? nil : "this node reaches neither a majority of the nodes nor a leader"
    }
}
