/// What one pass has read about a SkeinCluster.
///
/// The order matters: first the resource, then the other objects, then the nodes. Everything may be out of date by
/// the time an action arrives, but nothing may be older than `status`. If an object cannot be read, skip the pass.
public struct Observation: Hashable, Sendable {
    /// Seconds since 1970.
    public var now: Int
    /// The resource's own identity.
    public var resource: Identity
    /// `metadata.generation`.
    public var generation: Int
    /// The resource has a `deletionTimestamp`.
    public var isDeleting: Bool
    /// A deletion leaves the pods running, as with `--cascade=orphan`.
    public var isOrphaning = false
    /// The resource has the finalizer `skein.dev/volumes`.
    public var hasFinalizer: Bool
    public var status: Status
    /// The managed objects that exist.
    public var objects: [ObjectKind: ManagedObject]
    public var configMap: ConfigMap?
    public var statefulSet: StatefulSet?
    public var credentials: Credentials?
    /// The fingerprint of the password in the Secret that `secrets.passwordSecret` names.
    public var suppliedPassword: String?
    /// The Secrets that the spec names, but that are absent or lack a key.
    public var missingSecrets: [String]
    /// The keys that each existing Secret lacks.
    public var missingKeys: [String: [String]] = [:]
    /// By ordinal. Selected by label, because they have no owner while the StatefulSet is recreated.
    public var pods: [Int: Pod]
    /// By ordinal, selected by label.
    public var claims: [Int: Claim]
    /// The nodes that replied and accepted the login, by ordinal. Each is asked at the address of its entry in `pods`.
    public var nodes: [Int: Node]
    /// Why the other pods with an address could not be asked. The text must not vary between attempts.
    public var nodeErrors: [Int: String]
    /// Nil if no node has a map. If nodes disagree, the cluster of `status.clusterID`, or else that of most nodes.
    public var cluster: Cluster?
    /// The actions whose last attempt failed, by `Action.retryKey`. Kept in memory only.
    public var failures: [Action: Failure]

    public init(
        now: Int = 0, resource: Identity, generation: Int = 1, isDeleting: Bool = false,
        hasFinalizer: Bool = false, status: Status = Status(),
        objects: [ObjectKind: ManagedObject] = [:], configMap: ConfigMap? = nil,
        statefulSet: StatefulSet? = nil, credentials: Credentials? = nil,
        suppliedPassword: String? = nil, missingSecrets: [String] = [], pods: [Int: Pod] = [:],
        claims: [Int: Claim] = [:], nodes: [Int: Node] = [:], nodeErrors: [Int: String] = [:],
        cluster: Cluster? = nil, failures: [Action: Failure] = [:]
    ) {
        self.now = now
        self.resource = resource
        self.generation = generation
        self.isDeleting = isDeleting
        self.hasFinalizer = hasFinalizer
        self.status = status
        self.objects = objects
        self.configMap = configMap
        self.statefulSet = statefulSet
        self.credentials = credentials
        self.suppliedPassword = suppliedPassword
        self.missingSecrets = missingSecrets
        self.pods = pods
        self.claims = claims
        self.nodes = nodes
        self.nodeErrors = nodeErrors
        self.cluster = cluster
        self.failures = failures
    }
}

/// Why an action failed. Until it is due again, other actions take its turn.
public struct Failure: Hashable, Sendable {
    /// Shown in a condition, so it must not vary between attempts. Nil for a conflict, which is not shown.
    public var message: String?
    /// Seconds since 1970.
    public var retryTime: Int

    public init(message: String?, retryTime: Int) {
        self.message = message
        self.retryTime = retryTime
    }
}
