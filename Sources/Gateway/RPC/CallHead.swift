public import GatewayCore
internal import NIOCore

/// What matters of a request's headers.
public struct CallHead {
    public private(set) var method = "", path = ""
    /// Otherwise messages are JSON.
    public internal(set) var isGRPC = false
    public private(set) var token: [UInt8]?
    /// etcd's clients ask with this to fail rather than wait on a node that is partitioned.
    public private(set) var requiresLeader = false
    /// Browsers name the page's origin in every POST.
    public private(set) var hasOrigin = false
    public private(set) var isProxied = false
    private(set) var deadline = NIODeadline.distantFuture

    /// - Parameter name: in lower case.
    mutating func add(_ name: String, _ value: String) {
        switch name {
        case ":method": method = value
        case ":path": path = value
        case ":scheme", ":authority", "user-agent", "te": break
        case "content-type":
            isGRPC = value == "application/grpc" || value.hasPrefix("application/grpc+proto")
        case "grpc-timeout": deadline = Self.timeout(value).map { .now() + $0 } ?? .distantFuture
        case "token", "authorization", "grpc-metadata-token":
            if !value.isEmpty {
                token = Array(value.utf8.dropFirst(value.hasPrefix("Bearer ") ? 7 : 0))
            }
        case "hasleader", "grpc-metadata-hasleader": requiresLeader = value == "true"
        case "origin": hasOrigin = true
        case "forwarded", "via", "x-real-ip", "x-forwarded-for", "x-forwarded-host",
            "x-forwarded-proto":
            isProxied = true
        default: break
        }
    }

    /// Nil if the text is malformed, or means more than a century.
    static func timeout(_ text: String) -> TimeAmount? {
        let unit: Int64
        switch text.last {
        case "n": unit = 1
        case "u": unit = 1000
        case "m": unit = 1_000_000
        case "S": unit = 1_000_000_000
        case "M": unit = 60_000_000_000
        case "H": unit = 3_600_000_000_000
        default: return nil
        }
        guard let count = Int64(text.dropLast()), (0...Int64.max / 2 / unit).contains(count) else {
            return nil
        }
        return .nanoseconds(count * unit)
    }
}

/// The other end of a connection.
public final class Peer {
    public let address: IPAddress
    /// Whether it has presented a certificate, which the handshake has verified.
    public internal(set) var hasCertificate = false
    public internal(set) var commonName: [UInt8]?
    /// Whether one of its calls was authenticated.
    var isTrusted = false

    init(address: IPAddress) { self.address = address }
}
