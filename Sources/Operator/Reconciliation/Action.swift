/// One change to Kubernetes or to Skein. It may be lost, repeated, or arrive late from a deposed operator.
///
/// A `uid` is a precondition on `metadata.uid`, an `Identity` also on `metadata.resourceVersion`. Where the identity
/// is nil, the object is created, which fails if it exists. `via` is the ordinal of the node to send a command to.
public enum Action: Hashable, Sendable {
    /// Server-side apply.
    case apply(ObjectKind)
    case delete(ObjectKind, uid: String)
    /// The file gets exactly these directives beside the fixed ones: nothing directly from `config`, `backup` or
    /// `holdVersion`.
    case applyConfigMap(directives: [String: String], Identity?)
    /// With the spec's pod template, but these replicas and this size in the claim template.
    case applyStatefulSet(replicas: Int, storageBytes: Int, Identity?)
    /// Deletes it with the propagation policy `Orphan`.
    case orphanStatefulSet(Identity)
    /// Adds or removes the resource's finalizer. A decision with this action never changes the status.
    case setFinalizer(Bool, Identity)

    /// Sets the annotations of `Pod.bootstrap`, unless nil, and of `Pod.topology`.
    case annotatePod(Int, Bootstrap?, Topology, Identity)
    /// Adds a pod to the client Service, or withdraws it: see `Pod.withdrawalTime`.
    case setServing(Int, Bool, Identity)
    /// Uses the Eviction API, which respects the disruption budget.
    case evictPod(Int, uid: String)
    /// For a pod that is down, or while an unused pod exhausts the budget. It fails if the readiness has changed since.
    case deletePod(Int, Identity)

    /// Sets the annotation of `Claim.clusterID`.
    case markClaim(Int, clusterID: String, uid: String)
    /// Raises the request. The API server refuses if the storage class cannot expand volumes.
    case growClaim(Int, bytes: Int, Identity)
    case deleteClaim(Int, uid: String)

    /// With a random cluster secret, the supplied or a random password, and `Spec.rotation` for both.
    case createCredentials
    case rotate(SecretKind, RotationStep, Identity)
    case deleteCredentials(uid: String)

    /// `SKEIN.MEET` with the pod's DNS name. Like the following, it does not wait for the change to finish.
    case addNode(Int, via: Int)
    /// `SKEIN.DRAIN`, by `Member.number`.
    case drainNode(Int, number: Int, via: Int)
    case undrainNode(Int, number: Int, via: Int)
    /// `SKEIN.FORGET`, by `Member.number`, so that it cannot hit a later node of the same name.
    case removeNode(Int, number: Int, via: Int)
    /// `CONFIG SET` and `CONFIG GET`, followed by a write of the decision's status in which `settings[name]` has
    /// `effective`, or `refusal` if the value is invalid (`-ERR`). Any other error is a failure of the action.
    case trySetting(name: String, value: String, via: Int)
    /// `CONFIG SET`.
    case setSetting(name: String, value: String, via: Int)
    /// `ACL SETUSER default #FINGERPRINT`.
    case addPassword(fingerprint: String, via: Int)
    /// `ACL SETUSER default !FINGERPRINT`. Only if the Lease was held until the end of the observation: a password that
    /// a successor has added meanwhile would pass for a retired one.
    case removePassword(fingerprint: String, via: Int)
}

extension Action {
    /// The key in `Observation.failures`. It omits a pod's version, which changes with every crash of a container.
    public var retryKey: Action {
        switch self {
        case .annotatePod(let ordinal, let bootstrap, let topology, let pod):
            .annotatePod(ordinal, bootstrap, topology, Identity(uid: pod.uid, version: ""))
        case .setServing(let ordinal, let isServing, let pod):
            .setServing(ordinal, isServing, Identity(uid: pod.uid, version: ""))
        case .deletePod(let ordinal, let pod):
            .deletePod(ordinal, Identity(uid: pod.uid, version: ""))
        default: self
        }
    }
}

/// A change to a `Keyring`, in a single write of the Secret.
public enum RotationStep: String, Sendable {
    /// `next` becomes the supplied password or a random value, and `rotation` that of the spec.
    case add
    /// `current` becomes `previous`, `next` becomes `current`, and `promotionTime` is now.
    case promote
    /// Drops `previous` and `promotionTime`.
    case retire
}

/// The result of a pass. First write `status` if it differs from the observed one, with `Observation.resource` as the
/// precondition. Unless that fails, perform `action`.
public struct Decision: Hashable, Sendable {
    public var status: Status
    public var action: Action?

    public init(status: Status, action: Action? = nil) {
        self.status = status
        self.action = action
    }
}
