/// Founding, or restoring, happens once: the founders get the permission, the cluster's id is recorded, the permission
/// is withdrawn, and only then do clients get a Service. The status, each claim and that Service each prove that a
/// cluster has existed, so any two kinds of them may be lost.
extension Reconciler {
    var isOpenToClients: Bool { observed.objects[.clientService] != nil }

    /// A pod of a deleted resource of this name that still runs on a deleted claim. Nothing is created until all those are gone:
    /// their nodes would accept the new Secret, and make the new pods members of a cluster whose volumes are about to disappear.
    var predecessorPod: Int? {
        guard status.clusterID == nil, !isOpenToClients,
            !observed.claims.values.contains(where: { $0.clusterID != nil && !$0.isTerminating })
        else { return nil }
        return observed.claims.ascending.first { ordinal, claim in
            claim.isRetained && claim.isTerminating && claim.clusterID != nil
                && observed.pods[ordinal] != nil
        }?.key
    }

    mutating func identifyCluster() {
        guard status.clusterID == nil else { return }
        let retained = observed.claims.ascending.map(\.value).filter { !$0.isTerminating }
        if let id = retained.compactMap(\.clusterID).first {
            status.clusterID = id
            status.sourceIgnored = retained.contains { $0.clusterID == id && $0.isRetained }
        } else if isOpenToClients || pendingFounders.isEmpty {
            status.clusterID = observed.cluster?.id
        }
    }

    /// The cluster still serves: a resource that is created again from the same file must get its data back.
    mutating func reportIgnoredSource() {
        if !spec.restores, spec.standbyURL == nil || spec.standbyURL == cluster?.standby?.url {
            status.sourceIgnored = false
        }
        // Only the nodes can tell whether the volumes are those of the wanted standby.
        guard status.sourceIgnored, spec.restores || isServing else { return }
        let field = spec.restores ? "restoreFrom" : "standbyOf"
        warn(
            "SourceIgnored",
            "\(field) was not applied, because the retained claims data-\(spec.name)-* already hold a "
                + "cluster: remove \(field) to keep their data, or create a SkeinCluster with another name"
        )
    }

    /// A founder that is halfway refuses to start with `join yes`, so the founding ends only when all have finished.
    var pendingFounders: [Int] {
        (0..<(spec.restores ? 1 : Spec.founders)).filter {
            guard let cluster else { return true }
            return observed.nodes[$0]?.clusterID != cluster.id
                && observed.pods[$0]?.bootstrap != .join
        }
    }

    mutating func annotatePods() {
        for (ordinal, pod) in observed.pods.ascending where !pod.isTerminating {
            guard let topology = pod.topology ?? pod.nodeTopology else { continue }
            let wanted = status.clusterID != nil ? .join : pod.bootstrap ?? firstBootstrap(ordinal)
            if pod.topology == nil || pod.bootstrap != wanted {
                propose(.annotatePod(ordinal, wanted, topology, pod.identity))
            }
        }
    }

    private func firstBootstrap(_ ordinal: Int) -> Bootstrap? {
        // Either the id was lost, or the Service is that of a deleted resource and is about to disappear.
        if isOpenToClients { return nil }
        if spec.restores { return ordinal == 0 ? .restore : .join }
        return ordinal < Spec.founders ? .found : .join
    }

    /// The mark also says that the claim's node has been a member.
    mutating func markClaims() {
        guard let id = status.clusterID else { return }
        for (ordinal, claim) in observed.claims.ascending where !claim.isTerminating {
            if isForeign(ordinal) {
                warn("ForeignVolume", "\(spec.claimName(ordinal)) belongs to another cluster")
            } else if claim.clusterID == nil, isUp(ordinal) {
                propose(.markClaim(ordinal, clusterID: id, uid: claim.identity.uid))
            }
        }
    }

    func isForeign(_ ordinal: Int) -> Bool {
        let id = observed.nodes[ordinal]?.clusterID ?? observed.claims[ordinal]?.clusterID
        return id != nil && id != status.clusterID
    }

    mutating func openToClients() {
        guard !isOpenToClients, let cluster, let contact else { return }
        // A restored cluster begins with one copy of the data, and with the password of its source.
        let copies = cluster.members.count { $0.replicas > 0 }
        guard !spec.restores || copies >= min(Spec.founders, cluster.replicationFactor),
            memberOrdinals.count >= Spec.founders, acceptsPassword(contact),
            observed.claims.values.contains(where: { $0.clusterID == status.clusterID }),
            observed.pods.values.allSatisfy({ $0.bootstrap ?? .join == .join })
        else { return wait("Founding", "waiting for the first nodes before admitting clients") }
        propose(.apply(.clientService))
    }
}
