internal import Cryptography
internal import DataFiles
internal import Glibc
internal import Settings
internal import UV

/// The node's secrets and certificates, as last read from their files.
struct Credentials: Sendable {
    /// For links and liveness connections; nil if they are in plaintext.
    let peers: TLSContext?
    /// For the TLS ports; nil if there are none.
    let clients: TLSContext?
    /// With which a new node may ask to join, one for each cluster secret. It is sent to a client port, so it must reveal
    /// nothing about the secret.
    let joinTokens: [String]
    /// The Kubernetes operator's tokens, one for each cluster secret. They differ from the join tokens, which permit
    /// much less.
    let operatorTokens: [String]
    /// Of the cluster secrets, in the order of their file.
    let fingerprints: [String]
    /// `encryption-key-file`.
    let encryptionKeys: KeyFile?
    /// Of the archive's keys; empty if their file cannot be read, which the archiver reports.
    let archiveFingerprints: [String]
    /// What they were read from.
    let sources: Sources

    /// The directives and the versions of the files that they name. If these are equal, there is nothing to reload.
    struct Sources: Equatable, Sendable {
        private let peers: PeerSecurityDirectives
        private let clients: TLSDirectives
        private let versions: [[Int]]

        init(_ configuration: Configuration) {
            peers = configuration.peerSecurity
            clients = configuration.tls
            let files = [peers.files, clients.files].flatMap {
                [$0.certificate, $0.key, $0.authorities]
            }
            versions =
                (files + [
                    peers.secretFile, configuration.encryptionKeyFile, configuration.archiveKeyFile,
                ]).filter {
                    !$0.isEmpty
                }.map { path in
                    var status = stat()
                    guard stat(path, &status) == 0 else { return [] }
                    return [
                        Int(status.st_ino), status.st_size, status.st_ctim.tv_sec,
                        status.st_ctim.tv_nsec,
                    ]
                }
        }
    }

    /// Throws if a file cannot be used.
    init(_ configuration: Configuration) throws(NodeStartError) {
        sources = Sources(configuration)
        let security = configuration.peerSecurity
        let secrets = try KeyFile(named: security.secretFile)?.keys ?? []
        encryptionKeys = try KeyFile(named: configuration.encryptionKeyFile)
        joinTokens = secrets.map { Digest.derive("join token", from: $0).hexadecimal }
        operatorTokens = secrets.map(KeyFile.operatorToken)
        fingerprints = secrets.map(KeyFile.fingerprint)
        archiveFingerprints =
            (try? KeyFile(named: configuration.archiveKeyFile))?.keys.map(KeyFile.fingerprint) ?? []
        do throws(UVError) {
            if security.usesCertificates {
                var files = TLSContext.Certificates(configuration.peerCertificates)
                files.allowsTLS12 = false
                peers = try TLSContext(files)
            } else {
                let keys = secrets.map {
                    TLSContext.SharedKey(
                        identity: KeyFile.fingerprint(of: $0),
                        key: Digest.derive("peer link", from: $0))
                }
                peers = keys.isEmpty ? nil : try TLSContext(keys: keys)
            }
            let tls = configuration.tls
            clients =
                tls.isOn || tls.isForJoining || configuration.gateway.usesTLS
                    || configuration.etcd.usesTLS
                ? try TLSContext(TLSContext.Certificates(tls)) : nil
        } catch { throw NodeStartError(error) }
    }
}

extension TLSContext.Certificates {
    fileprivate init(_ files: CertificateFiles) {
        self.init()
        (chain, key, authorities) = (files.certificate, files.key, files.authorities)
    }

    fileprivate init(_ directives: TLSDirectives) {
        self.init(directives.files)
        (allowsTLS12, allowsTLS13) = (directives.allows("1.2"), directives.allows("1.3"))
        (ciphers, cipherSuites) = (directives.ciphers, directives.cipherSuites)
        clientCheck =
            switch directives.isOn ? directives.clientCheck : .no {
            case .yes: .required
            case .optional: .ifPresent
            case .no: .none
            }
    }
}
