import Hummingbird
import NIOCore
import Skein

/// Applies the node's `protected-mode` to the gateway's callers. To the node, all of them are on its own machine.
struct ProtectedMode: RouterMiddleware {
    private let setting: Setting

    /// - Parameter node: a client of the gateway's own node, without credentials.
    init(node: SkeinClient) { setting = Setting(node: node) }

    func handle(
        _ request: Request, context: RequestInfo,
        next: (Request, RequestInfo) async throws -> Response
    ) async throws -> Response {
        if !Self.isThisMachine(context.peer), try await setting.isOn() {
            throw Failure(
                .forbidden,
                "Skein is running in protected mode: it has no password, so only clients on this machine are served. "
                    + "To be reached from elsewhere, set protected-mode no in the node's configuration file, but only "
                    + "in a network that strangers cannot enter.")
        }
        return try await next(request, context)
    }

    /// False also if the address is not known.
    static func isThisMachine(_ peer: SocketAddress?) -> Bool {
        guard let address = peer?.ipAddress else { return false }
        return address == "::1" || address.hasPrefix("127.") || address.hasPrefix("::ffff:127.")
    }

    /// Asks the node at most once a second, for all callers.
    private actor Setting {
        private let node: SkeinClient
        private var reply: (at: ContinuousClock.Instant, isOn: Task<Bool, any Error>)?

        init(node: SkeinClient) { self.node = node }

        func isOn() async throws -> Bool {
            if let reply, reply.at + .seconds(1) > .now { return try await reply.isOn.value }
            let isOn = Task { [node] in
                do {
                    return try await node.command("CONFIG", "GET", "protected-mode")[
                        "protected-mode"]?.string != "no"
                } catch SkeinError.refused(let error) where error.code == "NOAUTH" {
                    // There is a password, and the node asks every caller for it.
                    return false
                }
            }
            reply = (.now, isOn)
            return try await isOn.value
        }
    }
}
