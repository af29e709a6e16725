import GatewayCore
import HTTPTypes
import Hummingbird

/// Keeps web pages away that the user of this machine has open: a browser would send their requests to 127.0.0.1, too.
///
/// Browsers say in `Origin` where a changing request comes from. Only the console passes. A page can also give its own host name this machine's
/// address; then `Host` has that name.
struct BrowserGuard: RouterMiddleware {
    /// The gateway listens for this machine only.
    let isLocal: Bool
    /// `--allowed-host`, in lower case.
    let allowedHosts: [String]
    let door: AnonymousAccess

    func handle(
        _ request: Request, context: RequestInfo,
        next: (Request, RequestInfo) async throws -> Response
    ) async throws -> Response {
        // Browsers send names in Punycode. Unicode's case mapping and equivalence would let other names pass for allowed ones.
        guard request.head.authority?.utf8.allSatisfy({ $0 < 0x80 }) != false,
            request.head.authority?.utf8.count ?? 0 <= 300
        else { throw Failure(.badRequest, "the Host header is not a host name") }
        if let origin = request.headers[.origin], !Self.isConsole(request, from: origin) {
            throw Failure(.forbidden, "requests of web pages are refused")
        }
        if let authority = request.head.authority,
            try await !serves(Self.host(in: authority), path: request.uri.path)
        {
            throw Failure(
                .forbidden,
                "this gateway does not serve \(authority): name it in http-allowed-hosts")
        }
        return try await next(request, context)
    }

    /// Another site can neither have this origin, nor add the header without a preflight request, which is refused. The scheme
    /// is not compared, because a proxy may end TLS.
    private static func isConsole(_ request: Request, from origin: String) -> Bool {
        // A browser fetches modules with an origin, but they are public.
        guard request.headers[.console] != nil || request.uri.path.hasPrefix("/console/"),
            let authority = request.head.authority?.lowercased()
        else {
            return false
        }
        return ["http://", "https://"].contains {
            ($0 + authority).utf8.elementsEqual(
                origin.utf8.lazy.map { (0x41...0x5A).contains($0) ? $0 | 0x20 : $0 })
        }
    }

    private func serves(_ host: String, path: String) async throws -> Bool {
        if ["127.0.0.1", "localhost", "[::1]"].contains(host) || allowedHosts.contains(host) {
            return true
        }
        guard !isLocal else { return false }
        // Nobody on the internet controls an address literal, a name without a dot, or a name of Kubernetes.
        let isAddress = host.hasPrefix("[") || host.allSatisfy { $0.isNumber || $0 == "." }
        if isAddress || !host.contains(".") || host.hasSuffix(".svc")
            || host.hasSuffix(".cluster.local")
        {
            return true
        }
        if Routes.probes.contains(path) { return true }
        // A page that does not know the password gets nothing.
        return try await door.state() == .needsLogin
    }

    static func host(in authority: String) -> String {
        var host = authority[...]
        if let colon = host.lastIndex(of: ":"), !host.hasSuffix("]") { host = host[..<colon] }
        return host.lowercased()
    }
}
