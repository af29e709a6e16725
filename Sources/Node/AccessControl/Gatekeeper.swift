public import Access
public import Bytes
public import Commands
public import NodeCore
public import RESP
public import Settings

/// Decides who this node's clients are and what they may do, and keeps the record of it. The users themselves are the
/// cluster's (`AccessState`), and each connection holds its own `Login`.
public struct Gatekeeper {
    public var audit: AuditTrail
    public var unauthenticated = UnauthenticatedClients()
    /// For SKEIN.PROXY: the logins that gateways have granted, and how often the users have changed.
    public var grants = LoginGrants()
    public var userChanges: Int64 = 0
    /// The version of the cluster's settings whose users the connections have.
    public var settingsVersion: UInt64?
    /// `acl-max-staleness` has passed: every command is checked, and most are refused.
    public private(set) var isStale = false
    /// When `isStale` begins; nil while the users are confirmed.
    private var staleAt: Instant?
    public internal(set) var tokens = TokenRenewals()
    var throttle = LoginThrottle()
    var denials = DenialLog()
    /// For ACL GENPASS.
    var generatedPasswords: UInt64 = 0

    public init(_ directives: AccessDirectives) { audit = AuditTrail(directives) }

    /// The permission check. Returns the error, with the denial if the user's rules are the reason; nil if the command may
    /// proceed. It can be skipped unless `login.needsCheck` or `isStale`.
    public func refusal(
        of request: Request, _ spec: CommandSpec, for login: Login, inTransaction: Bool
    ) -> (error: String, denial: Denial?)? {
        guard !spec.flags.contains(.noAuth) else { return nil }
        guard login.user != nil else { return (Login.required.description, nil) }
        guard let denial = login.denial(of: request, spec, mayBlock: !inTransaction) else {
            return isStale && Self.needsCurrentUsers(request, spec) ? (Login.stale, nil) : nil
        }
        return denial.isLate && inTransaction ? nil : (denial.error(for: login.name), denial)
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
    /// - Parameter description: the client's line of CLIENT LIST.
    public mutating func record(
        _ denial: Denial, at site: CallSite, of client: AuditTrail.Client, description: String,
        _ context: inout NodeContext
    ) {
        let (reason, event): (String, EventCounts.Event) =
            switch denial.kind {
            case .command: ("command", .deniedCommands)
            case .key, .sortBy, .sortGet: ("key", .deniedKeys)
            case .channel: ("channel", .deniedChannels)
            }
        context.diagnostics.count(event)
        audit.record(
            "denied", result: reason, user: client.user,
            [("object", AuditTrail.json(denial.object)), ("context", "\"\(site.rawValue)\"")],
            of: client, context)
        guard !denial.isLate else { return }
        denials.add(
            DenialLog.Event(
                reason: reason, site: site, object: Array(denial.object.prefix(1024)),
                user: client.user),
            client: description, limit: context.configuration.access.logLength, now: context.now)
    }

    /// Enforces `acl-max-staleness`. Call this in every turn. Returns whether the users have just become stale.
    public mutating func expireUsers(_ context: inout NodeContext) -> Bool {
        let seconds = context.configuration.access.stalenessSeconds
        let wasStale = isStale
        let now = context.now.boot
        if seconds == 0 || context.hasConfirmedUsers(within: .seconds(Int64(seconds))) {
            staleAt = nil
        } else if staleAt == nil {
            // A node that was frozen has had no chance to reach its peers, and replies to pops may be on their way.
            staleAt = context.hasJustResumed(now: now) ? now + EngineLimits.standstill : now
        }
        isStale = staleAt.map { $0 <= now } ?? false
        guard isStale, !wasStale else { return false }
        context.log(
            .warning,
            "users-stale reason=\"no majority within acl-max-staleness\" effect=\"clients are refused\""
        )
        return true
    }

    /// When `expireUsers` is due, unless a majority confirms the users first.
    public func nextDeadline(_ context: borrowing NodeContext) -> Instant {
        let seconds = context.configuration.access.stalenessSeconds
        let deadline = staleAt ?? context.access.expiry(after: .seconds(Int64(seconds)))
        return seconds > 0 && deadline > context.now.boot ? deadline : .distantFuture
    }
}

/// Where a command was called, as the logs name it.
public enum CallSite: String { case toplevel, multi, lua }
