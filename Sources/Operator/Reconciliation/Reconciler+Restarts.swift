/// Rolling restarts, for a new image and whatever else is in `Spec.podRevision`, and for `kubectl rollout restart`.
extension Reconciler {
    /// Descending, as a StatefulSet would restart them.
    private var outdatedPods: [(key: Int, value: Pod)] {
        observed.pods.ascending.reversed().filter {
            isOutdated($0.value) && !$0.value.isTerminating
        }
    }

    /// Kubernetes leaves a requested restart to the operator, because the update strategy is `OnDelete`.
    func isOutdated(_ pod: Pod) -> Bool {
        let requested = observed.statefulSet?.restartedAt
        return pod.revision != spec.podRevision || requested != nil && pod.restartedAt != requested
    }

    /// A pod that is down is replaced without waiting for the cluster, or a bad image could never be reverted.
    mutating func replaceStoppedPods() {
        guard canRecreatePods else { return }
        for (ordinal, pod) in outdatedPods where isDown(ordinal) {
            // One that may return by itself must not become the second victim of a bad image.
            let mayReturn = [nil, "Error", "OOMKilled"].contains(pod.problem)
            if !mayReturn || !isRevisionUnproven {
                deleteStoppedPod(ordinal, pod)
            }
        }
    }

    /// Whether some pod has the spec's revision, or is about to get it, but none has started with it.
    private var isRevisionUnproven: Bool {
        let updated = (0..<(observed.statefulSet?.replicas ?? 0)).filter { ordinal in
            observed.pods[ordinal].map { $0.revision == spec.podRevision || $0.isTerminating }
                ?? true
        }
        let hasStarted = observed.nodes.keys.contains {
            observed.pods[$0]?.revision == spec.podRevision
        }
        return !hasStarted && (!updated.isEmpty || status.disruption?.kind == .restart)
    }

    mutating func restartOutdatedPods() {
        let outdated = outdatedPods
        guard let (ordinal, pod) = outdated.first(where: { !$0.value.isReady }) ?? outdated.first,
            status.disruption == nil
        else { return }
        if let unmetCondition = unmetCondition(toRestarting: ordinal) {
            wait(
                "Restarting",
                "waiting for \(unmetCondition) before restarting \(spec.podName(ordinal))")
        } else {
            begin(.restart, of: ordinal, uid: pod.identity.uid)
        }
    }

    private func unmetCondition(toRestarting ordinal: Int) -> String? {
        guard canRecreatePods else { return "the StatefulSet" }
        // Pods that are no members yet count too: they may be the first to show that the image is bad.
        if let other = (0..<spec.replicas).first(where: { delays($0, stopOf: ordinal) }) {
            return describe(other)
        }
        if spec.holdVersion, !isVersionHeld { return "all nodes to hold the cluster's version" }
        return unmetCondition(toStopping: ordinal)
    }

    mutating func continueRestart(_ restart: Disruption) {
        if observed.pods[restart.ordinal]?.identity.uid == restart.uid {
            stop(restart.ordinal, reason: "Restarting")
        } else {
            status.disruption = nil
        }
    }
}
