import Administration
public import ArgumentParser
public import DataFiles
import Glibc
import NodeCore
import UV

/// How to log in to nodes. Options come first, then the URL, then the environment.
public struct Login: ParsableArguments, Sendable {
    @Option(
        name: [.customShort("u"), .long],
        help:
            "redis://[[USER:]PASSWORD@]HOST[:PORT][/DB], or rediss:// for TLS. Default: $SKEIN_URL."
    )
    public var url: String?

    @Option(help: "The ACL user. Default: $SKEIN_USER.")
    var user: String?

    @Option(
        name: [.customShort("a"), .long],
        help:
            "The password. The process list shows it for a moment; prefer $SKEIN_PASSWORD or $REDISCLI_AUTH."
    )
    var password: String?

    @Option(help: "A file whose first line is the password.")
    var passwordFile: String?

    @Flag(help: "Use TLS. --cacert and --cert imply it.")
    var tls = false

    @Option(
        help: "The CA certificates to trust. Default: $SKEIN_CACERT, or the system's certificates.")
    var cacert: String?

    @Option(help: "The client certificate. Default: $SKEIN_CERT.")
    var cert: String?

    @Option(help: "The private key of the client certificate. Default: $SKEIN_KEY.")
    var key: String?

    @Option(help: "The name that the nodes' certificates must have, instead of their addresses.")
    var sni: String?

    /// A parsed `--url`. It is split as bytes, because a `Character` may join a delimiter with what follows it.
    public struct Location {
        public let usesTLS: Bool
        public var host: String
        public var port, database: Int?
        public var user, password: [UInt8]?

        /// - Parameter scheme: without the `s` that selects TLS.
        public init(_ url: String, scheme: String = "redis") throws {
            usesTLS = url.utf8.starts(with: "\(scheme)s://".utf8)
            guard usesTLS || url.utf8.starts(with: "\(scheme)://".utf8) else {
                throw ConnectionError("a URL begins with \(scheme):// or \(scheme)s://")
            }
            var rest = Array(url.utf8).dropFirst(scheme.utf8.count + (usesTLS ? 4 : 3))
            if let at = rest.lastIndex(of: UInt8(ascii: "@")) {
                let parts = rest[..<at].split(
                    separator: UInt8(ascii: ":"), maxSplits: 1, omittingEmptySubsequences: false
                ).map(Self.unescaped)
                // As with redis-cli, one word is a password.
                (user, password) = (
                    parts.count == 2 && !parts[0].isEmpty ? parts[0] : nil, parts.last
                )
                rest = rest[at...].dropFirst()
            }
            let slash = rest.firstIndex(of: UInt8(ascii: "/")) ?? rest.endIndex
            let address = String(decoding: rest[..<slash], as: UTF8.self)
            let place = NodePlace(address)
            (host, port) = (place?.host ?? address.filter { $0 != "[" && $0 != "]" }, place?.port)
            let path = rest[slash...].dropFirst().prefix { $0 != UInt8(ascii: "?") }
            database = Int(String(decoding: path, as: UTF8.self))
            guard path.isEmpty || database != nil else {
                throw ConnectionError("the path of a URL must be the number of a database")
            }
        }

        private static func unescaped(_ text: ArraySlice<UInt8>) -> [UInt8] {
            var bytes: [UInt8] = []
            var rest = text
            while let byte = rest.popFirst() {
                let escaped =
                    byte == UInt8(ascii: "%")
                    ? UInt8(String(decoding: rest.prefix(2), as: UTF8.self), radix: 16) : nil
                bytes.append(escaped ?? byte)
                if escaped != nil { rest = rest.dropFirst(2) }
            }
            return bytes
        }
    }

    var location: Location? {
        get throws { try (url ?? Self.environment("SKEIN_URL")).map { try Location($0) } }
    }

    public init() {}

    /// Connects and authenticates. Each reply may take `seconds` at most.
    public func connect(host: String, port: Int, seconds: Int = 15) throws -> NodeConnection {
        let location = try location
        var files = TLSContext.Certificates()
        files.clientCheck = .none
        files.authorities = cacert ?? Self.environment("SKEIN_CACERT") ?? ""
        files.chain = cert ?? Self.environment("SKEIN_CERT") ?? ""
        files.key = key ?? Self.environment("SKEIN_KEY") ?? files.chain
        let usesTLS =
            tls || location?.usesTLS == true || !files.authorities.isEmpty || !files.chain.isEmpty
        let connection: NodeConnection
        do {
            // The gateway reaches its own node at an address that the node's certificate need not name.
            let own = Self.environment("SKEIN_GATEWAY_NODE").flatMap { NodePlace($0) }
            let role: TLSSession.Role =
                own?.host == host && own?.port == port ? .localClient : .client(host: sni ?? host)
            let session = usesTLS ? TLSSession(try TLSContext(files), as: role) : nil
            connection = try NodeConnection(host: host, port: port, session, seconds: seconds)
        } catch let error as UVError { throw ConnectionError("\(host):\(port): \(error)") }
        let user = user.map { Array($0.utf8) } ?? location?.user ?? Self.bytes(of: "SKEIN_USER")
        let given = try password.map { Array($0.utf8) } ?? passwordFile.map(Self.firstLine)
        let password =
            given ?? location?.password ?? Self.bytes(of: "SKEIN_PASSWORD")
            ?? Self.bytes(of: "REDISCLI_AUTH")
        if user != nil || password != nil {
            try connection.call(words("AUTH") + [user ?? Array("default".utf8), password ?? []])
        } else if let path = Self.environment("SKEIN_CLUSTER_SECRET_FILE") {
            let token = KeyFile.operatorToken(of: try KeyFile(reading: path).keys[0])
            try connection.call(words("AUTH", HostSecrets.operatorUser, token))
        }
        return connection
    }

    /// Makes later logins ignore the variables that describe the user's own cluster.
    public static func forgetEnvironment() {
        for name in ["URL", "USER", "PASSWORD", "CACERT", "CERT", "KEY", "CLUSTER_SECRET_FILE"] {
            unsetenv("SKEIN_" + name)
        }
        unsetenv("REDISCLI_AUTH")
    }

    public static func environment(_ name: String) -> String? {
        bytes(of: name).map { String(decoding: $0, as: UTF8.self) }
    }

    /// An environment variable that need not be UTF-8; nil if it is empty.
    public static func bytes(of variable: String) -> [UInt8]? {
        guard let value = getenv(variable), value.pointee != 0 else { return nil }
        return Array(UnsafeRawBufferPointer(start: value, count: strlen(value)))
    }

    private static func firstLine(of path: String) throws -> [UInt8] {
        // A pipe can be read only once, and there is a connection to each node.
        if let known = readPassword { return known }
        do {
            readPassword = Array(try TextFile.bytes(path).prefix { $0 != 0x0A && $0 != 0x0D })
        } catch {
            throw ConnectionError("\(error)")
        }
        return readPassword ?? []
    }

    private nonisolated(unsafe) static var readPassword: [UInt8]?
}

/// The key for commands that work on an encrypted directory or backup.
public struct Encryption: ParsableArguments, Sendable {
    @Option(
        help: "The key file, as set by encryption-key-file, if the data is encrypted.")
    var encryptionKeyFile = ""

    public var keys: KeyFile? { get throws { try KeyFile(named: encryptionKeyFile) } }

    public init() {}
}
