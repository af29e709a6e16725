public import ArgumentParser
internal import COpenSSL
public import Logging
public import NIOSSL
public import Skein

/// The options for TLS, most of them from the node's `tls-` directives.
public struct TLSOptions: ParsableArguments, Sendable {
    public enum ClientCheck: String, ExpressibleByArgument, CaseIterable, Sendable {
        case yes, no, optional
    }
    public enum UserField: String, ExpressibleByArgument, CaseIterable, Sendable { case off, cn }

    @Flag(help: "Serve HTTPS, with --cert and --key.")
    public var https = false

    @Flag(help: "Reach the node over TLS. The node must be on this machine.")
    public var nodeTls = false

    @Option(help: "A certificate chain as PEM; read again when it changes.")
    public var cert: String?

    @Option(help: "Its private key as PEM.")
    public var key: String?

    @Option(help: "The CA certificates by which callers are trusted, and by a backup the nodes.")
    public var cacert: String?

    @Option(
        help: """
            The node's tls-auth-clients. With yes, the gateway presents --cert to the node, and with --cacert it demands a \
            certificate of its callers.
            """)
    public var authClients = ClientCheck.yes

    @Option(help: "With cn, the common name in a caller's certificate is its user.")
    public var authClientsUser = UserField.off

    public init() {}

    public func validate() throws {
        if https || nodeTls, cert == nil || key == nil {
            throw ValidationError("--https and --node-tls need --cert and --key")
        }
    }

    /// A node that does not demand a certificate may not trust its own as a client's.
    public var presentsCertificate: Bool { nodeTls && authClients == .yes }

    /// What callers' certificates mean. They are asked for one only if it matters, because browsers then prompt their users.
    public var callers: (areRequired: Bool, nameUsers: Bool) {
        let canVerify = https && cacert != nil && authClients != .no
        return (
            areRequired: canVerify && authClients == .yes,
            nameUsers: canVerify && authClientsUser == .cn
        )
    }
}

/// The TLS contexts for the gateway's callers and for its node. They follow changes of the files.
public struct Certificate: Sendable {
    private let files: WatchedFiles<(client: NIOSSLContext, server: NIOSSLContext)>

    /// Nil if the gateway does not use TLS.
    ///
    /// - Parameter protocols: what to offer by ALPN, the preferred one first.
    public init?(_ options: TLSOptions, protocols: [String] = [], _ logger: Logger) throws {
        guard options.https || options.nodeTls, let chainFile = options.cert,
            let keyFile = options.key
        else { return nil }
        let callers = options.callers
        let isPresented = options.presentsCertificate
        let authorities = callers.areRequired || callers.nameUsers ? options.cacert : nil
        files = try WatchedFiles([chainFile, keyFile, authorities].compactMap { $0 }, logger) {
            let chain = try NIOSSLCertificate.fromPEMFile(chainFile).map(
                NIOSSLCertificateSource.certificate)
            let key = NIOSSLPrivateKeySource.privateKey(
                try NIOSSLPrivateKey(file: keyFile, format: .pem))
            var client = TLSConfiguration.makeClientConfiguration()
            if isPresented { (client.certificateChain, client.privateKey) = (chain, key) }
            // The node is on this machine, and its certificate need not name the address at which the gateway reaches it.
            client.certificateVerification = .none
            // TLS 1.2 and 1.3, with AEADs and forward secrecy only.
            var server = TLSConfiguration.makeServerConfiguration(
                certificateChain: chain, privateKey: key)
            server.minimumTLSVersion = .tlsv12
            server.cipherSuites = "ECDHE+AESGCM:ECDHE+CHACHA20"
            server.applicationProtocols = protocols
            if let authorities {
                // Probes have no certificate, so it is demanded later, for the other paths.
                server.certificateVerification = .optionalVerification
                server.trustRoots = .certificates(try NIOSSLCertificate.fromPEMFile(authorities))
                server.sendCANameList = true
            }
            // This also checks that the key is the certificate's.
            return (
                try NIOSSLContext(configuration: client), try NIOSSLContext(configuration: server)
            )
        }
    }

    /// For connections to the gateway's own node.
    public var client: SkeinClient.TLS { SkeinClient.TLS { [files] in files.value.client } }

    /// The TLS context for the next connection to the gateway's node that does not use the client library.
    public var clientContext: NIOSSLContext { files.value.client }

    /// For the next HTTPS connection.
    public var server: NIOSSLContext { files.value.server }
}

extension NIOSSLCertificate {
    /// The subject's first common name, which is also the one that the node takes.
    public var commonName: [UInt8]? {
        guard let encoded = try? toDERBytes() else { return nil }
        let parsed = encoded.withUnsafeBufferPointer { bytes in
            var start = bytes.baseAddress
            return d2i_X509(nil, &start, bytes.count)
        }
        guard let parsed else { return nil }
        var text: UnsafeMutablePointer<UInt8>?
        defer {
            CRYPTO_free(text, nil, 0)
            X509_free(parsed)
        }
        let count = skein_common_name(parsed, &text)
        return count < 0 ? nil : Array(UnsafeBufferPointer(start: text, count: Int(count)))
    }
}
