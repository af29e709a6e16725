internal import JSONCoding
internal import Kubernetes
internal import Manifests
internal import NodeControl
internal import Reconciliation

/// The Kubernetes objects of one cluster, as one pass has read them. Nothing comes from a cache.
struct Inventory {
    static let finalizer = "skein.dev/volumes"

    let client: APIClient
    let resource: Object
    let manifests: Manifests
    /// Includes foreign objects that have the name of one of ours.
    private(set) var objects: [ObjectKind: Object] = [:]
    private(set) var configMap: Object?
    private(set) var statefulSet: Object?
    private(set) var credentials: (object: Object, contents: GeneratedSecret)?
    private(set) var pods: [Int: Object] = [:]
    private(set) var claims: [Int: Object] = [:]
    private var suppliedSecrets: [String: Object] = [:]
    private var topologies: [Int: Topology] = [:]

    /// Throws if any read fails.
    init(of resource: Object, _ manifests: Manifests, client: APIClient) async throws {
        self.client = client
        self.resource = resource
        self.manifests = manifests
        for kind in ObjectKind.allCases {
            objects[kind] = try await get(
                kind.apiKind, manifests.object(kind)["metadata"]["name"].plain)
        }
        configMap = try await getOwn(.configMap, manifests.name)
        statefulSet = try await getOwn(.statefulSet, manifests.name)
        credentials = try await getOwn(.secret, manifests.credentialsName).map {
            ($0, try GeneratedSecret($0))
        }
        pods = try await list(.pod, named: manifests.spec.podName)
        claims = try await list(.claim, named: manifests.spec.claimName)
        for name in Set(requiredSecrets.map(\.name) + pods.values.compactMap(\.tlsSecretName)) {
            suppliedSecrets[name] = try await get(.secret, name)
        }
        for (ordinal, pod) in pods where Pod(pod).topology == nil {
            guard let name = pod["spec"]["nodeName"].string,
                let node = try await client.get(.node, name, in: nil)
            else { continue }
            topologies[ordinal] = Manifests.topology(ofNode: node.json)
        }
    }

    /// An object without a controller is ours if it has our label: it was retained or orphaned.
    func owns(_ object: Object) -> Bool {
        guard let controller = object.controller else {
            return object.label(Manifests.clusterLabel) == resource.name
        }
        return controller["uid"].plain == resource.uid
    }

    var suppliedPassword: String? {
        manifests.passwordSecretName.flatMap { suppliedSecrets[$0]?.text(Manifests.Key.password) }
    }

    /// The pods that have an address, by ordinal.
    var endpoints: [Int: NodeEndpoint] {
        var endpoints: [Int: NodeEndpoint] = [:]
        for (ordinal, pod) in pods {
            // The address of a pod that has ended may already be another's.
            guard pod["status"]["phase"].plain == "Running",
                let address = pod["status"]["podIP"].string
            else { continue }
            let tls = pod.tlsSecretName.map { name in
                // Tools that put a hash into a Secret's name delete the old one before the pods have restarted.
                let secret =
                    suppliedSecrets[name] ?? manifests.tlsSecretName.flatMap { suppliedSecrets[$0] }
                let authorities = secret?.text(Manifests.Key.authorities) ?? ""
                return NodeEndpoint.TLS(
                    authorities: Array(authorities.utf8), serverName: manifests.serviceHost)
            }
            endpoints[ordinal] = NodeEndpoint(
                name: pod.name, host: manifests.host(ordinal), address: address,
                port: Manifests.Port.client, peerPort: Manifests.Port.peer, tls: tls)
        }
        return endpoints
    }

    /// The Kubernetes half of an observation.
    func observation(now: Int) -> Observation {
        var observation = Observation(
            now: now, resource: resource.identity, generation: resource.generation,
            isDeleting: resource.isTerminating,
            hasFinalizer: resource.finalizers.contains(Self.finalizer),
            status: Status(resource["status"]))
        // The garbage collector drops its finalizer as soon as it has removed the references to the owner.
        observation.isOrphaning =
            resource.finalizers.contains("orphan")
            || [configMap, statefulSet].contains { $0 != nil && $0?.controller == nil }
        for (kind, object) in objects where owns(object) {
            observation.objects[kind] = ManagedObject(
                uid: object.uid, isCurrent: object.matches(manifests.object(kind)))
        }
        observation.configMap = configMap.map { ConfigMap($0, manifests) }
        observation.statefulSet = statefulSet.map { StatefulSet($0, manifests) }
        observation.credentials = credentials.map { $0.contents.credentials($0.object.identity) }
        observation.suppliedPassword = suppliedPassword.map { passwordFingerprint(Array($0.utf8)) }
        observation.missingSecrets = requiredSecrets.filter { name, keys in
            suppliedSecrets[name].map { secret in keys.contains { secret.text($0) == nil } } ?? true
        }.map(\.name)
        for (name, keys) in requiredSecrets {
            guard let secret = suppliedSecrets[name] else { continue }
            observation.missingKeys[name, default: []] += keys.filter { secret.text($0) == nil }
        }
        observation.pods = pods.mapValues(Pod.init)
        for (ordinal, topology) in topologies { observation.pods[ordinal]?.nodeTopology = topology }
        observation.claims = claims.mapValues(Claim.init)
        for (ordinal, claim) in claims {
            observation.claims[ordinal]?.isRetained = claim.creationTime < resource.creationTime
        }
        return observation
    }

    private var requiredSecrets: [(name: String, keys: [String])] {
        manifests.requiredSecrets(isFounded: resource["status"]["clusterID"].string != nil)
    }

    private func get(_ kind: Kind, _ name: String) async throws -> Object? {
        try await client.get(kind, name, in: resource.namespace)
    }

    /// For the objects that pods depend on: with a foreign one in its place, nothing may continue but deletion.
    private func getOwn(_ kind: Kind, _ name: String) async throws -> Object? {
        guard let object = try await get(kind, name) else { return nil }
        if owns(object) { return object }
        guard resource.isTerminating else { throw ReconcileError.foreign(object) }
        return nil
    }

    private func list(_ kind: Kind, named name: (Int) -> String) async throws -> [Int: Object] {
        var objects: [Int: Object] = [:]
        for object in try await client.list(
            kind, in: resource.namespace, selector: manifests.selector)
        {
            // Copies, as from `kubectl debug`, may have the labels too.
            guard let ordinal = object.name.split(separator: "-").last.flatMap({ UInt8($0) }),
                Spec.ordinals.contains(Int(ordinal)), object.name == name(Int(ordinal))
            else { continue }
            objects[Int(ordinal)] = object
        }
        return objects
    }
}
