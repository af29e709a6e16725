/// The resource's `status`, with the same field names. Times are seconds since 1970 here, and RFC 3339 there.
///
/// Every field must survive a write and a read unchanged, or an idle operator would keep writing.
public struct Status: Hashable, Sendable {
    public var observedGeneration: Int
    /// Set once. While it is here or on a claim, no pod may found a cluster.
    public var clusterID: String?
    /// `restoreFrom` or `standbyOf` had no effect, because retained volumes already held a cluster.
    public var sourceIgnored = false
    /// The number of pods, for the scale subresource.
    public var replicas: Int
    public var readyReplicas: Int
    public var health: Health
    /// The versions that the nodes run, separated by commas.
    public var version: String
    public var members: [MemberStatus]
    /// A coarse bound such as `<15s` or `>5m`, which does not change while the archive keeps up.
    public var archiveLag: String?
    /// The time of the last base backup.
    public var lastBackup: Int?
    /// `Standby.state`, or `promoted`; nil for a cluster that is not a standby.
    public var standby: String?
    /// The smallest request of a bound claim, or 0 if none is bound. The API server lets `storage.size` return to it,
    /// so that a size that was never granted can be taken back.
    public var volumeBytes: Int?
    public var disruption: Disruption?
    /// The run-time directives that the operator manages, by name.
    public var settings: [String: Setting]
    public var conditions: [Condition]

    public init(
        observedGeneration: Int = 0, clusterID: String? = nil, replicas: Int = 0,
        readyReplicas: Int = 0, health: Health = .unknown, version: String = "",
        members: [MemberStatus] = [], archiveLag: String? = nil, lastBackup: Int? = nil,
        standby: String? = nil, disruption: Disruption? = nil, settings: [String: Setting] = [:],
        conditions: [Condition] = []
    ) {
        self.observedGeneration = observedGeneration
        self.clusterID = clusterID
        self.replicas = replicas
        self.readyReplicas = readyReplicas
        self.health = health
        self.version = version
        self.members = members
        self.archiveLag = archiveLag
        self.lastBackup = lastBackup
        self.standby = standby
        self.disruption = disruption
        self.settings = settings
        self.conditions = conditions
    }

    public subscript(type: Condition.Kind) -> Condition? { conditions.first { $0.type == type } }
}

/// An entry of `status.members`.
public struct MemberStatus: Hashable, Sendable {
    public var name: String
    /// `Member.state`, `draining` or `leaving`.
    public var state: String

    public init(name: String, state: String) {
        self.name = name
        self.state = state
    }
}

/// The one node that the operator may take down. It is recorded before the first step and then carried out even if
/// the spec changes, because a deposed operator may still act on it.
public struct Disruption: Hashable, Sendable {
    public enum Kind: String, Sendable {
        case restart, removal, replacement
    }

    public var kind: Kind
    public var ordinal: Int
    /// Of the pod for a restart, otherwise of the claim; empty if there was none.
    public var uid: String

    public init(kind: Kind, ordinal: Int, uid: String) {
        self.kind = kind
        self.ordinal = ordinal
        self.uid = uid
    }
}

/// A directive's wanted value, and what a node made of it. It has neither outcome until it has been tried.
public struct Setting: Hashable, Sendable {
    public var value: String
    /// The value as `CONFIG GET` spells it, such as `1048576` for `1mb`. It may be empty.
    public var effective: String?
    /// The error reply to `CONFIG SET`.
    public var refusal: String?

    public init(value: String, effective: String? = nil, refusal: String? = nil) {
        self.value = value
        self.effective = effective
        self.refusal = refusal
    }
}

/// An entry of `status.conditions`. Its `observedGeneration` is that of the status.
public struct Condition: Hashable, Sendable {
    public enum Kind: String, CaseIterable, Sendable {
        case available = "Available"
        case progressing = "Progressing"
        case degraded = "Degraded"
        case backupSucceeded = "BackupSucceeded"
    }

    public var type: Kind
    /// `True` or `False`.
    public var status: Bool
    public var reason: String
    public var message: String
    public var lastTransitionTime: Int

    public init(type: Kind, status: Bool, reason: String, message: String, lastTransitionTime: Int)
    {
        self.type = type
        self.status = status
        self.reason = reason
        self.message = message
        self.lastTransitionTime = lastTransitionTime
    }
}
