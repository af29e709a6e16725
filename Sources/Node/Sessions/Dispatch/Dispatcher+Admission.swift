internal import Access
internal import AccessControl
internal import Bytes
internal import Commands
internal import NodeCore
internal import RESP
internal import Raft
internal import Replication
internal import Routing
internal import Settings

/// The stages of `executeOne` that refuse or hold a command whatever its keys are.
extension Dispatcher {
    /// Refuses an unknown command, or one with the wrong number of arguments.
    @inline(never)
    func refuseUnresolved(
        _ session: inout Session, _ request: Request, _ resolution: CommandTable.Resolution,
        _ context: inout NodeContext
    ) -> Step {
        if Self.isHTTP(request) { return refuseHTTP(&session, &context) }
        var spec: CommandSpec?
        if case .wrongArity(let refused) = resolution { spec = refused }
        if let spec, spec.id == Self.execID { return refuseExec(&session, spec, &context) }
        let step = replyInPlace(&session, spec, isRejection: true, &context) {
            CommandTable.writeError(resolution, request, to: &$0)
        }
        if case .done = step { session.transaction?.isSpoiled = true }
        return step
    }

    /// Whether the request is a line of HTTP. A web page can make a browser send commands hidden in
    /// the body of an HTTP request, which starts with one of these lines.
    private static func isHTTP(_ request: Request) -> Bool {
        request.matches(0, "post") || request.matches(0, "host:")
    }

    /// Closes the connection without a reply, as Redis does, before the body of the HTTP request is
    /// executed.
    private func refuseHTTP(_ session: inout Session, _ context: inout NodeContext) -> Step {
        guard session.isSettled else { return .wait }
        context.log(
            .warning,
            "client-closed addr=\(session.info.address) reason=\"HTTP: perhaps an attack through a browser\""
        )
        session.discardOutput()
        session.isClosing = true
        return .done
    }

    /// Applies the restrictions of the front end's port, subscriptions, CLIENT PAUSE, imports and `enable-debug-command`, in that order. Returns
    /// nil if the command may proceed.
    @inline(__always)
    func restrict(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec,
        _ context: inout NodeContext
    )
        -> Step?
    {
        if session.info.source == .unverified, !Self.isProxy(spec) {
            return reject(&session, spec, "ERR This port is only for the etcd front end", &context)
        }
        if session.subscriptions != nil, session.resp == .two, !Self.isForSubscribers(spec) {
            return reject(
                &session, spec,
                text:
                    "ERR Can't execute '\(spec.name)': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context",
                &context)
        }
        if pause.isActive || context.configuration.acceptsOnlyImporter
            || session.migration.importID != nil || session.migration.hasReadOnlyScripts,
            let step = restrictByPauseOrImport(&session, request, spec, &context)
        {
            return step
        }
        if case .node(.debug) = spec.scope, !mayDebug(session, context) {
            return refuse(&session, spec, Self.debugRefusal, &context)
        }
        return nil
    }

    private static func isProxy(_ spec: CommandSpec) -> Bool {
        if case .node(.proxy) = spec.scope { true } else { false }
    }

    /// Whether a subscribed client may use the command in RESP2, which cannot tell messages from
    /// replies.
    private static func isForSubscribers(_ spec: CommandSpec) -> Bool {
        switch spec.scope {
        case .node(.subscribe), .node(.unsubscribe), .node(.ping), .node(.quit), .node(.reset): true
        default: false
        }
    }

    /// Holds a command during CLIENT PAUSE, or refuses a write because of an import. Returns nil if it may proceed.
    private func restrictByPauseOrImport(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec,
        _ context: inout NodeContext
    ) -> Step? {
        let specs =
            spec.id == Self.execID
            ? (session.transaction?.tableIDs ?? []).map { CommandTable.all[Int($0)] } : [spec]
        // CLIENT PAUSE is for Redis's clients. Only a node that is about to leave holds etcd's writes, too.
        let isClient = session.info.source == .client
        if pause.isActive, !session.migration.isReplica, isClient || pause.departure != nil,
            pause.holdsAll && isClient
                || !spec.traits.contains(.ignoresWritePause)
                    && specs.contains(where: { $0.hasEffect && !$0.flags.contains(.readonly) })
        {
            session.input.isPostponed = true
            session.input.postponedAt = min(session.input.postponedAt, context.now.boot)
            return .wait
        }
        // As on a replica of Redis, a script fails only when it tries to write.
        let admitsScripts =
            context.configuration.acceptsOnlyImporter && session.migration.importID == nil
        session.migration.hasReadOnlyScripts = admitsScripts
        let changesKeys = specs.contains { $0.changesKeys && !(admitsScripts && $0.runsScript) }
        let error: StaticString
        switch session.migration.importID {
        case nil where context.configuration.isStandby && changesKeys:
            error = "READONLY This cluster is a standby, and takes no writes until 'skein promote'."
        case nil where context.configuration.isStandby && spec.hasOwnNamespace:
            guard let refusal = spec.namespace?.refusalOnStandby(of: spec) else { return nil }
            error = refusal
        case nil where context.configuration.importMode && changesKeys:
            error = CommandSpec.importModeError
        // This saves a log entry. The groups have the last word.
        case let id? where id < context.access.importID && changesKeys:
            error = ImportFence.endedError
        case .some
        where Self.isFollowerOnly(request, spec)
            && session.login.name != Array(HostSecrets.followerUser.utf8):
            error = CommandSpec.followerOnlyError
        // It could be served after the import has ended.
        case .some where spec.flags.contains(.blocking) && session.transaction == nil:
            error = "ERR An importer may send blocking commands only in a transaction"
        default: return nil
        }
        let step = refuse(&session, spec, error, &context)
        if case .done = step, spec.id == Self.execID { session.endTransaction() }
        return step
    }

    /// Looks into SKEIN.ONCE, too.
    private static func isFollowerOnly(_ request: Request, _ spec: CommandSpec) -> Bool {
        guard spec.id == CommandTable.onceID else { return spec.traits.contains(.followerOnly) }
        for inner in CommandTable.all where inner.traits.contains(.followerOnly) {
            if request.matches(CommandTable.onceCommandStart, inner.name) { return true }
        }
        return false
    }

    /// Whether `enable-debug-command` allows DEBUG on this connection.
    private func mayDebug(_ session: borrowing Session, _ context: borrowing NodeContext) -> Bool {
        switch context.configuration.enableDebugCommand {
        case .yes: true
        case .no: false
        case .local:
            session.info.address.hasPrefix("127.0.0.1:") || session.info.address.hasPrefix("[::1]:")
        }
    }

    private static let debugRefusal: StaticString =
        "ERR DEBUG command not allowed. Start the node with enable-debug-command yes, or with local for local connections only"

    /// With one group, a slow script holds up everything, and PING and MULTI say so as in Redis.
    func busyError(
        _ router: borrowing Router, _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext
    ) -> StaticString? {
        guard let group = router.onlyDataGroup else { return nil }
        return router.busyScript(in: group, replicas, context)?.busyError
    }

    static let loadingError: StaticString = "LOADING Redis is loading the dataset in memory"

    /// Refuses a write when the disk has no space for it. Returns nil if the command may proceed.
    func refuseForCapacity(
        _ session: inout Session, _ spec: CommandSpec, isWrite: Bool, in group: GroupID?,
        _ context: inout NodeContext
    ) -> Step? {
        guard isWrite,
            let refusal = context.diskRefusal(adds: spec.flags.contains(.denyoom), in: group)
        else {
            return nil
        }
        return reject(&session, spec, text: refusal.error, &context)
    }
}
