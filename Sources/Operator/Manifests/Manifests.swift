public import JSONCoding
public import Reconciliation

/// The Kubernetes objects of one SkeinCluster, complete for server-side apply. Equal resources give equal JSON.
public struct Manifests: Sendable {
    /// As in conf/helm/skein-operator. It can read the Secrets of all namespaces.
    private static let operatorAccount = "skein-operator"

    public let spec: Spec
    public let namespace: String

    /// The resource's `spec`.
    let source: JSON
    let operatorNamespace: String
    private let owner: JSON

    /// - Parameters:
    ///   - resource: a SkeinCluster from the API server, which has validated it and filled in the defaults.
    ///   - operatorNamespace: where the operator runs, so that the NetworkPolicy can admit it.
    public init(resource: JSON, operatorNamespace: String) throws(InvalidSpec) {
        let metadata = resource["metadata"]
        source = resource["spec"].sorted
        spec = try Spec(name: metadata["name"].plain, source)
        namespace = metadata["namespace"].plain
        self.operatorNamespace = operatorNamespace
        let pod = source["podTemplate"]["spec"]
        // Kubernetes still honors the deprecated second field.
        let accounts = [pod["serviceAccountName"].plain, pod["serviceAccount"].plain]
        if namespace == operatorNamespace, accounts.contains(Self.operatorAccount) {
            throw InvalidSpec(
                description: "spec.podTemplate must not use the operator's service account")
        }
        owner = [
            "apiVersion": "skein.dev/v1alpha1", "kind": "SkeinCluster", "name": metadata["name"],
            "uid": metadata["uid"], "controller": .bool(true),
        ]
    }

    /// The name of the resource, and of all objects but the headless Service and the Secret.
    public var name: String { spec.name }
    public var headlessServiceName: String { "\(name)-headless" }
    /// The name of the generated Secret.
    public var credentialsName: String { "\(name)-credentials" }
    /// The user's Secret with the clients' password.
    public var passwordSecretName: String? { source["secrets"]["passwordSecret"].nonemptyText }
    /// The user's Secret with the nodes' certificate.
    public var tlsSecretName: String? { spec.tlsSecret }
    var encryptionSecretName: String? { source["secrets"]["encryptionKeySecret"].nonemptyText }

    /// The label selector of the cluster's objects, pods and claims.
    public var selector: String { "\(Self.clusterLabel)=\(name)" }
    /// The DNS name of the client Service.
    public var serviceHost: String { "\(name).\(namespace).svc" }

    /// The DNS name of a pod, which stays when its address changes.
    public func host(_ ordinal: Int) -> String {
        "\(spec.podName(ordinal)).\(headlessServiceName).\(namespace).svc"
    }

    /// The Secrets that the user must supply, with the keys that each must have.
    public func requiredSecrets(isFounded: Bool) -> [(name: String, keys: [String])] {
        let secrets: [(String?, [String])] = [
            (passwordSecretName, [Key.password]),
            (tlsSecretName, ["tls.crt", "tls.key", Key.authorities]),
            (encryptionSecretName, [Key.encryption]),
            (Spec.archiveSecretName(in: source), []),
            (isFounded ? nil : source["restoreFrom"]["credentialsSecret"].nonemptyText, []),
        ]
        return secrets.compactMap { name, keys in name.map { ($0, keys) } }
    }

    /// The generated Secret. It has no owner, because it must last as long as the volumes.
    public func credentials(data: [String: String], annotations: [String: String]) -> JSON {
        manifest(
            "v1", "Secret",
            [
                "metadata": [
                    "name": .string(credentialsName), "annotations": JSON(sorting: annotations),
                    "ownerReferences": .null,
                ],
                "data": JSON(sorting: data.mapValues { JSON.base64(Array($0.utf8)) }),
            ])
    }

    /// The region, zone and host in the labels of a Kubernetes node.
    public static func topology(ofNode node: JSON) -> Topology {
        let labels = node["metadata"]["labels"]
        return Topology(
            region: labels["topology.kubernetes.io/region"].plain, zone: labels[zoneLabel].plain,
            host: labels[hostLabel].plain)
    }

    var selectorLabels: JSON { [Self.clusterLabel: .string(name)] }
    var labelSelector: JSON { ["matchLabels": selectorLabels] }

    var labels: JSON {
        selectorLabels.merging([
            "app.kubernetes.io/name": "skein", "app.kubernetes.io/instance": .string(name),
            "app.kubernetes.io/managed-by": "skein-operator",
        ])
    }

    /// An object with the common metadata. Null fields of `body` are left out.
    func manifest(_ apiVersion: JSON, _ kind: JSON, _ body: JSON) -> JSON {
        let common: JSON = [
            "apiVersion": apiVersion, "kind": kind,
            "metadata": [
                "name": .string(name), "namespace": .string(namespace), "labels": labels,
                "ownerReferences": .list(owner),
            ],
        ]
        return common.merging(body).withoutNulls
    }
}
