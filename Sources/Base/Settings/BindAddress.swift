/// An address to listen on, as in Redis's `bind`.
public struct BindAddress: Sendable, Equatable {
    /// The directive's text: `-` before an address allows it to be missing, `*` is every IPv4
    /// address and `::*` every IPv6 address.
    public let text: String

    public static let loopback = BindAddress(unchecked: "127.0.0.1")

    private init(unchecked text: String) { self.text = text }

    /// Throws unless `text` is a numeric address, because a name could resolve differently later.
    public init(parsing text: String) throws(ValueError) {
        self.init(unchecked: text)
        guard Self.isNumeric(address) else {
            throw ValueError("'\(text)' is not an IPv4 or IPv6 address")
        }
    }

    /// Whether the node may start if the machine does not have this address.
    public var isOptional: Bool { text.hasPrefix("-") }

    /// The numeric address.
    public var address: String {
        let address = isOptional ? String(text.dropFirst()) : text
        switch address {
        case "*": return "0.0.0.0"
        case "::*": return "::"
        default: return address
        }
    }

    /// Whether only this machine can reach the address.
    public var isLoopback: Bool { address.hasPrefix("127.") || address == "::1" }

    /// Whether a peer address is meaningful only on its own machine.
    public static func isLocal(_ host: String) -> Bool {
        host.hasPrefix("127.") || ["::1", "localhost", "0.0.0.0", "::"].contains(host)
    }

    /// Whether other machines can certainly use the address. A name may stand for any address.
    public static func isOuter(_ host: String) -> Bool { isNumeric(host) && !isLocal(host) }

    static func isNumeric(_ text: String) -> Bool { isIPv4(text) || isIPv6(text) }

    private static func isIPv4(_ text: String) -> Bool {
        let parts = text.split(separator: ".", omittingEmptySubsequences: false)
        return parts.count == 4
            && parts.allSatisfy { strictInteger($0).map { (0...255).contains($0) } ?? false }
    }

    /// Only a rough check: the operating system decides when it binds the address.
    private static func isIPv6(_ text: String) -> Bool {
        text.contains(":") && text.utf8.count <= 45
            && text.utf8.allSatisfy {
                $0 &- 0x30 < 10 || $0 | 0x20 &- 0x61 < 6 || $0 == 0x3A || $0 == 0x2E
            }
    }
}
