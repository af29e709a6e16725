/// A host and a port, written `host:port`, or `[host]:port` with an IPv6 address.
public struct Endpoint: Sendable, Equatable {
    /// An address or a host name, IPv6 without its brackets.
    public var host: String
    public var port: Int

    /// The endpoint in the format of the configuration file.
    public var text: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }

    /// Throws what is wrong, without the text itself.
    public init(parsing text: Substring) throws(ValueError) {
        guard let colon = text.lastIndex(of: ":") else { throw ValueError("there is no port") }
        var host = text[..<colon]
        if host.first == "[", host.last == "]" {
            host = host.dropFirst().dropLast()
        } else if host.contains(":") {
            throw ValueError("an IPv6 address stands in [brackets]")
        }
        guard !host.isEmpty else { throw ValueError("there is no host") }
        guard host.utf8.count <= 255 else { throw ValueError("the host is too long") }
        guard let port = strictInteger(text[text.index(after: colon)...]), 1...65535 ~= port else {
            throw ValueError("the port must be between 1 and 65535")
        }
        (self.host, self.port) = (String(host), port)
    }
}
