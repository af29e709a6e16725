public import Access
public import Bytes
internal import Cryptography

/// Short-lived passwords, with which a program that a gateway runs authenticates as that gateway's caller.
///
/// Rejected: a cluster-wide credential, which would need a cluster secret, and would open every node to whoever can read one
/// gateway's environment.
public struct LoginGrants {
    private struct Grant {
        let user, password: Word
        let address: String
        let expiresAt: Instant
    }

    private static let lifetime = Interval.seconds(60)
    /// Each gateway needs one at a time. At the limit, the one that expires first is dropped.
    private static let countMax = 256

    private var grants: [Grant] = []

    /// Adds a grant, or renews it.
    public mutating func add(user: Word, password: Word, address: String, now: Instant) {
        grants.removeAll { $0.expiresAt <= now || $0.password == password }
        if grants.count == Self.countMax { grants.removeFirst() }
        grants.append(
            Grant(user: user, password: password, address: address, expiresAt: now + Self.lifetime))
    }

    /// The address of the caller to whom this login was granted; nil if there is none.
    public func address(user: Word, password: Word, now: Instant) -> String? {
        grants.first {
            now < $0.expiresAt && $0.user == user && Digest.areEqual($0.password, password)
        }?.address
    }
}
