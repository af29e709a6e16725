import HTTPTypes
import Hummingbird
import NIOConcurrencyHelpers

/// Tokens that stand for a user and password, so that a browser need not keep the password.
///
/// They are sent as `Bearer`, not in a cookie, so another site's request never carries one. The nodes still check the password
/// behind each request. Only this gateway knows them, until it ends.
struct ConsoleLogins: Sendable {
    private static let prefix = "skein-login-"
    private static let lifetime = Duration.seconds(12 * 3600)
    /// Beyond this, a user's oldest login ends.
    private static let perUserMax = 100

    private let logins = NIOLockedValueBox<
        [[UInt8]: (login: Login, end: ContinuousClock.Instant)]
    >([:])

    /// Whether a bearer token has the form of these, and so is not a password.
    static func isToken(_ text: [UInt8]) -> Bool { text.starts(with: prefix.utf8) }

    /// Call after a node has accepted the password.
    func begin(_ login: Login) -> String {
        // The system's generator is cryptographically secure.
        let token = Self.prefix + (0..<3).map { _ in hexadecimal(.random(in: 0 ... .max)) }.joined()
        logins.withLockedValue { logins in
            logins = logins.filter { $0.value.end > .now }
            let own = logins.filter { $0.value.login.user == login.user }
            if own.count >= Self.perUserMax,
                let oldest = own.min(by: { $0.value.end < $1.value.end })
            {
                logins[oldest.key] = nil
            }
            logins[Array(token.utf8)] = (login, .now + Self.lifetime)
        }
        return token
    }

    func login(of token: [UInt8]) throws -> Login {
        guard let found = logins.withLockedValue({ $0[token] }), found.end > .now else {
            throw Failure(unauthorized: "the login has ended")
        }
        return found.login
    }

    /// Ends the login whose token the request has, if any.
    func end(of request: Request) {
        guard case .bearer(let token)? = request.headers[.authorization].flatMap(Authorization.init)
        else { return }
        logins.withLockedValue { $0[token] = nil }
    }
}

/// A login that the node has refused once stays ended, even if its user or its password comes back.
extension ConsoleLogins: RouterMiddleware {
    func handle(
        _ request: Request, context: RequestInfo,
        next: (Request, RequestInfo) async throws -> Response
    ) async throws -> Response {
        do { return try await next(request, context) } catch {
            if Failure(any: error).status == .unauthorized { end(of: request) }
            throw error
        }
    }
}
