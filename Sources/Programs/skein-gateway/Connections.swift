import Hummingbird
import HummingbirdCore
import NIOCore

extension HTTPServerBuilder {
    /// HTTP/1.1 that closes connections on which nothing happens: between requests, within a request, and when the caller
    /// does not read the reply.
    static func http1(idleTimeout: TimeAmount) -> HTTPServerBuilder {
        .http1(
            configuration: .init(
                additionalChannelHandlers: [
                    IdleStateHandler(writeTimeout: idleTimeout), StalledReader(),
                ], idleTimeout: idleTimeout))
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
