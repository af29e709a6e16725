internal import Bytes
internal import Commands
internal import NodeCore
internal import PeerProtocol
internal import Peers
internal import Raft

/// Carries pub/sub messages and subscriptions between this node's clients and the other nodes. See `PubSub` for the
/// guarantees.
struct MessageBus: ~Copyable {
    var pubsub: PubSub
    var pushes = Pushes()
    var heldMessages = HeldMessages()
    /// One for each peer that is linked.
    var streams: [PubSubStream] = []

    /// - Parameter order: a secret key, because clients choose the names of topics.
    init(order: SipHash) { pubsub = PubSub(order: order) }

    func stream(to peer: NodeID) -> PubSubStream? { streams.first { $0.peer == peer } }

    // MARK: Publishing

    /// Whether PUBLISH must wait, because a live peer has not sent its subscriptions yet or is falling behind. The wait
    /// is bounded by `publishedTimeout`.
    func mustWaitToPublish(_ session: borrowing Session, _ context: borrowing NodeContext) -> Bool {
        // Held messages go first. They are bounded by the same timeout.
        !heldMessages.list.isEmpty || mustWaitForPeers(session, context)
    }

    /// - Parameter onlySlow: peers that have not sent their subscriptions do not count.
    func mustWaitForPeers(
        _ session: borrowing Session, onlySlow: Bool = false, _ context: borrowing NodeContext
    ) -> Bool {
        for stream in streams
        where
            (!onlySlow && !stream.isInformed || stream.backlog > EngineLimits.publishedBacklogBytes)
            && context.liveness.isUp(stream.peer, now: context.now.boot)
        {
            let since = session.pipeline.blockedSince ?? context.now.boot
            return session.pipeline.refusal == nil
                && context.now.boot - since < EngineLimits.publishedTimeout
        }
        return false
    }

    /// Sends a message to all subscribers in the cluster. Returns the number of deliveries.
    mutating func publish(
        _ text: Span<UInt8>, to channel: Span<UInt8>, _ kind: TopicKind,
        _ context: inout NodeContext
    ) -> Int {
        pubsub.deliver(text, to: channel, kind, by: &pushes)
            + send(text, to: channel, kind, &context)
    }

    /// Sends a message to this node's subscribers only.
    mutating func deliverLocally(_ text: Span<UInt8>, to channel: Span<UInt8>) {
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
            count += subscribers
        }
        return count
    }

    // MARK: Subscriptions

    /// Tells the other nodes how many of this node's clients are subscribed to a topic now.
    func tell(_ name: Span<UInt8>, _ kind: TopicKind) {
        guard !streams.isEmpty else { return }
        let count = pubsub[kind].find(name).map { pubsub[kind].topics[$0].subscribers.count } ?? 0
        for stream in streams where stream.isOpen { stream.tell(name, kind, count) }
    }

    func hasLivePeers(_ context: borrowing NodeContext) -> Bool {
        context.cluster.peers.contains { context.liveness.isUp($0.id, now: context.now.boot) }
    }

    /// The last mark that all other live nodes have seen.
    func markSeenByAll(_ context: borrowing NodeContext) -> UInt64 {
        var mark = pubsub.lastMark
        for peer in context.cluster.peers where !peer.isReplaced {
            let seen = stream(to: peer.id)?.seen
            if seen != pubsub.lastMark, context.liveness.isUp(peer.id, now: context.now.boot) {
                mark = min(mark, seen ?? 0)
            }
        }
        return mark
    }

    // MARK: Turns

    /// Sends as much of each stream as its link accepts, with the mark that peers acknowledge to confirm the turn's
    /// subscription changes.
    mutating func flush(_ peers: inout Peers) {
        let mark = pubsub.takeMark()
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
    func hasWork(_ peers: borrowing Peers) -> Bool {
        for at in streams.indices where streams[at].isHeldBack || maySend(streams[at], peers) {
            return true
        }
        return false
    }

    /// When waiting clients or streams must next be checked.
    func nextDeadline(_ context: borrowing NodeContext) -> Instant {
        var deadline = Instant.distantFuture
        if !pubsub.unconfirmed.isEmpty || !heldMessages.list.isEmpty {
            deadline = context.now.boot + EngineLimits.pubSubInterval
        }
        for at in streams.indices {
            if streams[at].next != nil {
                deadline = min(deadline, context.now.boot + EngineLimits.pubSubInterval)
            }
            if !streams[at].isInformed {
                deadline = min(deadline, streams[at].heardAt + EngineLimits.askAgainInterval)
            }
        }
        return deadline
    }
}
