internal import Bytes
internal import DequeModule
internal import NodeCore
internal import PeerProtocol
internal import Replication

/// A route's stale reads that another node's replica is to serve: see `Router+NearReads`.
struct NearReads: ~Copyable {
    var queue = CommandQueue(3)
    var partialReply = PartialReply()
    var replica = NearestReplica()
    /// The sessions of which the replica has declined a read in this turn.
    var declined: Set<SessionID> = []
    /// The replica has refused the stream, lost its link or fallen behind in this turn.
    var hasFailed = false
    /// The demands of the queue's newest reads, at least from its floor on.
    private var demands = Deque<ReadDemand>()
    private var restartedAt = Instant(nanoseconds: .min)

    /// Since when the current replica has made no progress with the oldest read.
    var stalledSince: Instant? { queue.awaitedInVainSince.map { max($0, restartedAt) } }

    /// Sets the demand of the read that was just appended.
    mutating func demandOfLast(_ demand: ReadDemand) {
        demands.append(demand)
        demands.removeFirst(demands.count - Int(queue.next - queue.floor))
    }

    /// Sends all pending reads again, and ignores the replies to earlier copies.
    mutating func restart(now: Instant) {
        queue.restart(now: now)
        partialReply.removeAll()
        declined.removeAll()
        hasFailed = false
        restartedAt = now
    }

    /// Appends the demands of a run that was taken from the queue.
    func encodeDemands(of run: Span<UInt8>, into output: inout ByteBuffer) {
        var reader = ByteReader(run)
        guard let header = try? RunHeader(from: &reader) else {
            invariantFailed("a queued run cannot be read")
        }
        let first = demands.count - Int(queue.next - header.first)
        for at in first..<first + header.count { demands[at].encode(into: &output) }
    }

    func checkInvariants() {
        queue.checkInvariants()
        partialReply.checkInvariants()
        invariant(demands.count >= queue.next - queue.floor, "a stale read without its demand")
    }
}
