internal import Access
internal import Bytes
internal import Commands
internal import Configuration
internal import DequeModule
internal import NodeCore
internal import RESP

/// What this node keeps about logins and refusals.
struct Gatekeeper {
    var throttle = LoginThrottle()
    var denials = DenialLog()
    /// For SKEIN.PROXY: the logins that gateways have granted, and how often the users have changed.
    var grants = LoginGrants()
    var userChanges: Int64 = 0
    var audit: AuditTrail
    /// The clients without a user, oldest first. Some may have logged in or gone since.
    var anonymous = Deque<SessionID>()
    var anonymousCount = 0
    /// The input and output that they hold.
    var anonymousBytes = 0
    /// `acl-max-staleness` has passed: every command is checked, and most are refused.
    var isStale = false
    /// For ACL GENPASS.
    var generatedPasswords: UInt64 = 0
    /// What scripts were denied, and their flushes or, with an audit log, all calls: from the reply that is being delivered.
    var scriptDenials: [Denial] = []
    var scriptCalls: [CallReport.Count] = []
}

/// The permission check. Every command of a client passes it once before it is executed or queued, and again at EXEC.
/// `ScriptCommands` checks what scripts call.
extension Dispatcher {
    /// Refuses a command that the client may not run; nil if it may proceed.
    mutating func refuseUnauthorized(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec,
        _ context: inout NodeContext
    ) -> Step? {
        guard !spec.flags.contains(.noAuth) else { return nil }
        let denial = session.login.denial(of: request, spec, mayBlock: session.transaction == nil)
        let error =
            session.login.user == nil
            ? Login.required.description
            : denial?.error(for: session.login.name)
                ?? (gate.isStale && Self.needsCurrentUsers(request, spec) ? Login.stale : nil)
        guard let error, denial?.isLate != true || session.transaction == nil else { return nil }
        let isExec =
            spec.id == Self.execID
            || spec.id == CommandTable.onceID
                && request.matches(CommandTable.onceCommandStart, "exec")
        let step = replyInPlace(&session, spec, isRejection: true, &context) {
            $0.error(text: isExec ? "EXECABORT Transaction discarded because of: \(error)" : error)
        }
        guard case .done = step else { return step }
        session.login.wasRefused = true
        // The command may have begun before its permission was withdrawn.
        session.pipeline.endNodeCommand()
        if let denial {
            note(
                denial, in: session.transaction == nil ? "toplevel" : "multi", of: &session,
                &context)
        } else {
            gate.audit.record(
                "denied", result: session.login.user == nil ? "no login" : "stale users",
                user: session.login.user?.name ?? [],
                [("object", AuditTrail.json(spec.name.description.utf8))], of: session.audited,
                context)
        }
        if isExec { session.endTransaction() } else { session.transaction?.isSpoiled = true }
        return step
    }

    /// Whether a command is refused beyond `acl-max-staleness`. An operator must still be able to see what is wrong.
    private static func needsCurrentUsers(_ request: Request, _ spec: CommandSpec) -> Bool {
        switch spec.scope {
        case .node(.ping), .node(.info), .node(.status), .node(.nodes), .node(.metrics),
            .node(.events), .node(.sessionHelp):
            return false
        case .node(.ask):
            let inner = request.dropFirst(2)
            guard case .found(let carried) = CommandTable.resolve(inner),
                carried.carriedCommandStart == nil
            else { return true }
            return needsCurrentUsers(inner, carried)
        default: return true
        }
    }

    /// Records a denial in ACL LOG, the audit log and INFO.
    ///
    /// - Parameter place: `toplevel`, `multi` or `lua`.
    mutating func note(
        _ denial: Denial, in place: String, of session: inout Session, _ context: inout NodeContext
    ) {
        let (reason, event): (String, EventCounts.Event) =
            switch denial.kind {
            case .command: ("command", .deniedCommands)
            case .key, .sortBy, .sortGet: ("key", .deniedKeys)
            case .channel: ("channel", .deniedChannels)
            }
        context.diagnostics.count(event)
        gate.audit.record(
            "denied", result: reason, user: session.login.name,
            [("object", AuditTrail.json(denial.object)), ("context", AuditTrail.json(place.utf8))],
            of: session.audited, context)
        guard !denial.isLate else { return }
        gate.denials.add(
            DenialLog.Event(
                reason: reason, context: place, object: Array(denial.object.prefix(1024)),
                user: session.login.name),
            client: describe(session, context), limit: context.configuration.access.logLength,
            now: context.now)
    }

    /// Checks the queued commands again at EXEC. As in Redis, one that is no longer permitted fails alone.
    mutating func recheck(
        _ transaction: TransactionQueue, of session: inout Session, _ context: inout NodeContext
    ) {
        guard let user = session.login.scriptUser else { return }
        for position in transaction.commands.indices where transaction.refusals[position] == nil {
            guard let denial = transaction.withRequest(at: position, { user.denial(of: $0, $1) })
            else { continue }
            note(denial, in: "multi", of: &session, &context)
            transaction.refuse(position, denial.transactionError(for: user.name))
        }
    }

    /// Gives the client a user, or takes it away.
    mutating func setUser(
        _ user: User?, _ proof: Login.Proof, of session: inout Session, now: Instant
    ) {
        if (session.login.user == nil) != (user == nil) {
            gate.anonymousCount += user == nil ? 1 : -1
        }
        if user == nil, session.login.user != nil {
            gate.anonymous.append(session.id)
            session.login.anonymousSince = now
        }
        gate.anonymousBytes -= session.login.countedBytes
        session.login.countedBytes = 0
        session.login.set(user)
        session.login.proof = proof
        session.input.isUnauthenticated = user == nil
        session.input.parser.limits.isUnauthenticated = user == nil
    }
}
