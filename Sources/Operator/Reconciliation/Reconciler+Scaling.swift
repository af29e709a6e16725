/// Growing adds all new pods at once. Shrinking takes the highest ordinal: drain it, withdraw its pod from the client
/// Service, remove it, lower the replicas, delete its claim. A drain is undone if the spec changes back. A removal is
/// finished, and the node added again.
extension Reconciler {
    /// The time for a change of endpoints to reach every kube-proxy. `skein-pod stop` waits as long.
    static let withdrawalSeconds = 5

    mutating func addNodes() {
        guard let contact else { return }
        for ordinal in 0..<spec.replicas where status.disruption?.ordinal != ordinal {
            if let member = member(ordinal) {
                if member.isLeaving {
                    wait("ScalingUp", "waiting for \(member.name) to leave before adding it again")
                } else if member.isDrained {
                    propose(.undrainNode(ordinal, number: member.number, via: contact))
                }
            } else if isEmpty(ordinal), let displaced = memberDisplaced(by: ordinal) {
                warn(
                    "TooFewMachines",
                    "\(spec.podName(ordinal)) is not added, because it may have taken the machine of "
                        + "\(spec.podName(displaced)): lower replicas to \(max(ordinal, Spec.founders)), or add a machine"
                )
            } else if isEmpty(ordinal), observed.pods[ordinal]?.isTerminating == false {
                propose(.addNode(ordinal, via: contact))
            } else {
                wait("ScalingUp", "waiting for \(describe(ordinal))")
            }
        }
    }

    /// A member that lost its machine while this pod was waiting for one. Once added, the pod could not give the machine
    /// back: its removal would wait for that member.
    private func memberDisplaced(by ordinal: Int) -> Int? {
        guard let created = observed.pods[ordinal]?.creationTime else { return nil }
        return memberOrdinals.first {
            guard $0 < ordinal, let pod = observed.pods[$0] else { return false }
            return pod.problem == "Unschedulable" && pod.creationTime > created
        }
    }

    /// A recorded restart or replacement waits for every member, and a removal waits for it. A drain breaks that cycle.
    mutating func drainDeadSurplus() {
        guard let disruption = status.disruption, disruption.kind != .removal, let contact,
            let cluster,
            spec.replicas >= cluster.replicationFactor
        else { return }
        for ordinal in memberOrdinals where ordinal != disruption.ordinal && isDeadSurplus(ordinal)
        {
            guard let member = member(ordinal), !member.isDrained, !member.isLeaving,
                requireRemainingNodes(without: ordinal)
            else { continue }
            propose(.drainNode(ordinal, number: member.number, via: contact))
        }
    }

    /// Whether a dead member holds no keys any more, and only awaits its removal.
    func isAbandoned(_ ordinal: Int) -> Bool {
        isDeadSurplus(ordinal) && member(ordinal)?.isDrained == true
            && member(ordinal)?.replicas == 0
    }

    private func isDeadSurplus(_ ordinal: Int) -> Bool {
        ordinal >= spec.replicas && isDown(ordinal)
    }

    mutating func shrink() {
        guard let set = observed.statefulSet, status.disruption == nil else { return }
        let claims = observed.claims.keys.filter { !isForeign($0) }
        let ordinal = (memberOrdinals + claims).reduce(set.replicas - 1, max)
        guard ordinal >= spec.replicas else { return }
        guard let cluster, let contact else {
            return wait("ScalingDown", "waiting for the cluster to become available")
        }
        if let member = member(ordinal), !member.isLeaving {
            guard spec.replicas >= cluster.replicationFactor else {
                return warn(
                    "TooFewReplicas",
                    "cannot shrink below the replication-factor of \(cluster.replicationFactor)")
            }
            guard requireRemainingNodes(without: ordinal) else { return }
            guard member.isDrained else {
                return propose(.drainNode(ordinal, number: member.number, via: contact))
            }
            guard member.replicas == 0 else {
                return wait("ScalingDown", "waiting for the groups of \(member.name) to move")
            }
        }
        let claim = isForeign(ordinal) ? nil : observed.claims[ordinal]
        begin(.removal, of: ordinal, uid: claim?.identity.uid ?? "")
    }

    mutating func continueRemoval(_ removal: Disruption) {
        let ordinal = removal.ordinal
        let name = spec.podName(ordinal)
        guard let contact, let set = observed.statefulSet, !set.isTerminating else {
            return wait("ScalingDown", "waiting for the cluster before removing \(name)")
        }
        // A node above it was added late, by a deposed operator, and would lose its pod too.
        if let last = memberOrdinals.last, last >= ordinal, let member = member(last) {
            if member.isLeaving {
                wait("ScalingDown", "waiting for \(member.name) to leave the cluster")
            } else if requireRemainingNodes(without: ordinal), requireWithdrawal(of: last) {
                propose(.removeNode(last, number: member.number, via: contact))
            }
        } else if set.replicas > ordinal {
            guard observed.missingSecrets.isEmpty else { return }
            propose(
                .applyStatefulSet(replicas: ordinal, storageBytes: set.storageBytes, set.identity))
        } else if observed.pods[ordinal] != nil {
            wait("ScalingDown", "waiting for \(name) to stop")
        } else if let claim = observed.claims[ordinal], claim.identity.uid == removal.uid {
            guard claim.isTerminating else {
                return propose(.deleteClaim(ordinal, uid: removal.uid))
            }
            wait("ScalingDown", "waiting for \(spec.claimName(ordinal)) to disappear")
        } else {
            status.disruption = nil
        }
    }

    /// Whether the client Service no longer leads to this pod. A removed node refuses clients at once, but its readiness
    /// probe fails only seconds later.
    private mutating func requireWithdrawal(of ordinal: Int) -> Bool {
        guard let pod = observed.pods[ordinal] else { return true }
        // Without a time, somebody else has removed the label, possibly just now.
        guard let time = pod.withdrawalTime, time != 0 else {
            propose(.setServing(ordinal, false, pod.identity))
            return false
        }
        // The time is rounded down, and may come from the clock of another operator, which was ahead.
        if abs(observed.now - time) > Self.withdrawalSeconds { return true }
        wait("ScalingDown", "waiting for the client Service to drop \(spec.podName(ordinal))")
        return false
    }

    /// A pod is left outside the Service if the status that recorded its removal is lost, or if somebody edits its labels.
    mutating func restoreWithdrawnPods() {
        let firstRemoved = status.disruption.flatMap { $0.kind == .removal ? $0.ordinal : nil }
        for (ordinal, pod) in observed.pods.ascending
        where pod.withdrawalTime != nil && ordinal < firstRemoved ?? .max {
            propose(.setServing(ordinal, true, pod.identity))
        }
    }

    /// Whether the members that stay are up. If not, it notes what it waits for.
    private mutating func requireRemainingNodes(without ordinal: Int) -> Bool {
        let absent = memberOrdinals.filter { $0 < min(spec.replicas, ordinal) && !isUp($0) }
        if absent.isEmpty { return true }
        if let pending = absent.first(where: { observed.pods[$0]?.problem == "Unschedulable" }) {
            warn(
                "TooFewMachines",
                "shrinking needs \(spec.podName(pending)): add a machine for it, "
                    + "and replace its volume if that cannot move")
        }
        wait(
            "ScalingDown",
            "waiting for \(describe(absent)) before removing \(spec.podName(ordinal))")
        return false
    }
}
