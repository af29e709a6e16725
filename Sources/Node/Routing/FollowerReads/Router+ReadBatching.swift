internal import Bytes
internal import Configuration
internal import NodeCore
internal import Peers
internal import Raft
internal import Replication

// A message costs both nodes more than the read that it carries. So while a group is busy, reads and requests for the read
// index wait for the reply to the previous message, and then share one, as in Nagle's algorithm (RFC 896). They do not wait
// if the peer gets a message in this turn anyway.
extension Router {
    /// The longest wait, which matters if the peer is far away or the previous read is slow.
    static let readBatchTime = Interval.milliseconds(5)
    /// So many reads are worth a message of their own.
    private static let readBatchCount = 64

    /// Whether the unsent reads of a queue wait for more to join them.
    func batches(
        _ queue: borrowing CommandQueue, of group: GroupID, to peer: NodeID,
        _ peers: borrowing Peers, _ context: borrowing NodeContext
    ) -> Bool {
        // A read of a cold value must not delay others.
        queue.unsent < Self.readBatchCount && context.tier == nil
            && batches(behind: queue.unansweredSince, of: group, to: peer, peers, context)
    }

    /// Whether the next message waits for the reply to one that was sent at `sentAt`.
    func batches(
        behind sentAt: Instant?, of group: GroupID, to peer: NodeID, _ peers: borrowing Peers,
        _ context: borrowing NodeContext
    ) -> Bool {
        guard let sentAt, context.now.boot < sentAt + Self.readBatchTime else { return false }
        return context.configuration.followerReads == .auto
            && routes[group].sharing.pressure.isBusy(now: context.now.boot)
            && peers.queuedBytes(in: .client, to: peer) == 0
    }

    /// When the first of a group's waits ends.
    func readBatchDeadline(of group: GroupID, _ replicas: borrowing LocalReplicas, now: Instant)
        -> Instant
    {
        var deadline = Instant.distantFuture
        func wait(behind sentAt: Instant?) {
            guard let sentAt, now < sentAt + Self.readBatchTime else { return }
            deadline = min(deadline, sentAt + Self.readBatchTime)
        }
        guard routes[group].sharing.pressure.isBusy(now: now) else { return deadline }
        if routes[group].reads.unsent > 0 { wait(behind: routes[group].reads.unansweredSince) }
        if routes[group].followerReads.unsent > 0 {
            wait(behind: routes[group].followerReads.unansweredSince)
        }
        if replicas.contains(group), replicas[group].reader.needsReadIndex(now: now) {
            wait(behind: replicas[group].reader.readIndex.unansweredSince)
        }
        return deadline
    }
}
