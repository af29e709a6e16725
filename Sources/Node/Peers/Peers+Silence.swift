internal import Bytes
public import NodeCore
internal import Raft

/// Gives up the link to a distant peer that is silent, long before TCP would. If only the path between two regions has
/// failed, the next link is relayed through a third one.
extension Peers {
    /// Closes the links of distant peers that have been silent for `reconnectTimeout`.
    public mutating func closeSilentLinks(_ context: inout NodeContext) {
        guard context.liveness.longestDistance > .seconds(0) else {
            silenceCheckAt = nil
            return
        }
        let now = context.now.boot
        guard now >= silenceCheckAt ?? now else { return }
        var next = now + context.liveness.promise
        for at in indices {
            guard let index = links.index(to: all[at].id),
                let deadline = silenceDeadline(of: all[at].id, over: index, context.liveness)
            else { continue }
            if now < deadline {
                next = min(next, deadline)
            } else {
                context.log(.notice, "peer-silent peer=\(all[at].name)")
                links.closeAfterFlush(index)
            }
        }
        silenceCheckAt = next
    }

    private func silenceDeadline(of peer: NodeID, over index: Int, _ liveness: PairLiveness)
        -> Instant?
    {
        let never = Instant(nanoseconds: .min)
        let contact = max(
            liveness.lastHeard(from: peer) ?? never, liveness.acknowledgedSend(by: peer) ?? never)
        // A link that was made during the silence is not its cause: the peer may not take part yet.
        guard liveness.distance(to: peer) != nil, contact > links[index].openedAt else {
            return nil
        }
        return max(contact, links[index].receivedAt) + liveness.reconnectTimeout(for: peer)
    }
}
