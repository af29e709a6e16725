import Reconciliation
import Testing

@testable import Controller

/// Single decisions, and what the conditions say. `ReconciliationTests` simulates whole schedules.
struct ReconcilerTests {
    private var spec = Spec(name: "db")
    private var observed = Observation(resource: identity("db"))

    /// A steady cluster of three.
    init() {
        for kind in [ObjectKind.headlessService, .clientService, .disruptionBudget] {
            observed.objects[kind] = ManagedObject(uid: kind.rawValue)
        }
        observed.configMap = ConfigMap(identity: identity("map"))
        observed.statefulSet = StatefulSet(
            identity: identity("set"), replicas: 3, podRevision: "", storageBytes: 1 << 30)
        observed.credentials = Credentials(
            identity: identity("secret"), clusterSecret: Keyring(current: "key"),
            password: Keyring(current: "word"))
        observed.cluster = Cluster(id: "id")
        for at in 0..<3 {
            observed.pods[at] = Pod(
                identity: identity("pod-\(at)"), revision: "", isReady: true, bootstrap: .join,
                topology: Topology())
            observed.claims[at] = Claim(
                identity: identity("claim-\(at)"), requestedBytes: 1 << 30, capacityBytes: 1 << 30,
                clusterID: "id")
            observed.nodes[at] = Node(clusterID: "id", clusterSecrets: ["key"], passwords: ["word"])
            observed.cluster?.members.append(Member(name: "db-\(at)", number: at + 1, replicas: 1))
        }
        #expect(pass() == nil)
    }

    private mutating func pass() -> Action? {
        let decision = reconcile(spec, observed)
        observed.status = decision.status
        return decision.action
    }

    private mutating func fail(_ ordinal: Int, _ problem: String? = nil) {
        observed.pods[ordinal]?.isReady = false
        observed.pods[ordinal]?.problem = problem
        observed.nodes[ordinal] = nil
        observed.cluster?.members[ordinal].state = "down"
        observed.cluster?.health = observed.nodes.count < 2 ? .unavailable : .degraded
        observed.cluster?.isSafeToStopNode = false
    }

    private mutating func setRevision(_ revision: String) {
        spec.podRevision = revision
        observed.statefulSet?.podRevision = revision
    }

    @Test mutating func `the status is stable until the archive falls behind`() {
        observed.cluster?.archive = Archive(url: "s3://a", baseTime: 5)
        #expect(pass() == nil)
        let before = observed.status
        observed.now += 60
        observed.cluster?.archive?.lagSeconds = 14
        #expect(reconcile(spec, observed) == Decision(status: before))
        observed.cluster?.archive?.lagSeconds = 15
        #expect(reconcile(spec, observed).status[.backupSucceeded]?.reason == "ArchiveLagging")
    }

    @Test mutating func `a bad image is named and reaches no second pod`() {
        setRevision("bad")
        observed.pods[2]?.revision = "bad"
        fail(2, "ImagePullBackOff")
        #expect(pass() == nil)
        #expect(
            observed.status[.progressing]?.message
                == "waiting for db-2 (ImagePullBackOff) before restarting db-1")
        fail(1, "Error")
        #expect(pass() == nil)
        setRevision("")
        #expect(pass() == .deletePod(2, identity("pod-2")))
    }

    @Test mutating func `kubectl rollout restart replaces one pod after the other`() {
        observed.statefulSet?.restartedAt = "now"
        for at in [2, 1, 0] {
            #expect(pass() == .evictPod(at, uid: "pod-\(at)"))
            observed.pods[at]?.identity = identity("next-\(at)")
            observed.pods[at]?.restartedAt = "now"
            observed.pods[at]?.isReady = false
            for _ in 0..<2 { #expect(pass() == nil) }
            observed.pods[at]?.isReady = true
        }
        // A StatefulSet that was created again, as for larger volumes, has no such annotation.
        observed.statefulSet?.restartedAt = nil
        #expect(pass() == nil)
    }

    @Test mutating func `a new resource does not adopt the pods of a deleted one`() {
        (observed.status, observed.objects) = (Status(), [:])
        (observed.configMap, observed.statefulSet, observed.credentials) = (nil, nil, nil)
        for at in 0..<3 {
            observed.claims[at]?.isRetained = true
            observed.claims[at]?.isTerminating = true
            observed.pods[at]?.isTerminating = true
        }
        for at in 0..<3 {
            #expect(pass() == nil && observed.status.clusterID == nil)
            (observed.pods[at], observed.claims[at], observed.nodes[at]) = (nil, nil, nil)
        }
        observed.cluster = nil
        #expect(pass() == .createCredentials)
    }

    @Test mutating func `a recorded restart waits for a failed node and lets it be repaired`() {
        setRevision("new")
        #expect(pass() == .evictPod(2, uid: "pod-2"))
        fail(0)
        #expect(pass() == nil)
        observed.claims[0]?.wantsReplacement = true
        #expect(pass() == .deleteClaim(0, uid: "claim-0"))
    }

    @Test mutating func `a sidecar that fails in all pods is corrected one pod at a time`() {
        for at in 0..<3 { observed.pods[at]?.isReady = false }
        setRevision("new")
        #expect(pass() == .evictPod(2, uid: "pod-2"))
        observed.pods[2]?.identity = identity("next")
        observed.pods[2]?.revision = "new"
        for _ in 0..<2 { #expect(pass() == nil) }
        observed.pods[2]?.isReady = true
        #expect(pass() == .evictPod(1, uid: "pod-1"))
    }

    @Test(arguments: ["", "new"])
    mutating func `a deleted claim keeps its pod while the majority needs it`(revision: String) {
        for at in 0..<3 { observed.claims[at]?.isTerminating = true }
        #expect(pass() == .evictPod(0, uid: "pod-0"))
        setRevision(revision)
        for at in 0..<3 { fail(at, "Error") }
        #expect(pass() == nil)
    }

    @Test mutating func `a member with an impossible ordinal gets no pod`() {
        observed.cluster?.members.append(Member(name: "db-\(Int.max)", number: 9))
        #expect(pass() == nil)
    }

    @Test mutating func `a deletion spares the volumes of other clusters and of orphaned pods`() {
        (spec.deletesVolumes, observed.hasFinalizer, observed.isDeleting) = (true, true, true)
        observed.statefulSet?.replicas = 0
        (observed.pods, observed.nodes) = ([:], [:])
        observed.claims[0]?.clusterID = "other"
        #expect(pass() == .deleteClaim(1, uid: "claim-1"))
        observed.isOrphaning = true
        #expect(pass() == .setFinalizer(false, identity("db")))
    }

    @Test mutating func `volumes that cannot grow delay no upgrade`() {
        spec.storageBytes *= 2
        observed.statefulSet?.storageBytes *= 2
        for at in 0..<3 {
            let growth = Action.growClaim(at, bytes: spec.storageBytes, identity("claim-\(at)"))
            observed.failures[growth] = Failure(message: "forbidden", retryTime: 0)
        }
        setRevision("new")
        #expect(pass() == .evictPod(2, uid: "pod-2"))
        #expect(observed.status[.degraded]?.reason == "GrowingVolumesFailed")
    }

    @Test mutating func `a new pod that cannot start degrades the cluster and says why`() {
        spec.replicas = 4
        observed.statefulSet?.replicas = 4
        func problem() -> String? { reconcile(spec, observed).status[.degraded]?.message }
        #expect(problem()?.hasSuffix("see the events of the StatefulSet") == true)
        observed.pods[3] = Pod(identity: identity("pod-3"), revision: "", problem: "Unschedulable")
        observed.pods[3]?.problemDetail = "no room"
        observed.claims[3] = Claim(identity: identity("claim-3"), requestedBytes: 1 << 30)
        observed.claims[3]?.storageClass = "ssd"
        #expect(problem() == "no problem is known")
        observed.now = 30
        #expect(problem() == "db-3: no room (data-db-3 is unbound and has the storage class ssd)")
    }

    @Test(arguments: [true, false])
    mutating func `a source that retained volumes override is reported`(restores: Bool) {
        (spec.restores, spec.standbyURL) = (restores, restores ? nil : "s3://a")
        for isRetained in [false, true] {
            observed.status = Status()
            observed.claims[0]?.isRetained = isRetained
            for _ in 0..<2 { #expect(pass() == nil) }
            #expect(
                observed.status[.degraded]?.reason == (isRetained ? "SourceIgnored" : "AsExpected"))
        }
        #expect(observed.status.standby == nil)
        spec.restores = false
        observed.cluster?.standby = spec.standbyURL.map { Standby(url: $0) }
        #expect(reconcile(spec, observed).status[.degraded]?.status == false)
    }

    @Test mutating func `an unusable old certificate restarts nothing and names the remedy`() {
        setRevision("new")
        spec.tlsSecret = "b"
        for at in 0..<3 { observed.pods[at]?.tlsSecret = "a" }
        #expect(reconcile(spec, observed).status[.degraded]?.status == false)
        observed.nodeErrors = observed.nodes.mapValues { _ in "invalid certificate" }
        (observed.nodes, observed.cluster) = ([:], nil)
        #expect(pass() == nil)
        #expect(
            observed.status[.degraded]?.message.contains("from b into a Secret named a") == true)
    }

    @Test mutating func `a pod that took the machine of a member stays removable`() {
        spec.replicas = 4
        observed.statefulSet?.replicas = 4
        observed.pods[3] = Pod(
            identity: identity("pod-3"), revision: "", bootstrap: .join, topology: Topology())
        observed.nodes[3] = Node()
        fail(1, "Unschedulable")
        #expect(pass() == .addNode(3, via: 0))
        observed.pods[1]?.creationTime = 1
        #expect(pass() == nil)
        #expect(observed.status[.degraded]?.reason == "TooFewMachines")
        spec.replicas = 3
        #expect(pass() == .applyStatefulSet(replicas: 3, storageBytes: 1 << 30, identity("set")))
    }

    @Test mutating func `a dead surplus member is removed despite a recorded restart`() {
        setRevision("new")
        #expect(pass() == .evictPod(2, uid: "pod-2"))
        observed.statefulSet?.replicas = 4
        observed.cluster?.members.append(
            Member(name: "db-3", number: 4, state: "down", replicas: 1))
        #expect(pass() == .drainNode(3, number: 4, via: 0))
        observed.cluster?.members[3].isDrained = true
        #expect(pass() == nil)
        observed.cluster?.members[3].replicas = 0
        #expect(pass() == .deletePod(2, identity("pod-2")))
        observed.pods[2]?.identity = identity("next")
        #expect(pass() == nil)
        #expect(pass() == .removeNode(3, number: 4, via: 0))
    }

    @Test mutating func `a pod leaves the client Service before its node is removed`() {
        observed.statefulSet?.replicas = 4
        observed.pods[3] = observed.pods[2]
        observed.pods[3]?.identity = identity("pod-3")
        observed.nodes[3] = observed.nodes[2]
        observed.cluster?.members.append(Member(name: "db-3", number: 4, replicas: 0))
        observed.cluster?.members[3].isDrained = true
        #expect(pass() == .setServing(3, false, identity("pod-3")))
        observed.now = 100
        observed.pods[3]?.withdrawalTime = 0
        #expect(pass() == .setServing(3, false, identity("pod-3")))
        observed.pods[3]?.withdrawalTime = observed.now
        observed.now += 5
        #expect(pass() == nil)
        observed.now += 1
        #expect(pass() == .removeNode(3, number: 4, via: 0))
    }

    @Test mutating func `a withdrawn pod returns to the client Service unless it is being removed`()
    {
        observed.pods[2]?.withdrawalTime = 0
        #expect(pass() == .setServing(2, true, identity("pod-2")))
    }

    @Test mutating func `a cluster whose Service selects no pod is not available`() {
        spec.paused = true
        for ordinal in 0..<3 {
            observed.pods[ordinal]?.withdrawalTime = 0
            #expect(pass() == nil)
            #expect(observed.status[.available]?.status == (ordinal < 2))
        }
    }

    @Test mutating func `conflicts on a pod's label delay no other action`() throws {
        observed.pods[2]?.withdrawalTime = 0
        observed.claims[0]?.clusterID = nil
        var retries = Retries()
        retries.conflicted(try #require(reconcile(spec, observed).action), now: 0)
        observed.failures = retries.failures
        observed.pods[2]?.identity.version = "2"
        #expect(pass() == .markClaim(0, clusterID: "id", uid: "claim-0"))
    }

    @Test mutating func `conflicts on a pod that keeps changing delay no other action`() throws {
        observed.pods[2]?.bootstrap = nil
        observed.claims[0]?.clusterID = nil
        var retries = Retries()
        retries.conflicted(try #require(reconcile(spec, observed).action), now: 0)
        observed.failures = retries.failures
        observed.pods[2]?.identity.version = "2"
        #expect(pass() == .markClaim(0, clusterID: "id", uid: "claim-0"))
        #expect(observed.status[.degraded]?.status == false)
        observed.claims[0]?.clusterID = "id"
        #expect(pass() == .annotatePod(2, .join, Topology(), Identity(uid: "pod-2", version: "2")))
    }

    @Test mutating func `many problems of one kind hide no other`() {
        observed.missingSecrets = ["a", "b", "c", "d"]
        observed.credentials = nil
        #expect(pass() == .createCredentials)
        #expect(observed.status[.degraded]?.message.contains("need the new password") == true)
    }

    @Test mutating func `a refused value never reaches the file`() {
        spec.config["timeout"] = "soon"
        #expect(pass() == .trySetting(name: "timeout", value: "soon", via: 0))
        observed.status.settings["timeout"]?.refusal = "not a number"
        #expect(pass() == nil)
        #expect(observed.status[.degraded]?.message == "timeout was refused: not a number")
    }

    @Test mutating func `nothing is founded after the loss of the status and all claims`() {
        observed.status = Status()
        observed.cluster = nil
        observed.nodes = [:]
        for at in 0..<3 {
            observed.claims[at]?.clusterID = nil
            observed.pods[at]?.bootstrap = nil
        }
        #expect(pass() == nil)
        #expect(observed.status[.available]?.reason == "VolumesLost")
    }

    @Test mutating func `a standby gets its own password only after its promotion`() {
        spec.standbyURL = "s3://a"
        observed.cluster?.standby = Standby(url: "s3://a")
        observed.nodes[0]?.passwords = ["the primary's"]
        #expect(pass() == nil)
        observed.cluster?.standby = nil
        #expect(pass() == .addPassword(fingerprint: "word", via: 0))
        #expect(observed.status.standby == "promoted")
    }

    @Test mutating func `a replaced password lasts for the grace period`() {
        observed.credentials?.password = Keyring(current: "word", previous: "old", promotionTime: 0)
        observed.nodes[0]?.passwords.insert("old")
        observed.now = spec.passwordGraceSeconds - 1
        #expect(pass() == nil)
        observed.now += 1
        #expect(pass() == .rotate(.password, .retire, identity("secret")))
    }
}

private func identity(_ uid: String) -> Identity { Identity(uid: uid, version: "1") }
