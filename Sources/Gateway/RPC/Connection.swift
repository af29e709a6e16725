internal import GatewayCore
internal import NIOCore
internal import NIOSSL

/// An accepted connection. Its first bytes tell the version of HTTP, with or without TLS.
final class Connection: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer

    /// The beginning of HTTP/2's preface, which is no method of HTTP/1.
    private static let preface = "PRI ".utf8

    let listener: Listener
    let peer: Peer
    private let channel: any Channel
    private let acceptedAt = NIODeadline.now()
    private var first = ByteBuffer()
    private var carrier: (any Carrier)?

    init(_ channel: any Channel, _ listener: Listener) {
        self.channel = channel
        self.listener = listener
        peer = Peer(address: channel.remoteAddress?.ipAddress.flatMap { IPAddress($0) } ?? .unknown)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard carrier == nil else { return context.fireChannelRead(data) }
        first.writeImmutableBuffer(Self.unwrapInboundIn(data))
        guard first.readableBytes >= Self.preface.count else { return }
        do { try installCarrier(in: context.pipeline.syncOperations) } catch { return close() }
        context.fireChannelRead(Self.wrapInboundOut(exchange(&first, with: ByteBuffer())))
    }

    private func installCarrier(in pipeline: ChannelPipeline.SynchronousOperations) throws {
        guard channel.isActive else { throw ChannelError.alreadyClosed }
        if let certificate = try? pipeline.nioSSL_peerCertificate() {
            peer.hasCertificate = true
            peer.commonName = certificate.commonName
        }
        if first.readableBytesView.starts(with: Self.preface) {
            let http2 = HTTP2Carrier(listener, peer)
            carrier = http2
            try http2.install(in: pipeline)
        } else {
            let http1 = HTTP1Carrier(listener, peer)
            carrier = http1
            try http1.install(in: pipeline)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { close() }

    func expire(now: NIODeadline) {
        if let carrier {
            carrier.expire(now: now)
        } else if now >= acceptedAt + Limits.handshakeTimeout {
            close()
        }
    }

    func close() { channel.close(promise: nil) }
}
