internal import Bytes
internal import ClusterMode
internal import Commands
internal import NodeCore
internal import RESP
internal import Raft
internal import Replication
internal import Routing
internal import Settings

/// Decides who executes a command: the dispatcher itself, the engine, a group, or the coordinator.
extension Dispatcher {
    @inline(__always)
    mutating func route(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec, mayRead: Bool,
        _ router: inout Router, _ reads: inout ReadAccess, _ context: inout NodeContext
    ) -> Step {
        if spec.id == Self.readyID {
            return replyWhetherReady(&session, spec, reads.replicas, &context)
        }
        if context.isLoading, !spec.flags.contains(.loading) {
            return reject(&session, spec, Self.loadingError, &context)
        }
        switch spec.scope {
        case .keyed: break
        case .node(.ping): return ping(&session, request, spec, router, reads.replicas, &context)
        case .node(.publish(let kind)): return publish(&session, request, spec, kind, &context)
        case .node(let command): return passToEngine(&session, command, spec, &context)
        // With one group, SCRIPT LOAD may be pipelined. If the group splits meanwhile, the child fetches the script on
        // demand.
        case .everyGroup where spec.script == .loadScript && router.onlyDataGroup != nil:
            break
        case .everyGroup: return passToAllGroups(&session, spec, &context)
        case .container: invariantFailed("\(spec.name) was found without a subcommand")
        }
        return executeKeyed(
            &session, request, spec, keysOf: request, spec, mayRead: mayRead, &router, &reads,
            &context)
    }

    /// A command about the connection or the node continues in `Engine.executeOnNode`.
    private mutating func passToEngine(
        _ session: inout Session, _ command: NodeCommand, _ spec: CommandSpec,
        _ context: inout NodeContext
    ) -> Step {
        guard session.isSettled else { return .wait }
        if !context.access.isCurrent, command.needsCurrentUsers, context.whyNoMember == nil,
            !session.pipeline.changesSettings
        {
            guard let reason = session.pipeline.refusal.take() else {
                return blocked(&session, context)
            }
            session.pipeline.endNodeCommand()
            return replyInPlace(&session, spec, &context) { $0.error(text: reason) }
        }
        return .node
    }

    /// A command about the whole keyspace continues in `Clients.executeOnAllGroups`.
    private mutating func passToAllGroups(
        _ session: inout Session, _ spec: CommandSpec, _ context: inout NodeContext
    ) -> Step {
        guard session.isSettled else { return .wait }
        if !context.access.isCurrent, context.cluster.muteReason == nil,
            session.pipeline.refusal == nil
        {
            return blocked(&session, context)
        }
        return refuseForCapacity(&session, spec, isWrite: spec.isWrite, in: nil, &context) ?? .node
    }

    /// Sends a request to the group of its keys, or to the coordinator if they are in several.
    ///
    /// - Parameters:
    ///   - command: the command whose keys choose the group: the request itself, or the one inside SKEIN.ONCE.
    ///   - carried: the table entry of `command`.
    mutating func executeKeyed(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec, keysOf command: Request,
        _ carried: CommandSpec, mayRead: Bool, _ router: inout Router,
        _ reads: inout ReadAccess, _ context: inout NodeContext
    ) -> Step {
        if let step = awaitCluster(
            &session, spec, keysOf: command, carried, router, reads.replicas, &context)
        {
            return step
        }
        let owner: GroupID?
        // Clients cannot know where a tenant's group is.
        if session.isInClusterMode, !carried.hasOwnNamespace {
            ownSlots.refresh(reads.replicas, context)
            switch session.direct(
                command, carried, ownSlots: ownSlots, router, reads.replicas, context)
            {
            case .here(let group):
                owner =
                    context.configuration.crossSlot
                        && router.group(of: command, carried, context) == nil ? nil : group
            case .refused(let text):
                return reject(&session, spec, text: text, &context)
            }
        } else {
            owner = router.group(of: command, carried, context)
        }
        return send(
            &session, request, spec, carried, to: owner, mayRead: mayRead, &router, &reads,
            &context)
    }

    /// Holds a command until this node can route it, and refuses it if that takes too long or the node is not a member.
    /// Returns nil if it may proceed.
    @inline(__always)
    private mutating func awaitCluster(
        _ session: inout Session, _ spec: CommandSpec, keysOf command: Request,
        _ carried: CommandSpec,
        _ router: borrowing Router, _ replicas: borrowing LocalReplicas,
        _ context: inout NodeContext
    ) -> Step? {
        if let reason = session.pipeline.refusal {
            guard session.isSettled else { return .wait }
            session.pipeline.refusal = nil
            return replyInPlace(&session, spec, &context) { $0.error(text: reason) }
        }
        if let reason = context.cluster.muteReason {
            let moved =
                session.isInClusterMode
                ? Redirects.lastRedirect(
                    of: command, carried, secure: session.info.isSecure, router, replicas, context)
                : nil
            return replyInPlace(&session, spec, &context) {
                $0.error(text: moved ?? "CLUSTERDOWN \(reason)")
            }
        }
        return router.hasDataGroups && context.access.isCurrent ? nil : blocked(&session, context)
    }

    /// Takes the path for the kind of command: cross-group (`owner` is nil), blocking, script, write or read.
    @inline(__always)
    private mutating func send(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec, _ carried: CommandSpec,
        to owner: GroupID?, mayRead: Bool, _ router: inout Router, _ reads: inout ReadAccess,
        _ context: inout NodeContext
    ) -> Step {
        guard owner != nil || session.maySpanGroups(context) else {
            return replyInPlace(&session, spec, &context) { $0.error(Redirects.crossSlot) }
        }
        if let refused = refuseForCapacity(
            &session, carried, isWrite: spec.isWrite, in: owner, &context)
        {
            return refused
        }
        guard let group = owner else {
            return beginCoordinated(&session, request, spec, &router, &context)
        }
        if let script = router.busyScript(in: group, reads.replicas, context) {
            return reject(&session, spec, script.busyError, &context)
        }
        if let batch = session.pipeline.batch {
            return add(to: batch, &session, request, spec, &context)
        }
        if spec.mayWait(request) {
            return waitForElements(&session, request, spec, group: group, &router, &context)
        }
        if spec.runsScript {
            return sendScript(
                &session, request, spec, group: group, mayRead: mayRead, &router, &reads,
                &context)
        }
        if spec.isWrite {
            return queueWrite(
                &session, request, spec, runsScript: carried.script != nil, group: group, &router,
                &context)
        }
        if spec.traits.contains(.deferred) {
            return deferRead(
                &session, request, spec, group: group, mayRead: mayRead, &router, &reads, &context)
        }
        return read(
            &session, request, spec, group: group, mayRead: mayRead, &router, &reads, &context)
    }
}
