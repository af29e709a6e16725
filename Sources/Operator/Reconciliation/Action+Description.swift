extension Action: CustomStringConvertible {
    /// For the log, events and conditions. It has no values of directives, and no fingerprints.
    public var description: String {
        switch self {
        case .apply(let kind): "applying the \(kind.title)"
        case .delete(let kind, _): "deleting the \(kind.title)"
        case .applyConfigMap: "applying the ConfigMap"
        case .applyStatefulSet(let replicas, _, _): "applying the StatefulSet with \(replicas) pods"
        case .orphanStatefulSet: "recreating the StatefulSet, keeping its pods"
        case .setFinalizer(let isSet, _): "\(isSet ? "adding" : "removing") the finalizer"
        case .annotatePod(let ordinal, let bootstrap?, _, _):
            "telling pod \(ordinal) to \(bootstrap.rawValue) the cluster"
        case .annotatePod(let ordinal, nil, _, _): "telling pod \(ordinal) where it runs"
        case .setServing(let ordinal, true, _): "adding pod \(ordinal) to the client Service"
        case .setServing(let ordinal, false, _):
            "withdrawing pod \(ordinal) from the client Service"
        case .evictPod(let ordinal, _): "evicting pod \(ordinal)"
        case .deletePod(let ordinal, _): "deleting pod \(ordinal)"
        case .markClaim(let ordinal, _, _): "recording the cluster's id on claim \(ordinal)"
        case .growClaim(let ordinal, let bytes, _): "growing claim \(ordinal) to \(bytes) bytes"
        case .deleteClaim(let ordinal, _): "deleting claim \(ordinal)"
        case .createCredentials: "generating the Secret"
        case .rotate(let kind, let step, _): "rotating the \(kind.rawValue) (\(step.rawValue))"
        case .deleteCredentials: "deleting the generated Secret"
        case .addNode(let ordinal, _): "adding pod \(ordinal) to the cluster"
        case .drainNode(let ordinal, _, _): "draining pod \(ordinal)"
        case .undrainNode(let ordinal, _, _): "undoing the drain of pod \(ordinal)"
        case .removeNode(let ordinal, _, _): "removing pod \(ordinal) from the cluster"
        case .trySetting(let name, _, let via), .setSetting(let name, _, let via):
            "setting \(name) on pod \(via)"
        case .addPassword: "adding a password"
        case .removePassword: "revoking a password"
        }
    }

    /// The reason of its event, and of the condition Progressing.
    public var reason: String {
        switch self {
        case .apply, .delete, .applyStatefulSet, .setFinalizer, .markClaim, .createCredentials,
            .deleteCredentials:
            "UpdatingObjects"
        case .annotatePod, .setServing(_, true, _): "PreparingPod"
        case .evictPod, .deletePod: "Restarting"
        case .growClaim, .orphanStatefulSet: "GrowingVolumes"
        case .deleteClaim: "DeletingVolume"
        case .rotate, .addPassword, .removePassword: "RotatingSecrets"
        case .addNode, .undrainNode: "ScalingUp"
        case .drainNode, .setServing(_, false, _), .removeNode: "ScalingDown"
        case .applyConfigMap, .trySetting, .setSetting: "Configuring"
        }
    }

    /// The reason of the condition Degraded while it fails.
    var failureReason: String { reason + "Failed" }
}

extension ObjectKind {
    fileprivate var title: String {
        switch self {
        case .headlessService: "headless Service"
        case .clientService: "client Service"
        case .disruptionBudget: "PodDisruptionBudget"
        case .networkPolicy: "NetworkPolicy"
        case .podMonitor: "PodMonitor"
        }
    }
}
