import NIOConcurrencyHelpers

/// Tokens that stand for a user and password, so that a browser need not keep the password.
///
/// They are sent as `Bearer`, not in a cookie, so another site's request never carries one. The nodes still check the password
/// behind each request. Only this gateway knows them, until it ends.
struct ConsoleLogins: Sendable {
    static let prefix = "skein-login-"
    private static let lifetime = Duration.seconds(12 * 3600)
    /// Beyond this, a user's oldest login ends.
    private static let perUserMax = 100

    private typealias Login = (user: String, password: String, end: ContinuousClock.Instant)
    private let logins = NIOLockedValueBox<[String: Login]>([:])

    /// Call after a node has accepted the password.
    func begin(user: String, password: String) -> String {
        // The system's generator is cryptographically secure.
        let token = Self.prefix + (0..<3).map { _ in hexadecimal(.random(in: 0 ... .max)) }.joined()
        logins.withLockedValue { logins in
            logins = logins.filter { $0.value.end > .now }
            let own = logins.filter { $0.value.user == user }
            if own.count >= Self.perUserMax,
                let oldest = own.min(by: { $0.value.end < $1.value.end })
            {
                logins[oldest.key] = nil
            }
            logins[token] = (user, password, .now + Self.lifetime)
        }
        return token
    }

    func credentials(of token: String) throws -> (user: String, password: String) {
        guard let login = logins.withLockedValue({ $0[token] }), login.end > .now else {
            throw Failure(unauthorized: "the login has ended")
        }
        return (login.user, login.password)
    }

    func end(_ token: String) { logins.withLockedValue { $0[token] = nil } }
}
