import Reconciliation

/// Where every schedule must end.
extension World {
    /// How the true state, or the status, differs from what the spec asks for; nil if it does not.
    var difference: String? {
        guard let resource, !resource.isDeleting else { return "there is no resource" }
        guard loop.inFlight.isEmpty,
            slots.allSatisfy({ $0.unreachableUntil <= now && $0.downUntil <= now })
        else {
            return "a fault lasts"
        }
        let status = resource.status
        guard status.observedGeneration == resource.generation, status.clusterID == cluster?.id
        else {
            return "the status is out of date"
        }
        if history.hasLostAllVolumes {
            let isReported =
                status[.available]?.status == false && status[.available]?.reason == "VolumesLost"
            return isReported ? nil : "the loss of the volumes is not reported"
        }
        return differenceInNodes ?? differenceInObjects ?? differenceInSettings
            ?? difference(in: status)
    }

    private var differenceInNodes: String? {
        guard cluster?.nodes.count == spec.replicas else {
            return "the members are too few or too many"
        }
        for (ordinal, slot) in slots.enumerated() {
            guard ordinal < spec.replicas else {
                if slot.pod != nil || slot.volume != nil { return "a pod or a claim is left over" }
                continue
            }
            guard let member = member(on: ordinal), member.votes, !member.isDrained,
                !member.isLeaving, slot.isInSync
            else { return "a node is no full member" }
            guard let pod = slot.pod?.object, pod.isReady, pod.revision == spec.podRevision,
                pod.bootstrap == .join, pod.withdrawalTime == nil,
                pod.topology == pod.nodeTopology,
                slot.pod?.owner == statefulSet?.object.identity.uid
            else { return "a pod differs" }
            guard let claim = slot.volume?.object, claim.capacityBytes == spec.storageBytes,
                claim.clusterID == cluster?.id,
                !claim.wantsReplacement, !claim.isTerminating
            else { return "a claim differs" }
        }
        return nil
    }

    private var differenceInObjects: String? {
        let author = Author(owner: resource!.identity.uid, release: loop.release)
        for kind in ObjectKind.allCases {
            let isWanted =
                (kind != .networkPolicy || spec.wantsNetworkPolicy)
                && (kind != .podMonitor || spec.wantsPodMonitor)
            if objects[kind]?.author != (isWanted ? author : nil) {
                return "the \(kind.rawValue) differs"
            }
        }
        guard let set = statefulSet?.object, statefulSet?.author == author,
            set.replicas == spec.replicas,
            set.podRevision == spec.podRevision, set.storageBytes == spec.storageBytes,
            set.isObserved
        else { return "the StatefulSet differs" }
        guard resource?.hasFinalizer == spec.deletesVolumes else { return "the finalizer differs" }
        guard let secret = credentials?.clusterSecret, secret.rotation == spec.rotation,
            slots.prefix(spec.replicas).allSatisfy({
                $0.pod?.credentials?.clusterSecret.accepted == [secret.current]
            })
        else { return "the cluster secret is not rotated" }
        guard let password = credentials?.password,
            password.accepted == [suppliedPassword ?? password.current],
            password.rotation == spec.rotation || suppliedPassword != nil,
            cluster?.passwords == [password.current] || cluster?.standbyURL != nil
        else { return "the password is not rotated" }
        return configMap?.author == author ? nil : "the ConfigMap differs"
    }

    /// The directives that the operator can set. A standby takes the eviction policy from its primary.
    private var wantedSettings: [String: String] {
        var wanted = Self.settings(
            Self.nodeDefaults.merging(Self.clusterDefaults) { $1 }, spec.config)
        wanted["archive-url"] = spec.backupURL ?? ""
        wanted["cluster-version-hold"] = spec.holdVersion ? "yes" : "no"
        if cluster?.standbyURL != nil
            || spec.standbyURL != nil && spec.config["maxmemory-policy"] == nil
        {
            wanted["maxmemory-policy"] = nil
        }
        return wanted
    }

    private var differenceInSettings: String? {
        let file = Self.settings(Self.nodeDefaults, configMap?.object.directives ?? [:])
        for (name, value) in wantedSettings where value != Self.invalidValue {
            // Only the status remembers a directive that has left the spec and the ConfigMap.
            if history.amnesiaTime > 0, resource?.status.settings[name] == nil,
                value == Self.nodeDefaults[name] ?? Self.clusterDefaults[name]
            {
                continue
            }
            let actual = slots.prefix(spec.replicas).map {
                cluster?.settings[name] ?? $0.pod?.process?[name]
            }
            if actual.contains(where: { $0 != value }) || file[name] ?? value != value {
                return "a directive differs"
            }
        }
        return nil
    }

    private func difference(in status: Status) -> String? {
        let isAccurate =
            status[.available]?.status == true && status[.progressing]?.status == false
            && status[.degraded]?.status == wantedSettings.values.contains(Self.invalidValue)
            && (spec.backupURL == nil || status[.backupSucceeded]?.status == true)
            && status.readyReplicas == spec.replicas && status.health == .healthy
            && status.version == spec.podRevision && status.disruption == nil
        return isAccurate ? nil : "the status is wrong"
    }

    /// An idle operator writes nothing, however much time passes.
    mutating func checkQuiescence() {
        // Nodes without data may still be starting, and then have every chance to found a cluster.
        for _ in 0..<(history.hasLostAllVolumes ? 20 : 0) {
            for _ in 0..<3 { tick() }
            pass()
        }
        for seconds in [0, 60, 86400] where history.violation == nil {
            now += seconds
            tick()
            require(!pass(), .staysQuiet, "it writes although nothing has changed")
        }
        if let difference { require(false, .converges, difference) }
    }
}
