internal import JSONCoding
internal import Kubernetes
internal import Manifests
internal import Reconciliation

typealias Annotation = Manifests.Annotation

extension Object {
    var identity: Identity { Identity(uid: uid, version: resourceVersion) }
    var generation: Int { self["metadata"]["generation"].integer ?? 0 }
    var creationTime: Int { self["metadata"]["creationTimestamp"].time ?? 0 }
    var finalizers: [String] { self["metadata"]["finalizers"].elements.map(\.plain) }

    /// A Secret's value; nil if it is absent, empty or not UTF-8.
    func text(_ key: String) -> String? {
        guard let bytes = JSON.bytes(base64: self["data"][key].plain), !bytes.isEmpty else {
            return nil
        }
        return String(validating: bytes, as: UTF8.self)
    }

    /// The Secret with a pod's certificate, which need not be the spec's during an upgrade.
    var tlsSecretName: String? {
        self["spec"]["volumes"].elements.first { $0["name"].plain == "tls" }?["secret"][
            "secretName"
        ].string
    }
}

extension ObjectKind {
    var apiKind: Kind {
        switch self {
        case .headlessService, .clientService: .service
        case .disruptionBudget: .disruptionBudget
        case .networkPolicy: .networkPolicy
        case .podMonitor: .podMonitor
        }
    }
}

extension ConfigMap {
    init(_ object: Object, _ manifests: Manifests) {
        let json = JSONReader.object(
            in: Array((object.annotation(Annotation.directives) ?? "").utf8))
        let directives = Dictionary((json?.fields ?? []).map { ($0, $1.plain) }) { $1 }
        self.init(
            identity: object.identity, directives: directives,
            isCurrent: object.matches(manifests.configMap(directives: directives)))
    }
}

extension StatefulSet {
    init(_ object: Object, _ manifests: Manifests) {
        let spec = object["spec"]
        let replicas = spec["replicas"].integer ?? 0
        let bytes = storageRequest(of: spec["volumeClaimTemplates"].elements.first ?? .null)
        self.init(
            identity: object.identity, replicas: replicas,
            podRevision: spec["template"]["metadata"]["annotations"][Annotation.revision].plain,
            storageBytes: bytes,
            isCurrent: object.matches(
                manifests.statefulSet(replicas: replicas, storageBytes: bytes)),
            isObserved: object["status"]["observedGeneration"].integer == object.generation,
            isTerminating: object.isTerminating)
        restartedAt = spec["template"]["metadata"]["annotations"][Annotation.restartedAt].string
    }
}

extension Pod {
    private static let detailBytesMax = 400

    init(_ object: Object) {
        let problem = Self.problem(of: object)
        self.init(
            identity: object.identity, revision: object.annotation(Annotation.revision) ?? "",
            isReady: object.condition("Ready")["status"].plain == "True",
            isTerminating: object.isTerminating,
            problem: problem?.reason,
            bootstrap: object.annotation(Annotation.bootstrap).flatMap(Bootstrap.init),
            topology: object.annotation(Annotation.host).map {
                Topology(
                    region: object.annotation(Annotation.region) ?? "",
                    zone: object.annotation(Annotation.zone) ?? "", host: $0)
            })
        problemDetail = problem?.message?.split(whereSeparator: \.isNewline).last.map {
            String(decoding: $0.utf8.prefix(Self.detailBytesMax), as: UTF8.self)
        }
        creationTime = object.creationTime
        restartedAt = object.annotation(Annotation.restartedAt)
        tlsSecret = object.tlsSecretName
        if object["metadata"]["labels"][Manifests.servingLabel].plain != "true" {
            withdrawalTime = object["metadata"]["annotations"][Annotation.withdrawn].time ?? 0
        }
    }

    private static func problem(of pod: Object) -> (reason: String, message: String?)? {
        let scheduling = pod.condition("PodScheduled")
        if scheduling["status"].plain == "False" {
            return scheduling["reason"].string.map { ($0, scheduling["message"].string) }
        }
        let status = pod["status"]
        for container in status["initContainerStatuses"].elements
            + status["containerStatuses"].elements
        {
            let (waiting, terminated) = (
                container["state"]["waiting"], container["state"]["terminated"]
            )
            if let code = terminated["exitCode"].integer, code != 0 {
                return (terminated["reason"].string ?? "Error", cause(of: terminated))
            }
            if let reason = waiting["reason"].string, reason != "ContainerCreating",
                reason != "PodInitializing"
            {
                let crash =
                    reason == "CrashLoopBackOff" ? container["lastState"]["terminated"] : .null
                return (reason, cause(of: crash) ?? waiting["message"].string)
            }
        }
        return status["reason"].string.map { ($0, status["message"].string) }
    }

    /// The message is the end of the container's log, which does not tell that the kernel killed it.
    private static func cause(of termination: JSON) -> String? {
        termination["reason"].plain == "OOMKilled"
            ? "killed for lack of memory" : termination["message"].string
    }
}

extension Claim {
    init(_ object: Object) {
        self.init(
            identity: object.identity, requestedBytes: storageRequest(of: object.json),
            capacityBytes: Manifests.bytes(
                ofQuantity: object["status"]["capacity"]["storage"].plain),
            clusterID: object.annotation(Annotation.clusterID),
            wantsReplacement: object.annotation(Annotation.replace) == "true",
            isTerminating: object.isTerminating)
        storageClass = object["spec"]["storageClassName"].string
    }
}

private func storageRequest(of claim: JSON) -> Int {
    Manifests.bytes(ofQuantity: claim["spec"]["resources"]["requests"]["storage"].plain) ?? 0
}
