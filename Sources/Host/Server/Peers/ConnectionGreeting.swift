internal import Bytes
internal import Raft
internal import UV

/// The first eight bytes of a connection to the cluster port; they say what it is for. Nothing more
/// is read at first, so that the rest is still in the socket when another thread takes it over.
enum ConnectionGreeting: Equatable {
    /// Frames of the peer protocol; handled by the node's loop.
    case peerLink
    /// Pings and pongs; handled by the liveness thread.
    case liveness
    /// A connection to be passed on to another member (`PeerRelays`). The relay echoes this once it has reached it.
    case relay(to: NodeID)

    static let length = 8

    var bytes: ByteBuffer {
        var bytes = ByteBuffer(minimumCapacity: Self.length)
        switch self {
        case .peerLink: bytes.append("SKEINPR1" as StaticString)
        case .liveness: bytes.append("SKEINLV1" as StaticString)
        case .relay(let node):
            bytes.append("SKEINR" as StaticString)
            bytes.append(littleEndian: node.raw)
        }
        return bytes
    }

    /// Nil if the bytes are no known greeting.
    init?(_ bytes: [UInt8]) {
        guard bytes.count == Self.length else { return nil }
        let relay = Self.relay(to: NodeID(UInt16(bytes[6]) | UInt16(bytes[7]) << 8))
        let greeting = [.peerLink, .liveness, relay].first { $0.bytes.copyBytes() == bytes }
        guard let greeting else { return nil }
        self = greeting
    }
}

/// Waits for a connection's greeting. Loop thread only.
final class GreetingReader: TCPStreamOwner {
    private let stream: TCPStream
    private let memory = UnsafeMutableRawBufferPointer.allocate(
        byteCount: ConnectionGreeting.length, alignment: 8)
    private var count = 0
    private var timer: Timer?
    private var onGreeting: ((GreetingReader, TCPStream, ConnectionGreeting?) -> Void)?

    /// `onGreeting` is called once and takes over the stream. It gets nil for an unknown greeting,
    /// after a timeout, and if the connection ended.
    init(
        _ stream: TCPStream, within limit: Interval,
        onGreeting: @escaping (GreetingReader, TCPStream, ConnectionGreeting?) -> Void
    ) {
        self.stream = stream
        self.onGreeting = onGreeting
        // The stream owns this reader, so the timer's closure must not.
        timer = Timer(stream.loop) { [unowned self] in finish(nil) }
        timer?.start(after: limit)
        stream.owner = self
        stream.startReading()
    }

    deinit { memory.deallocate() }

    /// Ends the wait as if the time were up.
    func giveUp() { finish(nil) }

    func readBuffer(for _: TCPStream) -> UnsafeMutableRawBufferPointer {
        UnsafeMutableRawBufferPointer(rebasing: memory[count...])
    }

    func stream(_: TCPStream, received count: Int) {
        self.count += count
        guard self.count == ConnectionGreeting.length else { return }
        finish(ConnectionGreeting(Array(memory)))
    }

    func streamEnded(_: TCPStream) { finish(nil) }

    func streamWrote(_: TCPStream) {}

    func stream(_: TCPStream, failed _: UVError) { finish(nil) }

    private func finish(_ greeting: ConnectionGreeting?) {
        guard let tell = onGreeting else { return }
        onGreeting = nil
        timer?.close()
        stream.pauseReading()
        tell(self, stream, greeting)
    }
}
