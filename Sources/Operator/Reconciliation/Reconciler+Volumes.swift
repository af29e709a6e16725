/// Growing and replacing volumes. A node that starts on an empty one needs no action: the members add it again.
extension Reconciler {
    mutating func growVolumes() {
        for (ordinal, claim) in observed.claims.ascending where !claim.isTerminating {
            guard ordinal < spec.replicas, let capacity = claim.capacityBytes else { continue }
            if claim.requestedBytes < spec.storageBytes {
                propose(.growClaim(ordinal, bytes: spec.storageBytes, claim.identity))
            } else if capacity < spec.storageBytes {
                wait(
                    "GrowingVolumes",
                    "waiting for the storage driver to grow \(spec.claimName(ordinal))")
            }
        }
        // Claim templates are immutable. The new one matters most if the class cannot expand volumes: the user can
        // then replace one claim after the other.
        guard let set = observed.statefulSet, set.storageBytes != spec.storageBytes else { return }
        if min(set.storageBytes, status.volumeBytes ?? 0) > spec.storageBytes {
            warn("VolumesCannotShrink", "storage.size is less than the size of the volumes")
        } else if canRecreatePods, status.disruption?.kind != .removal {
            propose(.orphanStatefulSet(set.identity))
        } else {
            wait("GrowingVolumes", "waiting to recreate the StatefulSet")
        }
    }

    /// Whether the node runs on a volume without data.
    func isEmpty(_ ordinal: Int) -> Bool {
        observed.nodes[ordinal].map { $0.clusterID == nil && !$0.isRemoved } ?? false
    }

    mutating func replaceVolumes() {
        for (ordinal, pod) in observed.pods.ascending where !pod.isTerminating && canRecreatePods {
            // A deleted claim stays as long as its pod, and a pod that was created meanwhile has none.
            let lacksClaim = observed.claims[ordinal]?.isTerminating ?? (pod.problem != nil)
            if lacksClaim, isDown(ordinal) { deleteStoppedPod(ordinal, pod) }
        }
        let unusable = observed.claims.ascending.filter { needsReplacement($0.key) }
        let next = unusable.first { isDown($0.key) } ?? unusable.first { $0.value.isTerminating }
        guard let (ordinal, claim) = next ?? unusable.first, status.disruption?.ordinal != ordinal,
            requireOtherCopies(of: ordinal)
        else { return }
        if let other = status.disruption, isUp(other.ordinal), isDown(ordinal),
            !claim.isTerminating,
            other.kind != .replacement || observed.pods[ordinal]?.problem != nil
        {
            // The other disruption is waiting for this node, which cannot return without a new volume. But the deletion
            // of another claim may be in flight, so a node that is merely restarting must then keep its data.
            propose(.deleteClaim(ordinal, uid: claim.identity.uid))
        } else {
            begin(.replacement, of: ordinal, uid: claim.identity.uid)
        }
    }

    private func needsReplacement(_ ordinal: Int) -> Bool {
        guard let claim = observed.claims[ordinal] else { return false }
        if claim.wantsReplacement || claim.isTerminating { return true }
        // A removed node cannot return with its volume, and may not even know of its removal.
        return ordinal < spec.replicas && member(ordinal) == nil && contact != nil
            && !isEmpty(ordinal) && !isForeign(ordinal)
            && (claim.clusterID != nil || observed.nodes[ordinal]?.isRemoved == true)
    }

    mutating func continueReplacement(_ replacement: Disruption) {
        let ordinal = replacement.ordinal
        guard let claim = observed.claims[ordinal], claim.identity.uid == replacement.uid,
            needsReplacement(ordinal)
        else {
            status.disruption = nil
            return
        }
        if claim.isTerminating {
            stop(ordinal, reason: "ReplacingVolume")
        } else if requireOtherCopies(of: ordinal) {
            propose(.deleteClaim(ordinal, uid: replacement.uid))
        }
    }

    /// Whether the cluster can do without this volume. If not, it notes what it waits for.
    private mutating func requireOtherCopies(of ordinal: Int) -> Bool {
        var unmetCondition = unmetCondition(toStopping: ordinal)
        if isDown(ordinal), isServing {
            // Two unusable volumes must not wait for each other.
            unmetCondition = memberOrdinals.first {
                let claim = observed.claims[$0]
                let isQueued = claim?.wantsReplacement == true && isDown($0)
                return $0 != ordinal && (claim?.isTerminating == true || !isUp($0) && !isQueued)
            }.map(describe)
        } else if isDown(ordinal), status.clusterID == nil, !isOpenToClients {
            unmetCondition = nil
        }
        guard let unmetCondition else { return true }
        wait(
            "ReplacingVolume",
            "waiting for \(unmetCondition) before replacing \(spec.claimName(ordinal))"
        )
        return false
    }
}
