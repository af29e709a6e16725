internal import NIOConcurrencyHelpers
internal import NIOCore

/// The messages of some channels: see `SkeinClient.subscribe`. It can be read once, and unsubscribes when its reader ends.
public struct Subscription: AsyncSequence, Sendable {
    public struct Message: Sendable, Hashable {
        public var channel: String
        /// The pattern that the channel has matched, if it was not named itself.
        public var pattern: String?
        public var payload: [UInt8]
        /// Messages before this one may be missing: the connection was replaced, or the reader fell behind.
        public var followsGap: Bool

        /// Compares the names by their bytes, as the server does.
        public static func == (left: Message, right: Message) -> Bool {
            left.channel.argumentBytes == right.channel.argumentBytes
                && left.pattern?.argumentBytes == right.pattern?.argumentBytes
                && left.payload == right.payload && left.followsGap == right.followsGap
        }

        /// The payload as text, with invalid UTF-8 repaired.
        public var text: String { String(decoding: payload, as: UTF8.self) }
    }

    fileprivate let messages: AsyncThrowingStream<Message, any Error>

    public func makeAsyncIterator() -> Iterator { Iterator(messages: messages.makeAsyncIterator()) }

    public struct Iterator: AsyncIteratorProtocol {
        fileprivate var messages: AsyncThrowingStream<Message, any Error>.Iterator

        /// Nil once the task is cancelled or the client is closed.
        ///
        /// - Throws: `SkeinError.refused` if the user may no longer log in or subscribe.
        public mutating func next() async throws -> Message? {
            try await messages.next(isolation: #isolation)
        }
    }
}

extension SkeinClient {
    /// Sends a message to a channel's subscribers on all nodes, and returns how many there are.
    ///
    /// - Throws: `SkeinError`; `unknownOutcome` if the reply is lost, because it is not sent twice.
    @discardableResult
    public func publish(_ message: some CommandArgument, to channel: String) async throws -> Int {
        try await execute(.command(Command("PUBLISH", channel, message)), .never).value()
    }

    /// Subscribes to channels, and to those that match glob patterns. Messages that are published after this returns are
    /// delivered. If the node fails, it subscribes again at another. Unlike `watch`, it then misses what was published meanwhile.
    ///
    /// - Parameter capacity: how many messages wait for the reader. Further ones are dropped.
    /// - Throws: `SkeinError.notExecuted` if no node can be reached; `refused` without the permission, or without any name.
    public func subscribe(
        to channels: [String] = [], patterns: [String] = [], capacity: Int = 10_000
    )
        async throws -> Subscription
    {
        guard !channels.isEmpty || !patterns.isEmpty else {
            throw SkeinError.refused(ServerError(message: "ERR no channel or pattern is named"))
        }
        let (messages, sink) = AsyncThrowingStream.makeStream(
            of: Subscription.Message.self, bufferingPolicy: .bufferingOldest(max(1, capacity)))
        let subscriber = Subscriber(pool: pool, channels: channels, patterns: patterns, sink: sink)
        let first = try await subscriber.connect()
        let task = Task {
            await subscriber.run(first)
            // Releasing the client would close the connection.
            withExtendedLifetime(self) {}
        }
        sink.onTermination = { _ in task.cancel() }
        return Subscription(messages: messages)
    }
}

/// Keeps a connection subscribed.
private struct Subscriber: Sendable {
    let pool: NodePool
    let channels, patterns: [String]
    let sink: AsyncThrowingStream<Subscription.Message, any Error>.Continuation
    let hasGap = NIOLockedValueBox(false)

    func connect() async throws(SkeinError) -> Connection {
        let connection = try await pool.borrow()
        connection.onPush { deliver($0) }
        // The confirmations are pushes. PING is replied to after them.
        var bytes = ByteBuffer()
        if !channels.isEmpty { Command("SUBSCRIBE", channels).encode(into: &bytes) }
        if !patterns.isEmpty { Command("PSUBSCRIBE", patterns).encode(into: &bytes) }
        Command("PING").encode(into: &bytes)
        let delivery = await connection.send(Request(bytes: bytes, replyCount: 1))
        if delivery.replies.first.map(Self.isPong) == true { return connection }
        await pool.giveBack(connection, isReusable: false)
        if case .error(let error)? = delivery.replies.first, !error.isPassing {
            throw .refused(error)
        }
        pool.avoid(connection.node)
        throw .notExecuted(delivery.failure ?? "the node cannot serve")
    }

    /// A user may be allowed to subscribe, and not to PING.
    private static func isPong(_ reply: Reply) -> Bool {
        guard case .error(let error) = reply else { return true }
        return error.code == "NOPERM" && error.message.contains("'ping'")
    }

    private func deliver(_ push: [Reply]) {
        guard push.count >= 3, push[0].string == (push.count == 3 ? "message" : "pmessage") else {
            return
        }
        hasGap.withLockedValue { hasGap in
            let message = Subscription.Message(
                channel: push[push.count - 2].string ?? "",
                pattern: push.count == 3 ? nil : push[1].string,
                payload: push[push.count - 1].bytes ?? [], followsGap: hasGap)
            hasGap = if case .dropped = sink.yield(message) { true } else { false }
        }
    }

    func run(_ first: Connection) async {
        var connection: Connection? = first
        while !Task.isCancelled {
            if let current = connection.take() {
                await watch(current)
                await pool.giveBack(current, isReusable: false)
                guard !Task.isCancelled else { return }
                pool.avoid(current.node)
                hasGap.withLockedValue { $0 = true }
            }
            do { connection = try await connect() } catch {
                switch error {
                case .closed: return sink.finish()
                case .refused: return sink.finish(throwing: error)
                default: try? await Task.sleep(for: .milliseconds(Int.random(in: 100...300)))
                }
            }
        }
    }

    /// Returns when the connection has closed, or its node is silent or partitioned from the cluster.
    private func watch(_ connection: Connection) async {
        let (closed, closing) = AsyncStream.makeStream(of: Void.self)
        connection.whenClosed { closing.finish() }
        await withTaskGroup { group in
            group.addTask { for await _ in closed {} }
            group.addTask {
                while (try? await Task.sleep(for: .seconds(1))) != nil,
                    (try? await connection.ask(["SKEIN.READY"]))?.string == "OK"
                {}
            }
            await group.next()
            group.cancelAll()
        }
    }
}
