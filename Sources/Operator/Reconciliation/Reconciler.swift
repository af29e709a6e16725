// The operator's decisions. It remembers nothing between passes, so it may crash after any action.
//
// 1. A cluster is founded once. Clients get their Service only when no pod may found another one.
// 2. A running member is taken down only under `status.disruption`, which names one node and is written with a
//    precondition. A deposed operator can therefore only repeat what its successor does too.
// 3. Only `spec.replicas` shrinks a cluster. A missing pod or a smaller StatefulSet does not.
// 4. A claim is deleted only if the user asks for it, or if a majority confirms that its node is not a member.
// 5. Failover, recovery and the promotion of a standby are not the operator's business: no action exists for them.

/// Decides the next action for a SkeinCluster, if any, and its status.
public func reconcile(_ spec: Spec, _ observation: Observation) -> Decision {
    var reconciler = Reconciler(spec, observation)
    return reconciler.decide()
}

/// One pass. Every stage runs, and the first action that is proposed wins. So a stage that waits or fails delays
/// no other, and each must check its own preconditions.
struct Reconciler {
    /// The reason and the message of a condition.
    struct Note {
        let reason, message: String
    }

    let spec: Spec
    let observed: Observation
    let roster: Roster
    var status: Status
    private(set) var action: Action?
    /// An action that has failed before, and gets its turn if there is nothing else to do.
    private var retry: (action: Action, time: Int)?
    /// For the conditions Progressing and Degraded.
    private(set) var progress: [Note] = [], problems: [Note] = []

    init(_ spec: Spec, _ observed: Observation) {
        self.spec = spec
        self.observed = observed
        roster = Roster(observed.cluster?.members ?? [], spec)
        status = observed.status
    }

    fileprivate mutating func decide() -> Decision {
        if observed.isDeleting { return Decision(status: status, action: finalization) }
        if let finalizerChange { return Decision(status: status, action: finalizerChange) }
        let predecessor = predecessorPod
        if predecessor == nil { identifyCluster() }
        reportIgnoredSource()
        summarize()
        if let predecessor {
            wait(
                "Founding",
                "waiting for \(spec.podName(predecessor)) of the deleted cluster to terminate")
        } else if !spec.paused {
            repair()
            change()
        }
        setConditions()
        return Decision(status: status, action: action ?? retry?.action)
    }

    private mutating func repair() {
        provideCredentials()
        reportOldCertificates()
        recordSettings()
        maintainConfigMap()
        restoreWithdrawnPods()
        maintainObjects()
        maintainStatefulSet()
        annotatePods()
        markClaims()
        replaceStoppedPods()
        continueDisruption()
        replaceVolumes()
        addNodes()
        synchronizePasswords()
    }

    private mutating func change() {
        growVolumes()
        applySettings()
        openToClients()
        rotateSecrets()
        drainDeadSurplus()
        shrink()
        restartOutdatedPods()
    }

    mutating func propose(_ proposed: Action) {
        wait(proposed.reason, proposed.description)
        guard let failure = observed.failures[proposed.retryKey] else {
            action = action ?? proposed
            return
        }
        if let message = failure.message {
            warn(proposed.failureReason, "\(proposed) failed: \(message)")
        }
        if failure.retryTime <= retry?.time ?? observed.now {
            retry = (proposed, failure.retryTime)
        }
    }

    /// Notes something that is expected to end by itself.
    mutating func wait(_ reason: String, _ message: String) {
        progress.append(Note(reason: reason, message: message))
    }

    /// Notes something that may need the user.
    mutating func warn(_ reason: String, _ message: String) {
        problems.append(Note(reason: reason, message: message))
    }
}
