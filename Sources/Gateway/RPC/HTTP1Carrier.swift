internal import NIOCore
internal import NIOHTTP1

/// The calls of an HTTP/1 connection, one after the other. Each message of a stream is one chunk, as some clients expect.
final class HTTP1Carrier: ChannelDuplexHandler, Carrier, Flushable {
    typealias InboundIn = HTTPServerRequestPart
    typealias OutboundIn = Never
    typealias OutboundOut = HTTPServerResponsePart

    private let listener: Listener
    private let peer: Peer
    private var context: ChannelHandlerContext?
    private var current: (call: Call, request: HTTPRequestHead)?
    private var isReadDeferred = false

    init(_ listener: Listener, _ peer: Peer) {
        self.listener = listener
        self.peer = peer
    }

    func install(in pipeline: ChannelPipeline.SynchronousOperations) throws {
        var limits = NIOHTTPDecoderLimitConfiguration()
        limits.maxHeaderFieldSize = Limits.headBytesMax
        limits.maxHeaderListSize = Limits.headBytesMax
        limits.maxHeaderFieldCount = 128
        try pipeline.addHandlers(
            HTTPResponseEncoder(),
            ByteToMessageHandler(HTTPRequestDecoder(limitConfiguration: limits)),
            HTTPServerPipelineHandler(), self)
    }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        current.take()?.call.close()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        context.close(promise: nil)
    }

    // MARK: Input

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch Self.unwrapInboundIn(data) {
        case .head(let request): begin(request, context)
        case .body(let bytes):
            current?.call.unacknowledgedBytes += bytes.readableBytes
            current?.call.received(bytes, isLast: false)
        case .end: current?.call.received(nil, isLast: true)
        }
    }

    private func begin(_ request: HTTPRequestHead, _ context: ChannelHandlerContext) {
        var head = CallHead()
        for (name, value) in request.headers { head.add(name.lowercased(), value) }
        head.add(":method", request.method.rawValue)
        head.add(":path", request.uri)
        head.isGRPC = false
        if request.headers.first(name: "expect")?.lowercased() == "100-continue" {
            write(.head(HTTPResponseHead(version: .http1_1, status: .continue)))
            context.flush()
        }
        let call = Call(head, from: peer, on: self, listener.budget)
        current = (call, request)
        listener.begin(call)
    }

    /// Gives a call the same window as HTTP/2 does.
    func read(context: ChannelHandlerContext) {
        if let call = current?.call, call.wantsInput { call.unacknowledgedBytes = 0 }
        isReadDeferred = current?.call.unacknowledgedBytes ?? 0 >= Limits.streamWindow
        if !isReadDeferred { context.read() }
    }

    func expire(now: NIODeadline) {
        if current?.call.expire(now: now) == true { context?.close(promise: nil) }
    }

    // MARK: Output

    func schedule(_ call: Call) { listener.server.flusher.add(self) }

    func flushNow() {
        guard let context, let (call, request) = current, let chunks = call.takeOutput() else {
            return
        }
        if !chunks.isEmpty || call.hasEnded, !exchange(&call.hasSentHead, with: true) {
            var headers: HTTPHeaders = ["Content-Type": call.contentType]
            if !call.isStreaming {
                headers.add(
                    name: "Content-Length", value: "\(chunks.reduce(0) { $0 + $1.readableBytes })")
            }
            if !request.allowsAnother { headers.add(name: "Connection", value: "close") }
            write(
                .head(
                    HTTPResponseHead(
                        version: request.version, status: call.httpStatus, headers: headers)))
        }
        for chunk in chunks where request.method != .HEAD {
            write(.body(.byteBuffer(chunk)), context.promise(for: chunk, of: call))
        }
        if call.hasEnded {
            call.hasSentEnd = true
            // The end admits the next pipelined request, so it waits until this response has left.
            context.write(Self.wrapOutboundOut(.body(.byteBuffer(ByteBuffer())))).assumeIsolated()
                .whenSuccess { self.finish() }
        }
        context.flush()
        if isReadDeferred { read(context: context) }
    }

    private func finish() {
        guard let context, let (call, request) = current.take() else { return }
        call.close()
        context.writeAndFlush(Self.wrapOutboundOut(.end(nil))).assumeIsolated().whenSuccess {
            if !request.allowsAnother { context.close(promise: nil) }
        }
        if isReadDeferred { read(context: context) }
    }

    private func write(_ part: HTTPServerResponsePart, _ promise: EventLoopPromise<Void>? = nil) {
        context?.write(Self.wrapOutboundOut(part), promise: promise)
    }
}

extension HTTPRequestHead {
    /// HTTP/1.0 has no chunks, so only the end of the connection can end a stream.
    fileprivate var allowsAnother: Bool { isKeepAlive && version == .http1_1 }
}
