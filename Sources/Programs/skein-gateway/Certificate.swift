import Logging
import NIOSSL
import Skein

/// The node's certificate, which the gateway shows to its callers and to the node. It follows changes of the files.
struct Certificate: Sendable {
    private struct Loaded: Sendable {
        let chain: [NIOSSLCertificateSource]
        let key: NIOSSLPrivateKeySource
        let client: NIOSSLContext
    }

    private let files: WatchedFiles<Loaded>

    init(chain: String, key: String, _ logger: Logger) throws {
        files = try WatchedFiles([chain, key], logger) {
            var client = TLSConfiguration.makeClientConfiguration()
            client.certificateChain = try NIOSSLCertificate.fromPEMFile(chain).map {
                .certificate($0)
            }
            let key = NIOSSLPrivateKeySource.privateKey(
                try NIOSSLPrivateKey(file: key, format: .pem))
            client.privateKey = key
            // The node is on this machine, and its certificate need not name the address at which the gateway reaches it.
            client.certificateVerification = .none
            // This also checks that the key is the certificate's.
            return Loaded(
                chain: client.certificateChain, key: key,
                client: try NIOSSLContext(configuration: client))
        }
    }

    /// For connections to the gateway's own node.
    var client: SkeinClient.TLS { SkeinClient.TLS { [files] in files.value.client } }

    /// For HTTPS: TLS 1.2 and 1.3, with AEADs and forward secrecy only.
    var server: TLSConfiguration {
        let first = files.value
        var server = TLSConfiguration.makeServerConfiguration(
            certificateChain: first.chain, privateKey: first.key)
        server.minimumTLSVersion = .tlsv12
        server.cipherSuites = "ECDHE+AESGCM:ECDHE+CHACHA20"
        server.sslContextCallback = { [files] _, promise in
            let current = files.value
            var changes = NIOSSLContextConfigurationOverride()
            (changes.certificateChain, changes.privateKey) = (current.chain, current.key)
            promise.succeed(changes)
        }
        return server
    }
}
