internal import NIOCore
internal import RPC
internal import Skein

/// A pipelined connection to the node. Unlike the client library's, it stays on the event loop, with no task or promise for a command.
///
/// It has no timeout: the node has its own, calls have their deadlines, and this process exits with the node.
final class NodeConnection: ChannelInboundHandler, Flushable {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer
    typealias Completion = (Result<Reply, Status>) -> Void

    private struct Outstanding {
        let command: NodeCommand
        let completion: Completion
        var retries = 0
    }

    /// Why it was closed.
    private(set) var failure: Status?
    /// Called before the outstanding commands fail.
    var onClose: (() -> Void)?
    /// Complete from the first reply to a command on.
    private(set) var preambleReplies: [Reply] = []

    private let node: Node
    private let preamble: [NodeCommand]
    private var context: ChannelHandlerContext?
    private var outstanding = CircularBuffer<Outstanding>()
    private var input = ByteBuffer(), output = ByteBuffer()
    /// Each nested transaction takes two levels, and the arrays around and within them a few more.
    private var parser = ReplyParser(depthMax: 2 * Limits.operationsMax + 8)
    private var isScheduled = false

    init(_ node: Node, preamble: [NodeCommand]) {
        self.node = node
        self.preamble = preamble
        node.connections.used += 1
    }

    var isIdle: Bool { outstanding.isEmpty }
    /// Nil if it was closed.
    var ifOpen: NodeConnection? { failure == nil ? self : nil }

    /// `completion` runs exactly once, and never within this function. An error reply is a failure.
    func send(_ command: NodeCommand, _ completion: @escaping Completion) {
        send(Outstanding(command: command, completion: completion))
    }

    private func send(_ entry: Outstanding) {
        // A connection's only command always passes, so that one caller cannot stop heartbeats, logins and watches.
        let isFull =
            outstanding.count >= Limits.commandsInFlightMax
            || !isIdle && !node.commandBytes.hasCapacity(for: 0)
        if let refusal = failure ?? (isFull ? .overloaded : nil) {
            return node.after(.zero) { entry.completion(.failure(refusal)) }
        }
        node.commandBytes.used += entry.command.bytes
        outstanding.append(entry)
        entry.command.encode(into: &output)
        if !exchange(&isScheduled, with: true) { node.flusher.add(self) }
    }

    func flushNow() {
        isScheduled = false
        guard let context, preambleReplies.count == preamble.count, output.readableBytes > 0 else {
            return
        }
        let bytes = exchange(&output, with: context.channel.allocator.buffer(capacity: 1024))
        context.writeAndFlush(Self.wrapOutboundOut(bytes), promise: nil)
    }

    func close(_ reason: Status = .connectionLost) {
        guard failure == nil else { return }
        failure = reason
        node.connections.used -= 1
        context.take()?.close(promise: nil)
        onClose.take()?()
        while let entry = takeOldest() { entry.completion(.failure(reason)) }
    }

    func channelActive(context: ChannelHandlerContext) {
        guard failure == nil else { return context.close(promise: nil) }
        self.context = context
        guard !preamble.isEmpty else { return flushNow() }
        var bytes = ByteBuffer()
        for command in preamble { command.encode(into: &bytes) }
        context.writeAndFlush(Self.wrapOutboundOut(bytes), promise: nil)
    }

    func channelInactive(context: ChannelHandlerContext) { close() }
    func errorCaught(context: ChannelHandlerContext, error: any Error) { close() }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let bytes = Self.unwrapInboundIn(data)
        if input.readableBytes == 0 { input = bytes } else { input.writeImmutableBuffer(bytes) }
        do {
            while failure == nil, let reply = try parser.next(&input) { take(reply) }
        } catch { close(.unexpectedReply) }
        if input.readableBytes == 0 { input = ByteBuffer() } else { input.discardReadBytes() }
    }

    private func take(_ reply: Reply) {
        guard preambleReplies.count == preamble.count else {
            if case .error(let error) = reply { return close(Status(reply: error)) }
            preambleReplies.append(reply)
            return flushNow()
        }
        guard var entry = takeOldest() else { return close() }
        guard case .error(let error) = reply else { return entry.completion(.success(reply)) }
        // The node sheds load from deep pipelines, but this one is made of callers who each wait for their reply.
        guard error.code == "TRYAGAIN", entry.retries < Limits.retriesMax else {
            return entry.completion(.failure(Status(reply: error)))
        }
        entry.retries += 1
        node.commandBytes.used += entry.command.bytes
        node.after(Limits.retryPause) { [self, entry] in
            node.commandBytes.used -= entry.command.bytes
            send(entry)
        }
    }

    private func takeOldest() -> Outstanding? {
        guard let entry = outstanding.popFirst() else { return nil }
        node.commandBytes.used -= entry.command.bytes
        return entry
    }
}
