public import Bytes
public import Commands
public import NodeCore
internal import PeerProtocol
public import Peers
internal import Raft

/// Carries pub/sub messages and subscriptions between this node's clients and the other nodes. See `PubSub` for the
/// guarantees.
public struct MessageBus: ~Copyable {
    public internal(set) var pubsub: PubSub
    public var pushes = Pushes()
    var heldMessages = HeldMessages()
    /// One for each peer that is linked.
    var streams: [PubSubStream] = []
    /// False only if no stream `isBusy`, so that turns can skip them. Whatever changes a stream must set it.
    var mayHaveBusyStreams = false

    /// - Parameter order: a secret key, because clients choose the names of topics.
    public init(order: SipHash) { pubsub = PubSub(order: order) }

    func stream(to peer: NodeID) -> PubSubStream? { streams.first { $0.peer == peer } }

    // MARK: Publishing

    /// Whether PUBLISH must wait, because a live peer has not sent its subscriptions yet or is falling behind.
    ///
    /// - Parameters:
    ///   - waited: how long it has done so, which `publishedTimeout` bounds; nil if it has timed out otherwise.
    ///   - inTransaction: it waits only for slow peers. For the others, `announce` holds its messages.
    public func mustWaitToPublish(
        after waited: Interval?, inTransaction: Bool = false, _ context: borrowing NodeContext
    ) -> Bool {
        // Held messages go first. They are bounded by the same timeout.
        if !inTransaction, !heldMessages.list.isEmpty { return true }
        guard let waited, waited < context.liveness.scaled(EngineLimits.publishedTimeout) else {
            return false
        }
        return streams.contains {
            (!inTransaction && !$0.isInformed || $0.backlog > EngineLimits.publishedBacklogBytes)
                && context.liveness.isUp($0.peer, now: context.now.boot)
        }
    }

    /// Sends a message to all subscribers in the cluster. Returns the number of deliveries.
    public mutating func publish(
        _ text: Span<UInt8>, to channel: Span<UInt8>, _ kind: TopicKind,
        _ context: inout NodeContext
    ) -> Int {
        pubsub.deliver(text, to: channel, kind, by: &pushes)
            + send(text, to: channel, kind, &context)
    }

    /// Sends a message to this node's subscribers only.
    public mutating func deliverLocally(_ text: Span<UInt8>, to channel: Span<UInt8>) {
        _ = pubsub.deliver(text, to: channel, .channel, by: &pushes)
    }

    /// Sends a message to the subscribers on other nodes. Returns the number of deliveries. The message is dropped for
    /// a peer that lags by more than `publishedBacklogBytesMax`.
    mutating func send(
        _ text: Span<UInt8>, to channel: Span<UInt8>, _ kind: TopicKind,
        only nodes: [NodeID]? = nil, _ context: inout NodeContext
    ) -> Int {
        var count = 0
        pubsub.address(channel, kind)
        for at in pubsub.addressees.indices {
            let (peer, subscribers) = pubsub.addressees[at]
            guard nodes?.contains(peer) ?? true, let stream = stream(to: peer), stream.isOpen else {
                continue
            }
            guard stream.lag <= EngineLimits.publishedBacklogBytesMax else {
                if stream.dropped == 0 {
                    context.log(
                        .warning,
                        "messages-dropped peer=\(context.name(of: peer)) reason=\"it is too slow\"")
                }
                stream.dropped += 1
                continue
            }
            stream.send(text, to: channel, kind)
            mayHaveBusyStreams = true
            count += subscribers
        }
        return count
    }

    // MARK: Turns

    /// Sends as much of each stream as its link accepts, with the mark that peers acknowledge to confirm the turn's
    /// subscription changes.
    public mutating func flush(_ peers: inout Peers) {
        let mark = pubsub.takeMark()
        guard mayHaveBusyStreams || mark != nil else { return }
        defer { mayHaveBusyStreams = streams.contains { $0.isBusy } }
        for at in streams.indices where streams[at].isOpen {
            let stream = streams[at]
            stream.endTurn()
            if stream.next != nil || mark != nil, stream.tell(pubsub) {
                stream.mark(pubsub.lastMark)
            }
            while maySend(stream, peers) {
                peers.send(.published, to: stream.peer, in: .messages) {
                    stream.appendPiece(to: &$0)
                }
            }
        }
    }

    private func maySend(_ stream: PubSubStream, _ peers: borrowing Peers) -> Bool {
        !stream.output.isEmpty
            && peers.queuedBytes(in: .messages, to: stream.peer) < PeerLimits.bulkWindowBytes
    }

    /// Whether another turn can send or deliver more.
    public func hasWork(_ peers: borrowing Peers) -> Bool {
        guard mayHaveBusyStreams else { return false }
        for at in streams.indices where streams[at].isHeldBack || maySend(streams[at], peers) {
            return true
        }
        return false
    }

    /// When waiting clients or streams must next be checked.
    public func nextDeadline(_ context: borrowing NodeContext) -> Instant {
        var deadline = Instant.distantFuture
        if !pubsub.unconfirmed.isEmpty || !heldMessages.list.isEmpty {
            deadline = context.now.boot + EngineLimits.pubSubInterval
        }
        guard mayHaveBusyStreams else { return deadline }
        for at in streams.indices {
            if streams[at].next != nil {
                deadline = min(deadline, context.now.boot + EngineLimits.pubSubInterval)
            }
            if !streams[at].isInformed {
                deadline = min(
                    deadline,
                    streams[at].heardAt + context.liveness.scaled(EngineLimits.askAgainInterval))
            }
        }
        return deadline
    }

    public func checkInvariants() {
        invariant(
            mayHaveBusyStreams || !streams.contains { $0.isBusy }, "turns skip a busy stream")
    }
}
