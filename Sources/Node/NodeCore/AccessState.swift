public import Access
public import Bytes
public import Settings

/// The users in force on this node, and how sure it is that they are the cluster's. `Membership` keeps it up to date.
public struct AccessState {
    public var users = UserTable.initial
    public var secrets = HostSecrets()
    /// The cluster's random key for `LoginToken`; empty until the first token is issued.
    public var tokenKey: [UInt8] = []
    /// The import whose importer may write: see `ImportFence`.
    public var importID: UInt32 = 0
    /// The last import that was completed or given up, and not just taken over.
    public var endedImportID: UInt32 = 0

    /// False from the start until this node has compared its settings with its peers', and while it knows of newer ones.
    /// Commands on keys wait meanwhile: a password may have been set while the node was down.
    public var isCurrent = false
    /// When this node last heard from a majority while `NodeContext.hasCurrentUsers`; at first, its start.
    public var confirmedAt: Instant
    /// Whether a majority has confirmed the users since the start.
    public var isConfirmed = false

    /// When the users become stale, if their confirmation is valid for `age`. Users from the disk are of unknown age, so
    /// they are valid only for as long as it takes to find a leader.
    public func expiry(after age: Interval) -> Instant {
        confirmedAt + (isConfirmed ? age : min(age, EngineLimits.unconfirmedUsersTime))
    }
}

/// Secrets of the host. The engine's own random numbers follow from a 64-bit seed, and must not be used for any.
public struct HostSecrets: Sendable {
    /// The user with which a new node asks to join. No ACL user can have this name.
    public static let joinUser = "skein join"
    /// The user of the archiver that this node has started.
    public static let archiverUser = "skein archiver"
    /// The user of the standby follower that this node has started.
    public static let followerUser = "skein follower"
    /// The user of the Kubernetes operator, which no change of the cluster's users must lock out.
    public static let operatorUser = "skein operator"

    /// Random bytes, from which ACL GENPASS derives its passwords.
    public var seed: [UInt8] = []
    /// The passwords of `joinUser`.
    public var joinTokens: [String] = []
    /// The passwords of `operatorUser`.
    public var operatorTokens: [String] = []
    /// The public names of the cluster secrets. The first is the one in use.
    public var fingerprints: [String] = []
    /// The fingerprints of the keys with which this node would open an archive.
    public var archiveFingerprints: [String] = []
    /// With this secret the node's front ends act for their callers (`SKEIN.PROXY`). If it is empty, none can.
    public var gatewayToken = ""
    /// The password of `archiverUser`; if it is empty, there is none.
    public var archiverToken = ""
    /// The password of `followerUser`; empty if there is none.
    public var followerToken = ""

    public init() {}
}

/// Work that a client's command needs from the host, which delivers the result with `Engine.hostReplied`.
public enum HostRequest: Sendable {
    /// CONFIG REWRITE. The users are given as in `Configuration.rewriting`.
    case rewriteConfiguration(users: [[[UInt8]]]?)
    /// CONFIG SET has changed TLS directives, which are valid only if their files can be loaded.
    case loadCredentials(Configuration)
    /// ACL LOAD. The result is the contents of `aclfile`.
    case readUsers
    /// ACL SAVE.
    case writeUsers([UInt8])
    /// MIGRATE: sends commands to another server. The result is its replies, which have one line each.
    ///
    /// - Parameter timeout: the longest time without progress.
    case exchange(host: String, port: UInt16, commands: [UInt8], replies: Int, timeout: Interval)
    /// SHUTDOWN. There is no result.
    case shutdown
}

/// The result of a `HostRequest`.
public enum HostReply: Sendable {
    case done([UInt8])
    case failed(String)
}

extension UserTable {
    /// The users of a node's own files.
    public init(_ configuration: Configuration) throws(AccessError) {
        try self.init(
            lines: configuration.access.users, password: configuration.requirepass,
            hasAllChannels: configuration.access.hasAllChannels)
    }
}
