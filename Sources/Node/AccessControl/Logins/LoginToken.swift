internal import Access
internal import Bytes
internal import Cluster
internal import Cryptography
public import NodeCore

/// Proves to any node that its bearer has authenticated with a password: the result of etcd's Authenticate.
///
///     text = user in hexadecimal "." expiry "." HMAC-SHA-256 in hexadecimal
///
/// The key is the cluster's `AccessState.tokenKey`. Besides the user and the expiry, the signature covers:
/// - the password's digest, so that a token ends with its password;
/// - the cluster's id, so that a restored copy issues no tokens for the original;
/// - the cluster secret, if there is one, because backups contain the key.
///
/// A node also accepts a token beyond its expiry for as long as it is in use there: see `TokenRenewals`.
public struct LoginToken {
    fileprivate static let lifetime = Interval.seconds(3600)

    public let user: [UInt8]
    /// On the cluster clock, in milliseconds.
    fileprivate let expiry: Int64
    fileprivate var signature: [UInt8] = []

    /// A value for `AccessState.tokenKey`; nil if the host has supplied no randomness.
    public static func makeKey(_ secrets: HostSecrets) -> [UInt8]? {
        secrets.seed.isEmpty ? nil : Digest.derive("token key", from: secrets.seed)
    }

    /// Issues a token. Nil unless the cluster has a key, and the client has given a password that is still valid.
    public init?(for login: Login, _ context: borrowing NodeContext) {
        guard let user = login.user, case .password(let digest) = login.proof,
            user.accepts(digest: digest), !context.access.tokenKey.isEmpty
        else { return nil }
        self.user = user.name
        // Go clients authenticate for each stream. Equal tokens let the front end share their connections.
        expiry = Self.now(context) / 60_000 * 60_000 + Self.lifetime.milliseconds
        signature = sign(
            password: user.rules.needsNoPassword ? [] : digest,
            secret: context.access.secrets.joinTokens.first ?? "", context)
    }

    /// Parses a token without verifying it.
    public init?(_ text: String) {
        let parts = text.split(separator: ".", maxSplits: 2, omittingEmptySubsequences: false)
        guard parts.count == 3, let user = [UInt8](hexadecimal: parts[0]),
            let expiry = Int64(parts[1]), 0..<1 << 62 ~= expiry,
            let signature = [UInt8](hexadecimal: parts[2])
        else { return nil }
        self.user = user
        self.expiry = expiry
        self.signature = signature
    }

    public var text: String { "\(user.hexadecimal).\(expiry).\(signature.hexadecimal)" }

    /// The user, and the digest of the password for which the token was issued; nil if it is not valid now. The expiry
    /// is not checked.
    func verify(_ context: borrowing NodeContext) -> (user: User, password: [UInt8])? {
        guard !context.access.tokenKey.isEmpty, let user = context.access.users[user],
            user.rules.isEnabled
        else { return nil }
        let secrets = context.access.secrets.joinTokens
        for password in user.rules.needsNoPassword ? [[]] : user.rules.passwords {
            for secret in secrets.isEmpty ? [""] : secrets
            where Digest.areEqual(signature, sign(password: password, secret: secret, context)) {
                return (user, password)
            }
        }
        return nil
    }

    private func sign(password: [UInt8], secret: String, _ context: borrowing NodeContext)
        -> [UInt8]
    {
        let cluster = context.map?.clusterID.low ?? 0
        return Digest.derive(
            "token \(cluster) \(secret) \(expiry) \(password.hexadecimal)",
            from: context.access.tokenKey, salt: user)
    }

    fileprivate static func now(_ context: borrowing NodeContext) -> Int64 {
        context.clusterTime ?? context.now.wall
    }
}

/// Until when this node accepts the tokens that were used here. As with etcd's simple tokens, each use starts the lifetime
/// again, because some clients never authenticate twice. Other nodes do not learn of that, and a restart forgets it.
public struct TokenRenewals {
    /// A user gets one token a minute for each password. Further ones keep the expiry that they were issued with.
    private static let countMax = 65_536

    /// By signature, on the cluster clock.
    private var expiries: [[UInt8]: Int64] = [:]
    private var purgeAt: Int64 = 0

    /// Zero or less once the token has expired.
    public func remainingMilliseconds(of token: LoginToken, _ context: borrowing NodeContext)
        -> Int64
    {
        max(token.expiry, expiries[token.signature] ?? 0) - LoginToken.now(context)
    }

    /// Notes the use of a token that has been verified. Returns false if it has expired.
    mutating func renew(_ token: LoginToken, _ context: borrowing NodeContext) -> Bool {
        guard remainingMilliseconds(of: token, context) > 0 else { return false }
        let now = LoginToken.now(context)
        if now >= purgeAt {
            expiries = expiries.filter { $0.value > now }
            purgeAt = now + 60_000
        }
        if expiries.count < Self.countMax || expiries[token.signature] != nil {
            expiries[token.signature] = now + LoginToken.lifetime.milliseconds
        }
        return true
    }
}
