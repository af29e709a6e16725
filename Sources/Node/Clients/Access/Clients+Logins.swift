internal import Access
public import Bytes
public import Commands
internal import Configuration
internal import Cryptography
internal import DequeModule
public import NodeCore
public import RESP

/// Logins, and the limits of clients that have none.
extension Clients {
    static let joinUser = User(
        builtIn: HostSecrets.joinUser, commands: ["skein.meet", "skein.nodes", "info"])

    /// The result of a login that may have to wait for the throttle.
    enum Attempt {
        case accepted, waits
        case refused(String)
    }

    /// Gives a new or reset connection the default user, if that needs no password.
    mutating func forgetLogin(_ index: Int, _ context: borrowing NodeContext) {
        let user = context.access.users.anonymous
        let isProvisional = user != nil && !(context.access.isCurrent && context.reachesMajority)
        dispatcher.setUser(
            user, .nothing(isProvisional: isProvisional), of: &sessions[index],
            now: context.now.boot)
    }

    /// Logs a new connection in as the user that its verified certificate names, if that user exists and is enabled.
    public mutating func logIn(
        _ session: SessionID, byCertificate name: [UInt8], _ context: inout NodeContext
    ) {
        guard let index = sessions.index(of: session) else { return }
        _ = logIn(index, asVerified: name, method: "certificate", context)
    }

    /// Logs a client in whose identity was proven without a password. Returns false if the user is missing or disabled.
    mutating func logIn(
        _ index: Int, asVerified name: Word, method: String, _ context: borrowing NodeContext
    ) -> Bool {
        let user = context.access.users[name].flatMap { $0.rules.isEnabled ? $0 : nil }
        dispatcher.gate.audit.record(
            "login", result: user == nil ? "refused" : "ok", user: name,
            [("method", AuditTrail.json(method.utf8))], of: sessions[index].audited, context)
        if let user { dispatcher.setUser(user, .host, of: &sessions[index], now: context.now.boot) }
        return user != nil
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

    mutating func attempt(
        _ index: Int, _ name: Word, _ password: Word, command: Word, _ context: inout NodeContext
    ) -> Attempt {
        let (now, address) = (context.now.boot, sessions[index].info.address)
        let source = LoginThrottle.Source(
            host: address[..<(address.lastIndex(of: ":") ?? address.endIndex)],
            user: name)
        // The throttle's delay is not subject to `request-timeout`.
        _ = takeRefusal(index)
        if let caller = dispatcher.gate.grants.address(user: name, password: password, now: now) {
            sessions[index].info.address = caller
            return logIn(index, asVerified: name, method: "gateway", context)
                ? .accepted : .refused(Login.refused)
        }
        guard
            let due = sessions[index].login.attemptAt.take()
                ?? dispatcher.gate.throttle.admit(
                    source, delayMax: context.configuration.access.loginDelayMax, now: now)
        else {
            dispatcher.gate.audit.record(
                "login", result: "throttled", user: name, of: sessions[index].audited, context)
            return .refused(Login.throttled)
        }
        guard due <= now else {
            sessions[index].login.attemptAt = due
            return .waits
        }
        let found = Self.authenticate(name, password, context.access)
        dispatcher.gate.audit.record(
            "login", result: found == nil ? "refused" : "ok", user: name,
            [("method", "\"\(found?.method ?? "password")\"")],
            of: sessions[index].audited, context)
        if let found {
            dispatcher.setUser(found.user, found.proof, of: &sessions[index], now: now)
            return .accepted
        }
        context.diagnostics.count(.deniedLogins)
        let failures = dispatcher.gate.throttle.failed(source, now: now)
        if failures.nonzeroBitCount == 1 {
            context.log(
                .warning,
                "login-failed addr=\(address) user=\(AuditTrail.json(name)) failures=\(failures)")
        }
        let event = DenialLog.Event(
            reason: "auth",
            context: sessions[index].pipeline.completing == nil ? "toplevel" : "multi",
            object: command,
            user: Array(name.prefix(1024)))
        dispatcher.gate.denials.add(
            event, client: dispatcher.describe(sessions[index], context),
            limit: context.configuration.access.logLength, now: context.now)
        return .refused(Login.refused)
    }

    private static func authenticate(_ name: Word, _ password: Word, _ access: AccessState)
        -> (user: User, proof: Login.Proof, method: String)?
    {
        func matches(_ token: String) -> Bool {
            !token.isEmpty && Digest.areEqual(Array(token.utf8), password)
        }
        if name == joinUser.name {
            return access.secrets.joinTokens.contains(where: matches)
                ? (joinUser, .host, "cluster secret") : nil
        }
        let digest = Digest.sha256(password)
        guard let user = access.users[name], user.rules.isEnabled else { return nil }
        return user.accepts(digest: digest) ? (user, .password(digest), "password") : nil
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
    }

    /// Executes `SKEIN.PROXY secret ...`, with which the node's HTTP gateway acts for its callers. Only the gateway has the secret.
    ///
    ///     CALLER address [method user]   From now on the connection counts as coming from this address, also after RESET. With
    ///                                    a user, whose token or certificate the gateway has verified, it is logged in.
    ///     GRANT password                 All nodes accept this password for the connection's user, for a minute.
    ///     USERS                          A value that changes whenever a permission may have been revoked; -1 beyond
    ///                                    `acl-max-staleness`.
    public mutating func proxy(_ index: Int, _ request: NodeRequest, _ context: inout NodeContext)
        -> ProxyStep
    {
        let secret = Array(context.access.secrets.gatewayToken.utf8)
        guard !secret.isEmpty, Digest.areEqual(secret, request.arguments[1]) else {
            dispatcher.gate.audit.record(
                "denied", result: "gateway secret", user: sessions[index].login.name,
                [("object", "\"skein.proxy\"")], of: sessions[index].audited, context)
            return .done(reply(index, "ERR Only this node's gateway may use SKEIN.PROXY", &context))
        }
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
        default: return .done(reply(index, "ERR syntax error", &context))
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
        dispatcher.note(denial, in: isQueued ? "multi" : "toplevel", of: &sessions[index], &context)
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
        let limit = context.configuration.maxclients
        guard context.access.users.anonymous == nil,
            dispatcher.gate.anonymousCount >= max(1, limit / 2) || sessions.count >= limit
        else { return false }
        while let id = dispatcher.gate.anonymous.popFirst() {
            guard let index = sessions.index(of: id), sessions[index].login.user == nil,
                !sessions[index].isClosing
            else { continue }
            dispatcher.drop(&sessions[index], reason: .noLogin, &context)
            context.hasMoreWork = true
            return true
        }
        return false
    }

    /// Closes a client without a user that holds too much.
    mutating func boundAnonymous(_ index: Int, _ context: inout NodeContext) {
        guard sessions[index].login.user == nil else { return }
        let held = sessions[index].input.bytes.count + sessions[index].unsentBytes
        dispatcher.gate.anonymousBytes += held - sessions[index].login.countedBytes
        sessions[index].login.countedBytes = held
        guard
            sessions[index].unsentBytes > EngineLimits.unauthenticatedBytesMax
                || held > EngineLimits.loginBytes
                    && dispatcher.gate.anonymousBytes > EngineLimits.unauthenticatedTotalBytesMax
        else { return }
        dispatcher.drop(&sessions[index], reason: .noLogin, &context)
    }

    /// Called once a second: enforces `auth-timeout`.
    public mutating func watchLogins(_ context: inout NodeContext) {
        let (now, directives) = (context.now.boot, context.configuration.access)
        dispatcher.gate.throttle.expire(now: now)
        dispatcher.gate.anonymous = dispatcher.gate.anonymous.filter { id in
            sessions.index(of: id).map { sessions[$0].login.user == nil } ?? false
        }
        let isInTouch = context.access.isCurrent && context.reachesMajority
        for index in sessions.openIndices where !sessions[index].isClosing {
            if sessions[index].login.user == nil {
                guard
                    sessions[index].login.anonymousSince + .seconds(Int64(directives.loginSeconds))
                        < now
                else { continue }
                dispatcher.drop(&sessions[index], reason: .noLogin, &context)
            } else if isInTouch, case .nothing(isProvisional: true) = sessions[index].login.proof {
                sessions[index].login.proof = .nothing(isProvisional: false)
            }
        }
    }
}
