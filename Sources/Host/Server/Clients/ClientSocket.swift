internal import Bytes
internal import UV

/// How a client's socket is set up.
struct SocketSettings: Sendable {
    /// 0 for no probes.
    let keepAliveSeconds: UInt32
    /// Nil for plaintext.
    let security: TLSContext?
}

enum HandshakeResult: Sendable {
    /// - Parameter certificateName: the common name of the client's verified certificate, if it has one.
    case established(certificateName: [UInt8]?)
    /// The socket is closed.
    case failed(reason: String)
}

/// The life of a client's socket, which is the same on the loop thread and on an I/O thread. Only the thread of the stream's
/// loop may use it.
protocol ClientSocket: TCPStreamOwner {
    var stream: TCPStream { get }

    /// Called before the first bytes of a TLS connection are delivered.
    func handshakeEnded(_ result: HandshakeResult)
    /// `stream.queuedBytes` has fallen. Not called after `leave`.
    func queueShrank()
    /// The connection broke, and must be ended. Not called after `leave`.
    func broke()
}

extension ClientSocket {
    /// Starts reading; with TLS, after the handshake.
    func start(_ settings: SocketSettings) {
        stream.setNoDelay()
        stream.readBytesPerTurn = ServerLimits.readBytesPerTurn
        if settings.keepAliveSeconds > 0 { stream.setKeepAlive(after: settings.keepAliveSeconds) }
        guard let security = settings.security else {
            stream.owner = self
            return stream.startReading()
        }
        stream.startTLS(security, as: .server, within: ServerLimits.clientHandshakeTime) { error in
            if let error { return self.handshakeEnded(.failed(reason: error.reason)) }
            self.stream.owner = self
            self.handshakeEnded(.established(certificateName: self.stream.tls?.peerName))
        }
    }

    func setPaused(_ isPaused: Bool) {
        if isPaused { stream.pauseReading() } else { stream.startReading() }
    }

    func streamWrote(_: TCPStream) { queueShrank() }

    func stream(_: TCPStream, failed _: UVError) { broke() }

    /// Writes one line, and closes the connection.
    func refuse(_ line: String) {
        let reply = ByteBuffer(Array(line.utf8))
        // The send buffer of a new socket has space for a line; if the write fails, closing is
        // enough.
        _ = try? stream.tryWrite(reply.readable)
        end()
    }

    /// Closes the connection after its output is delivered, or after `lingerTime`. The engine has
    /// already closed the session.
    func leave(_ token: LingeringSockets.Token) {
        stream.closeLingering(for: ServerLimits.lingerTime, holding: token)
    }

    /// Closes the connection at once.
    func end() { stream.close() }
}
