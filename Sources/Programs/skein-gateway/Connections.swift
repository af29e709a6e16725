import GatewayCore
import Hummingbird
import HummingbirdCore
import Logging
import NIOCore
import NIOHTTPTypes
import NIOSSL

extension HTTPServerBuilder {
    /// Of a request's URL and headers together. Anybody can make the gateway parse that much.
    private static let headBytesMax = 32 << 10

    /// HTTP/1.1 that closes connections on which nothing happens: between requests, within a request, and when the caller
    /// does not read the reply.
    static func http1(idleTimeout: TimeAmount, tls certificate: Certificate?) -> HTTPServerBuilder {
        HTTPServerBuilder { responder in
            let http = HTTP1Channel(
                responder: responder,
                configuration: .init(
                    additionalChannelHandlers: [
                        IdleStateHandler(writeTimeout: idleTimeout), StalledReader(),
                        UnauthenticatedBodyLimit(),
                    ], idleTimeout: idleTimeout,
                    httpDecoderConfiguration: .init(
                        maxHeaderFieldSize: headBytesMax, maxHeaderListSize: headBytesMax,
                        maxHeaderFieldCount: 128)))
            guard let certificate else { return http }
            return HTTPSChannel(http: http, certificate: certificate)
        }
    }
}

/// Hummingbird's own TLS channel keeps one context for good, and so could not follow a change of the trusted CAs.
private struct HTTPSChannel: ServerChildChannel {
    let http: HTTP1Channel
    let certificate: Certificate

    func setup(channel: any Channel, logger: Logger) -> EventLoopFuture<HTTP1Channel.Value> {
        channel.eventLoop.makeCompletedFuture {
            try channel.pipeline.syncOperations.addHandler(
                NIOSSLServerHandler(context: certificate.server))
        }.flatMap { http.setup(channel: channel, logger: logger) }
    }

    func handle(value: HTTP1Channel.Value, logger: Logger) async {
        await http.handle(value: value, logger: logger)
    }
}

/// Tells a connection that the caller of the current request is authenticated.
struct BodyAdmitted {}

/// Closes a connection on which a request's body has taken too much work without authentication: tiny chunks, or a long body that is only
/// read to be discarded.
///
/// Reads are small until the login is confirmed, so backpressure stops an honest caller well before the limit.
private final class UnauthenticatedBodyLimit: ChannelDuplexHandler, RemovableChannelHandler {
    typealias InboundIn = HTTPRequestPart
    typealias OutboundIn = HTTPResponsePart

    private static let partsMax = 1024
    private static let smallRead = 4 << 10, largeRead = 64 << 10

    /// Requests are numbered from 1. With pipelining, the last one received is ahead of the one being served.
    private var received = 0, ended = 0, replied = 0, admitted = 0
    private var parts = 0

    func handlerAdded(context: ChannelHandlerContext) {
        try? context.channel.syncOptions?.setOption(.maxMessagesPerRead, value: 1)
        limitReads(to: Self.smallRead, context)
    }

    private func limitReads(to bytes: Int, _ context: ChannelHandlerContext) {
        try? context.channel.syncOptions?.setOption(
            .recvAllocator,
            value: AdaptiveRecvByteBufferAllocator(minimum: 64, initial: 2048, maximum: bytes))
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch unwrapInboundIn(data) {
        case .head:
            received += 1
            parts = 0
        case .body where admitted != received:
            parts += 1
            guard parts <= Self.partsMax else { return context.close(promise: nil) }
        case .body: break
        case .end:
            ended += 1
            if admitted == received { limitReads(to: Self.smallRead, context) }
        }
        context.fireChannelRead(data)
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        if case .end = unwrapOutboundIn(data) { replied += 1 }
        context.write(data, promise: promise)
    }

    func triggerUserOutboundEvent(
        context: ChannelHandlerContext, event: Any, promise: EventLoopPromise<Void>?
    ) {
        guard event is BodyAdmitted else {
            return context.triggerUserOutboundEvent(event, promise: promise)
        }
        admitted = replied + 1
        if ended < admitted { limitReads(to: Self.largeRead, context) }
        promise?.succeed()
    }
}

/// Closes a connection whose caller takes nothing of a reply that waits.
private final class StalledReader: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = Any

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case IdleStateHandler.IdleStateEvent.write = event, !context.channel.isWritable {
            return context.close(promise: nil)
        }
        context.fireUserInboundEventTriggered(event)
    }
}
