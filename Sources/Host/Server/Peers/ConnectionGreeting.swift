internal import Bytes
internal import Raft
internal import UV

/// The first eight bytes of a connection to the cluster port; they say what it is for, and whether a TLS handshake follows.
/// Nothing more is read at first, so that the rest is still in the socket when another thread takes it over.
struct ConnectionGreeting: Equatable {
    enum Purpose: Equatable {
        /// Frames of the peer protocol; handled by the node's loop.
        case peerLink
        /// Pings and pongs; handled by the liveness thread.
        case liveness
        /// A connection to be passed on to another member (`PeerRelays`). The relay echoes this once it has reached it.
        case relay(to: NodeID)
    }

    static let length = 8

    let purpose: Purpose
    let isSecure: Bool

    init(_ purpose: Purpose, isSecure: Bool = false) {
        self.purpose = purpose
        self.isSecure = isSecure
    }

    var bytes: ByteBuffer {
        var bytes = ByteBuffer(minimumCapacity: Self.length)
        bytes.append(isSecure ? "skein" : "SKEIN" as StaticString)
        switch purpose {
        case .peerLink: bytes.append("PR1" as StaticString)
        case .liveness: bytes.append("LV1" as StaticString)
        case .relay(let node):
            bytes.append("R" as StaticString)
            bytes.append(littleEndian: node.raw)
        }
        return bytes
    }

    /// Nil if the bytes are no known greeting.
    init?(_ bytes: [UInt8]) {
        guard bytes.count == Self.length else { return nil }
        let relay = Purpose.relay(to: NodeID(UInt16(bytes[6]) | UInt16(bytes[7]) << 8))
        let candidates = [.peerLink, .liveness, relay].map {
            Self($0, isSecure: bytes[0] == UInt8(ascii: "s"))
        }
        guard let greeting = candidates.first(where: { $0.bytes.copyBytes() == bytes }) else {
            return nil
        }
        self = greeting
    }
}

extension TCPStream {
    /// Opens a connection that this node has dialed: sends the greeting, and authenticates if there is a `security`. Without
    /// one, `onResult` is called at once. Otherwise the rules of `startTLS` apply.
    func greet(
        for purpose: ConnectionGreeting.Purpose, _ security: TLSContext?,
        onResult: @escaping (UVError?) -> Void
    ) {
        setNoDelay()
        write(ConnectionGreeting(purpose, isSecure: security != nil).bytes)
        guard let security else { return onResult(nil) }
        // Any certificate of the cluster's CA will do. The hello says which member it is.
        startTLS(
            security, as: .client(host: nil), within: ServerLimits.greetingTime, onResult: onResult)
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
    /// after a timeout, and if the connection closed.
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
        guard let tell = onGreeting.take() else { return }
        timer?.close()
        stream.pauseReading()
        tell(self, stream, greeting)
    }
}
