internal import NIOCore
internal import NIOHTTP2

/// Joins the small writes of HTTP/2, four for each reply, which would otherwise each get a buffer and a TLS record.
///
/// A write succeeds at once. HTTP/2 stops writing when the channel is not writable, so that still gives backpressure.
final class WriteCoalescer: ChannelOutboundHandler, NIOHTTP2FrameDelegate, Flushable {
    typealias OutboundIn = IOData
    typealias OutboundOut = ByteBuffer

    private static let bytesMax = 48 << 10
    private static let frameHeaderBytes = 9
    /// gRPC pings whenever data arrives and no ping is outstanding. A prompt reply would double the packets of a client that makes
    /// one call at a time.
    private static let pingReplyDelay = TimeAmount.milliseconds(5)

    private let flusher: Flusher
    private var context: ChannelHandlerContext?
    private var output = ByteBuffer()
    private var isScheduled = false
    private var isPingReplyNext = false, holdsPingReply = false
    private(set) var hasSentGoAway = false

    init(_ flusher: Flusher) { self.flusher = flusher }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }
    func handlerRemoved(context: ChannelHandlerContext) { self.context = nil }

    /// Called just before the frame's bytes arrive here.
    func wroteFrame(_ frame: HTTP2Frame) {
        switch frame.payload {
        case .goAway: hasSentGoAway = true
        case .ping: isPingReplyNext = true
        default: break
        }
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        guard case .byteBuffer(let bytes) = Self.unwrapOutboundIn(data) else { return }
        promise?.succeed()
        if exchange(&isPingReplyNext, with: false), !holdsPingReply {
            return hold(pingReply: bytes)
        }
        output.writeImmutableBuffer(bytes)
        // TLS hides unflushed bytes from the channel's writability. But a flush can make HTTP/2 write more, so it must not come
        // between a frame's header and its payload.
        guard output.readableBytes >= Self.bytesMax, bytes.readableBytes > Self.frameHeaderBytes
        else { return }
        passOn()
        context.flush()
    }

    private func hold(pingReply: ByteBuffer) {
        holdsPingReply = true
        flusher.loop.assumeIsolated().scheduleTask(in: Self.pingReplyDelay) { [self] in
            holdsPingReply = false
            output.writeImmutableBuffer(pingReply)
            flushNow()
        }
    }

    func flush(context: ChannelHandlerContext) {
        if !exchange(&isScheduled, with: true) { flusher.add(self) }
    }

    func flushNow() {
        isScheduled = false
        passOn()
        context?.flush()
    }

    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        flushNow()
        context.close(mode: mode, promise: promise)
    }

    private func passOn() {
        guard let context, output.readableBytes > 0 else { return }
        let bytes = exchange(&output, with: context.channel.allocator.buffer(capacity: 512))
        context.write(Self.wrapOutboundOut(bytes), promise: nil)
    }
}
