internal import Bytes
public import Commands
public import NodeCore
public import RESP
internal import Raft

/// SUBSCRIBE and its relatives.
///
/// A change takes effect on this node at once, and is confirmed when the other live nodes know of it.
extension MessageBus {
    /// Executes one of these commands, and writes its confirmations. Returns true if the client must not get them before
    /// `takeConfirmed` names it. Without arguments, an unsubscription is from all topics of the kind.
    public mutating func changeSubscriptions(
        _ subscriptions: ClientSubscriptions, _ request: NodeRequest, _ spec: CommandSpec,
        _ kind: TopicKind,
        subscribes: Bool, confirmation: inout ReplyWriter, _ context: borrowing NodeContext
    ) -> Bool {
        let names =
            request.count > 1
            ? Array(request.arguments[1...]) : pubsub.topics(of: subscriptions, kind)
        var hasChanged = false
        for name in names {
            if subscribes
                ? pubsub.subscribe(subscriptions, to: name.span, kind)
                : pubsub.unsubscribe(subscriptions, from: name.span, kind)
            {
                tell(name.span, kind)
                hasChanged = true
            }
            confirmation.push(3)
            confirmation.bulk(spec.name)
            confirmation.bulk(name.span)
            confirmation.integer(Int64(subscriptions.shownCount(kind)))
        }
        if names.isEmpty {
            confirmation.push(3)
            confirmation.bulk(spec.name)
            confirmation.null()
            confirmation.integer(Int64(subscriptions.shownCount(kind)))
        }
        guard hasChanged, hasLivePeers(context) else { return false }
        pubsub.wait(subscriptions.client, for: UInt16(spec.id), now: context.now.boot)
        return true
    }

    /// Ends all subscriptions of a client without telling it.
    public mutating func unsubscribeAll(_ subscriptions: ClientSubscriptions) {
        for kind in TopicKind.allCases {
            for name in pubsub.topics(of: subscriptions, kind) {
                _ = pubsub.unsubscribe(subscriptions, from: name.span, kind)
                tell(name.span, kind)
            }
        }
    }

    /// The next change that the other nodes have acknowledged, or that has timed out.
    public mutating func takeConfirmed(_ context: borrowing NodeContext) -> PubSub.Unconfirmed? {
        guard !pubsub.unconfirmed.isEmpty else { return nil }
        let seen = markSeenByAll(context)
        return pubsub.takeConfirmed(
            upTo: seen,
            since: context.now.boot - context.liveness.scaled(EngineLimits.publishedTimeout))
    }

    private func hasLivePeers(_ context: borrowing NodeContext) -> Bool {
        context.cluster.peers.contains { context.liveness.isUp($0.id, now: context.now.boot) }
    }

    /// Tells the other nodes how many of this node's clients are subscribed to a topic now.
    private mutating func tell(_ name: Span<UInt8>, _ kind: TopicKind) {
        guard !streams.isEmpty else { return }
        mayHaveBusyStreams = true
        let count = pubsub[kind].find(name).map { pubsub[kind].topics[$0].subscribers.count } ?? 0
        for stream in streams where stream.isOpen { stream.tell(name, kind, count) }
    }

    /// The last mark that all other live nodes have seen.
    private func markSeenByAll(_ context: borrowing NodeContext) -> UInt64 {
        var mark = pubsub.lastMark
        for peer in context.cluster.peers where peer.isExpected {
            let seen = stream(to: peer.id)?.seen
            if seen != pubsub.lastMark, context.liveness.isUp(peer.id, now: context.now.boot) {
                mark = min(mark, seen ?? 0)
            }
        }
        return mark
    }
}
