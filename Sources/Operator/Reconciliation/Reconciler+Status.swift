/// The status holds nothing that changes in a steady cluster, such as a counter or an exact lag.
extension Reconciler {
    /// From here on `skein archive status` warns too.
    private static let archiveLagSecondsMax = 15
    /// A condition's message joins this many notes at most.
    private static let notesMax = 4
    /// A new pod is unschedulable for a moment while its volume is provisioned.
    private static let schedulingSecondsMax = 30

    mutating func summarize() {
        status.observedGeneration = observed.generation
        status.replicas = observed.pods.count
        status.readyReplicas = observed.pods.values.count { $0.isReady && !$0.isTerminating }
        status.health = cluster?.health ?? (observed.nodes.isEmpty ? .unknown : .unavailable)
        let bound = observed.claims.values.filter { $0.capacityBytes != nil }
        status.volumeBytes = observed.claims.isEmpty ? nil : bound.map(\.requestedBytes).min() ?? 0
        let versions = Set(observed.nodes.values.map(\.version)).subtracting([""])
        if !versions.isEmpty { status.version = versions.sorted().joined(separator: ",") }
        status.archiveLag = cluster?.archive.map { Self.bound(ofLag: $0.lagSeconds) }
        guard let cluster else {
            status.members = status.members.map { MemberStatus(name: $0.name, state: "unknown") }
            return
        }
        status.members = cluster.members.sorted { $0.number < $1.number }.map {
            MemberStatus(
                name: $0.name,
                state: $0.isLeaving ? "leaving" : $0.isDrained ? "draining" : $0.state)
        }
        guard isServing else { return }
        status.lastBackup = cluster.archive?.baseTime ?? status.lastBackup
        status.standby =
            cluster.standby?.state
            ?? (spec.standbyURL == nil || status.sourceIgnored ? nil : "promoted")
    }

    private static func bound(ofLag seconds: Int) -> String {
        switch seconds {
        case ..<archiveLagSecondsMax: "<\(archiveLagSecondsMax)s"
        case ..<60: "<1m"
        case ..<300: "<5m"
        case ..<3600: ">5m"
        default: ">1h"
        }
    }

    mutating func setConditions() {
        let outage = outage
        diagnose(outage)
        status.conditions = []
        set(
            .available, outage == nil,
            outage ?? Note(reason: "Serving", message: "all keys are served"))
        if spec.paused {
            set(.progressing, false, Note(reason: "Paused", message: "spec.paused is set"))
        } else if let note = Self.join(progress) {
            set(.progressing, true, note)
        } else if let problem = problems.first {
            set(.progressing, false, Note(reason: "Blocked", message: problem.message))
        } else {
            set(
                .progressing, false,
                Note(reason: "Reconciled", message: "the cluster matches its spec"))
        }
        let healthy = Note(reason: "AsExpected", message: "no problem is known")
        set(.degraded, !problems.isEmpty, Self.join(problems) ?? healthy)
        if spec.backupURL != nil || cluster?.archive != nil {
            let current = Note(reason: "Archiving", message: "the archive is up to date")
            set(.backupSucceeded, archiveProblem == nil, archiveProblem ?? current)
        }
    }

    /// Why clients are not served; nil if they are.
    private var outage: Note? {
        if status.clusterID == nil, !isOpenToClients {
            return Note(
                reason: spec.restores ? "Restoring" : "Founding",
                message: "waiting for \(describe(pendingFounders))")
        }
        if isServing {
            if !isOpenToClients || status.readyReplicas == 0 {
                return Note(
                    reason: "Starting", message: "waiting for the Service to have a ready pod")
            }
            if !observed.pods.values.contains(where: { $0.isReady && $0.withdrawalTime == nil }) {
                return Note(
                    reason: "NoEndpoints",
                    message: "no ready pod has the label skein.dev/serving=true")
            }
            guard cluster?.standby?.state == "loading" else { return nil }
            return Note(reason: "StandbyLoading", message: "the standby is copying the archive")
        }
        let ordinals = cluster == nil ? observed.pods.keys.sorted() : memberOrdinals
        let emptied = ordinals.filter(isEmpty)
        if !emptied.isEmpty && 2 * emptied.count >= ordinals.count || status.clusterID == nil {
            return Note(
                reason: "VolumesLost",
                message:
                    "too few volumes have the cluster's data, and no empty cluster is founded in its "
                    + "place: bring them back, or create a new SkeinCluster with restoreFrom")
        }
        let absent = ordinals.filter { !isUp($0) }
        return Note(
            reason: cluster == nil ? "Unreachable" : "NoMajority",
            message: "waiting for \(absent.isEmpty ? "a leader in every group" : describe(absent))")
    }

    /// Notes what no stage acts on.
    private mutating func diagnose(_ outage: Note?) {
        let absent = (0..<spec.replicas).filter { !isReady($0) }
        if let outage {
            wait(outage.reason, outage.message)
            if isOpenToClients, !isServing { warn(outage.reason, outage.message) }
        } else if !absent.isEmpty {
            if progress.isEmpty { wait("WaitingForNodes", "waiting for \(describe(absent))") }
            let members = absent.filter { member($0) != nil }
            if !members.isEmpty { warn("NodesDown", describe(members)) }
        }
        if let error = cluster?.standby?.error { warn("StandbyFailing", error) }
        if outage == nil, absent.isEmpty, let cluster, cluster.health == .degraded {
            let states = cluster.members.filter { $0.state != "up" }.map {
                "\($0.name) is \($0.state)"
            }
            let cause =
                cluster.reasons.isEmpty
                ? "replicas are missing or behind" : cluster.reasons.joined(separator: ", ")
            warn("ClusterDegraded", states.first ?? "\(cause): skein status has the next step")
        }
        // Pods mostly fail for the same cause, so one stands for all.
        if let cause = absent.compactMap(startFailure).first { warn("PodCannotStart", cause) }
    }

    /// Nil if the pod may just be slow.
    private func startFailure(_ ordinal: Int) -> String? {
        let name = spec.podName(ordinal)
        guard let pod = observed.pods[ordinal] else {
            // Only an event tells that a quota or an admission policy has refused the pod.
            guard canRecreatePods, ordinal < observed.statefulSet?.replicas ?? 0 else { return nil }
            return "\(name) does not exist: if that lasts, see the events of the StatefulSet"
        }
        guard let problem = pod.problem, !pod.isTerminating else { return nil }
        let cause = "\(name): \(pod.problemDetail ?? problem)"
        guard problem == "Unschedulable" else { return cause }
        guard observed.now >= pod.creationTime + Self.schedulingSecondsMax else { return nil }
        guard let claim = observed.claims[ordinal], claim.capacityBytes == nil else { return cause }
        let storageClass =
            claim.storageClass.map { "the storage class \($0)" } ?? "no storage class"
        return "\(cause) (\(spec.claimName(ordinal)) is unbound and has \(storageClass))"
    }

    private var archiveProblem: Note? {
        if let refusal = status.settings["archive-url"]?.refusal {
            return Note(reason: "InvalidURL", message: refusal)
        }
        guard let archive = cluster?.archive, archive.url == spec.backupURL ?? archive.url else {
            return Note(reason: "Pending", message: "waiting for the archiver")
        }
        if let error = archive.error { return Note(reason: "ArchiveFailing", message: error) }
        if archive.baseTime == nil {
            return Note(reason: "Pending", message: "waiting for the first base backup")
        }
        guard archive.lagSeconds >= Self.archiveLagSecondsMax else { return nil }
        return Note(
            reason: "ArchiveLagging",
            message: "the archive lacks writes older than \(Self.archiveLagSecondsMax) s")
    }

    private static func join(_ notes: [Note]) -> Note? {
        // A failure that repeats for each pod must not crowd out the other problems.
        var reasons: Set<String> = []
        let firsts = notes.filter { reasons.insert($0.reason).inserted }
        var seen: Set<String> = []
        let messages = (firsts + notes).map(\.message).filter { seen.insert($0).inserted }.prefix(
            notesMax)
        return notes.first.map {
            Note(reason: $0.reason, message: messages.joined(separator: "; "))
        }
    }

    private mutating func set(_ type: Condition.Kind, _ holds: Bool, _ note: Note) {
        let since = observed.status[type].flatMap {
            $0.status == holds ? $0.lastTransitionTime : nil
        }
        status.conditions.append(
            Condition(
                type: type, status: holds, reason: note.reason, message: note.message,
                lastTransitionTime: since ?? observed.now))
    }
}
