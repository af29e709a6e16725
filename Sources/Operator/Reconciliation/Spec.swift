/// The part of a SkeinCluster's `spec` that decisions depend on. What only shapes objects stays in `Manifests`.
public struct Spec: Hashable, Sendable {
    /// Pods 0 to 2 found every cluster, and the others are added. So scaling during the founding is no special case.
    public static let founders = 3
    /// The pod ordinals that the schema's limit on `replicas` allows. Any other ordinal in a name or in the status does
    /// not come from the operator.
    public static let ordinals = 0..<64

    /// `metadata.name`.
    public var name: String
    /// At least `founders`.
    public var replicas: Int
    /// A hash of the fields that need a restart, including `restartDirectives`. Never of the rendered template.
    public var podRevision: String
    /// `storage.size`.
    public var storageBytes: Int
    /// `storage.whenDeleted` is `Delete`.
    public var deletesVolumes: Bool
    /// `config`, with names in lower case. A value is one argument of `CONFIG SET`.
    public var config: [String: String]
    /// `secrets.rotation`; empty if absent.
    public var rotation: String
    /// `secrets.passwordSecret` is absent.
    public var generatesPassword: Bool
    /// `secrets.passwordGraceSeconds`: how long a replaced password stays valid, so that clients can switch.
    public var passwordGraceSeconds: Int
    /// `secrets.tlsSecret`.
    public var tlsSecret: String?
    /// `backup.url`.
    public var backupURL: String?
    /// `restoreFrom` is present.
    public var restores: Bool
    /// `standbyOf.url`.
    public var standbyURL: String?
    /// `networkPolicy.enabled`.
    public var wantsNetworkPolicy: Bool
    /// `podMonitor.enabled`.
    public var wantsPodMonitor: Bool
    public var holdVersion: Bool
    public var paused: Bool

    public init(
        name: String, replicas: Int = 3, podRevision: String = "", storageBytes: Int = 1 << 30,
        deletesVolumes: Bool = false, config: [String: String] = [:], rotation: String = "",
        generatesPassword: Bool = true, passwordGraceSeconds: Int = 300, backupURL: String? = nil,
        restores: Bool = false, standbyURL: String? = nil, wantsNetworkPolicy: Bool = false,
        wantsPodMonitor: Bool = false, holdVersion: Bool = false, paused: Bool = false
    ) {
        self.name = name
        self.replicas = replicas
        self.podRevision = podRevision
        self.storageBytes = storageBytes
        self.deletesVolumes = deletesVolumes
        self.config = config
        self.rotation = rotation
        self.generatesPassword = generatesPassword
        self.passwordGraceSeconds = passwordGraceSeconds
        self.backupURL = backupURL
        self.restores = restores
        self.standbyURL = standbyURL
        self.wantsNetworkPolicy = wantsNetworkPolicy
        self.wantsPodMonitor = wantsPodMonitor
        self.holdVersion = holdVersion
        self.paused = paused
    }

    /// The directives that `CONFIG SET` cannot change, and unknown ones. They belong in the pod template, not in the
    /// ConfigMap: an invalid one then stops a single pod, as a bad image does.
    public var restartDirectives: [String: String] {
        config.filter { Directive.named($0.key) == nil }
    }

    /// The name of a pod, and of its node.
    public func podName(_ ordinal: Int) -> String { "\(name)-\(ordinal)" }

    public func claimName(_ ordinal: Int) -> String { "data-\(podName(ordinal))" }
}
