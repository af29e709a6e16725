internal import GatewayCore
internal import NIOCore
internal import RPC

/// Applies the node's `protected-mode` to callers from other machines.
final class ProtectedMode {
    private static let waitersMax = 8192

    private let door: NodeDoor
    private let loop: any EventLoop
    /// Until when the node counts as unprotected without being asked again.
    private var openUntil = NIODeadline.distantPast
    private var waiters: [(Call, () throws -> Void)] = []

    init(_ door: NodeDoor, _ loop: any EventLoop) {
        self.door = door
        self.loop = loop
    }

    func admit(_ call: Call, then next: @escaping () throws -> Void) throws {
        guard !call.address.isLoopback, openUntil < .now() else { return try next() }
        guard waiters.count < Self.waitersMax else { throw Status.overloaded }
        waiters.append((call, next))
        guard waiters.count == 1 else { return }
        loop.makeFutureWithTask { [door] in try await door.state() }.assumeIsolated().whenComplete {
            [self] state in
            let refusal: Status? =
                switch state {
                case .success(.protected): Status(.permissionDenied, NodeDoor.refusal)
                case .success: nil
                case .failure(let error): Status(.unavailable, "skein: \(error)")
                }
            if refusal == nil { openUntil = .now() + .seconds(1) }
            for (call, next) in exchange(&waiters, with: []) {
                if let refusal { call.end(refusal) } else { call.attempt(next) }
            }
        }
    }
}

extension Call {
    /// A proxy on this machine must not make its callers local.
    var address: IPAddress { head.isProxied && peer.address.isLoopback ? .unknown : peer.address }
}
