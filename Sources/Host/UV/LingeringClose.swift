public import Bytes
internal import Glibc

extension TCPStream {
    /// Closes the stream once the other end has acknowledged all output, or after `limit`. The owner gets no more events.
    ///
    /// A plain close is not enough: input for a closed socket causes a reset, which discards its send buffer (RFC 9112, 9.6).
    ///
    /// - Parameter token: kept alive until the stream is closed.
    public func closeLingering(for limit: Interval, holding token: AnyObject) {
        guard isConnected, !hasFailed, hasUnacknowledgedBytes else { return close() }
        let lingering = LingeringClose(self, limit: limit, token: token)
        owner = lingering
        // The other end may have to finish a write before it reads.
        discardsInput = true
        startReading()
        lingering.advance(self)
    }

    fileprivate var hasUnacknowledgedBytes: Bool {
        var count: Int32 = 0
        return queuedBytes > 0 || ioctl(descriptor, UInt(TIOCOUTQ), &count) == 0 && count > 0
    }
}

private final class LingeringClose: TCPStreamOwner {
    /// No event reports an acknowledgement.
    private static let pollInterval = Interval.milliseconds(50)

    private let token: AnyObject
    private var poll, deadline: Timer?
    private var hasInputEnded = false, hasOutputEnded = false

    init(_ stream: TCPStream, limit: Interval, token: AnyObject) {
        self.token = token
        poll = Timer(stream.loop) { self.advance(stream) }
        poll?.start(after: Self.pollInterval, every: Self.pollInterval)
        deadline = Timer(stream.loop) { self.close(stream) }
        deadline?.start(after: limit)
    }

    func advance(_ stream: TCPStream) {
        guard !stream.isClosing, stream.queuedBytes == 0 else { return }
        // Without further input there is no reset, so the kernel can deliver the rest.
        guard !hasInputEnded, stream.hasUnacknowledgedBytes else { return close(stream) }
        guard !exchange(&hasOutputEnded, with: true) else { return }
        if let secure = stream.secure.take() { stream.closeTLS(secure) }
        stream.endWriting()
    }

    private func close(_ stream: TCPStream) {
        poll?.close()
        deadline?.close()
        stream.close()
    }

    func readBuffer(for stream: TCPStream) -> UnsafeMutableRawBufferPointer {
        stream.loop.ciphertextBuffer
    }

    func stream(_: TCPStream, received _: Int) {}
    func streamWrote(_ stream: TCPStream) { advance(stream) }
    func stream(_ stream: TCPStream, failed _: UVError) { close(stream) }

    func streamEnded(_ stream: TCPStream) {
        hasInputEnded = true
        advance(stream)
    }
}
