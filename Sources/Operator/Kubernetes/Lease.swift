// Leader election with a Lease object. No machine's clock is compared with another's:
//
// 1. A candidate takes over once it has seen the same version for the lease's whole duration.
// 2. The holder acts for two thirds of that duration from before it sent its last renewal. The
//    rest is for requests in flight.
// 3. The identity is the pod's. A pod runs its container only once at a time, so a restarted
//    container need not wait for its predecessor.
internal import FoundationEssentials
internal import JSONCoding
internal import Synchronization

/// The right to act. Only one task at a time may renew or release it.
public final class Lease: Sendable {
    private let client: APIClient
    private let name: String
    private let namespace: String
    private let identity: String
    private let seconds: Int
    private let now: @Sendable () -> ContinuousClock.Instant
    private let heldUntil = Mutex<ContinuousClock.Instant?>(nil)
    private let seen = Mutex<(version: String?, since: ContinuousClock.Instant)?>(nil)

    public init(
        _ name: String, in namespace: String, identity: String, seconds: Int, client: APIClient,
        now: @escaping @Sendable () -> ContinuousClock.Instant = { .now }
    ) {
        self.client = client
        self.name = name
        self.namespace = namespace
        self.identity = identity
        self.seconds = seconds
        self.now = now
    }

    /// Whether this process may act now.
    public var isHeld: Bool { heldUntil.withLock { $0 }.map { now() < $0 } ?? false }

    /// How often to call `renew`.
    public var renewalInterval: Duration { .seconds(seconds) / 7 }

    /// Acquires or extends the lease, unless another pod holds it.
    public func renew() async throws {
        let current = try await client.get(.lease, name, in: namespace)
        guard isAvailable(current) else { return heldUntil.withLock { $0 = nil } }
        let start = now()
        // The API insists on microseconds.
        let time = JSON.string(
            Date.ISO8601FormatStyle(includingFractionalSeconds: true).format(Date()).dropLast()
                + "000Z")
        let spec: JSON = [
            "holderIdentity": .string(identity), "leaseDurationSeconds": .integer(seconds),
            "renewTime": time,
        ]
        if let current {
            try await update(current, spec)
        } else {
            try await client.create(
                .lease,
                [
                    "metadata": ["name": .string(name), "namespace": .string(namespace)],
                    "spec": spec,
                ])
        }
        seen.withLock { $0 = nil }
        heldUntil.withLock { $0 = start + .seconds(seconds) * 2 / 3 }
    }

    /// Lets another pod take over at once. Nothing may be in flight.
    public func release() async throws {
        heldUntil.withLock { $0 = nil }
        guard let current = try await client.get(.lease, name, in: namespace),
            current["spec"]["holderIdentity"].plain == identity
        else { return }
        try await update(current, ["holderIdentity": .null])
    }

    private func isAvailable(_ current: Object?) -> Bool {
        if let holder = current?["spec"]["holderIdentity"].plain,
            holder.isEmpty || holder == identity
        {
            return true
        }
        let duration = Duration.seconds(current?["spec"]["leaseDurationSeconds"].integer ?? seconds)
        return seen.withLock { seen in
            // If another pod's lease was deleted, that pod may still be acting.
            if current == nil, seen == nil { return true }
            if let seen, seen.version == current?.resourceVersion {
                return now() - seen.since >= duration
            }
            seen = (current?.resourceVersion, now())
            return false
        }
    }

    private func update(_ current: Object, _ spec: JSON) async throws {
        try await client.send(
            .init(
                method: "PUT", path: current.path, body: current.json.patched(with: ["spec": spec]))
        )
    }
}
