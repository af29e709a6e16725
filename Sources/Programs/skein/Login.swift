import Administration
import ArgumentParser
import Glibc
import Server
import UV

/// How to log in to nodes. Options come first, then the URL, then the environment.
struct Login: ParsableArguments {
    @Option(
        name: [.customShort("u"), .long],
        help: "redis://[[USER:]PASSWORD@]HOST[:PORT], or rediss:// for TLS. Default: $SKEIN_URL.")
    var url: String?

    @Option(help: "The ACL user. Default: $SKEIN_USER.")
    var user: String?

    @Option(
        name: [.customShort("a"), .long],
        help:
            "The password. Other users of this machine can see it; prefer $SKEIN_PASSWORD or $REDISCLI_AUTH."
    )
    var password: String?

    @Option(help: "A file whose first line is the password.")
    var passwordFile: String?

    @Flag(help: "Use TLS. --cacert and --cert imply it.")
    var tls = false

    @Option(
        help: "The CA certificates to trust; the system's if not given. Default: $SKEIN_CACERT.")
    var cacert: String?

    @Option(help: "The client certificate. Default: $SKEIN_CERT.")
    var cert: String?

    @Option(help: "Its private key. Default: $SKEIN_KEY.")
    var key: String?

    @Option(help: "The name that the nodes' certificates must have, instead of their addresses.")
    var sni: String?

    /// A parsed `--url`.
    struct Location {
        let usesTLS: Bool
        var host: String
        var port: Int?
        var user, password: String?

        init(_ url: String) throws {
            usesTLS = url.hasPrefix("rediss://")
            guard usesTLS || url.hasPrefix("redis://") else {
                throw ConnectionError("a URL begins with redis:// or rediss://")
            }
            var rest = url.dropFirst(usesTLS ? 9 : 8)
            if let at = rest.lastIndex(of: "@") {
                let parts = rest[..<at].split(
                    separator: ":", maxSplits: 1, omittingEmptySubsequences: false
                ).map(Self.unescaped)
                // As with redis-cli, one word is a password.
                (user, password) = (
                    parts.count == 2 && !parts[0].isEmpty ? parts[0] : nil, parts.last
                )
                rest = rest[at...].dropFirst()
            }
            let address = String(rest.prefix { $0 != "/" })
            let place = NodePlace(address)
            (host, port) = (place?.host ?? address.filter { $0 != "[" && $0 != "]" }, place?.port)
        }

        private static func unescaped(_ text: Substring) -> String {
            var (bytes, rest) = ([UInt8](), Array(text.utf8)[...])
            while let byte = rest.popFirst() {
                let escaped =
                    byte == UInt8(ascii: "%")
                    ? UInt8(String(decoding: rest.prefix(2), as: UTF8.self), radix: 16) : nil
                bytes.append(escaped ?? byte)
                if escaped != nil { rest = rest.dropFirst(2) }
            }
            return String(decoding: bytes, as: UTF8.self)
        }
    }

    var location: Location? {
        get throws { try (url ?? Self.environment("SKEIN_URL")).map(Location.init) }
    }

    /// Connects and logs in. Each reply may take `seconds` at most.
    func connect(host: String, port: Int, seconds: Int = 15) throws -> NodeConnection {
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
            let session =
                usesTLS ? TLSSession(try TLSContext(files), as: .client(host: sni ?? host)) : nil
            connection = try NodeConnection(host: host, port: port, session, seconds: seconds)
        } catch let error as UVError { throw ConnectionError("\(host):\(port): \(error)") }
        let user = user ?? location?.user ?? Self.environment("SKEIN_USER")
        let password =
            try password ?? passwordFile.map(Self.firstLine) ?? location?.password
            ?? Self.environment("SKEIN_PASSWORD")
            ?? Self.environment("REDISCLI_AUTH")
        if user != nil || password != nil {
            try connection.call(["AUTH", user ?? "default", password ?? ""])
        }
        return connection
    }

    static func environment(_ name: String) -> String? {
        getenv(name).map { String(cString: $0) }.flatMap { $0.isEmpty ? nil : $0 }
    }

    private static func firstLine(of path: String) throws -> String {
        // A pipe can be read only once, and there is a connection to each node.
        if let known = readPassword { return known }
        do { readPassword = String(try TextFile.read(path).prefix { !$0.isNewline }) } catch {
            throw ConnectionError("\(error)")
        }
        return readPassword ?? ""
    }

    private nonisolated(unsafe) static var readPassword: String?
}

/// The key for commands that work on an encrypted directory or backup.
struct Encryption: ParsableArguments {
    @Option(
        help: "The file with the key, if the data is encrypted: what encryption-key-file names.")
    var encryptionKeyFile = ""

    var keys: KeyFile? { get throws { try KeyFile(named: encryptionKeyFile) } }
}
