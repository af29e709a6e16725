import JSONCoding
import Manifests
import Reconciliation
import Testing

@testable import Controller
@testable import Kubernetes

struct ControllerTests {
    private let resource = Object(
        .cluster,
        [
            "metadata": ["name": "a", "namespace": "n", "uid": "u"],
            "spec": ["replicas": .integer(3), "storage": ["size": "1Gi"]],
        ])

    /// `replies` is by a part of the path, and null is a failure. Nothing else exists.
    private func read(_ replies: [String: JSON]) async throws -> Inventory {
        let client = APIClient { request in
            #expect(request.method == "GET")
            guard let reply = replies.first(where: { request.path.contains($0.key) })?.value else {
                return request.path.contains("?") ? (200, Array(#"{"items":[]}"#.utf8)) : (404, [])
            }
            return (reply.isNull ? 500 : 200, Array(reply.text.utf8))
        }
        return try await Inventory(
            of: resource, Manifests(resource: resource.json, operatorNamespace: "o"), client: client
        )
    }

    @Test(arguments: ["services", "statefulsets", "secrets", "pods", "persistentvolumeclaims"])
    func `any failed read ends the pass`(path: String) async {
        await #expect(throws: APIError.self) { try await read([path: .null]) }
    }

    @Test(arguments: [("Error", "bad directive"), ("OOMKilled", "killed for lack of memory")])
    func `a crash loop is explained by the last run`(reason: String, detail: String) {
        let run: JSON = ["reason": .string(reason), "message": "starting\nbad directive\n"]
        let container: JSON = [
            "state": ["waiting": ["reason": "CrashLoopBackOff", "message": "back-off 10s"]],
            "lastState": ["terminated": run],
        ]
        let pod = Pod(Object(.pod, ["status": ["containerStatuses": .array([container])]]))
        #expect(pod.problemDetail == detail)
    }

    @Test func `foreign objects are neither adopted nor overwritten`() async throws {
        await #expect(throws: ReconcileError.self) { try await read(["configmaps": [:]]) }
        let claims: JSON = ["items": .array([["metadata": ["name": "data-a-2"]]])]
        let inventory = try await read(["services": [:], escaped("!=a"): claims])
        #expect(inventory.observation(now: 0).objects.isEmpty)
        for action in [
            Action.apply(.clientService), .applyStatefulSet(replicas: 3, storageBytes: 1, nil),
        ] {
            await #expect(throws: ReconcileError.self) {
                try await inventory.perform(action, nodes: nil)
            }
        }
    }

    @Test(arguments: [-1, Int.max])
    func `a forged disruption is ignored`(ordinal: Int) {
        let disruption: JSON = ["kind": "removal", "ordinal": .integer(ordinal)]
        #expect(Status(["disruption": disruption]).disruption == nil)
    }

    @Test func `a huge spec is refused before any object is made of it`() {
        let variables = JSON.array((0..<1000).map { ["name": "V\($0)"] })
        let huge = resource.json.patched(with: ["spec": ["podTemplate": ["env": variables]]])
        #expect(throws: InvalidSpec.self) { try Manifests(resource: huge, operatorNamespace: "o") }
    }

    @Test(arguments: ["serviceAccountName", "serviceAccount"])
    func `no pod gets the service account of the operator`(field: String) throws {
        let json = resource.json.patched(with: [
            "spec": ["podTemplate": ["spec": [field: "skein-operator"]]]
        ])
        #expect(throws: InvalidSpec.self) { try Manifests(resource: json, operatorNamespace: "n") }
        _ = try Manifests(resource: json, operatorNamespace: "o")
        _ = try Manifests(resource: resource.json, operatorNamespace: "n")
    }

    @Test func `a status survives a write and a read`() {
        var full = Status(
            observedGeneration: 2, clusterID: "c", replicas: 4, readyReplicas: 3, health: .degraded,
            version: "1",
            members: [MemberStatus(name: "a-0", state: "up")], archiveLag: "<15s",
            lastBackup: 1_700_000_001, standby: "following",
            disruption: Disruption(kind: .removal, ordinal: 0, uid: ""),
            settings: [
                "a": Setting(value: "", effective: ""), "b": Setting(value: "x", refusal: "no"),
            ],
            conditions: [
                Condition(
                    type: .available, status: true, reason: "R", message: "m", lastTransitionTime: 7
                )
            ])
        full.sourceIgnored = true
        var stored = JSON.null
        for status in [full, Status(settings: ["b": Setting(value: "y")]), Status()] {
            stored = stored.patched(with: status.patch(from: Status(stored)))
            #expect(Status(stored) == status)
        }
    }

    @Test(arguments: SecretKind.allCases)
    func `a rotation resumes from the Secret after each step`(kind: SecretKind) throws {
        var stored = GeneratedSecret(password: nil, rotation: "").patch
        func take(_ step: RotationStep) throws -> Keyring {
            var secret = try GeneratedSecret(Object(.secret, stored))
            secret.rotate(kind, step, password: nil, rotation: "1", now: 9)
            stored = stored.patched(with: secret.patch)
            let credentials = try GeneratedSecret(Object(.secret, stored)).credentials(
                resource.identity)
            return kind == .password ? credentials.password : credentials.clusterSecret
        }
        let added = try take(.add)
        let new = try #require(added.next)
        #expect(new != added.current)
        #expect(
            try take(.promote)
                == Keyring(current: new, previous: added.current, rotation: "1", promotionTime: 9))
        #expect(try take(.retire) == Keyring(current: new, rotation: "1"))
    }

    @Test func `an event repeats only after ten minutes`() {
        var events = Events()
        let times = [0, 1, 599, 600].filter {
            events.event("R", "m", isWarning: true, about: resource, now: $0) != nil
        }
        #expect(times == [0, 600])
    }

    @Test func `retries slow down to a limit and are forgotten`() {
        var retries = Retries()
        for delay in [2, 4, 8, 16, 16] {
            retries.failed(.createCredentials, "no", now: 0)
            #expect(retries.failures[.createCredentials]?.retryTime == delay)
        }
        retries.expire(now: 200)
        #expect(retries.failures.isEmpty)
    }
}
