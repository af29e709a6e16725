internal import Bytes
internal import COpenSSL
internal import Glibc

/// Credentials and rules for TLS connections, in both roles. Immutable, so threads can share it; a reload makes a new one.
public final class TLSContext: @unchecked Sendable {
    /// A TLS 1.3 external pre-shared key (RFC 9257).
    public struct SharedKey: Equatable, Sendable {
        /// Sent in the clear; at most 128 bytes.
        public let identity: String
        public let key: [UInt8]

        public init(identity: String, key: [UInt8]) {
            self.identity = identity
            self.key = key
        }
    }

    /// Paths of PEM files, and what to negotiate.
    public struct Certificates: Equatable, Sendable {
        /// What a server demands of its clients. A client always verifies the server.
        public enum ClientCheck: Sendable { case none, ifPresent, required }

        /// Empty for a client without a certificate.
        public var chain = "", key = ""
        /// Empty to trust the system's authorities as a client, and nobody as a server.
        public var authorities = ""
        public var clientCheck = ClientCheck.required
        public var allowsTLS12 = true, allowsTLS13 = true
        /// OpenSSL cipher lists for TLS 1.2 and 1.3; empty for AEADs with forward secrecy.
        public var ciphers = "", cipherSuites = ""

        public init() {}
    }

    let raw: OpaquePointer
    /// Empty if certificates are used. A client offers the first; a server accepts all.
    let keys: [SharedKey]
    let clientCheck: Certificates.ClientCheck

    private init(keys: [SharedKey], clientCheck: Certificates.ClientCheck) throws(UVError) {
        ERR_clear_error()
        guard let raw = SSL_CTX_new(TLS_method()) else { throw UVError(tls: "set up TLS") }
        self.raw = raw
        self.keys = keys
        self.clientCheck = clientCheck
        skein_tls_harden(raw)
    }

    deinit { SSL_CTX_free(raw) }

    /// TLS 1.3 with ephemeral key exchange, authenticated by one of `keys`.
    public convenience init(keys: [SharedKey]) throws(UVError) {
        try self.init(keys: keys, clientCheck: .none)
        // A key is bound to one hash function, so the suite must not be negotiable.
        guard !keys.isEmpty, skein_tls_versions(raw, TLS1_3_VERSION, TLS1_3_VERSION) == 1,
            SSL_CTX_set_ciphersuites(raw, "TLS_AES_128_GCM_SHA256") == 1
        else { throw UVError(tls: "set up TLS") }
        SSL_CTX_set_psk_client_callback(raw) { ssl, _, identity, identityMax, key, _ in
            let offered = TLSSession.recover(ssl).offerKey()
            strncpy(identity!, offered.identity, Int(identityMax))
            key!.update(from: offered.key, count: offered.key.count)
            return UInt32(offered.key.count)
        }
        SSL_CTX_set_psk_server_callback(raw) { ssl, identity, key, _ in
            guard let identity,
                let found = TLSSession.recover(ssl).findKey(String(cString: identity))
            else { return 0 }
            key!.update(from: found.key, count: found.key.count)
            return UInt32(found.key.count)
        }
    }

    /// Reads the files. The error names the one that cannot be used, and why.
    public convenience init(_ files: Certificates) throws(UVError) {
        try self.init(keys: [], clientCheck: files.clientCheck)
        func require(_ status: Int32, _ operation: String) throws(UVError) {
            if status != 1 { throw UVError(tls: operation) }
        }
        try require(
            skein_tls_versions(
                raw, files.allowsTLS12 ? TLS1_2_VERSION : TLS1_3_VERSION,
                files.allowsTLS13 ? TLS1_3_VERSION : TLS1_2_VERSION), "choose the TLS versions")
        let ciphers = files.ciphers.isEmpty ? "ECDHE+AESGCM:ECDHE+CHACHA20" : files.ciphers
        try require(SSL_CTX_set_cipher_list(raw, ciphers), "use the ciphers \(ciphers)")
        if !files.cipherSuites.isEmpty {
            try require(
                SSL_CTX_set_ciphersuites(raw, files.cipherSuites),
                "use the cipher suites \(files.cipherSuites)")
        }
        // Or OpenSSL would ask the terminal for the passphrase of an encrypted key.
        SSL_CTX_set_default_passwd_cb(raw) { _, _, _, _ in -1 }
        if !files.chain.isEmpty {
            try require(
                SSL_CTX_use_certificate_chain_file(raw, files.chain),
                "load the certificate \(files.chain)")
            try require(
                SSL_CTX_use_PrivateKey_file(raw, files.key, SSL_FILETYPE_PEM),
                "load the key \(files.key)")
            try require(SSL_CTX_check_private_key(raw), "use \(files.key) with \(files.chain)")
        }
        if !files.authorities.isEmpty {
            try require(
                SSL_CTX_load_verify_file(raw, files.authorities),
                "load the CA certificates \(files.authorities)")
        } else if files.clientCheck == .none {
            try require(SSL_CTX_set_default_verify_paths(raw), "load the system's CA certificates")
        }
    }

    /// Whether the other end of an established session would still be let in with these credentials.
    public func accepts(_ session: TLSSession) -> Bool {
        guard keys.isEmpty else { return session.key.map(keys.contains) ?? false }
        guard let certificate = SSL_get0_peer_certificate(session.raw),
            let check = X509_STORE_CTX_new()
        else { return false }
        defer { X509_STORE_CTX_free(check) }
        return X509_STORE_CTX_init(
            check, SSL_CTX_get_cert_store(raw), certificate, SSL_get_peer_cert_chain(session.raw))
            == 1
            && X509_verify_cert(check) == 1
    }
}

extension UVError {
    /// An error with the first reason in OpenSSL's error queue, which is emptied.
    init(tls operation: String) {
        let code = ERR_get_error()
        ERR_clear_error()
        // Errors of the system have no text, and keep errno in their low bits.
        let reason = ERR_reason_error_string(code) ?? UnsafePointer(strerror(Int32(code & 0xFFFF)))
        self.init(operation, because: code == 0 ? "protocol error" : String(cString: reason!))
    }
}

/// Bytes from OpenSSL's cryptographically secure generator.
public func secureRandomBytes(_ count: Int) -> [UInt8] {
    var bytes = [UInt8](repeating: 0, count: count)
    invariant(RAND_bytes(&bytes, Int32(count)) == 1, "the system has no random numbers")
    return bytes
}
