import HTTPTypes
import Hummingbird

/// Responds with 405 and the methods that a path has, where it would be 404.
///
/// Add it behind all routes: middleware there sees only requests that no route takes.
struct OtherMethods: RouterMiddleware {
    private let methods: [(path: [Substring], method: HTTPRequest.Method)]

    init(_ router: Router<RequestInfo>) {
        methods = router.routes.map { (Self.parts($0.path.description), $0.method) }
    }

    private static func parts(_ path: String) -> [Substring] { path.split(separator: "/") }

    func handle(
        _ request: Request, context: RequestInfo,
        next: (Request, RequestInfo) async throws -> Response
    ) async throws -> Response {
        let path = Self.parts(request.uri.path)
        var known: [String] = []
        for (route, method) in methods
        where route.count == path.count
            && zip(route, path).allSatisfy({ $0 == $1 || $0.hasPrefix("{") })
            || route.last == "**" && path.count >= route.count
                && path.starts(with: route.dropLast())
        {
            known.append(method.rawValue)
            if method == .get { known.append("HEAD") }
        }
        guard !known.isEmpty else { return try await next(request, context) }
        var refusal = Failure(.methodNotAllowed, "this path has no such method")
        refusal.headers[.allow] = known.joined(separator: ", ")
        throw refusal
    }
}
