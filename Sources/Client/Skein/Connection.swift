internal import NIOConcurrencyHelpers
internal import NIOCore

/// Commands that are sent together, and have one reply each.
struct Request: Sendable {
    var bytes: ByteBuffer
    var replyCount: Int
    /// How long the node may block before it replies.
    var blockingTime = TimeAmount.zero
    /// Gets the node's report on the command that was tagged with this token.
    var trace: (token: Int64, handler: @Sendable ([Reply]) -> Void)?
}

/// What came back for a request.
struct Delivery: Sendable {
    /// In the order of the commands. Fewer than were asked for if the connection closed.
    var replies: [Reply]
    /// Why it ended.
    var failure: String?
}

/// A connection to one node. Many tasks use it at once: their commands follow each other without waiting for replies.
final class Connection: Sendable {
    let node: NodeAddress
    private let channel: any Channel
    private let handler: NIOLoopBound<ReplyHandler>
    private let version = NIOLockedValueBox(2)

    init(_ node: NodeAddress, _ channel: any Channel, _ handler: NIOLoopBound<ReplyHandler>) {
        self.node = node
        self.channel = channel
        self.handler = handler
    }

    var isOpen: Bool { channel.isActive }

    /// Whether HELLO has succeeded.
    var isRESP3: Bool {
        get { version.withLockedValue { $0 == 3 } }
        set { version.withLockedValue { $0 = newValue ? 3 : 2 } }
    }

    /// Calls `body` on the event loop with each push.
    func onPush(_ body: @escaping @Sendable ([Reply]) -> Void) {
        channel.eventLoop.execute { [handler] in handler.value.onPush = body }
    }

    /// Closes the connection once it has received this many bytes more.
    func limitInput(to bytes: Int) {
        channel.eventLoop.execute { [handler] in handler.value.inputLeft = bytes }
    }

    /// Like `send`, but it waits even if the task is cancelled.
    func sendUninterrupted(_ request: Request) async -> Delivery {
        await Task { await send(request) }.value
    }

    /// Sends a request, and waits until all replies are there or the connection closes.
    func send(_ request: Request) async -> Delivery {
        let promise = channel.eventLoop.makePromise(of: Delivery.self)
        let handler = handler
        let loop = channel.eventLoop
        loop.execute { handler.value.send(request, promise) }
        do {
            return try await withTaskCancellationHandler {
                try await promise.futureResult.get()
            } onCancel: {
                loop.execute { handler.value.abandon(promise) }
            }
        } catch {
            return Delivery(replies: [], failure: "\(error)")
        }
    }

    func close() async {
        try? await channel.close().get()
    }

    /// Calls `body` when the connection has closed.
    func whenClosed(_ body: @escaping @Sendable () -> Void) {
        channel.closeFuture.whenComplete { _ in body() }
    }
}

/// Writes requests and assigns the replies to them. Lives on the connection's event loop.
final class ReplyHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private struct Waiting {
        let replyCount: Int
        /// Nil if the task that waited was cancelled; the replies are then dropped.
        var promise: EventLoopPromise<Delivery>?
        /// From when on the node owes the replies.
        let dueAt: NIODeadline
    }

    /// A node that lets a command wait for longer is given up.
    private let timeout: TimeAmount
    private var context: ChannelHandlerContext?
    private var input = ByteBuffer()
    private var parser = ReplyParser()
    private var waiting = CircularBuffer<Waiting>()
    /// To the request that has waited longest.
    private var replies: [Reply] = []
    private var output = ByteBuffer()
    private var isFlushing = false
    /// Writes that are on their way to the node.
    private var writes = 0
    /// When the node last took or sent bytes.
    private var progressAt = NIODeadline.now()
    /// Set when the connection has closed.
    private var failure: String?

    private var traces: [Int64: @Sendable ([Reply]) -> Void] = [:]
    private static let tracesMax = 4096
    var onPush: (@Sendable ([Reply]) -> Void)?
    var inputLeft = Int.max
    private let replyBytesMax: Int
    /// Received since a request last found the connection idle, including pushes.
    private var replyBytes = 0

    init(timeout: TimeAmount, replyBytesMax: Int = .max) {
        self.timeout = timeout
        self.replyBytesMax = replyBytesMax
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        watch(context)
    }

    func send(_ request: Request, _ promise: EventLoopPromise<Delivery>) {
        if let failure { return promise.succeed(Delivery(replies: [], failure: failure)) }
        if waiting.isEmpty, input.readableBytes == 0 { replyBytes = 0 }
        waiting.append(
            Waiting(
                replyCount: request.replyCount, promise: promise,
                dueAt: .now() + request.blockingTime))
        if let (token, handler) = request.trace {
            // A command that fails early has no report.
            if traces.count >= Self.tracesMax { traces.removeAll() }
            traces[token] = handler
        }
        output.writeImmutableBuffer(request.bytes)
        guard !isFlushing else { return }
        // What other tasks send in the meantime goes into the same system call.
        isFlushing = true
        let loop = NIOLoopBound(self, eventLoop: context!.eventLoop)
        context!.eventLoop.execute { loop.value.flush() }
    }

    private func flush() {
        isFlushing = false
        guard let context, output.readableBytes > 0 else { return }
        let bytes = output
        output = context.channel.allocator.buffer(capacity: 4096)
        writes += 1
        let loop = NIOLoopBound(self, eventLoop: context.eventLoop)
        context.writeAndFlush(wrapOutboundOut(bytes)).whenComplete { _ in
            loop.value.writes -= 1
            loop.value.progressAt = .now()
        }
    }

    /// The task that waits for a request was cancelled. The request is on its way.
    func abandon(_ promise: EventLoopPromise<Delivery>) {
        for at in waiting.indices where waiting[at].promise?.futureResult === promise.futureResult {
            waiting[at].promise = nil
            promise.succeed(Delivery(replies: [], failure: "the task was cancelled"))
            return
        }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        progressAt = .now()
        var arrived = unwrapInboundIn(data)
        inputLeft -= arrived.readableBytes
        replyBytes += arrived.readableBytes
        guard inputLeft >= 0, replyBytes <= replyBytesMax else {
            return end(context, "the replies are too large")
        }
        if input.readableBytes == 0 { input = arrived } else { input.writeBuffer(&arrived) }
        do {
            while let reply = try parser.next(&input) {
                if parser.isPush {
                    take(push: reply.array ?? [])
                    continue
                }
                guard let oldest = waiting.first else {
                    return end(context, "a reply to no command")
                }
                replies.append(reply)
                if replies.count == oldest.replyCount {
                    waiting.removeFirst()
                    oldest.promise?.succeed(Delivery(replies: replies))
                    replies = []
                }
            }
        } catch {
            end(context, "the server sent \(error.what)")
        }
    }

    private func take(push: [Reply]) {
        if push.count > 2, push[0].string == "skein.trace", let token = push[1].integer {
            traces.removeValue(forKey: token)?(Array(push[2...]))
        } else {
            onPush?(push)
        }
    }

    func channelInactive(context: ChannelHandlerContext) {
        fail("the connection was closed")
        context.fireChannelInactive()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { end(context, "\(error)") }

    func handlerRemoved(context: ChannelHandlerContext) {
        fail("the connection was closed")
        self.context = nil
    }

    private func end(_ context: ChannelHandlerContext, _ reason: String) {
        fail(reason)
        context.close(promise: nil)
    }

    private func fail(_ reason: String) {
        guard failure == nil else { return }
        failure = reason
        let outstanding = waiting
        waiting.removeAll()
        for each in outstanding {
            each.promise?.succeed(Delivery(replies: replies, failure: reason))
            replies = []
        }
    }

    /// Looks now and then whether the oldest command still has no reply.
    private func watch(_ context: ChannelHandlerContext) {
        let loop = NIOLoopBound(self, eventLoop: context.eventLoop)
        context.eventLoop.scheduleTask(in: timeout / 4) {
            let handler = loop.value
            guard let context = handler.context, handler.failure == nil else { return }
            // A large value may take long on its way to the node, and nothing tells how it gets on.
            let timeout = handler.writes > 0 ? handler.timeout * 10 : handler.timeout
            if let oldest = handler.waiting.first,
                max(oldest.dueAt, handler.progressAt) + timeout < .now()
            {
                handler.end(context, "no reply for \(handler.timeout.nanoseconds / 1_000_000) ms")
            } else {
                handler.watch(context)
            }
        }
    }
}

extension TimeAmount {
    fileprivate static func / (amount: TimeAmount, divisor: Int64) -> TimeAmount {
        .nanoseconds(amount.nanoseconds / divisor)
    }
}
