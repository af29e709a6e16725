public import Bytes
public import Commands
public import NodeCore
internal import Raft

/// Messages from scripts and transactions, held until the peers have sent their subscriptions.
///
/// A plain PUBLISH blocks instead. Scripts and transactions cannot, because they have already taken effect.
struct HeldMessages: ~Copyable {
    var list = ByteBuffer()
    var since: Instant?
}

/// What scripts and transactions publish: see `Announcement`.
extension MessageBus {
    /// Publishes the first messages of a list, and removes them from it.
    ///
    /// - Parameters:
    ///   - place: the position in its transaction of the last script whose messages are due.
    ///   - mayWait: false for messages that were already held.
    public mutating func announce(
        _ list: inout ByteBuffer, upTo place: Int = .max, mayWait: Bool = true,
        _ context: inout NodeContext
    ) {
        while !list.isEmpty {
            var reader = ByteReader(list.readable)
            do throws(DecodeError) {
                let message = try Announcement(from: &reader)
                guard message.place <= place else { return }
                if mayWait {
                    _ = announce(message.text, to: message.channel, message.kind, &context)
                } else {
                    _ = publish(message.text, to: message.channel, message.kind, &context)
                }
            } catch {
                return context.fail("the messages of a script cannot be read: \(error)")
            }
            let length = reader.offset
            list.consume(length)
        }
    }

    /// Publishes a message, or holds it in `heldMessages`. Returns the number of receivers.
    public mutating func announce(
        _ text: Span<UInt8>, to channel: Span<UInt8>, _ kind: TopicKind,
        _ context: inout NodeContext
    ) -> Int {
        if heldMessages.list.isEmpty, context.cluster.peers.allSatisfy({ hasInformed($0) }) {
            return publish(text, to: channel, kind, &context)
        }
        Announcement.append(text, to: channel, kind, place: 0, into: &heldMessages.list)
        return pubsub.countReceivers(of: channel, kind).clients
    }

    /// Whether a peer has sent all its subscriptions.
    private func hasInformed(_ peer: ClusterView.Peer) -> Bool {
        !peer.isExpected || stream(to: peer.id)?.isInformed ?? false
    }

    /// Publishes the held messages once all live peers have sent their subscriptions, after `publishedTimeout`, or when
    /// they reach `publishedBacklogBytes`.
    public mutating func releaseMessages(_ context: inout NodeContext) {
        guard !heldMessages.list.isEmpty else { return }
        let since = heldMessages.since ?? context.now.boot
        heldMessages.since = since
        let mustWait = context.cluster.peers.contains {
            !hasInformed($0) && context.liveness.isUp($0.id, now: context.now.boot)
        }
        if mustWait,
            context.now.boot - since < context.liveness.scaled(EngineLimits.publishedTimeout),
            heldMessages.list.count < EngineLimits.publishedBacklogBytes
        {
            return
        }
        var list = heldMessages.list.take()
        heldMessages.since = nil
        announce(&list, mayWait: false, &context)
    }
}
