internal import NIOCore
internal import RPC
internal import Skein

/// A subcommand of `SKEIN.PROXY` about a tenant, for calls that need no authentication. Anybody may make those, so all that wait share
/// one command.
final class SharedCommand {
    typealias Continuation = (Result<Reply, Status>) throws -> Void

    private static let waitersMax = 4096

    private let name: String
    private var waiters: [(call: Call, next: Continuation)] = []

    init(_ name: String) { self.name = name }

    /// Continues with the reply, or with `Status.timedOut` after `Limits.probeTimeout`.
    func send(about tenant: Tenant, for call: Call, then next: @escaping Continuation) throws {
        guard waiters.count < Self.waitersMax else { throw Status.overloaded }
        waiters.append((call, next))
        guard waiters.count == 1 else { return }
        let node = tenant.node
        let connection = node.connect()
        let timer = node.flusher.loop.assumeIsolated().scheduleTask(in: Limits.probeTimeout) {
            connection.close(.timedOut)
        }
        connection.send(node.proxy(name, tenant.name)) { [self] result in
            timer.cancel()
            connection.close()
            for (call, next) in exchange(&waiters, with: []) {
                call.attempt { try next(result) }
            }
        }
    }
}
