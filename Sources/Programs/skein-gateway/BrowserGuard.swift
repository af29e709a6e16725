import HTTPTypes
import Hummingbird

/// Keeps web pages away that the user of this machine has open: a browser would send their requests to 127.0.0.1, too.
///
/// Browsers say in `Origin` where a changing request comes from. A page can also give its own host name this machine's
/// address; then `Host` has that name.
struct BrowserGuard: RouterMiddleware {
    /// The gateway listens for this machine only.
    let isLocal: Bool

    func handle(
        _ request: Request, context: RequestInfo,
        next: (Request, RequestInfo) async throws -> Response
    ) async throws -> Response {
        if request.headers[.origin] != nil {
            throw Failure(.forbidden, "requests of web pages are refused")
        }
        if isLocal, let authority = request.head.authority, !Self.isThisMachine(authority) {
            throw Failure(
                .forbidden, "this gateway serves 127.0.0.1 and localhost, not \(authority)")
        }
        return try await next(request, context)
    }

    static func isThisMachine(_ authority: String) -> Bool {
        var host = authority[...]
        if let colon = host.lastIndex(of: ":"), !host.hasSuffix("]") { host = host[..<colon] }
        return ["127.0.0.1", "localhost", "[::1]"].contains(host.lowercased())
    }
}
