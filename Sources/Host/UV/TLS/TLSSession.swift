public import Bytes
internal import COpenSSL

/// One TLS connection, without I/O: the caller lends it ciphertext as `input`, and sends its `output`. One thread at a time.
public final class TLSSession {
    public enum Role {
        /// - Parameter host: the name or address that the server's certificate must have; nil to check only its issuer.
        case client(host: String?)
        /// A client that accepts any certificate, because the server is on the same machine.
        case localClient
        case server
    }

    /// Received bytes that are not consumed yet. They must stay valid until this is empty.
    public var input = UnsafeRawBufferPointer(start: nil, count: 0)
    /// Bytes to send. Any call may add some, a failed one too: its alert tells the other end why.
    public var output = ByteBuffer()
    public private(set) var isEstablished = false
    /// The pre-shared key in use.
    private(set) var key: TLSContext.SharedKey?
    let raw: OpaquePointer
    private let context: TLSContext
    private var wasOfferedUnknownKey = false

    public init(_ context: TLSContext, as role: Role) {
        guard let raw = SSL_new(context.raw), let bio = BIO_new(Self.method) else {
            invariantFailed("no memory for a TLS connection")
        }
        self.raw = raw
        self.context = context
        BIO_set_data(bio, Unmanaged.passUnretained(self).toOpaque())
        BIO_set_init(bio, 1)
        SSL_set_bio(raw, bio, bio)
        switch role {
        case .client(let host):
            SSL_set_connect_state(raw)
            // With a pre-shared key no authority is trusted, so a server that shows a certificate instead is refused.
            SSL_set_verify(raw, SSL_VERIFY_PEER, nil)
            guard let host, X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(raw), host) != 1 else {
                return
            }
            SSL_set1_host(raw, host)
            skein_tls_server_name(raw, host)
        case .localClient:
            SSL_set_connect_state(raw)
            SSL_set_verify(raw, SSL_VERIFY_NONE, nil)
        case .server:
            SSL_set_accept_state(raw)
            let required = context.clientCheck == .required ? SSL_VERIFY_FAIL_IF_NO_PEER_CERT : 0
            SSL_set_verify(
                raw, context.clientCheck == .none ? SSL_VERIFY_NONE : SSL_VERIFY_PEER | required,
                nil)
        }
    }

    deinit { SSL_free(raw) }

    /// Continues the handshake as far as `input` allows.
    public func handshake() throws(UVError) {
        Self.clearErrors()
        let status = SSL_do_handshake(raw)
        isEstablished = status == 1
        if !isEstablished, SSL_get_error(raw, status) != SSL_ERROR_WANT_READ {
            throw failure("TLS handshake")
        }
    }

    /// Whether `read` may return bytes without more input.
    public var hasInput: Bool { !input.isEmpty || SSL_pending(raw) > 0 }

    /// Decrypts into `memory`. Returns the number of bytes: 0 if more input is needed, nil at the end of the stream.
    public func read(into memory: UnsafeMutableRawBufferPointer) throws(UVError) -> Int? {
        Self.clearErrors()
        let count = SSL_read(raw, memory.baseAddress, Int32(clamping: memory.count))
        guard count <= 0 else { return Int(count) }
        switch SSL_get_error(raw, count) {
        case SSL_ERROR_WANT_READ: return 0
        case SSL_ERROR_ZERO_RETURN: return nil
        default: throw failure("TLS")
        }
    }

    /// Encrypts all of `bytes`, which must not be empty, into `output`.
    public func write(_ bytes: Span<UInt8>) throws(UVError) {
        Self.clearErrors()
        let count = bytes.withUnsafeBufferPointer {
            SSL_write(raw, $0.baseAddress, Int32($0.count))
        }
        guard count == bytes.count else { throw failure("TLS") }
    }

    /// Adds the closing alert to `output`.
    public func close() {
        if isEstablished { SSL_shutdown(raw) }
        isEstablished = false
    }

    /// The common name of the other end's verified certificate; nil if there is none.
    public var peerName: [UInt8]? {
        guard let certificate = SSL_get0_peer_certificate(raw) else { return nil }
        var text: UnsafeMutablePointer<UInt8>?
        let count = skein_common_name(certificate, &text)
        defer { CRYPTO_free(text, nil, 0) }
        return count < 0 ? nil : Array(UnsafeBufferPointer(start: text, count: Int(count)))
    }

    // MARK: Errors

    /// The queue belongs to the thread, and another connection's error would be taken for this one's. Peeking is much cheaper
    /// than clearing.
    private static func clearErrors() {
        if ERR_peek_error() != 0 { ERR_clear_error() }
    }

    private func failure(_ operation: String) -> UVError {
        isEstablished = false
        let error = UVError(tls: operation)
        let verdict = SSL_get_verify_result(raw)
        let reason =
            if wasOfferedUnknownKey {
                "the other node has another cluster secret"
            } else if !context.keys.isEmpty, SSL_is_server(raw) == 0, error.reason.contains("alert")
            {
                "the other node does not accept this node's cluster secret (\(error.reason))"
            } else if verdict != X509_V_OK {
                "the other end's certificate is refused: \(String(cString: X509_verify_cert_error_string(verdict)))"
            } else if error.reason.contains("alert") {
                "refused by the other end: \(error.reason)"
            } else if error.reason == "wrong version number" {
                "the other end does not speak TLS"
            } else {
                error.reason
            }
        return UVError(operation, because: reason)
    }

    // MARK: OpenSSL's callbacks

    func offerKey() -> TLSContext.SharedKey {
        key = context.keys[0]
        return context.keys[0]
    }

    func findKey(_ identity: String) -> TLSContext.SharedKey? {
        key = context.keys.first { $0.identity == identity }
        wasOfferedUnknownKey = key == nil
        return key
    }

    static func recover(_ ssl: OpaquePointer?) -> TLSSession { recover(bio: SSL_get_rbio(ssl)) }

    private static func recover(bio: OpaquePointer?) -> TLSSession {
        Unmanaged<TLSSession>.fromOpaque(BIO_get_data(bio)).takeUnretainedValue()
    }

    /// Connects OpenSSL to `input` and `output`. Its own memory BIO would copy once more, and keep its largest size.
    private nonisolated(unsafe) static let method: OpaquePointer? = {
        let method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "skein")
        BIO_meth_set_read(method) { bio, memory, capacity in
            let session = TLSSession.recover(bio: bio)
            let count = min(Int(capacity), session.input.count)
            skein_bio_retry_read(bio, count == 0 ? 1 : 0)
            guard count > 0 else { return -1 }
            UnsafeMutableRawPointer(memory!).copyMemory(
                from: session.input.baseAddress!, byteCount: count)
            session.input = UnsafeRawBufferPointer(rebasing: session.input[count...])
            return Int32(count)
        }
        BIO_meth_set_write(method) { bio, memory, count in
            let bytes = UnsafeRawBufferPointer(start: memory, count: Int(count))
            TLSSession.recover(bio: bio).output.append(Span<UInt8>(_unsafeBytes: bytes))
            return count
        }
        BIO_meth_set_ctrl(method) { _, command, _, _ in command == BIO_CTRL_FLUSH ? 1 : 0 }
        return method
    }()
}
