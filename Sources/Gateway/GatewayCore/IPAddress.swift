public import ArgumentParser
internal import Foundation

/// An IPv6 address, or an IPv4 address mapped into IPv6, so that each has one spelling.
public struct IPAddress: Hashable, Sendable, CustomStringConvertible {
    /// Stands for a caller whose address a proxy has hidden.
    public static let unknown = IPAddress("0.0.0.0")!
    private static let ipv4Prefix = [UInt8](repeating: 0, count: 10) + [0xFF, 0xFF]

    fileprivate let bytes: [UInt8]

    public init?(_ text: String) {
        let isIPv6 = text.utf8.contains(UInt8(ascii: ":"))
        var bytes = [UInt8](repeating: 0, count: isIPv6 ? 16 : 4)
        guard inet_pton(isIPv6 ? AF_INET6 : AF_INET, text, &bytes) == 1 else { return nil }
        self.bytes = isIPv6 ? bytes : Self.ipv4Prefix + bytes
    }

    private var isIPv4: Bool { bytes.starts(with: Self.ipv4Prefix) }

    public var isLoopback: Bool {
        isIPv4 ? bytes[12] == 127 : bytes[15] == 1 && bytes[..<15].allSatisfy { $0 == 0 }
    }

    public var description: String {
        guard !isIPv4 else { return bytes[12...].map { String($0) }.joined(separator: ".") }
        var text = [CChar](repeating: 0, count: Int(INET6_ADDRSTRLEN))
        inet_ntop(AF_INET6, bytes, &text, socklen_t(INET6_ADDRSTRLEN))
        return String(decoding: text.prefix { $0 != 0 }.map { UInt8($0) }, as: UTF8.self)
    }

    /// As the node shows a client's address. The port is 0, because one connection to the node serves many of the caller's.
    public var withPort: String { isIPv4 ? "\(self):0" : "[\(self)]:0" }
}

/// An address, or a network such as `10.1.0.0/16`.
public struct IPNetwork: Sendable, ExpressibleByArgument {
    private let first: IPAddress
    private let prefixBits: Int

    public init?(argument: String) {
        let parts = argument.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
        let width = argument.contains(":") ? 128 : 32
        guard let first = IPAddress(String(parts[0])),
            let bits = parts.count == 1 ? width : Int(parts[1]), (0...width).contains(bits)
        else { return nil }
        self.first = first
        prefixBits = 128 - width + bits
    }

    public func contains(_ address: IPAddress) -> Bool {
        (0..<16).allSatisfy { at in
            (first.bytes[at] ^ address.bytes[at]) >> max(0, 8 * (at + 1) - prefixBits) == 0
        }
    }
}
