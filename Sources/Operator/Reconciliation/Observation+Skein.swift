/// What a running `skein-server` says of itself.
public struct Node: Hashable, Sendable {
    /// Nil while it has neither founded nor joined a cluster.
    public var clusterID: String?
    /// It was removed from its cluster, and cannot return with this volume.
    public var isRemoved: Bool
    /// The program's version.
    public var version: String
    /// `CONFIG GET` of `Directive.names`.
    public var settings: [String: String]
    /// The fingerprints of the cluster secrets that it has loaded, with the one in use first.
    public var clusterSecrets: [String]
    /// The default user's passwords as `ACL GETUSER` has them: SHA-256 in hexadecimal.
    public var passwords: Set<String>

    public init(
        clusterID: String? = nil, isRemoved: Bool = false, version: String = "",
        settings: [String: String] = [:], clusterSecrets: [String] = [], passwords: Set<String> = []
    ) {
        self.clusterID = clusterID
        self.isRemoved = isRemoved
        self.version = version
        self.settings = settings
        self.clusterSecrets = clusterSecrets
        self.passwords = passwords
    }
}

/// The verdict of `skein status`.
public enum Health: String, Sendable {
    case healthy, degraded, unavailable, unknown
}

/// The cluster as `ClusterStatus` assesses it.
public struct Cluster: Hashable, Sendable {
    public var id: String
    public var health: Health
    public var isSafeToStopNode: Bool
    public var replicationFactor: Int
    /// Without addresses that are merely being contacted. A name appears twice while an emptied node is added again.
    public var members: [Member]
    /// Nil without `archive-url`.
    public var archive: Archive?
    /// Nil without `standby-of`, and so after a promotion.
    public var standby: Standby?
    /// The refusals and warnings of its nodes, as SKEIN.HEALTH names them.
    public var reasons: [String] = []

    public init(
        id: String, health: Health = .healthy, isSafeToStopNode: Bool = true,
        replicationFactor: Int = 3, members: [Member] = [], archive: Archive? = nil,
        standby: Standby? = nil
    ) {
        self.id = id
        self.health = health
        self.isSafeToStopNode = isSafeToStopNode
        self.replicationFactor = replicationFactor
        self.members = members
        self.archive = archive
        self.standby = standby
    }
}

/// A node in the cluster's map.
public struct Member: Hashable, Sendable {
    public var name: String
    /// Never reused, unlike the name.
    public var number: Int
    /// As in `skein status`: `up`, `loading`, `down`, `unreachable`, `outside`, `disk-full` and so on.
    public var state: String
    /// It was told to drain, whether or not that has finished.
    public var isDrained: Bool
    /// Its removal is decided.
    public var isLeaving: Bool
    /// The groups with keys in which it votes.
    public var replicas: Int

    public init(
        name: String, number: Int, state: String = "up", isDrained: Bool = false,
        isLeaving: Bool = false, replicas: Int = 0
    ) {
        self.name = name
        self.number = number
        self.state = state
        self.isDrained = isDrained
        self.isLeaving = isLeaving
        self.replicas = replicas
    }
}

/// The state of the archiver.
public struct Archive: Hashable, Sendable {
    public var url: String
    public var lagSeconds: Int
    /// When the last base backup was taken, in seconds since 1970.
    public var baseTime: Int?
    public var error: String?

    public init(url: String, lagSeconds: Int = 0, baseTime: Int? = nil, error: String? = nil) {
        self.url = url
        self.lagSeconds = lagSeconds
        self.baseTime = baseTime
        self.error = error
    }
}

/// The state of a standby's follower.
public struct Standby: Hashable, Sendable {
    public var url: String
    /// `loading`, `following`, `promoting` or `superseded`.
    public var state: String
    public var error: String?

    public init(url: String, state: String = "following", error: String? = nil) {
        self.url = url
        self.state = state
        self.error = error
    }
}
