import Reconciliation

/// What the API server and the nodes do with a request. They check its preconditions, and nothing else.
extension World {
    enum Outcome { case done, conflict, failed }

    mutating func perform(_ request: Request) -> Outcome {
        log("ACTION \(request.action), as observed at \(request.seen.now)")
        let outcome = meetsPreconditions(request.action) ? execute(request) : .conflict
        if outcome != .done { log("  \(outcome)") }
        return outcome
    }

    private func meetsPreconditions(_ action: Action) -> Bool {
        switch action {
        case .delete(let kind, let uid): objects[kind]?.uid == uid
        case .applyConfigMap(_, let identity): configMap?.object.identity == identity
        case .applyStatefulSet(_, _, let identity): statefulSet?.object.identity == identity
        case .orphanStatefulSet(let identity): statefulSet?.object.identity == identity
        case .setFinalizer(_, let identity): resource?.identity == identity
        case .annotatePod(let ordinal, _, _, let identity), .deletePod(let ordinal, let identity),
            .setServing(let ordinal, _, let identity):
            slots[ordinal].pod?.object.identity == identity
        case .evictPod(let ordinal, let uid): slots[ordinal].pod?.object.identity.uid == uid
        case .markClaim(let ordinal, _, let uid), .deleteClaim(let ordinal, let uid):
            slots[ordinal].volume?.object.identity.uid == uid
        case .growClaim(let ordinal, _, let identity):
            slots[ordinal].volume?.object.identity == identity
        case .createCredentials: credentials == nil
        case .rotate(_, _, let identity): credentials?.identity == identity
        case .deleteCredentials(let uid): credentials?.identity.uid == uid
        case .apply, .addNode, .drainNode, .undrainNode, .removeNode, .trySetting, .setSetting,
            .addPassword, .removePassword:
            true
        }
    }

    private mutating func execute(_ request: Request) -> Outcome {
        switch request.action {
        case .apply(let kind): objects[kind] = (objects[kind]?.uid ?? newName(), request.author)
        case .delete(let kind, _): objects[kind] = nil
        case .applyConfigMap(let directives, let identity):
            require(
                !directives.values.contains(Self.invalidValue), .keepsPodsStartable, "\(directives)"
            )
            configMap = (
                ConfigMap(identity: identity ?? newIdentity(), directives: directives),
                request.author
            )
            configMap?.object.identity.advance()
        case .applyStatefulSet(let replicas, let bytes, let identity):
            guard statefulSet?.object.storageBytes ?? bytes == bytes else { return .failed }
            checkScaling(to: replicas, request)
            var set = StatefulSet(
                identity: identity ?? newIdentity(), replicas: replicas,
                podRevision: request.spec.podRevision,
                storageBytes: bytes, isObserved: false,
                isTerminating: statefulSet?.object.isTerminating == true)
            set.identity.advance()
            statefulSet = (set, request.author)
        case .orphanStatefulSet:
            statefulSet?.object.isTerminating = true
            statefulSet?.object.identity.advance()
        case .setFinalizer(let isSet, _):
            resource?.hasFinalizer = isSet
            resource?.identity.advance()
        case .annotatePod(let ordinal, let bootstrap, let topology, _):
            changePod(ordinal) {
                $0.object.bootstrap = bootstrap ?? $0.object.bootstrap
                $0.object.topology = topology
            }
        case .setServing(let ordinal, let isServing, _):
            changePod(ordinal) { [now] in $0.object.withdrawalTime = isServing ? nil : now }
        case .evictPod(let ordinal, _):
            guard budgetAllowsEviction(of: ordinal) else {
                meet(.evictionRefused)
                return .failed
            }
            fallthrough
        case .deletePod(let ordinal, _):
            checkRestart(of: ordinal, request)
            terminatePod(ordinal)
        case .markClaim(let ordinal, let id, _): changeClaim(ordinal) { $0.clusterID = id }
        case .growClaim(let ordinal, let bytes, _):
            guard bytes >= slots[ordinal].volume?.object.capacityBytes ?? .max else {
                return .failed
            }
            changeClaim(ordinal) { $0.requestedBytes = bytes }
            meet(.volumeGrown)
        case .deleteClaim(let ordinal, _):
            checkDeletion(ofClaim: ordinal, request)
            changeClaim(ordinal) { $0.isTerminating = true }
        case .createCredentials:
            let rotation = request.spec.rotation
            credentials = Credentials(
                identity: newIdentity(),
                clusterSecret: Keyring(current: newName(), rotation: rotation),
                password: Keyring(
                    current: request.seen.suppliedPassword ?? newName(), rotation: rotation))
        case .rotate(let kind, let step, _): rotate(kind, step, request)
        case .deleteCredentials:
            require(history.isDiscarded, .keepsVolumes, "their Secret is deleted")
            credentials = nil
        case .addNode(_, let via), .drainNode(_, _, let via), .undrainNode(_, _, let via),
            .removeNode(_, _, let via),
            .addPassword(_, let via), .removePassword(_, let via):
            guard reaches(via, after: request.seen), canRoute(via) else { return .failed }
            defer { replicate() }
            return command(request)
        case .trySetting(let name, let value, let via), .setSetting(let name, let value, let via):
            return reaches(via, after: request.seen) ? configure(via, name, value) : .failed
        }
        return .done
    }

    private mutating func rotate(_ kind: SecretKind, _ step: RotationStep, _ request: Request) {
        var keys = kind == .password ? credentials!.password : credentials!.clusterSecret
        switch step {
        case .add:
            keys.next = (kind == .password ? request.seen.suppliedPassword : nil) ?? newName()
            keys.rotation = request.spec.rotation
        case .promote:
            keys = Keyring(
                current: keys.next!, previous: keys.current, rotation: keys.rotation,
                promotionTime: now)
        case .retire:
            let isEarly = kind == .password && now < keys.promotionTime! + spec.passwordGraceSeconds
            require(!isEarly, .keepsPasswordValid, "the grace period is not over")
            keys = Keyring(current: keys.current, rotation: keys.rotation)
            meet(kind == .password ? .passwordRotated : .clusterSecretRotated)
        }
        if kind == .password {
            credentials?.password = keys
        } else {
            credentials?.clusterSecret = keys
        }
        credentials?.identity.advance()
    }

    private mutating func command(_ request: Request) -> Outcome {
        let nodes = cluster!.nodes
        switch request.action {
        case .addNode(let ordinal, _):
            if member(on: ordinal) == nil { slots[ordinal].metUntil = now + 20 }
        case .drainNode(_, let number, _):
            let holders = nodes.filter { !$0.isDrained && !$0.isLeaving }
            guard let index = nodes.firstIndex(where: { $0.number == number }),
                holders.count(where: { $0.number != number && isLive($0) }) >= min(3, holders.count)
            else { return .failed }
            checkShrinking(by: nodes[index])
            cluster?.nodes[index].isDrained = true
        case .undrainNode(_, let number, _):
            guard let index = nodes.firstIndex(where: { $0.number == number }) else {
                return .failed
            }
            cluster?.nodes[index].isDrained = false
            meet(.drainUndone)
        case .removeNode(let ordinal, let number, _):
            guard let index = nodes.firstIndex(where: { $0.number == number }) else {
                return .failed
            }
            checkShrinking(by: nodes[index])
            cluster?.nodes[index].isLeaving = true
            meet(ordinal < spec.replicas ? .wantedNodeRemoved : .nodeRemoved)
        case .addPassword(let password, _): cluster?.passwords.insert(password)
        case .removePassword(let password, _): cluster?.passwords.remove(password)
        default: preconditionFailure("\(request.action) is no command")
        }
        return .done
    }

    private mutating func configure(_ ordinal: Int, _ name: String, _ value: String) -> Outcome {
        if value == Self.invalidValue {
            meet(.settingRefused)
        } else if Self.nodeDefaults[name] != nil {
            slots[ordinal].pod?.process?[name] = Self.normalized(value)
        } else {
            require(Self.clusterDefaults[name] != nil, .leavesFailoverAlone, "it sets \(name)")
            guard canRoute(ordinal) else { return .failed }
            cluster?.settings[name] = value
            replicate()
        }
        return .done
    }
}
