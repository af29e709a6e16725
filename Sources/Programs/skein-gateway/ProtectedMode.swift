import Hummingbird
import Skein

/// Applies the node's `protected-mode` to the gateway's callers. The node applies it only when it accepts a connection.
struct ProtectedMode: RouterMiddleware {
    let door: NodeDoor

    func handle(
        _ request: Request, context: RequestInfo,
        next: (Request, RequestInfo) async throws -> Response
    ) async throws -> Response {
        if Caller.current?.address.isLoopback != true, try await door.state() == .protected {
            throw Failure(
                .forbidden,
                "Skein is running in protected mode: it has no password, so only clients on this machine are served, and none through a proxy. "
                    + "To be reached from elsewhere, set protected-mode no in the node's configuration file, but only "
                    + "in a network that strangers cannot enter.")
        }
        return try await next(request, context)
    }
}

/// Whom the node serves without a login. It is asked at most once a second, for all callers.
actor NodeDoor {
    enum State { case needsLogin, protected, open }

    private let node: SkeinClient
    private let fallback: State
    private var reply: (at: ContinuousClock.Instant, state: Task<State, any Error>)?

    /// - Parameters:
    ///   - node: a client of the gateway's own node, without credentials.
    ///   - isUnprotected: what to assume if the default user may not read `protected-mode`.
    init(node: SkeinClient, isUnprotected: Bool) {
        self.node = node
        fallback = isUnprotected ? .open : .protected
    }

    func state() async throws -> State {
        if let reply, reply.at + .seconds(1) > .now { return try await reply.state.value }
        let state = Task { [node, fallback] () -> State in
            do {
                let reply = try await node.command("CONFIG", "GET", "protected-mode")
                return reply["protected-mode"]?.string == "no" ? .open : .protected
            } catch SkeinError.refused(let error) where ["NOAUTH", "NOPERM"].contains(error.code) {
                return error.code == "NOAUTH" ? .needsLogin : fallback
            }
        }
        reply = (.now, state)
        return try await state.value
    }
}
