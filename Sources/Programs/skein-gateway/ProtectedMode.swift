import GatewayCore
import Hummingbird

/// Applies the node's `protected-mode` to the gateway's callers. The node applies it only when it accepts a connection.
struct ProtectedMode: RouterMiddleware {
    let door: AnonymousAccess

    func handle(
        _ request: Request, context: RequestInfo,
        next: (Request, RequestInfo) async throws -> Response
    ) async throws -> Response {
        if Caller.current?.address.isLoopback != true, try await door.state() == .protected {
            throw Failure(.forbidden, AnonymousAccess.refusal)
        }
        return try await next(request, context)
    }
}
