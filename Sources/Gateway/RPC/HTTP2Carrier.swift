internal import NIOCore
internal import NIOHPACK
internal import NIOHTTP1
internal import NIOHTTP2

/// The calls of an HTTP/2 connection. It takes frames directly: a child channel for each call would cost more than the call.
///
/// SwiftNIO keeps the states of the streams, obeys the peer's windows, and lets the streams take turns frame by frame, so a large
/// response does not starve a watch. Our own windows are renewed here.
final class HTTP2Carrier: ChannelInboundHandler, Carrier, Flushable {
    typealias InboundIn = HTTP2Frame
    typealias OutboundOut = HTTP2Frame

    private static let grpcHead: HPACKHeaders = [
        ":status": "200", "content-type": "application/grpc",
    ]
    private static let success: HPACKHeaders = ["grpc-status": "0"]

    private let listener: Listener
    private let peer: Peer
    private let coalescer: WriteCoalescer
    private var context: ChannelHandlerContext?
    private var calls: [Int32: Call] = [:]
    private var scheduled = CircularBuffer<Call>()
    private var isScheduled = false
    /// What the peer may still send on the connection.
    private var window = 65_535
    /// Since the last `expire`. See `Limits.settingsWorkMax`.
    private var settingsWork = 0
    private var hasRaisedStreamLimit = false
    /// See `Limits.untrustedOverheadMax`.
    private var overhead = 0

    init(_ listener: Listener, _ peer: Peer) {
        self.listener = listener
        self.peer = peer
        coalescer = WriteCoalescer(listener.server.flusher)
    }

    func install(in pipeline: ChannelPipeline.SynchronousOperations) throws {
        var connection = NIOHTTP2Handler.ConnectionConfiguration()
        connection.initialSettings = [
            HTTP2Setting(parameter: .maxConcurrentStreams, value: Limits.untrustedStreamsMax),
            HTTP2Setting(parameter: .maxHeaderListSize, value: Limits.headBytesMax),
            HTTP2Setting(parameter: .initialWindowSize, value: Limits.streamWindow),
        ]
        // These checks protect proxies, and would take a tenth of a call's time. No header is passed on from here.
        connection.headerBlockValidation = .disabled
        connection.contentLengthValidation = .disabled
        connection.maximumBufferedControlFrames = 3 * Limits.streamsMax
        connection.maximumRecentlyResetStreams = 256
        // The defaults allow 200 of each in 30 seconds. But gRPC pings once per round trip to measure the bandwidth, and a client
        // may cancel all its streams at once. The work that canceled calls leave behind is limited where it is queued.
        connection.controlFrameRateLimit.maximumCount = 1000
        connection.controlFrameRateLimit.windowLength = .milliseconds(10)
        var streams = NIOHTTP2Handler.StreamConfiguration()
        streams.streamResetFrameRateLimit.maximumCount = 2 * Limits.streamsMax
        streams.streamResetFrameRateLimit.windowLength = .milliseconds(250)
        let frames = NIOHTTP2Handler(
            mode: .server, frameDelegate: coalescer, connectionConfiguration: connection,
            streamConfiguration: streams)
        try pipeline.addHandlers(coalescer, frames, self)
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        scheduleFlush()
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        for call in exchange(&calls, with: [:]).values { call.close() }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // SwiftNIO reports the errors of streams and of the connection alike. Only the latter follow a GOAWAY.
        if coalescer.hasSentGoAway { context.close(promise: nil) }
    }

    // MARK: Input

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let frame = Self.unwrapInboundIn(data)
        let stream = Int32(frame.streamID)
        if !peer.isTrusted {
            overhead += 1
            guard overhead <= Limits.untrustedOverheadMax else {
                return context.close(promise: nil)
            }
        }
        switch frame.payload {
        case .headers(let block):
            if calls[stream] == nil { begin(stream, block.headers) }
            if block.endStream { calls[stream]?.received(nil, isLast: true) }
        case .data(let body):
            guard let call = calls[stream], case .byteBuffer(let bytes) = body.data else { return }
            call.unacknowledgedBytes +=
                bytes.readableBytes + (body.paddingBytes.map { $0 + 1 } ?? 0)
            call.received(bytes, isLast: body.endStream)
        case .settings(.settings(let settings)):
            settingsWork += settings.count * calls.count
            if settingsWork > Limits.settingsWorkMax { context.close(promise: nil) }
        default: break
        }
    }

    private func begin(_ stream: Int32, _ headers: HPACKHeaders) {
        // The setting binds a peer only once it has acknowledged it.
        guard peer.isTrusted || calls.count < 2 * Limits.untrustedStreamsMax else {
            context?.close(promise: nil)
            return
        }
        guard calls.count < Limits.streamsMax else {
            return write(.rstStream(.refusedStream), stream)
        }
        var head = CallHead()
        for (name, value, _) in headers { head.add(name, value) }
        let call = Call(head, from: peer, stream: stream, on: self, listener.budget)
        calls[stream] = call
        listener.begin(call)
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        // Each call causes several events, and a cast that fails is slow.
        let kind = type(of: event)
        if kind == StreamClosedEvent.self, let closed = event as? StreamClosedEvent {
            calls.removeValue(forKey: Int32(closed.streamID))?.close()
        } else if kind == NIOHTTP2WindowUpdatedEvent.self,
            let update = event as? NIOHTTP2WindowUpdatedEvent,
            update.streamID == .rootStream, let size = update.inboundWindowSize
        {
            window = size
            if window < Limits.connectionWindow / 2 { scheduleFlush() }
        }
    }

    func expire(now: NIODeadline) {
        settingsWork = 0
        overhead = max(0, overhead - Limits.overheadPerCall)
        if peer.isTrusted, !hasRaisedStreamLimit { scheduleFlush() }
        // SwiftNIO keeps the streams in a sorted buffer, so any other order would take quadratic time.
        for call in calls.values.filter({ $0.expire(now: now) }).sorted(by: {
            $0.stream < $1.stream
        }) {
            calls.removeValue(forKey: call.stream)?.close()
            write(.rstStream(.internalError), call.stream)
            scheduleFlush()
        }
    }

    // MARK: Output

    func schedule(_ call: Call) {
        scheduled.append(call)
        scheduleFlush()
    }

    private func scheduleFlush() {
        if !exchange(&isScheduled, with: true) { listener.server.flusher.add(self) }
    }

    func flushNow() {
        if peer.isTrusted, !exchange(&hasRaisedStreamLimit, with: true) {
            write(
                .settings(
                    .settings([
                        HTTP2Setting(parameter: .maxConcurrentStreams, value: Limits.streamsMax)
                    ])), 0)
        }
        // While the channel is not writable, the update would be queued, and `window` would not show it.
        if window < Limits.connectionWindow / 2, context?.channel.isWritable == true {
            write(.windowUpdate(windowSizeIncrement: Limits.connectionWindow / 2), 0)
        }
        while let call = scheduled.popFirst() { writeOutput(of: call) }
        isScheduled = false
        context?.flush()
    }

    private func writeOutput(of call: Call) {
        guard let chunks = call.takeOutput() else { return }
        if call.unacknowledgedBytes >= Limits.streamWindow / 8, call.wantsInput {
            let bytes = exchange(&call.unacknowledgedBytes, with: 0)
            if !call.hasInputEnded { write(.windowUpdate(windowSizeIncrement: bytes), call.stream) }
        }
        if !chunks.isEmpty, !exchange(&call.hasSentHead, with: true) {
            write(.headers(.init(headers: head(of: call))), call.stream)
        }
        for chunk in chunks {
            write(
                .data(.init(data: .byteBuffer(chunk))), call.stream,
                context?.promise(for: chunk, of: call))
        }
        guard call.hasEnded else { return }
        call.hasSentEnd = true
        overhead = max(0, overhead - Limits.overheadPerCall)
        write(end(of: call), call.stream)
    }

    private func head(of call: Call) -> HPACKHeaders {
        call.head.isGRPC
            ? Self.grpcHead
            : [":status": "\(call.httpStatus.code)", "content-type": call.contentType]
    }

    private func end(of call: Call) -> HTTP2Frame.FramePayload {
        guard call.head.isGRPC else {
            return call.hasSentHead
                ? .data(.init(data: .byteBuffer(ByteBuffer()), endStream: true))
                : .headers(.init(headers: head(of: call), endStream: true))
        }
        var trailers = Self.success
        if let failure = call.failure {
            trailers = [
                "grpc-status": "\(failure.code.rawValue)", "grpc-message": failure.percentEncoded,
            ]
        }
        guard !call.hasSentHead else { return .headers(.init(headers: trailers, endStream: true)) }
        var headers = Self.grpcHead
        headers.add(contentsOf: trailers)
        return .headers(.init(headers: headers, endStream: true))
    }

    private func write(
        _ payload: HTTP2Frame.FramePayload, _ stream: Int32,
        _ promise: EventLoopPromise<Void>? = nil
    ) {
        let frame = HTTP2Frame(streamID: HTTP2StreamID(stream), payload: payload)
        context?.write(Self.wrapOutboundOut(frame), promise: promise)
    }
}

extension ChannelHandlerContext {
    /// Tells a call when a chunk has left. Nil if it has ended, and so needs no backpressure.
    func promise(for chunk: ByteBuffer, of call: Call) -> EventLoopPromise<Void>? {
        guard !call.hasEnded else { return nil }
        let promise = eventLoop.makePromise(of: Void.self)
        let bytes = chunk.readableBytes
        promise.futureResult.assumeIsolated().whenSuccess { call.sent(bytes: bytes) }
        return promise
    }
}
