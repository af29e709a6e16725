public import JSONCoding
public import Reconciliation

extension Manifests {
    private typealias NamedPort = (name: String, number: Int)

    /// The object of a kind, whether or not the spec asks for it.
    public func object(_ kind: ObjectKind) -> JSON {
        switch kind {
        case .headlessService: headlessService
        case .clientService: clientService
        case .disruptionBudget: disruptionBudget
        case .networkPolicy: networkPolicy
        case .podMonitor: podMonitor
        }
    }

    /// Referred to by number, because a tenant's port opens without a change to the pod.
    private var clientPorts: [NamedPort] {
        let etcd = source["etcdTenants"].elements.compactMap { $0["port"].integer }
        let fixed: [NamedPort] = [
            ("resp", Port.client), ("redirect", Port.redirect), ("http", Port.http),
        ]
        return fixed + etcd.map { ("etcd-\($0)", $0) }
    }

    private var allPorts: [NamedPort] { clientPorts + [("peers", Port.peer)] }

    private static func servicePort(_ port: NamedPort) -> JSON {
        ["name": .string(port.name), "port": .integer(port.number), "protocol": "TCP"]
    }

    private var headlessService: JSON {
        let spec: JSON = [
            // The nodes must find each other before they are ready.
            "clusterIP": "None", "publishNotReadyAddresses": .bool(true),
            "selector": selectorLabels, "ports": .array(allPorts.map(Self.servicePort)),
        ]
        return manifest(
            "v1", "Service", ["metadata": ["name": .string(headlessServiceName)], "spec": spec])
    }

    var servingLabels: JSON { selectorLabels.merging([Self.servingLabel: "true"]) }

    private var clientService: JSON {
        let service = source["service"]
        let spec: JSON = [
            "type": service["type"], "selector": servingLabels,
            "ports": .array(clientPorts.map(Self.servicePort)),
        ]
        return manifest(
            "v1", "Service", ["metadata": ["annotations": service["annotations"]], "spec": spec])
    }

    private var disruptionBudget: JSON {
        let spec: JSON = [
            "selector": labelSelector, "maxUnavailable": .integer(1),
            // A pod that is down must not block a drain.
            "unhealthyPodEvictionPolicy": "AlwaysAllow",
        ]
        return manifest("policy/v1", "PodDisruptionBudget", ["spec": spec])
    }

    private var networkPolicy: JSON {
        func rule(from peers: [JSON], to ports: [Int]) -> JSON {
            [
                "from": .array(peers),
                "ports": .array(ports.map { ["port": .integer($0), "protocol": "TCP"] }),
            ]
        }
        let operatorPods: JSON = [
            "namespaceSelector": [
                "matchLabels": ["kubernetes.io/metadata.name": .string(operatorNamespace)]
            ],
            "podSelector": ["matchLabels": ["app.kubernetes.io/name": "skein-operator"]],
        ]
        let clients = source["networkPolicy"]["from"].elements
        let spec: JSON = [
            "podSelector": labelSelector, "policyTypes": .list("Ingress"),
            "ingress": .list(
                rule(from: [["podSelector": labelSelector]], to: allPorts.map(\.number)),
                rule(from: [operatorPods], to: [Port.client]),
                // An empty list would admit everybody.
                rule(
                    from: clients.isEmpty ? [["podSelector": [:]]] : clients,
                    to: clientPorts.map(\.number))),
        ]
        return manifest("networking.k8s.io/v1", "NetworkPolicy", ["spec": spec])
    }

    private var podMonitor: JSON {
        var endpoint: JSON = [
            "port": "http", "path": "/metrics",
            "authorization": [
                "type": "Bearer",
                "credentials": ["name": .string(credentialsName), "key": .string(Key.password)],
            ],
        ]
        if let tlsSecretName {
            let authorities: JSON = [
                "name": .string(tlsSecretName), "key": .string(Key.authorities),
            ]
            endpoint = endpoint.merging([
                "scheme": "https",
                "tlsConfig": ["serverName": .string(serviceHost), "ca": ["secret": authorities]],
            ])
        }
        return manifest(
            "monitoring.coreos.com/v1", "PodMonitor",
            [
                "metadata": ["labels": source["podMonitor"]["labels"].merging(selectorLabels)],
                "spec": ["selector": labelSelector, "podMetricsEndpoints": .list(endpoint)],
            ])
    }
}
