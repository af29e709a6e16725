internal import Access
internal import AccessControl
public import Bytes
public import CommandTasks
public import Commands
internal import Cryptography
public import NodeCore
public import RESP
internal import Settings

/// Authentication, and the limits on unauthenticated clients.
extension Clients {
    /// Logs a new connection in as the user that its verified certificate names, if that user exists and is enabled.
    public mutating func logIn(
        _ session: SessionID, byCertificate name: [UInt8], _ context: inout NodeContext
    ) {
        guard let index = sessions.index(of: session) else { return }
        _ = logIn(index, asVerified: name, method: "certificate", context)
    }

    private mutating func logIn(
        _ index: Int, asVerified name: Word, method: String, _ context: borrowing NodeContext
    ) -> Bool {
        dispatcher.gate.logIn(
            sessions[index].audited, asVerified: name, method: method, &sessions[index].login,
            context)
    }

    /// Executes `AUTH [user] password`.
    public mutating func logIn(_ index: Int, _ request: NodeRequest, _ context: inout NodeContext)
        -> NodeCommandStep?
    {
        guard request.count <= 3 else { return reply(index, "ERR syntax error", &context) }
        if request.count == 2, context.access.users[User.defaultName]?.rules.needsNoPassword == true
        {
            return reply(index, &context) { $0.error(Login.noPassword) }
        }
        let name = request.count == 3 ? request.arguments[1] : User.defaultName
        switch attempt(
            index, name, request.arguments[request.count - 1], command: request.arguments[0],
            &context)
        {
        case .accepted: return reply(index, nil, &context)
        case .refused(let error): return reply(index, error, &context)
        case .waits: return retryLater(index, context)
        }
    }

    /// Tries a password for AUTH or HELLO, which `command` names.
    mutating func attempt(
        _ index: Int, _ name: Word, _ password: Word, command: Word, _ context: inout NodeContext
    ) -> Gatekeeper.Attempt {
        // The throttle's delay is not subject to `request-timeout`.
        _ = takeRefusal(index)
        if let caller = dispatcher.gate.grants.address(
            user: name, password: password, now: context.now.boot)
        {
            sessions[index].info.address = caller
            return logIn(index, asVerified: name, method: "gateway", context)
                ? .accepted : .refused(Login.refused)
        }
        let attempt = dispatcher.gate.logIn(
            sessions[index].audited, as: name, password: password, &sessions[index].login, &context)
        if case .refused(Login.refused) = attempt {
            let site: CallSite = sessions[index].pipeline.completing == nil ? .toplevel : .multi
            let description = dispatcher.describe(sessions[index], context)
            dispatcher.gate.recordFailedLogin(
                as: name, by: command, at: site, description: description, context)
        }
        return attempt
    }

    /// The subcommands of ACL that change nothing in the cluster.
    public mutating func access(
        _ index: Int, _ command: NodeCommand.AccessCommand, _ request: NodeRequest,
        _ context: inout NodeContext
    ) -> NodeCommandStep? {
        var writer = ReplyWriter(version: sessions[index].resp)
        dispatcher.gate.write(
            command, request, of: sessions[index].login.name, context, to: &writer)
        return reply(index, &context) { $0.raw(writer.bytes.readable) }
    }

    // MARK: Gateways

    /// The result of `proxy`.
    public enum ProxyStep {
        case done(NodeCommandStep?)
        /// Every node must execute this request with `grantLogin`.
        case askAll(NodeRequest)
        /// TOKEN, while the cluster has no key for it.
        case needsTokenKey
        case service(any NodeService, ServiceStep)
    }

    /// Executes `SKEIN.PROXY secret ...`, with which the node's front ends act for their callers. Only they have the secret.
    ///
    ///     CALLER address [method user]   From now on the connection counts as coming from this address, also after RESET. It
    ///                                    loses its own user, and gets the one whose token or certificate the gateway has
    ///                                    verified, if any.
    ///     GRANT password                 All nodes accept this password for the connection's user, for a minute.
    ///     USERS                          A value that changes whenever a permission may have been revoked; -1 beyond
    ///                                    `acl-max-staleness`.
    ///     TOKEN                          A `LoginToken` for a connection that has authenticated with a password.
    ///     BEARER token                   Authenticates with it, and renews it: [user, remaining milliseconds].
    ///
    /// Features add subcommands with `NodeService.serveFrontEnd`.
    public mutating func proxy(
        _ index: Int, _ request: NodeRequest, _ replicas: borrowing LocalReplicas,
        _ context: inout NodeContext
    )
        -> ProxyStep
    {
        let secret = Array(context.access.secrets.gatewayToken.utf8)
        guard !secret.isEmpty, Digest.areEqual(secret, request.arguments[1]) else {
            dispatcher.gate.audit.record(
                "denied", result: "gateway secret", user: sessions[index].login.name,
                [("object", "\"skein.proxy\"")], of: sessions[index].audited, context)
            return .done(reply(index, "ERR Only this node's gateway may use SKEIN.PROXY", &context))
        }
        if sessions[index].info.source == .unverified { sessions[index].info.source = .frontEnd }
        switch (request.word(2), request.count) {
        case ("caller", 4), ("caller", 6):
            let error = adoptCaller(index, request, context)
            return .done(reply(index, error, &context))
        case ("grant", 4):
            guard sessions[index].login.user != nil else {
                return .done(reply(index, Login.required.description, &context))
            }
            let address = Array(sessions[index].info.address.utf8)
            return .askAll(
                NodeRequest(arguments: [request.arguments[0], request.arguments[3], address]))
        case ("users", 3):
            let version = dispatcher.gate.isStale ? -1 : dispatcher.gate.userChanges
            return .done(reply(index, &context) { $0.integer(version) })
        case ("token", 3):
            let lacksKey = context.access.tokenKey.isEmpty && sessions[index].login.user != nil
            return lacksKey || hasProposedSettings(index)
                ? .needsTokenKey : .done(issueToken(index, &context))
        case ("bearer", 4):
            return .done(logIn(index, bearing: LoginToken(request.text(3)), &context))
        default:
            for (_, service) in services {
                guard let step = service.serveFrontEnd(request, replicas, context) else { continue }
                dispatcher.gate.admitFrontEnd(&sessions[index].login, context)
                return .service(service, step)
            }
            return .done(reply(index, "ERR syntax error", &context))
        }
    }

    /// Replies to SKEIN.PROXY TOKEN.
    public mutating func issueToken(_ index: Int, _ context: inout NodeContext) -> NodeCommandStep?
    {
        _ = takeRefusal(index)
        guard let token = LoginToken(for: sessions[index].login, context) else {
            return reply(index, Login.required.description, &context)
        }
        return reply(index, &context) { $0.bulk(token.text) }
    }

    private mutating func logIn(
        _ index: Int, bearing token: LoginToken?, _ context: inout NodeContext
    ) -> NodeCommandStep? {
        let isValid = dispatcher.gate.logIn(
            sessions[index].audited, bearing: token, &sessions[index].login, context)
        guard isValid, let token else { return reply(index, Login.refused, &context) }
        let user = token.user
        let remaining = dispatcher.gate.tokens.remainingMilliseconds(of: token, context)
        return reply(index, &context) {
            $0.array(2)
            $0.bulk(user.span)
            $0.integer(remaining)
        }
    }

    /// Returns the error, if any.
    private mutating func adoptCaller(
        _ index: Int, _ request: NodeRequest, _ context: borrowing NodeContext
    ) -> String? {
        // Both appear in logs without quotes.
        guard request.arguments[3...].prefix(2).allSatisfy(ClientName.isValid) else {
            return "ERR syntax error"
        }
        sessions[index].info.address = request.text(3)
        // The front end's own certificate may name a user, whom the caller must not inherit.
        dispatcher.gate.reset(&sessions[index].login, context)
        guard request.count == 6 else { return nil }
        return logIn(index, asVerified: request.arguments[5], method: request.word(4), context)
            ? nil : Login.refused
    }

    /// Executes this node's part of SKEIN.PROXY GRANT.
    ///
    /// - Parameter request: from `ProxyStep.askAll`.
    public mutating func grantLogin(
        _ request: NodeRequest, user: [UInt8], now: Instant, to reply: inout ReplyWriter
    ) {
        dispatcher.gate.grants.add(
            user: user, password: request.arguments[1], address: request.text(2), now: now)
        reply.ok()
    }

    /// SKEIN.STRICT
    public mutating func makeLoginStrict(_ index: Int, _ context: inout NodeContext)
        -> NodeCommandStep?
    {
        sessions[index].login.isStrict = true
        return reply(index, nil, &context)
    }

    // MARK: Changes of the users

    /// Checks a node-local command again, because users may have changed since it began to wait. Returns its error.
    public mutating func recheck(_ index: Int, _ request: NodeRequest, _ context: inout NodeContext)
        -> String?
    {
        guard sessions[index].login.needsCheck else { return nil }
        let packed = PackedRequest(request.arguments)
        guard case .found(let spec) = CommandTable.resolve(packed.request),
            !spec.flags.contains(.noAuth)
        else { return nil }
        guard let user = sessions[index].login.user else { return Login.required.description }
        guard let denial = sessions[index].login.denial(of: packed.request, spec, mayBlock: false)
        else { return nil }
        let isQueued = sessions[index].pipeline.completing != nil
        dispatcher.note(denial, at: isQueued ? .multi : .toplevel, of: &sessions[index], &context)
        return isQueued ? denial.transactionError(for: user.name) : denial.error(for: user.name)
    }

    /// Whether the current command has proposed a change of the settings. From then on it gets its reply, even if that change
    /// takes away its permission or its user.
    public func hasProposedSettings(_ index: Int) -> Bool {
        sessions[index].pipeline.changesSettings
    }

    /// The change may take effect after its client has gone, so it is audited now.
    public mutating func proposedSettings(
        _ index: Int, _ request: NodeRequest, _ context: borrowing NodeContext
    ) {
        let packed = PackedRequest(request.arguments)
        guard !hasProposedSettings(index),
            case .found(let spec) = CommandTable.resolve(packed.request)
        else { return }
        sessions[index].pipeline.changesSettings = true
        audit(index, request, spec, .started, context)
    }

    // MARK: Clients without a user

    /// Makes space for one more connection by closing the oldest that has no user, if those have their share of `maxclients`
    /// or no place is free. Returns whether one was closed.
    mutating func evictAnonymous(_ context: inout NodeContext) -> Bool {
        while let id = dispatcher.gate.unauthenticated.takeOldest(
            amongConnections: clientCount, context)
        {
            guard let index = sessions.index(of: id), sessions[index].login.user == nil,
                !sessions[index].isClosing, sessions[index].info.source == .client
            else { continue }
            dispatcher.drop(&sessions[index], reason: .noLogin, &context)
            context.hasMoreWork = true
            return true
        }
        return false
    }

    /// Closes a client without a user that holds too much.
    mutating func boundAnonymous(_ index: Int, _ context: inout NodeContext) {
        let (input, unsent) = (sessions[index].input.bytes.count, sessions[index].unsentBytes)
        guard
            dispatcher.gate.unauthenticated.exceedsLimits(
                &sessions[index].login, inputBytes: input, unsentBytes: unsent)
        else { return }
        dispatcher.drop(&sessions[index], reason: .noLogin, &context)
    }

    /// Called once a second: enforces `auth-timeout`.
    public mutating func watchLogins(_ context: inout NodeContext) {
        dispatcher.expireLogins(&sessions, now: context.now.boot)
        for index in sessions.openIndices where !sessions[index].isClosing {
            let isIntruder =
                sessions[index].info.source == .unverified
                && context.now.boot - sessions[index].info.openedAt
                    > context.configuration.busyLimit
            if isIntruder || !sessions[index].login.review(context) {
                dispatcher.drop(&sessions[index], reason: .noLogin, &context)
            }
        }
    }
}

extension Dispatcher {
    fileprivate mutating func expireLogins(_ sessions: inout SessionTable, now: Instant) {
        gate.secondPassed(now: now) { id in
            sessions.index(of: id).map { sessions[$0].isUnauthenticated } ?? false
        }
    }
}
