internal import JSONCoding
internal import Kubernetes
internal import Manifests
internal import NodeControl
internal import Reconciliation

/// The contents of the Secret that `Credentials` describes.
struct GeneratedSecret {
    private static let nextPassword = "next-password"
    private static let previousPassword = "previous-password"

    /// These hold the secrets themselves, not their fingerprints.
    private var cluster: Keyring
    private var password: Keyring

    init(password supplied: String?, rotation: String) {
        cluster = Keyring(current: ClusterSecret.randomKey(), rotation: rotation)
        password = Keyring(current: supplied ?? ClusterSecret.randomKey(), rotation: rotation)
    }

    init(_ secret: Object) throws {
        let keys = (secret.text(Manifests.Key.clusterSecret) ?? "").split(
            whereSeparator: \.isWhitespace
        ).map(String.init)
        guard 1...2 ~= keys.count, keys.allSatisfy({ ClusterSecret($0) != nil }),
            let current = secret.text(Manifests.Key.password)
        else {
            throw ReconcileError(
                reason: "InvalidCredentials",
                description:
                    "Secret \(secret.name) needs a password, and one or two keys in cluster.secret")
        }
        func keyring(_ kind: SecretKind, _ current: String, other: String?) -> Keyring {
            let time = secret.annotation(kind.promotionAnnotation).flatMap { UInt32($0) }.map {
                Int($0)
            }
            return Keyring(
                current: current, next: time == nil ? other : nil,
                previous: time == nil ? nil : other,
                rotation: secret.annotation(kind.rotationAnnotation) ?? "",
                promotionTime: other == nil ? nil : time)
        }
        cluster = keyring(.clusterSecret, keys[0], other: keys.dropFirst().first)
        password = keyring(
            .password, current,
            other: secret.text(Self.nextPassword) ?? secret.text(Self.previousPassword))
    }

    /// The text of `cluster-secret-file`.
    var clusterSecretFile: String { cluster.accepted.map { $0 + "\n" }.joined() }

    func credentials(_ identity: Identity) -> Credentials {
        Credentials(
            identity: identity, clusterSecret: cluster.map { ClusterSecret($0)!.fingerprints[0] },
            password: password.map { passwordFingerprint(Array($0.utf8)) })
    }

    mutating func rotate(
        _ kind: SecretKind, _ step: RotationStep, password supplied: String?, rotation: String,
        now: Int
    ) {
        switch kind {
        case .clusterSecret: cluster.take(step, supplied: nil, rotation: rotation, now: now)
        case .password: password.take(step, supplied: supplied, rotation: rotation, now: now)
        }
    }

    /// A merge patch. Server-side apply would not remove a key from a Secret that a user has restored.
    var patch: JSON {
        let annotations = [(SecretKind.clusterSecret, cluster), (.password, password)].flatMap {
            kind, keyring in
            [
                (kind.rotationAnnotation, JSON.string(keyring.rotation)),
                (kind.promotionAnnotation, JSON(keyring.promotionTime?.description)),
            ]
        }
        func encoded(_ text: String?) -> JSON { JSON(text.map { JSON.base64(Array($0.utf8)) }) }
        return [
            "metadata": ["annotations": .object(annotations)],
            "data": [
                Manifests.Key.clusterSecret: encoded(clusterSecretFile),
                Manifests.Key.password: encoded(password.current),
                Self.nextPassword: encoded(password.next),
                Self.previousPassword: encoded(password.previous),
            ],
        ]
    }
}

extension SecretKind {
    fileprivate var rotationAnnotation: String { "skein.dev/\(rawValue)-rotation" }
    fileprivate var promotionAnnotation: String { "skein.dev/\(rawValue)-promoted" }
}

extension Keyring {
    fileprivate func map(_ transform: (String) -> String) -> Keyring {
        Keyring(
            current: transform(current), next: next.map(transform),
            previous: previous.map(transform), rotation: rotation, promotionTime: promotionTime)
    }

    fileprivate mutating func take(
        _ step: RotationStep, supplied: String?, rotation: String, now: Int
    ) {
        switch step {
        case .add: (next, self.rotation) = (supplied ?? ClusterSecret.randomKey(), rotation)
        case .promote:
            guard let promoted = next else { return }
            (current, next, previous, promotionTime) = (promoted, nil, current, now)
        case .retire: (previous, promotionTime) = (nil, nil)
        }
    }
}
