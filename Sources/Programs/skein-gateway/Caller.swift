import Foundation
import GatewayCore
import HTTPTypes
import Hummingbird
import NIOCore
import NIOSSL

/// Where a request comes from.
struct Caller: Sendable {
    /// Of the request that the current task serves. It is not set while a response's body is streamed.
    @TaskLocal static var current: Caller?

    /// Loopback only for a program on this machine that calls the gateway directly.
    let address: IPAddress
    let channel: any Channel

    /// Resets the connection, which also discards what is buffered for it.
    func disconnect() {
        channel.eventLoop.execute { [channel] in
            _ = (channel as? any SocketOptionProvider)?.setSoLinger(linger(l_onoff: 1, l_linger: 0))
            // Closing through the TLS handler would send all pending records first.
            if let tls = try? channel.pipeline.syncOperations.context(
                handlerType: NIOSSLServerHandler.self)
            {
                tls.close(promise: nil)
            } else {
                channel.close(promise: nil)
            }
        }
    }
}

/// The outermost middleware. It sets `Caller.current`, and believes `X-Forwarded-For` only as far as trusted proxies wrote it.
struct CallerAddresses: RouterMiddleware {
    private static let forwardedFor = HTTPField.Name("X-Forwarded-For")!
    private static let proxyHeaders =
        [forwardedFor]
        + ["Forwarded", "Via", "X-Real-IP", "X-Forwarded-Host", "X-Forwarded-Proto"].map {
            HTTPField.Name($0)!
        }
    private static let hopsMax = 16

    let trustedProxies: [IPNetwork]

    func handle(
        _ request: Request, context: RequestInfo,
        next: (Request, RequestInfo) async throws -> Response
    ) async throws -> Response {
        let peer = context.peer?.ipAddress.flatMap { IPAddress($0) } ?? .unknown
        let caller = Caller(address: address(of: request, from: peer), channel: context.channel)
        return try await Caller.$current.withValue(caller) { try await next(request, context) }
    }

    private func address(of request: Request, from peer: IPAddress) -> IPAddress {
        guard Self.proxyHeaders.contains(where: request.headers.contains) else { return peer }
        var address = peer
        // Each proxy appends the address of its own peer.
        var hops = Array(request.headers[Self.forwardedFor]?.utf8 ?? "".utf8)[...]
        for _ in 0..<Self.hopsMax {
            guard !hops.isEmpty, trustedProxies.contains(where: { $0.contains(address) }) else {
                break
            }
            let comma = hops.lastIndex(of: UInt8(ascii: ","))
            address = Self.parse(hop: hops[(comma.map { $0 + 1 } ?? 0)...]) ?? .unknown
            hops = hops[..<(comma ?? 0)]
        }
        // A proxy on this machine must not make its callers local.
        return address.isLoopback ? .unknown : address
    }

    /// Some proxies add the port.
    private static func parse(hop: ArraySlice<UInt8>) -> IPAddress? {
        guard hop.count <= 64 else { return nil }
        let text = String(decoding: hop, as: UTF8.self).trimmingCharacters(in: .whitespaces)
        return IPAddress(text)
            ?? IPAddress(BrowserGuard.host(in: text).trimmingCharacters(in: ["[", "]"]))
    }
}
