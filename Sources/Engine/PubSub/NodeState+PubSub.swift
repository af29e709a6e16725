internal import Bytes
internal import Commands
internal import PeerProtocol
internal import RESP
internal import Raft

/// Messages and subscriptions on their way to other nodes: see `PubSub`.
extension NodeState {
    // MARK: PUBLISH

    /// Answers PUBLISH or SPUBLISH. The message leaves with the turn.
    mutating func publish(
        _ session: inout Session, _ request: Request, _ spec: CommandSpec, _ kind: TopicKind,
        now: ClockReading
    ) -> Step {
        guard session.wait == .nothing, session.leaseMark == nil else { return .wait }
        // This one continues in the next turn, in which the messages have left.
        if pushes.byteCount > EngineLimits.pushedBytesPerTurn { return .held }
        if let reason = standing.muteReason {
            return answerInPlace(&session, spec) { $0.error(text: "CLUSTERDOWN \(reason)") }
        }
        // Nobody waits for peers that are down.
        releaseMessages(now: now)
        if mustWaitToPublish(session, now: now) { return blocked(&session, now: now) }
        session.refusal = nil
        let count = publish(request[2], to: request[1], kind)
        return answerInPlace(&session, spec) { $0.integer(Int64(count)) }
    }

    /// Whether a peer that is alive has not told its subscriptions yet, or does not keep up with the
    /// messages. Nobody waits for that longer than `publishedPatience`.
    private func mustWaitToPublish(_ session: borrowing Session, now: ClockReading) -> Bool {
        // These come first. They wait no longer.
        !heldMessages.list.isEmpty || mustWaitForPeers(session, now: now)
    }

    /// - Parameter onlySlow: peers that have not told their subscriptions do not count.
    func mustWaitForPeers(_ session: borrowing Session, onlySlow: Bool = false, now: ClockReading)
        -> Bool
    {
        for index in 0..<peers.links.slotCount {
            guard let peer = peers.links[index].peer, !peers.links[index].isClosing,
                !onlySlow && !peers.links[index].pubsub.isInformed
                    || peers.links[index].pubsub.backlog > EngineLimits.publishedBacklogBytes,
                liveness.isUp(peer, now: now.boot)
            else { continue }
            let since = session.blockedSince ?? now.boot
            return session.refusal == nil && now.boot - since < EngineLimits.publishedPatience
        }
        return false
    }

    /// Sends a message to all subscribers in the cluster. Returns how often it is delivered.
    mutating func publish(_ text: Span<UInt8>, to channel: Span<UInt8>, _ kind: TopicKind) -> Int {
        pubsub.deliver(text, to: channel, kind, by: &pushes) + send(text, to: channel, kind)
    }

    /// Sends a message to the subscribers of other nodes. Returns how often it is delivered there.
    mutating func send(
        _ text: Span<UInt8>, to channel: Span<UInt8>, _ kind: TopicKind, only nodes: [NodeID]? = nil
    ) -> Int {
        var count = 0
        pubsub.address(channel, kind)
        for at in pubsub.addressees.indices {
            let (node, subscribers) = pubsub.addressees[at]
            guard nodes?.contains(node) ?? true, let index = peers.links.index(to: node),
                peers.links[index].pubsub.isOpen
            else {
                continue
            }
            guard peers.links[index].pubsub.lag <= EngineLimits.publishedBacklogBytesMax else {
                if peers.links[index].pubsub.dropped == 0 {
                    log(
                        .warning,
                        "messages-dropped peer=\(name(of: node)) reason=\"it is too slow\"")
                }
                peers.links[index].pubsub.dropped += 1
                continue
            }
            peers.links[index].pubsub.send(text, to: channel, kind)
            peers.links.markFlushing(index)
            count += subscribers
        }
        return count
    }

    // MARK: Subscriptions

    /// Tells the other nodes how many of this node's clients are subscribed to a topic now.
    mutating func tell(_ name: Span<UInt8>, _ kind: TopicKind) {
        guard !peers.isEmpty else { return }
        let count = pubsub[kind].find(name).map { pubsub[kind].topics[$0].subscribers.count } ?? 0
        for index in 0..<peers.links.slotCount where peers.links[index].pubsub.isOpen {
            peers.links[index].pubsub.tell(name, kind, count)
            peers.links.markFlushing(index)
        }
    }

    /// Sends what the peers must know to confirm the turn's subscriptions, and tells new links of
    /// earlier ones.
    mutating func tellPeersOfTopics() {
        let mark = pubsub.takeMark()
        for index in 0..<peers.links.slotCount where peers.links[index].pubsub.isOpen {
            peers.links[index].pubsub.endTurn()
            let isNew = peers.links[index].pubsub.next != nil
            guard isNew || mark != nil else { continue }
            if peers.links[index].pubsub.tell(pubsub) {
                peers.links[index].pubsub.mark(pubsub.lastMark)
            }
            peers.links.markFlushing(index)
        }
    }

    func hasLivePeers(now: ClockReading) -> Bool {
        for at in peers.indices where liveness.isUp(peers[at].id, now: now.boot) { return true }
        return false
    }

    /// The last mark that all other live nodes have seen.
    func markSeenByAll(now: ClockReading) -> UInt64 {
        var mark = pubsub.lastMark
        for at in peers.indices where !peers[at].isReplaced {
            let seen = peers.links.index(to: peers[at].id).flatMap { peers.links[$0].pubsub.seen }
            if let seen, seen == pubsub.lastMark { continue }
            if liveness.isUp(peers[at].id, now: now.boot) { mark = min(mark, seen ?? 0) }
        }
        return mark
    }

    /// When to look after clients or links that wait.
    func pubSubDeadline(now: ClockReading) -> Instant {
        var deadline = Instant.distantFuture
        if !pubsub.unconfirmed.isEmpty || !heldMessages.list.isEmpty {
            deadline = now.boot + EngineLimits.pubSubInterval
        }
        for index in 0..<peers.links.slotCount where peers.links[index].peer != nil {
            if peers.links[index].pubsub.next != nil {
                deadline = min(deadline, now.boot + EngineLimits.pubSubInterval)
            }
            if !peers.links[index].pubsub.isInformed, !peers.links[index].isClosing {
                deadline = min(
                    deadline, peers.links[index].pubsub.heardAt + EngineLimits.askAgainInterval)
            }
        }
        return deadline
    }
}
