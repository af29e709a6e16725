internal import Bytes
internal import Commands
internal import Raft

/// Messages of scripts and transactions that wait until the peers have told their subscriptions.
///
/// PUBLISH itself waits for that. These messages cannot, because their commands have taken effect.
struct HeldMessages: ~Copyable {
    var list = ByteBuffer()
    var since: Instant?
}

/// What scripts and transactions publish: see `Announcement`.
extension NodeState {
    /// Reports the calls and publishes the messages in front of a reply.
    ///
    /// - Parameter transaction: the client's, if this node is still to run its own commands in it. They may publish,
    ///   too, and all must keep their order.
    mutating func announce(
        _ ahead: Span<UInt8>, within transaction: TransactionQueue?, now: ClockReading
    ) {
        let calls = Announcement.calls(in: ahead)
        if !calls.isEmpty { report(scriptCalls: calls, now: now) }
        let list = Announcement.list(in: ahead)
        guard !list.isEmpty else { return }
        if let transaction {
            transaction.announcements.append(list)
        } else {
            var list = ByteBuffer(copying: list)
            announce(&list)
        }
    }

    /// Publishes the first messages of a list, and removes them from it.
    ///
    /// - Parameters:
    ///   - place: of the last script in its transaction whose messages are due.
    ///   - mayWait: false for messages that have waited.
    mutating func announce(_ list: inout ByteBuffer, upTo place: Int = .max, mayWait: Bool = true) {
        while !list.isEmpty {
            var reader = ByteReader(list.readable)
            do throws(DecodeError) {
                let message = try Announcement(from: &reader)
                guard message.place <= place else { return }
                if mayWait {
                    _ = announce(message.text, to: message.channel, message.kind)
                } else {
                    _ = publish(message.text, to: message.channel, message.kind)
                }
            } catch {
                return fail("the messages of a script cannot be read: \(error)")
            }
            let length = reader.offset
            list.consume(length)
        }
    }

    /// Publishes a message, or keeps it. Returns how many clients get it.
    mutating func announce(_ text: Span<UInt8>, to channel: Span<UInt8>, _ kind: TopicKind) -> Int {
        var isInformed = heldMessages.list.isEmpty
        for at in peers.indices where !hasInformed(at) { isInformed = false }
        if isInformed { return publish(text, to: channel, kind) }
        Announcement.append(text, to: channel, kind, place: 0, into: &heldMessages.list)
        return pubsub.countReceivers(of: channel, kind).clients
    }

    /// Whether a peer has told its subscriptions.
    private func hasInformed(_ at: Int) -> Bool {
        if peers[at].isReplaced { return true }
        guard let link = peers.links.index(to: peers[at].id) else { return false }
        return peers.links[link].pubsub.isInformed
    }

    /// Publishes what was kept, once all live peers have told their subscriptions, or after `publishedPatience`.
    mutating func releaseMessages(now: ClockReading) {
        guard !heldMessages.list.isEmpty else { return }
        let since = heldMessages.since ?? now.boot
        heldMessages.since = since
        var mustWait = false
        for at in peers.indices where !hasInformed(at) && liveness.isUp(peers[at].id, now: now.boot)
        {
            mustWait = true
        }
        if mustWait, now.boot - since < EngineLimits.publishedPatience,
            heldMessages.list.count < EngineLimits.publishedBacklogBytes
        {
            return
        }
        var list = heldMessages.list.take()
        heldMessages.since = nil
        announce(&list, mayWait: false)
    }
}
