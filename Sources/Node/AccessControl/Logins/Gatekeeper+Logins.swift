public import Access
public import Bytes
internal import Cryptography
public import NodeCore
internal import Settings

/// How a connection gets, keeps and loses its user.
///
/// Users have no identity but their names. So a node that has skipped a version of the settings cannot tell a new password from a
/// user that was created again, and rechecks its connections' passwords. A generation number would change the users' format.
extension Gatekeeper {
    /// The result of an authentication attempt that may have to wait for the throttle.
    public enum Attempt {
        case accepted, waits
        case refused(String)
    }

    /// Gives a new or reset connection the default user, if that needs no password.
    public mutating func reset(
        _ login: inout Login, isNew: Bool = false, _ context: borrowing NodeContext
    ) {
        let user = context.access.users.anonymous
        let isProvisional = user != nil && !context.hasCurrentUsers
        setUser(user, .nothing(isProvisional: isProvisional), of: &login, isNew: isNew, context)
    }

    private mutating func setUser(
        _ user: User?, _ proof: Login.Proof, of login: inout Login, isNew: Bool = false,
        _ context: borrowing NodeContext
    ) {
        unauthenticated.update(&login, hasUser: user != nil, isNew: isNew, now: context.now.boot)
        login.set(user)
        login.proof = proof
    }

    /// Logs a client in whose identity was proven without a password. Returns false if the user is missing or disabled.
    public mutating func logIn(
        _ client: AuditTrail.Client, asVerified name: Word, method: String, _ login: inout Login,
        _ context: borrowing NodeContext
    ) -> Bool {
        let user = context.access.users[name].flatMap { $0.rules.isEnabled ? $0 : nil }
        audit.record(
            "login", result: user == nil ? "refused" : "ok", user: name,
            [("method", AuditTrail.json(method.utf8))], of: client, context)
        if let user { setUser(user, .host, of: &login, context) }
        return user != nil
    }

    /// Logs a client in as if with the password for which the token was issued. Signatures cannot be guessed, so failures
    /// are not throttled.
    ///
    /// - Parameter token: nil if it is malformed.
    public mutating func logIn(
        _ client: AuditTrail.Client, bearing token: LoginToken?, _ login: inout Login,
        _ context: borrowing NodeContext
    ) -> Bool {
        var found = token?.verify(context)
        if let token, found != nil, !tokens.renew(token, context) { found = nil }
        audit.record(
            "login", result: found == nil ? "refused" : "ok", user: token?.user ?? [],
            [("method", "\"etcd token\"")], of: client, context)
        if let found { setUser(found.user, .password(found.password), of: &login, context) }
        return found != nil
    }

    /// Exempts a front end's own connection from the limits of unauthenticated clients. It gains no permission.
    public mutating func admitFrontEnd(_ login: inout Login, _ context: borrowing NodeContext) {
        if login.user == nil { setUser(Login.frontEndUser, .host, of: &login, context) }
    }

    /// Logs a client in with a password. If the attempt `waits`, the caller repeats it.
    public mutating func logIn(
        _ client: AuditTrail.Client, as name: Word, password: Word, _ login: inout Login,
        _ context: inout NodeContext
    ) -> Attempt {
        let now = context.now.boot
        let source = LoginThrottle.Source(host: client.host, user: name)
        let delayMax = context.configuration.access.loginDelayMax
        guard
            let due = login.attemptAt.take() ?? throttle.admit(source, delayMax: delayMax, now: now)
        else {
            audit.record("login", result: "throttled", user: name, of: client, context)
            return .refused(Login.throttled)
        }
        guard due <= now else {
            login.attemptAt = due
            return .waits
        }
        let found = Self.authenticate(name, password, context.access)
        audit.record(
            "login", result: found == nil ? "refused" : "ok", user: name,
            [("method", "\"\(found?.method ?? "password")\"")], of: client, context)
        if let found {
            setUser(found.user, found.proof, of: &login, context)
            return .accepted
        }
        context.diagnostics.count(.deniedLogins)
        let failures = throttle.failed(source, now: now)
        if failures.nonzeroBitCount == 1 {
            context.log(
                .warning,
                "login-failed addr=\(client.address) user=\(AuditTrail.json(name)) failures=\(failures)"
            )
        }
        return .refused(Login.refused)
    }

    /// Adds a wrong password to ACL LOG.
    ///
    /// - Parameter description: the client's line of CLIENT LIST.
    public mutating func recordFailedLogin(
        as name: Word, by command: Word, at site: CallSite, description: String,
        _ context: borrowing NodeContext
    ) {
        denials.add(
            DenialLog.Event(
                reason: "auth", site: site, object: command, user: Array(name.prefix(1024))),
            client: description, limit: context.configuration.access.logLength, now: context.now)
    }

    private static func authenticate(_ name: Word, _ password: Word, _ access: AccessState)
        -> (user: User, proof: Login.Proof, method: String)?
    {
        func matches(_ token: String) -> Bool {
            !token.isEmpty && Digest.areEqual(Array(token.utf8), password)
        }
        if name == Login.joinUser.name {
            return access.secrets.joinTokens.contains(where: matches)
                ? (Login.joinUser, .host, "cluster secret") : nil
        }
        if name == Login.operatorUser.name {
            return access.secrets.operatorTokens.contains(where: matches)
                ? (Login.operatorUser, .password(Digest.sha256(password)), "cluster secret") : nil
        }
        if name == Login.followerUser.name {
            return matches(access.secrets.followerToken)
                ? (Login.followerUser, .host, "follower token") : nil
        }
        if name == Login.archiverUser.name {
            return matches(access.secrets.archiverToken)
                ? (Login.archiverUser, .host, "archiver token") : nil
        }
        let digest = Digest.sha256(password)
        guard let user = access.users[name], user.rules.isEnabled else { return nil }
        return user.accepts(digest: digest) ? (user, .password(digest), "password") : nil
    }

    /// Gives the connection the current version of its user, or takes it away. Returns false if it must be closed.
    ///
    /// - Parameters:
    ///   - isBusy: it is blocked or has writes in flight, and so cannot log in again before their replies.
    ///   - isRetroactive: a new password of the default user also applies to connections that were made without one.
    ///   - hasMissedChanges: the user may have been deleted and created again, so the password must still be valid.
    public mutating func renew(
        _ login: inout Login, isBusy: Bool, isRetroactive: Bool, hasMissedChanges: Bool,
        _ context: borrowing NodeContext
    ) -> Bool {
        let anonymous = context.access.users.anonymous
        guard let name = login.user?.name else {
            setUser(anonymous, .openDoor, of: &login, context)
            return true
        }
        let isStrict = login.isStrict || hasMissedChanges && name != User.defaultName
        guard let user = context.access.users[name],
            !isStrict || Self.stillAccepts(user, login.proof)
        else { return false }
        switch login.proof {
        case .openDoor where anonymous == nil, .nothing(isProvisional: true) where anonymous == nil,
            .nothing where anonymous == nil && isRetroactive:
            if isBusy { return false }
            setUser(nil, .openDoor, of: &login, context)
        default: login.set(user)
        }
        return true
    }

    private static func stillAccepts(_ user: User, _ proof: Login.Proof) -> Bool {
        switch proof {
        case .nothing, .openDoor: user.accepts(digest: [])
        case .password(let digest): user.accepts(digest: digest)
        case .host: user.rules.isEnabled
        }
    }

    /// Takes all permissions from a connection that is about to be closed.
    public mutating func revoke(
        _ client: AuditTrail.Client, _ login: inout Login, _ context: borrowing NodeContext
    ) {
        audit.record("revoked", result: "closed", user: client.user, of: client, context)
        login.set(login.user?.withoutPermissions)
    }

    /// Forgets old failures, and the connections that have authenticated or gone. Call about once a second.
    public mutating func secondPassed(now: Instant, isUnauthenticated: (SessionID) -> Bool) {
        throttle.expire(now: now)
        unauthenticated.keep(where: isUnauthenticated)
    }
}
