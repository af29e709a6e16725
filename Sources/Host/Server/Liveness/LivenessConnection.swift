internal import Bytes
internal import DataFiles
internal import Raft
internal import UV

/// One liveness connection; sends and receives frames. Liveness thread only.
final class LivenessConnection: TCPStreamOwner {
    let stream: TCPStream
    /// The node at the other end; nil before its hello.
    private(set) var peer: NodeID?
    /// A random number of the process at the other end; 0 before its hello.
    private(set) var process: UInt32 = 0
    /// When bytes last arrived.
    private(set) var heardAt: Instant
    private var input = ByteBuffer()
    /// The peer that this node dialed; nil if the peer dialed.
    let dialed: NodeID?
    /// This node has dialed it through another member.
    var isRelayed = false
    private unowned let exchange: LivenessExchange

    init(_ exchange: LivenessExchange, _ stream: TCPStream, dialed: NodeID? = nil) {
        self.exchange = exchange
        self.dialed = dialed
        self.stream = stream
        heardAt = bootInstant()
        stream.setNoDelay()
        stream.owner = self
        stream.startReading()
    }

    func readBuffer(for _: TCPStream) -> UnsafeMutableRawBufferPointer {
        input.unsafeTail(minimum: 1024)
    }

    func stream(_: TCPStream, received count: Int) {
        input.commit(count)
        do throws(DecodeError) {
            while !stream.isClosing, let frame = try LivenessFrame.take(from: &input) {
                heardAt = bootInstant()
                take(frame)
            }
        } catch {
            exchange.lost(self, reason: "\(error)")
        }
    }

    func streamEnded(_: TCPStream) { exchange.lost(self, reason: "closed by peer") }

    func streamWrote(_: TCPStream) {}

    func stream(_: TCPStream, failed error: UVError) { exchange.lost(self, reason: error.reason) }

    private func take(_ frame: LivenessFrame) {
        switch frame {
        case .hello(let node, let process, let token):
            guard peer == nil else { return exchange.lost(self, reason: "a second hello") }
            self.process = process
            if exchange.admit(self, node: node, token: token) { peer = node }
        case .message(let message):
            guard let peer else { return exchange.lost(self, reason: "a message before hello") }
            exchange.take(message, from: peer, on: self)
        }
    }

    /// Sends this node's hello. It is the first frame, so it is written even if bytes are queued.
    func sendHello(_ node: NodeID, process: UInt32, token: UInt64) {
        write(.hello(node: node, process: process, token: token))
    }

    /// Sends a message only if nothing is queued: see rule 1 of the protocol.
    func send(_ message: LivenessMessage) {
        guard stream.queuedBytes == 0 else { return }
        write(.message(message))
    }

    private func write(_ frame: LivenessFrame) {
        var bytes = ByteBuffer(minimumCapacity: LivenessFrame.bytesMax)
        frame.encode(into: &bytes)
        stream.write(bytes)
    }
}
