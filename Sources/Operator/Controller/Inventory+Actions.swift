internal import JSONCoding
internal import Kubernetes
internal import Manifests
internal import NodeControl
internal import Reconciliation

extension Inventory {
    /// Performs an action that was decided on this inventory, whose objects supply the preconditions.
    func perform(_ action: Action, nodes: NodeSurvey?) async throws {
        switch action {
        case .apply(let kind):
            if let object = objects[kind], !owns(object) { throw ReconcileError.foreign(object) }
            try await client.apply(kind.apiKind, manifests.object(kind), over: objects[kind])
        case .delete(let kind, let uid):
            try await client.delete(target(objects[kind], uid))
        case .applyConfigMap(let directives, _):
            try await client.apply(
                .configMap, manifests.configMap(directives: directives), over: configMap)
        case .applyStatefulSet(let replicas, let bytes, _):
            try await refuseForeignClaims(replicas: replicas)
            try await client.apply(
                .statefulSet, manifests.statefulSet(replicas: replicas, storageBytes: bytes),
                over: statefulSet)
        case .orphanStatefulSet(let identity):
            try await client.delete(target(statefulSet, identity.uid), orphaning: true)
        case .setFinalizer(let isSet, _):
            let names =
                resource.finalizers.filter { $0 != Self.finalizer }
                + (isSet ? [Self.finalizer] : [])
            try await client.patch(resource, ["metadata": ["finalizers": JSON(names)]])

        case .annotatePod(let ordinal, let bootstrap, let topology, let identity):
            let annotations: JSON = [
                Annotation.bootstrap: JSON(bootstrap?.rawValue),
                Annotation.region: .string(topology.region),
                Annotation.zone: .string(topology.zone), Annotation.host: .string(topology.host),
            ]
            try await annotate(target(pods[ordinal], identity.uid), annotations)
        case .setServing(let ordinal, let isServing, let identity):
            let metadata: JSON = [
                "labels": [Manifests.servingLabel: .string("\(isServing)")],
                "annotations": [
                    Annotation.withdrawn: isServing ? .null : JSON(time: currentTime())
                ],
            ]
            try await client.patch(target(pods[ordinal], identity.uid), ["metadata": metadata])
        case .evictPod(let ordinal, let uid):
            try await client.evict(target(pods[ordinal], uid))
        case .deletePod(let ordinal, let identity):
            try await client.delete(target(pods[ordinal], identity.uid))

        case .markClaim(let ordinal, let clusterID, let uid):
            try await annotate(
                target(claims[ordinal], uid), [Annotation.clusterID: .string(clusterID)])
        case .growClaim(let ordinal, let bytes, let identity):
            let requests: JSON = ["storage": .string(Manifests.quantity(bytes: bytes))]
            try await client.patch(
                target(claims[ordinal], identity.uid),
                ["spec": ["resources": ["requests": requests]]])
        case .deleteClaim(let ordinal, let uid):
            try await client.delete(target(claims[ordinal], uid))

        case .createCredentials:
            let secret = GeneratedSecret(
                password: suppliedPassword, rotation: manifests.spec.rotation)
            try await client.create(
                .secret,
                manifests.credentials(data: [:], annotations: [:]).patched(with: secret.patch))
        case .rotate(let kind, let step, _):
            guard var credentials else { throw Self.unobserved }
            credentials.contents.rotate(
                kind, step, password: suppliedPassword, rotation: manifests.spec.rotation,
                now: currentTime())
            try await client.patch(credentials.object, credentials.contents.patch)
        case .deleteCredentials(let uid):
            try await client.delete(target(credentials?.object, uid))

        case .addNode, .drainNode, .undrainNode, .removeNode, .trySetting, .setSetting,
            .addPassword, .removePassword:
            guard let nodes else { throw Self.unobserved }
            try await nodes.perform(action)
        }
    }

    private static let unobserved = APIError("the action's target is gone", status: 409)

    private func target(_ object: Object?, _ uid: String) throws -> Object {
        guard let object, object.uid == uid else { throw Self.unobserved }
        return object
    }

    /// Leaves the annotations alone that are null.
    private func annotate(_ object: Object, _ annotations: JSON) async throws {
        try await client.patch(object, ["metadata": ["annotations": annotations.normalized]])
    }

    /// A StatefulSet mounts any claim with the right name, whoever made it.
    private func refuseForeignClaims(replicas: Int) async throws {
        let names = Set((0..<replicas).filter { claims[$0] == nil }.map(manifests.spec.claimName))
        guard !names.isEmpty else { return }
        let others = try await client.list(
            .claim, in: resource.namespace, selector: "\(Manifests.clusterLabel)!=\(resource.name)")
        if let claim = others.first(where: { names.contains($0.name) }) {
            throw ReconcileError.foreign(claim)
        }
    }
}
