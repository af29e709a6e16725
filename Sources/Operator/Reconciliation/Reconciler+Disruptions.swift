/// A disruption ends when the object with its UID is gone, since a late action can then do nothing. The next one
/// begins when the cluster can spare a node again.
extension Reconciler {
    /// Does nothing during another disruption, or while a repair has precedence.
    mutating func begin(_ kind: Disruption.Kind, of ordinal: Int, uid: String) {
        guard observed.status.disruption == nil, status.disruption == nil, action == nil else {
            return wait("Queued", "the \(kind.rawValue) of \(spec.podName(ordinal)) is next")
        }
        status.disruption = Disruption(kind: kind, ordinal: ordinal, uid: uid)
        continueDisruption()
    }

    mutating func continueDisruption() {
        guard let disruption = status.disruption else { return }
        switch disruption.kind {
        case .restart: continueRestart(disruption)
        case .removal: continueRemoval(disruption)
        case .replacement: continueReplacement(disruption)
        }
    }

    /// Only its pod keeps a deleted claim in existence, and a majority may need that data when the node restarts.
    mutating func deleteStoppedPod(_ ordinal: Int, _ pod: Pod) {
        guard observed.claims[ordinal]?.isTerminating == true, status.clusterID != nil, !isServing
        else { return propose(.deletePod(ordinal, pod.identity)) }
        wait(
            "ReplacingVolume",
            "waiting for a majority before giving up the deleted \(spec.claimName(ordinal))")
    }

    /// Checks again that the node can be spared: another one may have failed since the disruption was recorded.
    mutating func stop(_ ordinal: Int, reason: String) {
        let name = spec.podName(ordinal)
        guard let pod = observed.pods[ordinal], !pod.isTerminating else {
            return wait(reason, "waiting for \(name) to stop")
        }
        guard canRecreatePods else {
            return wait(reason, "waiting for the StatefulSet before stopping \(name)")
        }
        if isDown(ordinal) {
            deleteStoppedPod(ordinal, pod)
        } else if let unmetCondition = unmetCondition(toStopping: ordinal) {
            wait(reason, "waiting for \(unmetCondition) before stopping \(name)")
        } else if hasUnusedPod {
            propose(.deletePod(ordinal, pod.identity))
        } else {
            propose(.evictPod(ordinal, uid: pod.identity.uid))
        }
    }

    /// Whether a pod was scaled away before it joined, or is abandoned. It never becomes ready, so the disruption
    /// budget refuses every eviction, and its removal waits for the disruption in progress.
    private var hasUnusedPod: Bool {
        (0..<(observed.statefulSet?.replicas ?? 0)).contains {
            $0 >= spec.replicas && (member($0) == nil || isAbandoned($0))
                && observed.pods[$0]?.isReady != true
        }
    }
}
