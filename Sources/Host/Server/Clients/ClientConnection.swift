internal import Bytes
internal import Engine
internal import NodeCore
internal import UV

/// Connects a client's socket with its session in the engine. Loop thread only.
///
/// The engine owns the buffers: reads go directly into the session's input, and writes come
/// directly from its output. Only bytes that the kernel does not accept at once move to the
/// stream's queue.
final class ClientConnection: TCPStreamOwner {
    private unowned let host: NodeHost
    let session: SessionID
    let stream: TCPStream
    /// Limits how long a closed session's queued bytes may take to leave.
    private var linger: Timer?

    init(_ host: NodeHost, _ session: SessionID, _ stream: TCPStream) {
        self.host = host
        self.session = session
        self.stream = stream
    }

    func readBuffer(for _: TCPStream) -> UnsafeMutableRawBufferPointer {
        host.engine.inputTail(of: session, minimum: ServerLimits.clientReadBytes)
    }

    func stream(_: TCPStream, received count: Int) {
        host.engine.received(count, from: session, now: SystemClock.reading())
    }

    /// The client sends no more but may still read, so it gets the replies to what it sent.
    func streamEnded(_: TCPStream) {
        host.engine.inputEnded(session, now: SystemClock.reading())
    }

    func stream(_: TCPStream, failed _: UVError) { lost() }

    func streamWrote(_: TCPStream) {
        if linger == nil {
            host.engine.outputQueued(
                stream.queuedBytes, for: session, now: SystemClock.reading())
        } else if stream.queuedBytes == 0 {
            end()
        }
    }

    /// Writes the session's output. Returns false if the connection is broken.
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
            host.engine.outputQueued(
                stream.queuedBytes, for: session, now: SystemClock.reading())
        }
        return true
    }

    /// Closes the connection after its queue is written, or after `lingerTime`. The engine has
    /// already closed the session.
    func leave() {
        stream.pauseReading()
        guard stream.queuedBytes > 0 else { return end() }
        linger = Timer(stream.loop) { [unowned self] in end() }
        linger?.start(after: ServerLimits.lingerTime)
    }

    /// Closes the connection at once.
    func end() {
        linger?.close()
        stream.close()
    }

    private func lost() {
        if linger == nil { host.clients.lost(session) } else { end() }
    }
}
