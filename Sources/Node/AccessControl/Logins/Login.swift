public import Access
public import Bytes
public import Commands
internal import Cryptography
public import NodeCore
public import RESP
internal import Settings

/// Who a client is.
public struct Login {
    /// How the client became its user.
    enum Proof {
        /// The default user needed no password. As in Redis, the client stays authenticated when one is set, unless the node was
        /// out of touch when it connected: the password may be older than the connection then.
        case nothing(isProvisional: Bool)
        /// The client had no user when the default user's password was removed. It must log in once there is one again.
        case openDoor
        /// The SHA-256 digest of the password.
        case password([UInt8])
        /// A certificate, or a token of the host.
        case host
    }

    /// Nil until the client has authenticated.
    public private(set) var user: User?
    var proof = Proof.openDoor
    /// Whether commands must be checked: false only for a user who may do everything.
    public private(set) var needsCheck = true
    /// SKEIN.STRICT: the connection is closed once its credentials are no longer valid.
    public var isStrict = false
    let session: SessionID
    /// When the throttled authentication attempt may be checked.
    var attemptAt: Instant?
    /// Since when the client has had no user, and the bytes for which it counts in `UnauthenticatedClients`.
    var unauthenticatedSince: Instant
    var countedBytes = 0

    public init(of session: SessionID, now: Instant) {
        self.session = session
        unauthenticatedSince = now
    }

    static let joinUser = User(
        builtIn: HostSecrets.joinUser, commands: ["skein.meet", "skein.nodes", "info"])

    static let frontEndUser = User(builtIn: "skein front end", commands: ["ping"])

    static let archiverUser = User(
        builtIn: HostSecrets.archiverUser,
        commands: ["skein.archive", "skein.snapshot", "skein.status", "info"],
        rules: ["on", "%R~*"])

    static let followerUser = User(
        builtIn: HostSecrets.followerUser, commands: ["@all"], rules: ["on", "~*", "&*"])

    static let operatorUser = User(
        builtIn: HostSecrets.operatorUser, commands: ["@all"], rules: ["on"])

    /// Whether the client is a node that asks to join, the Kubernetes operator, or a process that this node has started. Its
    /// user is not one of the cluster's.
    public var isBuiltIn: Bool {
        user === Self.joinUser || user === Self.frontEndUser || user === Self.archiverUser
            || user === Self.followerUser || user === Self.operatorUser
    }

    /// Confirms a provisional login once the node is in touch with the cluster. Call about once a second. Returns false if
    /// the client has had no user for `auth-timeout`, or owes its login to a cluster secret that has been retired.
    public mutating func review(_ context: borrowing NodeContext) -> Bool {
        guard user != nil else {
            return context.now.boot <= unauthenticatedSince
                + .seconds(Int64(context.configuration.access.loginSeconds))
        }
        if user === Self.operatorUser, case .password(let digest) = proof {
            return context.access.secrets.operatorTokens.contains {
                Digest.sha256(Array($0.utf8)) == digest
            }
        }
        if case .nothing(isProvisional: true) = proof, context.hasCurrentUsers {
            proof = .nothing(isProvisional: false)
        }
        return true
    }

    mutating func set(_ user: User?) {
        self.user = user
        needsCheck = user?.isUnrestricted != true || user?.rules.isEnabled != true
    }

    /// Why the client's user may not run the command. As in Redis, a disabled user keeps its connections, but it cannot
    /// open again the streams that were ended.
    ///
    /// - Parameter mayBlock: false within a transaction.
    public func denial(of request: Request, _ spec: CommandSpec, mayBlock: Bool) -> Denial? {
        guard let user else { return nil }
        if !user.rules.isEnabled, Self.opensStream(request, spec, mayBlock: mayBlock) {
            return Denial(.command, Array(spec.name.description.utf8))
        }
        return user.denial(of: request, spec)
    }

    private static func opensStream(_ request: Request, _ spec: CommandSpec, mayBlock: Bool) -> Bool
    {
        switch spec.scope {
        case .node(.subscribe), .node(.monitor), .node(.sync), .node(.changes), .node(.snapshot):
            true
        case .node(.archive): true
        case .node(.ask): request.matches(2, "skein.archive")
        case .node(.client(.tracking)): request.matches(2, "on")
        default: spec.traits.contains(.deferred) || mayBlock && spec.mayWait(request)
        }
    }

    /// Whether the node may serve a read without its group's leader. A node that is partitioned cannot know whether the user still
    /// exists, so it does that only for `acl-max-staleness`, or where anybody may read everything.
    public func mayReadStale(_ context: borrowing NodeContext) -> Bool {
        let seconds = max(1, context.configuration.access.stalenessSeconds)
        if context.hasConfirmedUsers(within: .seconds(Int64(seconds))) { return true }
        return !needsCheck && user === context.access.users.anonymous
    }

    /// The user whose permissions the client's scripts have; nil if they have all.
    public var scriptUser: User? { needsCheck ? user : nil }

    public var name: Word { user?.name ?? User.defaultName }

    public static let required: StaticString = "NOAUTH Authentication required."
    public static let refused = "WRONGPASS invalid username-password pair or user is disabled."
    static let throttled = "WRONGPASS Too many failed logins from this address, try again later"
    static let stale =
        "NOPERM This node cannot confirm that its users are current (acl-max-staleness)"
    public static let helloRefused: StaticString =
        "NOAUTH HELLO must be called with the client already authenticated. Send AUTH first, or log in with HELLO <version> AUTH <user> <password>"
    /// Redis's in full, because redis-py compares the whole text.
    public static let noPassword: StaticString =
        "ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?"
}
