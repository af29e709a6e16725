// TLS between a stream's socket and its owner, who sees only plaintext.
//
// 1. Everything read from the socket is decrypted and delivered in the same callback, in as many `received` calls as it
//    takes, even if the owner pauses reading meanwhile. So OpenSSL never holds bytes that no socket event would announce.
// 2. Encrypted bytes cannot be taken back. They count as written, and what the kernel does not accept is queued.
// 3. Plaintext is encrypted a piece at a time, when the socket's queue is empty. A large reply costs neither a second copy
//    nor a long turn.
public import Bytes
internal import Glibc

/// The TLS state of a stream.
final class SecureChannel {
    let session: TLSSession
    /// Until the handshake has ended.
    var onHandshake: ((UVError?) -> Void)?
    var timer: Timer?
    /// Plaintext from `write`, oldest first.
    var unencrypted: [SharedBytes] = []
    /// The bytes of `unencrypted[0]` that are sent, and of all that are not.
    var offset = 0, unencryptedBytes = 0

    init(_ session: TLSSession) { self.session = session }
}

extension TCPStream {
    private static let pieceBytes = 128 << 10

    /// The TLS session, once the handshake has succeeded.
    public var tls: TLSSession? { secure?.onHandshake == nil ? secure?.session : nil }

    /// Runs a TLS handshake. The stream must have no other use meanwhile.
    ///
    /// `onResult` is called once, in a later turn, unless the stream is closed first. After an error the stream is closed.
    /// After success `onResult` must give it an owner who accepts bytes at once, or close it, or call `stopTLS`.
    public func startTLS(
        _ context: TLSContext, as role: TLSSession.Role, within limit: Interval,
        onResult: @escaping (UVError?) -> Void
    ) {
        invariant(secure == nil, "TLS started twice")
        let channel = SecureChannel(TLSSession(context, as: role))
        secure = channel
        owner = nil
        channel.onHandshake = onResult
        channel.timer = Timer(loop) { [unowned self] in
            endHandshake(UVError(code: -ETIMEDOUT, operation: "TLS handshake"))
        }
        channel.timer?.start(after: limit)
        loop.handshakeBegan(self)
        // A client's first flight. A failure shows again at the first read, or as a timeout.
        if case .client = role, (try? channel.session.handshake()) != nil {
            try? sendCiphertext(channel)
        }
        if !isClosing { startReading() }
    }

    /// Continues in plaintext after a handshake that only served to authenticate. The other end must have sent nothing since.
    public func stopTLS() {
        secure = nil
        pauseReading()
    }

    /// Returns false if no handshake is in progress.
    @discardableResult
    func endHandshake(_ error: UVError?) -> Bool {
        guard let tell = cancelHandshake() else { return false }
        if error != nil { close() }
        tell(error)
        return true
    }

    private func cancelHandshake() -> ((UVError?) -> Void)? {
        guard let tell = secure?.onHandshake.take() else { return nil }
        secure?.timer.take()?.close()
        loop.handshakeEnded(self)
        return tell
    }

    func closeTLS(_ channel: SecureChannel) {
        _ = cancelHandshake()
        guard isConnected, !hasFailed, queuedBytes == 0 else { return }
        channel.session.close()
        sendAlert(channel.session)
    }

    // MARK: Reading

    /// Handles `count` bytes of ciphertext in the loop's buffer.
    func decrypt(_ count: Int, _ channel: SecureChannel) {
        let session = channel.session
        session.input = UnsafeRawBufferPointer(rebasing: loop.ciphertextBuffer[..<count])
        defer { session.input = UnsafeRawBufferPointer(start: nil, count: 0) }
        do throws(UVError) {
            if channel.onHandshake != nil {
                loop.handshakeWorked()
                try session.handshake()
                try sendCiphertext(channel)
                guard session.isEstablished else { return }
                endHandshake(nil)
            }
            while !isClosing, secure != nil, session.hasInput, let owner {
                let memory = owner.readBuffer(for: self)
                guard !memory.isEmpty else { throw UVError(code: -ENOBUFS, operation: "read") }
                guard let count = try session.read(into: memory) else { return ended() }
                if count > 0 { owner.stream(self, received: count) }
            }
            // Reading can produce output, such as the reply to a key update.
            if !isClosing, secure != nil { try sendCiphertext(channel) }
        } catch {
            sendAlert(session)
            fail(error)
        }
    }

    // MARK: Writing

    /// Encrypts and sends pieces until the kernel's buffer is full. Returns the number of bytes taken.
    func encrypt(_ bytes: Span<UInt8>, _ channel: SecureChannel) throws(UVError) -> Int {
        var taken = 0
        while taken < bytes.count, socketQueueBytes == 0 {
            let end = min(bytes.count, taken + Self.pieceBytes)
            try channel.session.write(bytes.extracting(taken..<end))
            taken = end
            try sendCiphertext(channel)
        }
        return taken
    }

    /// Queues the next piece of the waiting plaintext. Always through libuv's queue, whose callback continues with the
    /// piece after it, and tells the owner.
    func sendUnencrypted(_ channel: SecureChannel) {
        guard socketQueueBytes == 0, isConnected, let bytes = channel.unencrypted.first else {
            return
        }
        let piece = channel.offset..<min(bytes.count, channel.offset + 4 * Self.pieceBytes)
        do { try channel.session.write(bytes.span.extracting(piece)) } catch { return fail(error) }
        channel.unencryptedBytes -= piece.count
        channel.offset = piece.upperBound
        if channel.offset == bytes.count {
            channel.unencrypted.removeFirst()
            channel.offset = 0
        }
        writeToSocket(channel.session.output.take())
    }

    /// The last words of a session; lost if the socket does not take them at once.
    private func sendAlert(_ session: TLSSession) { _ = try? tryWriteToSocket(session.output) }

    private func tryWriteToSocket(_ bytes: borrowing ByteBuffer) throws(UVError) -> Int {
        try tryWriteToSocket(bytes.readable)
    }

    private func sendCiphertext(_ channel: SecureChannel) throws(UVError) {
        let session = channel.session
        guard !session.output.isEmpty else { return }
        let written = try tryWriteToSocket(session.output)
        session.output.consume(written)
        guard session.output.isEmpty else { return writeToSocket(session.output.take()) }
        session.output.removeAll(keepingCapacityUpTo: 32 << 10)
    }
}
