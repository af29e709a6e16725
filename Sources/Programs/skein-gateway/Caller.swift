import ArgumentParser
import Foundation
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

/// An IPv6 address, or an IPv4 address mapped into IPv6, so that each has one spelling.
struct IPAddress: Hashable, Sendable, CustomStringConvertible {
    /// Stands for a caller whose address a proxy has hidden.
    static let unknown = IPAddress("0.0.0.0")!
    private static let ipv4Prefix = [UInt8](repeating: 0, count: 10) + [0xFF, 0xFF]

    fileprivate let bytes: [UInt8]

    init?(_ text: String) {
        let isIPv6 = text.utf8.contains(UInt8(ascii: ":"))
        var bytes = [UInt8](repeating: 0, count: isIPv6 ? 16 : 4)
        guard inet_pton(isIPv6 ? AF_INET6 : AF_INET, text, &bytes) == 1 else { return nil }
        self.bytes = isIPv6 ? bytes : Self.ipv4Prefix + bytes
    }

    private var isIPv4: Bool { bytes.starts(with: Self.ipv4Prefix) }

    var isLoopback: Bool {
        isIPv4 ? bytes[12] == 127 : bytes[15] == 1 && bytes[..<15].allSatisfy { $0 == 0 }
    }

    var description: String {
        guard !isIPv4 else { return bytes[12...].map { String($0) }.joined(separator: ".") }
        var text = [CChar](repeating: 0, count: Int(INET6_ADDRSTRLEN))
        inet_ntop(AF_INET6, bytes, &text, socklen_t(INET6_ADDRSTRLEN))
        return String(decoding: text.prefix { $0 != 0 }.map { UInt8($0) }, as: UTF8.self)
    }

    /// As the node shows a client's address. The port is 0, because one connection to the node serves many of the caller's.
    var withPort: String { isIPv4 ? "\(self):0" : "[\(self)]:0" }
}

/// An address, or a network such as `10.1.0.0/16`.
struct IPNetwork: Sendable, ExpressibleByArgument {
    private let first: IPAddress
    private let prefixBits: Int

    init?(argument: String) {
        let parts = argument.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
        let width = argument.contains(":") ? 128 : 32
        guard let first = IPAddress(String(parts[0])),
            let bits = parts.count == 1 ? width : Int(parts[1]), (0...width).contains(bits)
        else { return nil }
        self.first = first
        prefixBits = 128 - width + bits
    }

    func contains(_ address: IPAddress) -> Bool {
        (0..<16).allSatisfy { at in
            (first.bytes[at] ^ address.bytes[at]) >> max(0, 8 * (at + 1) - prefixBits) == 0
        }
    }
}
