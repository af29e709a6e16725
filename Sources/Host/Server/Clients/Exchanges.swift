internal import Bytes
internal import NodeCore
internal import UV

/// The connections of MIGRATE: each sends some commands to another server, and collects one line of reply for each. Loop
/// thread only.
final class Exchanges {
    private let loop: Loop
    private let bind: BindAddresses
    private var running: [ObjectIdentifier: Exchange] = [:]

    init(_ loop: Loop, from bind: BindAddresses) {
        self.loop = loop
        self.bind = bind
    }

    /// `onEnd` is called once, in a later turn, unless `closeAll` comes first.
    func begin(
        host: String, port: UInt16, commands: [UInt8], replies: Int, timeout: Interval,
        onEnd: @escaping (HostReply) -> Void
    ) {
        let exchange = Exchange(replies: replies, timeout: timeout)
        let key = ObjectIdentifier(exchange)
        running[key] = exchange
        exchange.onEnd = { [unowned self] reply in
            running.removeValue(forKey: key)?.close()
            onEnd(reply)
        }
        exchange.timer = Timer(loop) { [unowned exchange] in exchange.onEnd?(Exchange.readError) }
        exchange.dial = PeerDial(loop, host: host, port: port, from: bind, within: timeout) {
            [unowned exchange] result in
            exchange.dial = nil
            guard case .success(let stream) = result else {
                exchange.onEnd?(.failed("IOERR error or timeout connecting to the client"))
                return
            }
            exchange.send(commands, over: stream)
        }
    }

    func closeAll() {
        for exchange in running.values { exchange.close() }
        running = [:]
    }
}

private final class Exchange: TCPStreamOwner {
    static let readError = HostReply.failed("IOERR error or timeout reading to target instance")
    /// So that the timeout is about a target that has stopped, and not about the size of a value.
    private static let pieceBytes = 256 << 10
    /// Of one reply, on average. No server that speaks RESP exceeds it.
    private static let lineBytesMax = 4096

    var dial: PeerDial?
    var timer: Timer?
    var onEnd: ((HostReply) -> Void)?
    private var stream: TCPStream?
    private let replies: Int
    private let timeout: Interval
    private var unsent: ArraySlice<UInt8> = []
    private var received: [UInt8] = []
    private var lines = 0
    private let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 16 << 10, alignment: 16)

    init(replies: Int, timeout: Interval) {
        self.replies = replies
        self.timeout = timeout
    }

    deinit { buffer.deallocate() }

    func send(_ commands: [UInt8], over stream: TCPStream) {
        self.stream = stream
        unsent = commands[...]
        stream.setNoDelay()
        stream.owner = self
        stream.startReading()
        streamWrote(stream)
    }

    func close() {
        dial.take()?.cancel()
        timer.take()?.close()
        stream.take()?.close()
        onEnd = nil
    }

    func readBuffer(for _: TCPStream) -> UnsafeMutableRawBufferPointer { buffer }

    func stream(_: TCPStream, received count: Int) {
        received += buffer[..<count]
        lines += buffer[..<count].count { $0 == 0x0A }
        timer?.start(after: timeout)
        if lines >= replies {
            onEnd?(.done(received))
        } else if received.count > replies * Self.lineBytesMax {
            onEnd?(Self.readError)
        }
    }

    func streamWrote(_ stream: TCPStream) {
        timer?.start(after: timeout)
        guard !unsent.isEmpty, stream.queuedBytes < Self.pieceBytes else { return }
        let piece = Array(unsent.prefix(Self.pieceBytes))
        unsent = unsent.dropFirst(piece.count)
        stream.write(ByteBuffer(piece))
    }

    func streamEnded(_: TCPStream) { onEnd?(Self.readError) }

    func stream(_: TCPStream, failed _: UVError) { onEnd?(Self.readError) }
}
