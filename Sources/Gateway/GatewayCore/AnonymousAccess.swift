public import Skein

/// Whom the node serves without authentication. The node is asked at most once a second, for all callers.
public actor AnonymousAccess {
    public enum State: Sendable { case needsLogin, protected, open }

    /// What a caller from elsewhere is told in protected mode.
    public static let refusal =
        "Skein is running in protected mode: it has no password, so only clients on this machine are served, and none through a proxy. "
        + "To be reached from elsewhere, set protected-mode no in the node's configuration file, but only "
        + "in a network that strangers cannot enter."

    private let node: SkeinClient
    private let fallback: State
    private var reply: (at: ContinuousClock.Instant, state: Task<State, any Error>)?

    /// - Parameters:
    ///   - node: a client of the gateway's own node, without credentials.
    ///   - isUnprotected: what to assume if the default user may not read `protected-mode`.
    public init(node: SkeinClient, isUnprotected: Bool) {
        self.node = node
        fallback = isUnprotected ? .open : .protected
    }

    public func state() async throws -> State {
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
