internal import Bytes
internal import DataFiles
internal import Engine
internal import Glibc
internal import NodeCore
internal import UV

/// Where a connection comes from.
struct ClientOrigin {
    let port: ClientPort
    let address: Address
    let local: String
    var descriptor: Int32

    /// Whether the client's FIN or RST has arrived, although input may be left to read.
    var isClosedByClient: Bool {
        // POLLRDHUP, which Swift does not import.
        var request = pollfd(fd: descriptor, events: 0x2000, revents: 0)
        return poll(&request, 1, 0) > 0
    }
}

/// Connects a client's socket with its session in the engine. Loop thread only, wherever the socket is.
///
/// `ClientSocket` describes the functions that act on the socket. No event arrives after `refuse`, `leave` or `end`.
protocol ClientConnection: AnyObject {
    var origin: ClientOrigin { get }
    /// `.none` until the client is admitted.
    var session: SessionID { get set }

    func start(_ settings: SocketSettings)
    /// Writes the session's output. Returns false if the connection is known to be broken.
    func flush() -> Bool
    func setPaused(_ isPaused: Bool)
    func refuse(_ line: String)
    func leave(_ token: LingeringSockets.Token)
    func end()
}

/// Stands in for a broken socket while its session finishes the commands that it has received.
final class BrokenConnection: ClientConnection {
    private unowned let host: NodeHost
    let origin: ClientOrigin
    var session: SessionID

    init(_ host: NodeHost, _ origin: ClientOrigin, _ session: SessionID) {
        self.host = host
        self.origin = origin
        self.session = session
    }

    func flush() -> Bool {
        host.engine.writeOutput(of: session) { $0.count }
        return true
    }

    func start(_: SocketSettings) {}
    func setPaused(_: Bool) {}
    func refuse(_: String) {}
    func leave(_: LingeringSockets.Token) {}
    func end() {}
}

/// A connection whose socket is on the loop thread.
///
/// The engine owns the buffers: reads go directly into the session's input, and writes come
/// directly from its output. Only bytes that the kernel does not accept at once move to the
/// stream's queue.
final class DirectConnection: ClientConnection, ClientSocket {
    private unowned let host: NodeHost
    let origin: ClientOrigin
    var session = SessionID.none
    let stream: TCPStream

    init(_ host: NodeHost, _ origin: ClientOrigin, _ stream: TCPStream) {
        self.host = host
        self.origin = origin
        self.stream = stream
    }

    func handshakeEnded(_ result: HandshakeResult) { host.clients.handshakeEnded(self, result) }

    func readBuffer(for _: TCPStream) -> UnsafeMutableRawBufferPointer {
        host.engine.inputTail(of: session, minimum: ServerLimits.clientReadBytes)
    }

    func stream(_: TCPStream, received count: Int) {
        let now = SystemClock.reading()
        guard !host.clients.closeIfAbandoned(self, now: now.boot) else { return }
        host.engine.received(count, from: session, now: now)
    }

    /// The client sends no more but may still read, so it gets the replies to what it sent.
    func streamEnded(_: TCPStream) {
        host.engine.inputEnded(session, now: SystemClock.reading())
    }

    func broke() { host.clients.lost(session) }

    func queueShrank() { reportQueue() }

    func flush() -> Bool {
        var isGone = false
        if stream.queuedBytes == 0 {
            let stream = stream
            host.engine.writeOutput(of: session) { bytes in
                do throws(UVError) {
                    return try stream.tryWrite(bytes)
                } catch {
                    isGone = true
                    return 0
                }
            }
        }
        guard !isGone else { return false }
        if host.engine.output(of: session) > 0 {
            stream.write(host.engine.takeOutput(of: session))
            reportQueue()
        }
        return true
    }

    private func reportQueue() {
        host.engine.outputQueued(stream.queuedBytes, for: session, now: SystemClock.reading())
    }
}
