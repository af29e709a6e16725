/// Secrets rotate by add, promote and retire, and each step waits until every member has the one before.
/// Certificates need no stage: nodes reread them from the mounted Secret.
extension Reconciler {
    mutating func provideCredentials() {
        for name in observed.missingSecrets {
            let lack = observed.missingKeys[name].map { "has no " + $0.joined(separator: ", ") }
            warn("SecretMissing", "the Secret \(name) \(lack ?? "does not exist")")
        }
        if observed.credentials == nil, spec.generatesPassword || observed.suppliedPassword != nil {
            propose(.createCredentials)
            if status.clusterID != nil, spec.generatesPassword {
                warn(
                    "PasswordLost",
                    "the generated Secret was deleted: clients need the new password")
            }
        }
    }

    /// A restart is safe only if the nodes say so, and the operator authenticates to no node that it cannot verify.
    mutating func reportOldCertificates() {
        guard let new = spec.tlsSecret else { return }
        for (ordinal, pod) in observed.pods.ascending where pod.isReady && !pod.isTerminating {
            guard observed.nodeErrors[ordinal] != nil, let old = pod.tlsSecret, old != new else {
                continue
            }
            warn(
                "OldCertificate",
                "pods that still mount the Secret \(old) cannot be reached: if it has expired or was deleted, "
                    + "copy tls.crt, tls.key and ca.crt from \(new) into a Secret named \(old), "
                    + "and keep that until all pods have restarted")
        }
    }

    /// A standby has the users of its primary, whatever the Secret says.
    private var managesPasswords: Bool { cluster?.standby == nil }

    func acceptsPassword(_ ordinal: Int) -> Bool {
        guard let current = observed.credentials?.password.current else { return false }
        return !managesPasswords || observed.nodes[ordinal]?.passwords.contains(current) == true
    }

    mutating func synchronizePasswords() {
        guard managesPasswords, let contact, let actual = observed.nodes[contact]?.passwords,
            let wanted = observed.credentials?.password.accepted
        else { return }
        if let missing = wanted.first(where: { !actual.contains($0) }) {
            propose(.addPassword(fingerprint: missing, via: contact))
        } else if let retired = actual.subtracting(wanted).min() {
            propose(.removePassword(fingerprint: retired, via: contact))
        }
    }

    mutating func rotateSecrets() {
        guard let credentials = observed.credentials, status.clusterID != nil else { return }
        let secret = credentials.clusterSecret
        if let step = secret.nextStep(isOutdated: secret.rotation != spec.rotation) {
            rotate(.clusterSecret, step, credentials) { $0.clusterSecrets == secret.accepted }
        } else if let late = memberOrdinals.first(where: {
            observed.nodes[$0]?.clusterSecrets.count ?? 0 > 1
        }) {
            wait(
                "RotatingSecrets",
                "waiting for \(spec.podName(late)) to drop the old cluster-secret")
        }
        rotatePassword(credentials)
    }

    private mutating func rotatePassword(_ credentials: Credentials) {
        let password = credentials.password
        let isOutdated =
            spec.generatesPassword
            ? password.rotation != spec.rotation
            : observed.suppliedPassword ?? password.current != password.current
        guard let step = password.nextStep(isOutdated: isOutdated) else { return }
        if step == .retire, observed.now < (password.promotionTime ?? 0) + spec.passwordGraceSeconds
        {
            return wait(
                "RotatingSecrets",
                "the previous password stays valid for \(spec.passwordGraceSeconds) s")
        }
        // Only publishing a password must wait for the nodes. Clients may already be using a supplied one.
        guard step == .promote, managesPasswords else {
            return propose(.rotate(.password, step, credentials.identity))
        }
        rotate(.password, step, credentials) { $0.passwords.isSuperset(of: password.accepted) }
    }

    private mutating func rotate(
        _ kind: SecretKind, _ step: RotationStep, _ credentials: Credentials,
        once isCurrent: (Node) -> Bool
    ) {
        guard isServing else {
            return wait("RotatingSecrets", "waiting for the cluster to become available")
        }
        // A node that is no member yet may become one at any moment.
        let ordinals = Set(memberOrdinals).union(
            kind == .clusterSecret ? Array(observed.nodes.keys) : [])
        if let late = ordinals.filter({ observed.nodes[$0].map(isCurrent) != true }).min() {
            wait(
                "RotatingSecrets", "waiting for \(spec.podName(late)) to load the \(kind.rawValue)")
        } else {
            propose(.rotate(kind, step, credentials.identity))
        }
    }
}

extension Keyring {
    /// A rotation that has begun is finished before the next one.
    fileprivate func nextStep(isOutdated: Bool) -> RotationStep? {
        if next != nil { return .promote }
        if previous != nil { return .retire }
        return isOutdated ? .add : nil
    }
}
