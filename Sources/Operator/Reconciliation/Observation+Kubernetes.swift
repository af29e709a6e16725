/// `metadata.uid` and `metadata.resourceVersion`. An action that carries an identity has both as preconditions.
public struct Identity: Hashable, Sendable {
    public var uid: String
    public var version: String

    public init(uid: String, version: String) {
        self.uid = uid
        self.version = version
    }
}

/// The objects that follow from the spec alone.
public enum ObjectKind: String, CaseIterable, Sendable {
    case headlessService, clientService, disruptionBudget, networkPolicy, podMonitor
}

/// An object of some `ObjectKind`.
public struct ManagedObject: Hashable, Sendable {
    public var uid: String
    /// Applying its manifest would change nothing.
    public var isCurrent: Bool

    public init(uid: String, isCurrent: Bool = true) {
        self.uid = uid
        self.isCurrent = isCurrent
    }
}

/// The nodes' configuration file. It never says whether to found or to join: see `Bootstrap`.
public struct ConfigMap: Hashable, Sendable {
    public var identity: Identity
    /// The directives of the last `applyConfigMap`, stored as JSON in the annotation `skein.dev/directives`.
    public var directives: [String: String]
    /// Applying its manifest with these `directives` would change nothing.
    public var isCurrent: Bool

    public init(identity: Identity, directives: [String: String] = [:], isCurrent: Bool = true) {
        self.identity = identity
        self.directives = directives
        self.isCurrent = isCurrent
    }
}

/// The StatefulSet, whose update strategy is `OnDelete`.
public struct StatefulSet: Hashable, Sendable {
    public var identity: Identity
    /// `spec.replicas`.
    public var replicas: Int
    /// The pod template's annotation `skein.dev/revision`.
    public var podRevision: String
    /// The pod template's annotation `kubectl.kubernetes.io/restartedAt`, which `kubectl rollout restart` sets.
    public var restartedAt: String?
    /// The request of the claim template.
    public var storageBytes: Int
    /// Applying its manifest with these `replicas` and `storageBytes` would change nothing.
    public var isCurrent: Bool
    /// `status.observedGeneration` equals `metadata.generation`, so new pods get this template.
    public var isObserved: Bool
    public var isTerminating: Bool

    public init(
        identity: Identity, replicas: Int, podRevision: String, storageBytes: Int,
        isCurrent: Bool = true, isObserved: Bool = true, isTerminating: Bool = false
    ) {
        self.identity = identity
        self.replicas = replicas
        self.podRevision = podRevision
        self.storageBytes = storageBytes
        self.isCurrent = isCurrent
        self.isObserved = isObserved
        self.isTerminating = isTerminating
    }
}

/// What a pod does if its volume is empty. Such a pod waits for the annotation `skein.dev/bootstrap`, which it reads
/// through the downward API. A pod with data does not wait, and joins unless told otherwise.
///
/// The permission to found thus ends with the pod. In the ConfigMap it would live on in the kubelets' caches.
public enum Bootstrap: String, Sendable {
    /// `initial-cluster` with the first `Spec.founders` pods, and `standby-of` if the spec has it.
    case found
    /// `skein restore`. Only for pod 0.
    case restore
    /// `join yes`.
    case join
}

/// Where a pod runs. A missing label is empty.
public struct Topology: Hashable, Sendable {
    public var region: String
    public var zone: String
    public var host: String

    public init(region: String = "", zone: String = "", host: String = "") {
        self.region = region
        self.zone = zone
        self.host = host
    }
}

/// A pod of the StatefulSet.
public struct Pod: Hashable, Sendable {
    public var identity: Identity
    /// The annotation `skein.dev/revision`.
    public var revision: String
    /// See `StatefulSet.restartedAt`.
    public var restartedAt: String?
    /// The condition `Ready`.
    public var isReady: Bool
    public var isTerminating: Bool
    /// Why it does not run, such as `ImagePullBackOff`, `CrashLoopBackOff` or `Unschedulable`.
    public var problem: String?
    /// One line on the problem, from the scheduler, the kubelet or the container that failed.
    public var problemDetail: String?
    /// Seconds since 1970.
    public var creationTime = 0
    /// Nil while it has the label `skein.dev/serving=true`, which the client Service selects. Otherwise the annotation
    /// `skein.dev/withdrawn`, in seconds since 1970, or 0.
    public var withdrawalTime: Int?
    /// The name of the Secret from which it mounts its certificate.
    public var tlsSecret: String?
    /// The annotation `skein.dev/bootstrap`.
    public var bootstrap: Bootstrap?
    /// The annotations `skein.dev/region`, `skein.dev/zone` and `skein.dev/host`; nil without them.
    public var topology: Topology?
    /// The labels of its Kubernetes node; nil until it is scheduled. Only needed while `topology` is nil.
    public var nodeTopology: Topology?

    public init(
        identity: Identity, revision: String, isReady: Bool = false, isTerminating: Bool = false,
        problem: String? = nil, bootstrap: Bootstrap? = nil, topology: Topology? = nil,
        nodeTopology: Topology? = nil
    ) {
        self.identity = identity
        self.revision = revision
        self.isReady = isReady
        self.isTerminating = isTerminating
        self.problem = problem
        self.bootstrap = bootstrap
        self.topology = topology
        self.nodeTopology = nodeTopology
    }
}

/// A PersistentVolumeClaim.
public struct Claim: Hashable, Sendable {
    public var identity: Identity
    /// `spec.resources.requests.storage`.
    public var requestedBytes: Int
    /// `status.capacity.storage`; nil until it is bound.
    public var capacityBytes: Int?
    /// `spec.storageClassName`. That of a retained claim may differ from the resource's.
    public var storageClass: String?
    /// It is older than the resource.
    public var isRetained = false
    /// The annotation `skein.dev/cluster-id`.
    public var clusterID: String?
    /// The user has set the annotation `skein.dev/replace=true`.
    public var wantsReplacement: Bool
    public var isTerminating: Bool

    public init(
        identity: Identity, requestedBytes: Int, capacityBytes: Int? = nil,
        clusterID: String? = nil, wantsReplacement: Bool = false, isTerminating: Bool = false
    ) {
        self.identity = identity
        self.requestedBytes = requestedBytes
        self.capacityBytes = capacityBytes
        self.clusterID = clusterID
        self.wantsReplacement = wantsReplacement
        self.isTerminating = isTerminating
    }
}

/// The generated Secret, which has no owner. It holds a copy of a supplied password too, so that the operator can
/// still log in after the user has changed theirs.
public struct Credentials: Hashable, Sendable {
    public var identity: Identity
    /// The key `cluster.secret`. Its first secret is `current`. A second one is `previous` if the annotation
    /// `skein.dev/cluster-secret-promoted` is present, and otherwise `next`.
    public var clusterSecret: Keyring
    /// The keys `password`, `next-password` and `previous-password`. The operator tries each, and the supplied one.
    public var password: Keyring

    public init(identity: Identity, clusterSecret: Keyring, password: Keyring) {
        self.identity = identity
        self.clusterSecret = clusterSecret
        self.password = password
    }
}

/// The two secrets that the operator rotates.
public enum SecretKind: String, CaseIterable, Sendable {
    case clusterSecret = "cluster-secret"
    case password
}

/// The fingerprints of a secret's versions, as `Node` has them. At most one of `next` and `previous` is present.
public struct Keyring: Hashable, Sendable {
    public var current: String
    public var next: String?
    public var previous: String?
    /// The annotation `skein.dev/KIND-rotation`: the `Spec.rotation` for which the newest version was made.
    public var rotation: String
    /// The annotation `skein.dev/KIND-promoted`, in seconds since 1970. Present together with `previous`.
    public var promotionTime: Int?

    public init(
        current: String, next: String? = nil, previous: String? = nil, rotation: String = "",
        promotionTime: Int? = nil
    ) {
        self.current = current
        self.next = next
        self.previous = previous
        self.rotation = rotation
        self.promotionTime = promotionTime
    }

    /// What nodes should accept, with `current` first.
    public var accepted: [String] { [current, next, previous].compactMap { $0 } }
}
