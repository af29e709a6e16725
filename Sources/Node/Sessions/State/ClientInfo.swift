internal import Bytes

/// What CLIENT LIST shows about a connection. Apart from `source`, none of it affects how commands run.
public struct ClientInfo {
    /// The CLIENT ID, never reused within a process.
    let id: Int64
    /// On a connection of the HTTP gateway, its caller's.
    var address: String
    public let localAddress: String
    let descriptor: Int32
    let openedAt: Instant

    /// Whether the client came to a TLS port, and must be told the TLS ports of other nodes.
    public internal(set) var isSecure = false
    var source = ClientSource.client
    var name = "" { didSet { countNames() } }
    var libraryName = "" { didSet { countNames() } }
    var libraryVersion = "" { didSet { countNames() } }
    var noEvict = false
    /// CLIENT CAPA redirect.
    var acceptsRedirects = false
    /// The id in the command table; nil before the first command.
    var lastCommand: Int?
    /// When one of its commands last timed out.
    var timedOutAt = Instant(nanoseconds: .min)
    var lastActive: Instant
    var commands: Int64 = 0
    var tags = RequestTags()

    private(set) var nameBytes = 0

    private mutating func countNames() {
        nameBytes = name.utf8.count + libraryName.utf8.count + libraryVersion.utf8.count
    }
}

/// At which port a connection has arrived.
enum ClientSource {
    case client
    /// At the etcd front end's port, to which any local process can connect. Its first command must show the front end's secret.
    case unverified
    case frontEnd
}

/// Names that clients choose for themselves.
enum ClientName {
    static let error = "ERR Client names cannot contain spaces, newlines or special characters."

    static func isValid(_ name: [UInt8]) -> Bool {
        name.allSatisfy { (UInt8(ascii: "!")...UInt8(ascii: "~")).contains($0) }
    }
}
