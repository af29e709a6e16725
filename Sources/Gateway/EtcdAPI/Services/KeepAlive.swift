internal import NIOCore
internal import Protos
internal import RPC
internal import Skein

/// A call of LeaseKeepAlive.
final class KeepAliveCall {
    fileprivate let context: Context
    private var outstanding = 0
    private var hasInputEnded = false

    init(_ context: Context) { self.context = context }

    func start() {
        context.call.receiveEach { [self] (lease: LeaseName) in
            try context.session.renewals.add(lease.id, for: self)
            count(1)
        } end: { [self] in
            hasInputEnded = true
            count(0)
        }
    }

    fileprivate func count(_ change: Int) {
        outstanding += change
        context.call.isPaused = outstanding >= Limits.itemsMax
        if hasInputEnded, outstanding == 0 { context.call.end() }
    }
}

/// The keep-alives of a session. Those that arrive while a RENEW is in flight share the next one.
final class Renewals: Flushable {
    /// Beyond it, the call that adds one fails.
    private static let queueMax = 16 * Limits.itemsMax

    private var queue = CircularBuffer<(lease: Int64, call: KeepAliveCall)>()
    private var isBusy = false

    fileprivate func add(_ lease: Int64, for call: KeepAliveCall) throws {
        guard queue.count < Self.queueMax else { throw Status.overloaded }
        queue.append((lease, call))
        if !exchange(&isBusy, with: true) { call.context.tenant.node.flusher.add(self) }
    }

    func flushNow() {
        guard let session = queue.first?.call.context.session else { return isBusy = false }
        let batch = Array(queue.prefix(Limits.itemsMax))
        queue.removeFirst(batch.count)
        let command = { (rights: Rights) in
            var command = session.tenant.command("RENEW")
            command.add(within: rights.writable)
            for (lease, _) in batch { command.add(lease) }
            return command
        }
        session.send(
            on: .renewal, claiming: command,
            isDenial: { $0.array?.last?.array?.contains(.integer(-1)) == true }
        ) { [self] result in
            for (index, (lease, call)) in batch.enumerated() {
                call.context.resume(with: result) { header, reply in
                    let seconds = try reply.array(2).integer(index)
                    guard seconds >= 0 else { throw Status.denied }
                    call.context.call.send(LeaseResponse(header, id: lease, seconds: seconds))
                    call.count(-1)
                }
            }
            flushNow()
        }
    }
}
